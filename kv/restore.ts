/** What of a state a new cluster goes on from, when it begins with a backup of another one. */

import { REVISION_ROW, encodePosition } from './keys/etcd-revision.js';
import {
  HISTORY_BYTES_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_ROWS,
  revisionOfHistoryRow,
  blobsOf,
} from './keys/history.js';
import { decodeHeader, blobRowOf } from './keys/records.js';
import { HISTORY_LOST_ROW, encodeCount, isKeyRow, isValueRow, valueRow, type Row } from './rows.js';
import { SESSION_COUNT_ROW, SESSION_ROWS, isResultsRow } from './sessions/session-rows.js';

type Kept = readonly [row: Row, record: Buffer];

const DROPPED = [SESSION_COUNT_ROW, HISTORY_COUNT_ROW, HISTORY_BYTES_ROW, HISTORY_LOST_ROW, REVISION_ROW];

/**
 * A backup is older than what its cluster acknowledged last. Sessions are dropped: their clients
 * may have had answers that the backup knows nothing of, so each of them has to learn that it
 * talks to another cluster (`session-expired`). The history is dropped too, since to a watcher it
 * would look complete, and with it the blobs that no key refers to.
 *
 * What it returns is asked about every row, in their order: those of the history come before the
 * keys, and values behind both.
 */
export function keptRows(): (kept: Kept) => boolean {
  /** Blobs that only the history refers to. Limited by `watch.historyBytes`. */
  const orphans = new Set<Row>();
  return ([row, record]) => {
    if (isKeyRow(row)) {
      const blobRow = blobRowOf(decodeHeader(record));
      if (blobRow !== undefined) orphans.delete(blobRow);
      return true;
    }
    if (isValueRow(row)) return !orphans.has(row);
    if (row.startsWith(HISTORY_ROWS.gte)) {
      for (const { revision, place } of blobsOf(revisionOfHistoryRow(row), record))
        orphans.add(valueRow(revision, place));
      return false;
    }
    return !row.startsWith(SESSION_ROWS.gte) && !isResultsRow(row) && !DROPPED.includes(row);
  };
}

/** What comes in their place: everything up to `revision` is lost to watchers. */
export function rowsBehind(revision: number): readonly Kept[] {
  return [
    [HISTORY_LOST_ROW, encodeCount(revision)],
    [REVISION_ROW, encodePosition(revision, 0)],
  ];
}
