/** Selects the rows of a backup that a new cluster starts with. */

import { REVISION_ROW, encodePosition } from './keys/etcd-revision.js';
import {
  HISTORY_BYTES_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_ROWS,
  revisionOfHistoryRow,
  blobsOf,
} from './keys/history.js';
import { decodeHeader, blobRowOf } from './keys/records.js';
import { HISTORY_TRIMMED_ROW, encodeCount, isKeyRow, isBlobRow, blobRowAt, type Row } from './rows.js';
import { SESSION_COUNT_ROW, SESSION_ROWS, isResultsRow } from './sessions/session-rows.js';

type RowWithRecord = readonly [row: Row, record: Buffer];

const DROPPED_ROWS = [
  SESSION_COUNT_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  HISTORY_TRIMMED_ROW,
  REVISION_ROW,
];

/**
 * A backup misses the last writes that its cluster acknowledged. Sessions are dropped, since their
 * clients may have received results that the backup lacks, and must learn that this is another
 * cluster (`session-expired`). The history is dropped, since it would look complete to a watcher,
 * and so are the blobs that no key refers to.
 *
 * The returned filter must see every row, in order: the history sorts before the keys, and blobs
 * after both.
 */
export function restoreFilter(): (pair: RowWithRecord) => boolean {
  /** Blobs that only the history refers to. Limited by `watch.historyBytes`. */
  const orphans = new Set<Row>();
  return ([row, record]) => {
    if (isKeyRow(row)) {
      const blobRow = blobRowOf(decodeHeader(record));
      if (blobRow !== undefined) orphans.delete(blobRow);
      return true;
    }
    if (isBlobRow(row)) return !orphans.has(row);
    if (row.startsWith(HISTORY_ROWS.gte)) {
      for (const { revision, changeIndex } of blobsOf(revisionOfHistoryRow(row), record))
        orphans.add(blobRowAt(revision, changeIndex));
      return false;
    }
    return !row.startsWith(SESSION_ROWS.gte) && !isResultsRow(row) && !DROPPED_ROWS.includes(row);
  };
}

/** The rows to add, which mark the history as trimmed up to `revision`. */
export function rowsAddedOnRestore(revision: number): readonly RowWithRecord[] {
  return [
    [HISTORY_TRIMMED_ROW, encodeCount(revision)],
    [REVISION_ROW, encodePosition(revision, 0)],
  ];
}
