/** Reads and verifies a whole snapshot, with limited memory. */

import type { FileHandle } from 'node:fs/promises';
import { isBlobRow } from '../state-machine/kv/rows.js';
import type { StateRow } from '../persistence/state-store.js';
import type { Codec } from './codec.js';
import { SnapshotDecoder, damagedAt, decodeRows, type Block, type SnapshotSource } from './decoder.js';
import { SnapshotError, snapshotErrorOf } from './errors.js';
import type { SnapshotHeader, SnapshotTotals } from './format.js';
import type { SnapshotFile, SnapshotIdentity } from './snapshot-id.js';
import type { SnapshotStore } from './store.js';

export interface SnapshotProgress {
  readonly bytes: number;
  /** Size of the file. */
  readonly totalBytes: number;
}

export interface ReadOptions {
  readonly source: SnapshotSource;
  readonly codec: Codec;
  /** The expected identity; undefined for a file without a name. */
  readonly identity?: SnapshotIdentity | undefined;
  /** Receives the verified rows of each block, in order. */
  readonly rows?: (rows: readonly StateRow[]) => Promise<void>;
  readonly progress?: (progress: SnapshotProgress) => void;
  /** Checked before the rows of each block are used; true ends reading with `cancelled`. */
  readonly cancelled?: () => boolean;
}

export interface ReadSnapshot {
  readonly header: SnapshotHeader;
  readonly totals: SnapshotTotals;
  readonly digest: string;
  readonly bytes: number;
}

/**
 * If it succeeds, all checksums have matched, the rows were in order and as many as in the
 * footer, and nothing is missing or added. Rejects with a SnapshotError.
 */
export async function readSnapshot(options: ReadOptions): Promise<ReadSnapshot> {
  const { source, codec, identity } = options;
  const decoder = new SnapshotDecoder(source);
  const header = await decoder.header();
  if (header.codec !== 0 && header.codec !== codec.id) {
    const message = `the snapshot is compressed with method ${header.codec}, which this version does not support`;
    throw new SnapshotError('unsupported', message);
  }
  const found = { rows: 0, bytes: 0 };
  let previous: string | undefined;
  let frame = await decoder.next();
  for (; frame.kind === 'block'; frame = await decoder.next()) {
    const { offset } = frame;
    const rows = decodeRows(await decompress(frame, codec), offset);
    for (const [key, value] of rows) {
      // Blobs follow the records that refer to them (`content/content.ts`).
      const isOrdered = !isBlobRow(key);
      if (isOrdered && previous !== undefined && previous >= key)
        throw damagedAt(offset, `its rows are out of order at ${Buffer.from(key, 'latin1').toString('hex')}`);
      if (isOrdered) previous = key;
      found.rows += 1;
      found.bytes += key.length + value.length;
    }
    if (options.cancelled?.() === true) throw new SnapshotError('cancelled', 'reading was cancelled');
    options.progress?.({ bytes: decoder.intactBytes, totalBytes: source.bytes });
    await options.rows?.(rows);
  }
  const { totals, digest } = frame;
  if (found.rows !== totals.rows || found.bytes !== totals.bytes)
    throw damagedAt(0, `it contains ${found.rows} rows, not ${totals.rows}`);
  if (identity !== undefined) checkIdentity(header, digest, identity);
  return { header, totals, digest, bytes: source.bytes };
}

function checkIdentity(
  { applied: { index, term } }: SnapshotHeader,
  digest: string,
  expected: SnapshotIdentity,
): void {
  const { position } = expected;
  if (digest === expected.digest && index === position.index && term === position.term) return;
  const found = `it has index ${index}, term ${term}, digest ${digest}`;
  throw new SnapshotError('damaged', `the snapshot does not match its name: ${found}`, { offset: 0 });
}

async function decompress({ offset, data, compressed, rawBytes }: Block, codec: Codec): Promise<Buffer> {
  if (!compressed) return data;
  const raw = await codec.decompress(data, rawBytes).catch((error: unknown) => {
    throw damagedAt(offset, snapshotErrorOf(error).message, error);
  });
  if (raw.length !== rawBytes) throw damagedAt(offset, 'a block decompresses to the wrong length');
  return raw;
}

/** The data of a complete snapshot. */
export function sourceOf(store: Pick<SnapshotStore, 'read'>, { id, bytes }: SnapshotFile): SnapshotSource {
  return { bytes, read: (offset, count) => store.read(id, offset, count) };
}

export function sourceOfFile(handle: FileHandle, bytes: number): SnapshotSource {
  return {
    bytes,
    async read(offset, count) {
      try {
        const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(count), 0, count, offset);
        return buffer.subarray(0, bytesRead);
      } catch (error) {
        throw new SnapshotError('io', String(error), { cause: error });
      }
    },
  };
}
