/** `kv import`: loads JSON lines or CSV, with a limited number of concurrent writes. */

import { createReadStream, type ReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { addAbortSignal } from 'node:stream';
import { SessionExpiredError } from 'quorumkv-client';
import { messageOf } from '../../configs/problem.js';
import { openStdin, type Context } from '../context.js';
import { LineError, type Entry } from './entry.js';
import { etcdEntries } from './etcd-source.js';
import { readEntries, type ReadOptions } from './formats.js';
import { printable, printLine, warn } from '../output.js';
import { createProgress } from './progress.js';

/** In how many sessions one entry is tried. Even a single expiry during a write is rare. */
const SESSIONS_MAX = 3;

export interface ImportFlags extends ReadOptions {
  readonly concurrency: number;
  /** The URL of an etcd cluster to read instead of a file. */
  readonly fromEtcd?: string;
}

export async function importFile(
  context: Context,
  given: string | undefined,
  flags: ImportFlags,
): Promise<void> {
  const isFromEtcd = flags.fromEtcd !== undefined;
  if (given !== undefined && isFromEtcd) throw new Error('give a file or --from-etcd, not both');
  if (given === undefined && !isFromEtcd && process.stdin.isTTY) throw new Error('name a file to import');
  const file = given ?? '-';
  const stats = file === '-' ? undefined : await stat(file);
  const started = performance.now();
  const tally = { entries: 0, bytes: 0 };
  const progress = createProgress(stats?.size ?? 0);
  try {
    // A pipe can be read only once.
    if (stats?.isFile() === true) await check(context, file, flags);
    await load(context, file, flags, ({ key, value }, bytesRead) => {
      tally.entries += 1;
      tally.bytes += Buffer.byteLength(key) + Buffer.byteLength(value);
      progress.update(bytesRead, tally.entries);
    });
  } catch (error) {
    if (tally.entries > 0)
      warn(`stopped after ${tally.entries} entries; fix the cause and run the import again`);
    if (!(error instanceof LineError)) throw error;
    const name = isFromEtcd ? 'etcd' : file === '-' ? 'standard input' : printable(file);
    throw new Error(`${name}:${error.line}: ${error.message}`, { cause: error });
  } finally {
    progress.stop();
  }
  const { entries, bytes } = tally;
  const elapsedMs = Math.round(performance.now() - started);
  const perSecond = Math.round((entries * 1000) / Math.max(elapsedMs, 1));
  await printLine(
    context.format,
    { imported: entries, bytes, elapsedMs, perSecond },
    `imported ${entries} entries (${bytes} bytes) in ${(elapsedMs / 1000).toFixed(1)} s, ${perSecond} per second`,
  );
}

/** Reads a file to its end before the import, so that an invalid one changes nothing. */
async function check({ signal }: Context, file: string, options: ReadOptions): Promise<void> {
  const entries = readEntries(addAbortSignal(signal, createReadStream(file)), options);
  try {
    while ((await entries.next()).done !== true);
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  }
}

/**
 * Entries with the same key are written in the order of the file: each waits for the one before.
 */
async function load(
  context: Context,
  file: string,
  { concurrency, fromEtcd, ...reading }: ImportFlags,
  onWritten: (entry: Entry, bytesRead: number) => void,
): Promise<void> {
  const halt = new AbortController();
  const signal = AbortSignal.any([halt.signal, context.signal]);
  /** By key, so that there is one write per key at a time. Invariant: at most `concurrency`. */
  const pending = new Map<string, Promise<void>>();
  const failures: unknown[] = [];
  const open = (): AsyncIterable<Buffer> =>
    file === '-' ? openStdin({ ...context, signal }) : addAbortSignal(signal, createReadStream(file));
  const source = fromEtcd === undefined ? open() : etcdEntries(fromEtcd, signal);

  const start = (entry: Entry, line: number) => {
    const writing = setWithRetry(context, entry, signal)
      .then(() => onWritten(entry, (source as Partial<ReadStream>).bytesRead ?? 0))
      .catch((error: unknown) => {
        failures.push(new LineError(line, messageOf(error), error));
        // The first failure shows the cause; the other writes would only repeat it.
        halt.abort();
      })
      .finally(() => pending.delete(entry.key));
    pending.set(entry.key, writing);
  };

  try {
    for await (const { entry, line } of readEntries(source, reading)) {
      await pending.get(entry.key);
      while (pending.size >= concurrency) await Promise.race(pending.values());
      if (signal.aborted) break;
      start(entry, line);
    }
  } catch (error) {
    // A failed write also stops reading; then the write is the error to report.
    if (!signal.aborted) failures.push(error);
  }
  await Promise.all(pending.values());
  context.signal.throwIfAborted();
  if (failures.length > 0) throw failures[0];
}

/**
 * Sets the entry again if the session has expired, even if the first attempt may have been applied.
 * That is safe: it can't be applied any more, and no other client writes these keys during an
 * import.
 */
async function setWithRetry(
  { client }: Context,
  { key, value, ttlMs }: Entry,
  signal: AbortSignal,
): Promise<void> {
  for (let sessions = 1; ; sessions += 1) {
    try {
      await client.set(key, value, { ttlMs, signal });
      return;
    } catch (error) {
      const expired = error instanceof SessionExpiredError && error.code === 'session-expired';
      if (!expired || sessions === SESSIONS_MAX) throw error;
    }
  }
}
