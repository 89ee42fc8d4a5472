/** What applying an entry does to the history (`docs/internals/state-machine.md`). */

import { keyRow } from './key-order.js';
import {
  CHANGES_PER_ROW,
  HISTORY_ROWS,
  blobRowOfId,
  decodeChangeRow,
  encodeChangeRow,
  historyBytesOf,
  historyRow,
  revisionOfHistoryRow,
  toStoredChange,
  type StoredChange,
} from './layout/change-rows.js';
import { etcdRevisionOf } from './layout/etcd-revision.js';
import { COMPACTED_ROW, HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from './layout/floor.js';
import {
  DELETION_ROWS,
  VERSION_ROWS,
  deletionRow,
  encodeVersion,
  versionRow,
  type KeyChange,
} from './layout/version-rows.js';
import { appendFormat4 } from './older-formats/history.js';
import { WALL_CLOCK_ROW, decodeCount, decodeTime, encodeCount, type Row, type RowBounds } from './rows.js';
import { supports } from './state-format.js';
import type { WorkingSet } from './working-set.js';

/** In the order of their rows. */
export const HISTORY_TABLES: readonly RowBounds[] = [DELETION_ROWS, HISTORY_ROWS, VERSION_ROWS];

const TABLE_LETTERS = HISTORY_TABLES.map(({ gte }) => gte);
const MARK = Buffer.alloc(0);

export function isHistoryRow(row: Row): boolean {
  return TABLE_LETTERS.includes(row.charAt(0));
}

/** Appends the changes of the current entry, or of its current continuation, to the history. */
export function appendHistory(workingSet: WorkingSet): void {
  const changes = workingSet.takeKeyChanges();
  if (changes.length === 0) return;
  if (supports(workingSet.format, 'keyMetadata')) {
    workingSet.newestChange.revision = workingSet.revision;
    workingSet.newestChange.commandIndex = changes.at(-1)?.commandIndex ?? 0;
  }
  if (supports(workingSet.format, 'versionRows'))
    appendChanges(workingSet, changes, workingSet.revision, workingSet.firstChangeIndex);
  else appendFormat4(workingSet, changes);
}

/**
 * @param revision the current entry's revision, or that of a pending delete that the entry purges
 * @param changesBefore how many changes of that revision are already in the history
 */
export function appendChanges(
  workingSet: WorkingSet,
  changes: readonly KeyChange[],
  revision: number,
  changesBefore: number,
): void {
  const { logTimeMs } = workingSet;
  const purgedAt = revision < workingSet.revision ? workingSet.revision : 0;
  const offset = workingSet.get(WALL_CLOCK_ROW);
  const times = { logTimeMs, wallTimeMs: offset === undefined ? 0 : logTimeMs + decodeTime(offset) };
  const stored = changes.map((change) => keepVersion(workingSet, change, revision));
  for (let from = 0; from < stored.length; from += CHANGES_PER_ROW) {
    const record = encodeChangeRow(stored.slice(from, from + CHANGES_PER_ROW), times, purgedAt);
    workingSet.append(historyRow(revision, changesBefore + from), record);
    addUnchained(workingSet, HISTORY_BYTES_ROW, historyBytesOf(record));
  }
  if (changesBefore === 0) addUnchained(workingSet, HISTORY_COUNT_ROW, 1);
}

/** Writes the record that the change has replaced, if any, to a version row. */
function keepVersion(workingSet: WorkingSet, change: KeyChange, revision: number): StoredChange {
  const stored = toStoredChange(keyRow(change.key), change);
  const { kind, commandIndex, replaced } = stored;
  if (replaced === undefined || change.previous === undefined) return stored;
  const endedAt = etcdRevisionOf({ revision, commandIndex });
  workingSet.append(versionRow(stored.keyRow, replaced), encodeVersion(change.previous, endedAt, kind));
  if (kind !== 'put') workingSet.append(deletionRow(stored.keyRow, endedAt), MARK);
  return stored;
}

function addUnchained(workingSet: WorkingSet, row: Row, amount: number): void {
  workingSet.putUnchained(row, encodeCount(decodeCount(workingSet.get(row)) + amount));
}

/** The versions, blobs and deletion marks to delete together with this format 5 history row. */
export function listOwnedRows(row: Row, record: Buffer): Row[] {
  const revision = revisionOfHistoryRow(row);
  const rows: Row[] = [];
  for (const { kind, keyRow: ofKey, commandIndex, replaced } of decodeChangeRow(record)) {
    if (replaced === undefined) continue;
    rows.push(versionRow(ofKey, replaced));
    const blobRow = blobRowOfId(replaced);
    if (blobRow !== undefined) rows.push(blobRow);
    if (kind !== 'put') rows.push(deletionRow(ofKey, etcdRevisionOf({ revision, commandIndex })));
  }
  return rows;
}

/**
 * Raises the compaction revision on every node. Returns false if it was already that high. Requires
 * `COMPACTED_ROW` in the working set.
 */
export function compactHistory(workingSet: WorkingSet, etcdRevision: number): boolean {
  const floor = Math.min(etcdRevision, etcdRevisionOf({ revision: workingSet.revision, commandIndex: 0 }));
  if (floor <= decodeCount(workingSet.get(COMPACTED_ROW))) return false;
  workingSet.put(COMPACTED_ROW, encodeCount(floor));
  return true;
}
