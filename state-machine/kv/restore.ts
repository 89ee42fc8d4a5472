/** Selects the rows of a backup that a new cluster starts with. */

import { isStretchRow } from './layout/stretch-rows.js';
import { REVISION_ROW, encodePosition } from './layout/etcd-revision.js';
import { HISTORY_ROWS, isFormat5, revisionOfHistoryRow } from './layout/change-rows.js';
import { EXTENT_ROWS } from './layout/floor.js';
import { isHistoryRow } from './history.js';
import { VERSION_ROWS, decodeVersion } from './layout/version-rows.js';
import { decodeHeader, blobRowOf } from './layout/records.js';
import { blobsOf } from './older-formats/history.js';
import { HISTORY_TRIMMED_ROW, encodeCount, isKeyRow, isBlobRow, blobRowAt, type Row } from './rows.js';
import { SESSION_COUNT_ROW, SESSION_ROWS, isResultsRow } from './layout/session-rows.js';

type RowWithRecord = readonly [row: Row, record: Buffer];

const DROPPED_ROWS = [SESSION_COUNT_ROW, ...EXTENT_ROWS];

/**
 * A backup misses the last writes that its cluster acknowledged. Sessions are dropped, since their
 * clients may have received results that the backup lacks, and must learn that this is another
 * cluster (`session-expired`). The history is dropped, since it would look complete to a watcher,
 * and so are the blobs that no key refers to. Stretches are dropped, since they differ from node to
 * node, and the result must depend only on the revision.
 *
 * The returned filter must see every row, in the order of the backup: a blob comes after the
 * rows that refer to it.
 */
export function restoreFilter(): (pair: RowWithRecord) => boolean {
  /** The blobs that only the history refers to. The backup's history bounds their number. */
  const orphans = new Set<Row>();
  return ([row, record]) => {
    if (isKeyRow(row)) {
      const blobRow = blobRowOf(decodeHeader(record));
      if (blobRow !== undefined) orphans.delete(blobRow);
      return true;
    }
    if (isBlobRow(row)) return !orphans.has(row);
    if (isHistoryRow(row)) {
      for (const blobRow of listBlobRows(row, record)) orphans.add(blobRow);
      return false;
    }
    if (isStretchRow(row)) return false;
    return !row.startsWith(SESSION_ROWS.gte) && !isResultsRow(row) && !DROPPED_ROWS.includes(row);
  };
}

function listBlobRows(row: Row, record: Buffer): Row[] {
  if (row.startsWith(VERSION_ROWS.gte))
    return [blobRowOf(decodeHeader(decodeVersion(record).record)) ?? []].flat();
  if (!row.startsWith(HISTORY_ROWS.gte) || isFormat5(record)) return [];
  return blobsOf(revisionOfHistoryRow(row), record).map(({ revision, changeIndex }) =>
    blobRowAt(revision, changeIndex),
  );
}

/** The rows to add, which mark the history as trimmed up to `revision`. */
export function rowsAddedOnRestore(revision: number): readonly RowWithRecord[] {
  return [
    [HISTORY_TRIMMED_ROW, encodeCount(revision)],
    [REVISION_ROW, encodePosition(revision, 0)],
  ];
}
