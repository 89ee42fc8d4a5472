/**
 * How far back a node's history goes, and how large it is. Only the compaction revision is the same
 * on every node; each node prunes old rows independently (`docs/internals/state-machine.md`).
 */

import {
  REVISION_ROW,
  etcdRevisionOf,
  indexOfRevision,
  lastEtcdRevisionOf,
  readPosition,
} from './etcd-revision.js';
import { HISTORY_TRIMMED_ROW, decodeCount, type Row } from '../rows.js';

/** Holds the etcd revision of the latest compaction. */
export const COMPACTED_ROW: Row = 'mcompacted';

/** Holds the etcd revision after which every change has left a version row. */
export const VERSIONS_SINCE_ROW: Row = 'mversions';

/** Hold the number of revisions that were added to the history, and their size. */
export const HISTORY_COUNT_ROW: Row = 'mhistory';
export const HISTORY_BYTES_ROW: Row = 'mhistorybytes';

/**
 * Hold the number and size of the revisions that this node has pruned. They are separate from the
 * two rows above, so that the state machine and the pruner never write the same row.
 */
export const PRUNED_COUNT_ROW: Row = 'mpruned';
export const PRUNED_BYTES_ROW: Row = 'mprunedbytes';

/** The rows for `decodeExtent`. */
export const EXTENT_ROWS: readonly Row[] = [
  HISTORY_TRIMMED_ROW,
  COMPACTED_ROW,
  VERSIONS_SINCE_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  PRUNED_COUNT_ROW,
  PRUNED_BYTES_ROW,
  REVISION_ROW,
];

export interface HistoryExtent {
  /** Changes up to this revision are gone, or about to be deleted. */
  readonly lost: number;
  /** The revision of the last row that was deleted; older rows are gone as well. */
  readonly trimmed: number;
  /** The etcd revision of the latest compaction; 0 if there was none. */
  readonly compacted: number;
  /** The oldest etcd revision whose state can be read. */
  readonly oldestReadable: number;
  /** See `VERSIONS_SINCE_ROW`; the state before it is read from rows of format 4. */
  readonly versionsSince: number;
  /** The etcd revision of the newest change; undefined if that is unknown. */
  readonly newest: number | undefined;
  /** The revisions on disk, and their size. */
  readonly revisions: number;
  readonly bytes: number;
  /** See `PRUNED_COUNT_ROW`. */
  readonly pruned: { readonly revisions: number; readonly bytes: number };
}

export function decodeExtent(records: readonly (Buffer | undefined)[]): HistoryExtent {
  const count = (row: Row): number => decodeCount(records[EXTENT_ROWS.indexOf(row)]);
  const newest = records[EXTENT_ROWS.indexOf(REVISION_ROW)];
  const trimmed = count(HISTORY_TRIMMED_ROW);
  const compacted = count(COMPACTED_ROW);
  const pruned = { revisions: count(PRUNED_COUNT_ROW), bytes: count(PRUNED_BYTES_ROW) };
  return {
    lost: Math.max(trimmed, indexOfRevision(compacted) - 1),
    trimmed,
    compacted,
    oldestReadable: Math.max(compacted, trimmed && lastEtcdRevisionOf(trimmed)),
    versionsSince: count(VERSIONS_SINCE_ROW),
    newest: newest && etcdRevisionOf(readPosition(newest, 0)),
    revisions: count(HISTORY_COUNT_ROW) - pruned.revisions,
    bytes: count(HISTORY_BYTES_ROW) - pruned.bytes,
    pruned,
  };
}

/** Whether nothing has changed after that etcd revision, so that no history is needed for it. */
export function isCurrent({ newest }: HistoryExtent, etcdRevision: number): boolean {
  return newest !== undefined && newest <= etcdRevision;
}
