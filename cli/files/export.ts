/** `kv export`: the store as JSON lines or CSV, in the byte order of the keys. */

import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import type { Context } from '../context.js';
import { headOf, textOfEntry } from './formats.js';
import { formatOf, type FileFormat } from '../options.js';
import { write } from '../output.js';
import { writeOutput } from './output-file.js';
import { createProgress } from './progress.js';

/** Bytes per write. */
const BATCH_BYTES = 64 << 10;

export interface ExportFlags {
  readonly prefix?: string;
  readonly stale?: boolean;
  readonly format?: FileFormat;
}

export async function exportFile(context: Context, file: string, flags: ExportFlags): Promise<void> {
  const started = performance.now();
  const fill = (out: Writable): Promise<number> => dump(context, flags.format ?? formatOf(file), flags, out);
  const isGzipped = /\.gz$/i.test(file);
  const entries = await writeOutput(file, isGzipped ? (out) => writeGzipped(out, fill) : fill);
  if (file !== '-' || process.stderr.isTTY) {
    const seconds = ((performance.now() - started) / 1000).toFixed(1);
    process.stderr.write(`exported ${entries} entries in ${seconds} s\n`);
  }
}

async function writeGzipped<T>(out: Writable, fill: (out: Writable) => Promise<T>): Promise<T> {
  const gzip = createGzip();
  const written = pipeline(gzip, out, { end: false });
  // If `fill` fails as well, it reports the error.
  written.catch(() => undefined);
  try {
    const result = await fill(gzip);
    gzip.end();
    await written;
    return result;
  } catch (error) {
    gzip.destroy();
    throw error;
  }
}

async function dump(
  { client, consistency, signal }: Context,
  format: FileFormat,
  flags: ExportFlags,
  out: Writable,
): Promise<number> {
  let entries = 0;
  let batch = headOf(format);
  // Output on the same terminal shows the progress already.
  const progress = out === process.stdout ? undefined : createProgress(0);
  const listing = client.list({
    prefix: flags.prefix,
    consistency: flags.stale === true ? 'stale' : consistency,
    signal,
  });
  try {
    for await (const entry of listing) {
      // The entry is about to expire, and an import would refuse a `ttlMs` of 0.
      if (entry.ttlMs === 0) continue;
      batch += textOfEntry(format, entry);
      entries += 1;
      progress?.update(0, entries);
      if (batch.length < BATCH_BYTES) continue;
      await write(out, batch);
      batch = '';
    }
    await write(out, batch);
  } finally {
    progress?.stop();
  }
  return entries;
}
