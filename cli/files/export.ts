/** `kv export`: the store as JSON lines or CSV, in the byte order of the keys. */

import type { Context } from '../context.js';
import { headOf, textOfEntry } from './formats.js';
import { formatOf, type FileFormat } from '../options.js';
import { isStdout, writeText } from './output-file.js';
import { createProgress } from './progress.js';

/** Bytes per write. */
const BATCH_BYTES = 64 << 10;

export interface ExportFlags {
  readonly prefix?: string;
  readonly stale?: boolean;
  readonly format?: FileFormat;
}

export async function exportFile(context: Context, file: string, flags: ExportFlags): Promise<void> {
  const { client, signal } = context;
  const started = performance.now();
  const format = flags.format ?? formatOf(file);
  const consistency = flags.stale === true ? 'stale' : context.consistency;
  let entries = 0;
  // Output on the same terminal shows the progress already.
  const progress = (await isStdout(file)) ? undefined : createProgress(0);

  async function* chunks(): AsyncGenerator<string, void> {
    let batch = headOf(format);
    for await (const entry of client.list({ prefix: flags.prefix, consistency, signal })) {
      // The entry is about to expire, and an import would refuse a `ttlMs` of 0.
      if (entry.ttlMs === 0) continue;
      batch += textOfEntry(format, entry);
      entries += 1;
      progress?.update(0, entries);
      if (batch.length < BATCH_BYTES) continue;
      yield batch;
      batch = '';
    }
    yield batch;
  }

  await writeText(file, chunks()).finally(() => progress?.stop());
  if (file !== '-' || process.stderr.isTTY) {
    const seconds = ((performance.now() - started) / 1000).toFixed(1);
    process.stderr.write(`exported ${entries} entries in ${seconds} s\n`);
  }
}
