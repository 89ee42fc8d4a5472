/** Looks at the history in a map of rows, and compares states whose histories differ in length. */

import {
  HISTORY_ROWS,
  decodeChangeRow,
  isFormat5,
  revisionOfHistoryRow,
} from '../../../state-machine/kv/layout/change-rows.js';
import { erasureRows } from '../../../state-machine/kv/layout/erasure-rows.js';
import {
  HISTORY_BYTES_ROW,
  HISTORY_COUNT_ROW,
  PRUNED_BYTES_ROW,
  PRUNED_COUNT_ROW,
} from '../../../state-machine/kv/layout/floor.js';
import { listOwnedRows } from '../../../state-machine/kv/history.js';
import {
  VERSION_ROWS,
  decodeVersion,
  type KeyChange,
} from '../../../state-machine/kv/layout/version-rows.js';
import { keyOfRow } from '../../../state-machine/kv/key-order.js';
import { blobRowOf, decodeHeader } from '../../../state-machine/kv/layout/records.js';
import { blobsOf, decodeChanges } from '../../../state-machine/kv/older-formats/history.js';
import {
  HISTORY_TRIMMED_ROW,
  blobRowAt,
  isBlobRow,
  isKeyRow,
  type Row,
} from '../../../state-machine/kv/rows.js';

type Rows = ReadonlyMap<Row, Buffer>;

/** The rows in which a node records how much of its history it has dropped. */
export const LOCAL_ROWS = [
  HISTORY_TRIMMED_ROW,
  HISTORY_COUNT_ROW,
  HISTORY_BYTES_ROW,
  PRUNED_COUNT_ROW,
  PRUNED_BYTES_ROW,
];

function historyOf(rows: Rows): [Row, Buffer][] {
  return [...rows].filter(([row]) => row.startsWith(HISTORY_ROWS.gte)).sort(([a], [b]) => (a < b ? -1 : 1));
}

/** The changes of a revision, of any format. */
export function changesAt(rows: Rows, revision: number): Pick<KeyChange, 'kind' | 'key' | 'commandIndex'>[] {
  return historyOf(rows)
    .filter(([row]) => revisionOfHistoryRow(row) === revision)
    .flatMap(([, record]) =>
      isFormat5(record)
        ? decodeChangeRow(record).map(({ kind, keyRow, commandIndex }) => ({
            kind,
            key: keyOfRow(keyRow),
            commandIndex,
          }))
        : decodeChanges(revision, record),
    );
}

/** The rows of the blobs that keys, versions, or history rows of format 4 refer to. */
export function listUsedBlobs(rows: Rows): Set<Row> {
  const used = new Set<Row>();
  for (const [row, stored] of rows) {
    const isVersion = row.startsWith(VERSION_ROWS.gte);
    const blobRow =
      isVersion || isKeyRow(row)
        ? blobRowOf(decodeHeader(isVersion ? decodeVersion(stored).record : stored))
        : undefined;
    if (blobRow !== undefined) used.add(blobRow);
  }
  for (const [row, record] of historyOf(rows).filter(([, one]) => !isFormat5(one)))
    for (const blob of blobsOf(revisionOfHistoryRow(row), record))
      used.add(blobRowAt(blob.revision, blob.changeIndex));
  return used;
}

/** What a node holds once it has dropped the history up to `trimmed`, without `LOCAL_ROWS`. */
export function withoutHistoryThrough(all: Rows, trimmed: number): Map<Row, Buffer> {
  const rows = new Map(all);
  for (const [row, record] of historyOf(all)) {
    if (revisionOfHistoryRow(row) > trimmed) break;
    for (const dropped of [row, ...(isFormat5(record) ? listOwnedRows(row, record) : [])])
      rows.delete(dropped);
  }
  const { gte, lt } = erasureRows(0, trimmed);
  for (const row of all.keys()) if (row >= gte && row < lt) rows.delete(row);
  const used = listUsedBlobs(rows);
  for (const row of all.keys())
    if (LOCAL_ROWS.includes(row) || (isBlobRow(row) && !used.has(row))) rows.delete(row);
  return rows;
}
