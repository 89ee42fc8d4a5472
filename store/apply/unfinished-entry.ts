/** Works out from a large entry's first batch which keys its continuations may change. */

import { keyOfRow, type KeyRange } from '../../state-machine/kv/key-order.js';
import { keyRowOfAttached } from '../../state-machine/kv/keys/leases.js';
import {
  KEY_ROWS,
  cover,
  isBlobRow,
  isKeyRow,
  type Row,
  type RowBounds,
} from '../../state-machine/kv/rows.js';
import { PENDING_DELETES_ROW } from '../../state-machine/kv/layout/pending-deletes.js';
import type { Task } from '../../state-machine/kv/layout/remainder.js';
import type { WorkingSet } from '../../state-machine/kv/working-set.js';

export interface UnfinishedEntry {
  /** Whether the row is the same before, during and after the entry. */
  readonly isUnchanged: (row: Row) => boolean;
  /**
   * A range that covers the keys that the entry writes or deletes; undefined if it only moves rows.
   */
  readonly changedKeys: KeyRange | undefined;
}

export function describeUnfinished(workingSet: WorkingSet): UnfinishedEntry {
  const ranges = workingSet.tasks.flatMap(deletedRowsOf);
  if (ranges.length === 0) return { isUnchanged: () => false, changedKeys: undefined };
  const { puts, deletes } = workingSet.changes();
  const written = new Set([...puts.map(([row]) => row), ...deletes].filter(isKeyRow));
  const isDeleted = (row: Row): boolean => ranges.some(({ gte, lt }) => row >= gte && row < lt);
  const { gte, lt } = [...ranges, ...Array.from(written, (row) => ({ gte: row, lt: `${row}\0` }))].reduce(
    cover,
  );
  return {
    // Blobs stay, since the history keeps those of deleted keys. The row of pending deletes must
    // stay readable, since every read of keys includes it.
    isUnchanged: (row) =>
      isBlobRow(row) ||
      row === PENDING_DELETES_ROW ||
      (isKeyRow(row) && !written.has(row) && !isDeleted(row)),
    changedKeys: { start: keyOfRow(gte), end: lt === KEY_ROWS.lt ? undefined : keyOfRow(lt) },
  };
}

/**
 * The range of key rows that the task deletes from; none for the migration, which only moves rows.
 */
function deletedRowsOf({ kind, gte, lt }: Task): RowBounds[] {
  if (kind === 'stage-keys' || kind === 'unstage-keys') return [];
  return [kind === 'delete-keys' ? { gte, lt } : { gte: keyRowOfAttached(gte), lt: keyRowOfAttached(lt) }];
}
