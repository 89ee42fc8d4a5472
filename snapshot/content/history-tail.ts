/**
 * The newest part of the history, which is the only part that a snapshot holds. It lets a watch
 * that was nearly up to date continue on a node that starts from the snapshot.
 */

import {
  countChangesBefore,
  historyBytesOf,
  historyRow,
  isFormat5,
  readPurgedAt,
  revisionOfHistoryRow,
} from '../../state-machine/kv/layout/change-rows.js';
import { erasureRows } from '../../state-machine/kv/layout/erasure-rows.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from '../../state-machine/kv/layout/floor.js';
import { listOwnedRows } from '../../state-machine/kv/history.js';
import {
  HISTORY_TRIMMED_ROW,
  decodeCount,
  encodeCount,
  isBlobRow,
  type Row,
} from '../../state-machine/kv/rows.js';
import type { Range, Scan, StateRow } from '../../persistence/state-store.js';
import type { Index } from '../../raft/entry.js';

/** The tail's size limit, including its versions and their blobs. */
export const HISTORY_TAIL_BYTES = 2 * 1024 * 1024;
const ROWS_PER_READ = 1000;

/** Reads of immutable rows, made outside the snapshot's view. */
export interface SideReads {
  /** Rejects if a row is missing. */
  readonly getAll: (rows: readonly Row[]) => Promise<StateRow[]>;
  readonly getOne: (row: Row) => Promise<Buffer | undefined>;
  readonly scan: (range: Range) => Promise<Scan>;
}

/**
 * The tail's rows up to `applied`, in order and without blobs. They include the tail's own trimmed
 * revision and counters.
 */
export async function readHistoryTail(reads: SideReads, applied: Index): Promise<StateRow[]> {
  const trimmed = decodeCount(await reads.getOne(HISTORY_TRIMMED_ROW));
  const { rows, lost } = await readNewestRows(reads, trimmed, applied);
  const tail = [...rows];
  // Remove duplicates: a transaction may delete a key twice, which leaves only one deletion mark.
  const owned = [...new Set(rows.flatMap(([row, record]) => listOwnedRows(row, record)))].filter(
    (row) => !isBlobRow(row),
  );
  for (let from = 0; from < owned.length; from += ROWS_PER_READ)
    tail.push(...(await reads.getAll(owned.slice(from, from + ROWS_PER_READ))));
  const erasures = { ...erasureRows(lost, applied), limit: Infinity, bytesMax: Infinity };
  for (const row of (await reads.scan(erasures)).entries) tail.push(row);
  const counts = [
    [HISTORY_TRIMMED_ROW, lost],
    [HISTORY_COUNT_ROW, rows.filter(([row]) => countChangesBefore(row) === 0).length],
    [HISTORY_BYTES_ROW, rows.reduce((sum, [, record]) => sum + historyBytesOf(record), 0)],
  ] as const;
  for (const [row, count] of counts) if (count > 0) tail.push([row, encodeCount(count)]);
  return tail.sort(([one], [other]) => (one < other ? -1 : 1));
}

/** The `h` rows of whole revisions, and the newest revision that is left out. */
async function readNewestRows(
  reads: SideReads,
  trimmed: Index,
  applied: Index,
): Promise<{ readonly rows: readonly StateRow[]; readonly lost: Index }> {
  const rows: StateRow[] = [];
  const page = { gte: historyRow(trimmed + 1), reverse: true, limit: ROWS_PER_READ, bytesMax: 256 * 1024 };
  let bytes = 0;
  for (let lt = historyRow(applied + 1); ;) {
    const { entries, more } = await reads.scan({ ...page, lt });
    for (const [row, record] of entries) {
      lt = row;
      // Skip rows of purges that came after the view, since the view still has those keys.
      if (readPurgedAt(record) > applied) continue;
      bytes += historyBytesOf(record);
      if (bytes > HISTORY_TAIL_BYTES || !isFormat5(record)) {
        const lost = revisionOfHistoryRow(row);
        return { rows: rows.filter(([kept]) => revisionOfHistoryRow(kept) > lost), lost };
      }
      rows.push([row, record]);
    }
    if (!more) return { rows, lost: trimmed };
  }
}
