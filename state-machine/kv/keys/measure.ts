import { splitRange } from '../layout/pending-deletes.js';
import {
  addUsage,
  edgesAround,
  entryBytes,
  stretchesWithin,
  sumUsage,
  type Usage,
} from '../layout/stretches.js';
import type { RowReads } from '../row-reads.js';
import type { Row, RowBounds } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { scanKeys } from './reads.js';

/** Stretches must save at least one page of a scan. No result depends on this number. */
const SAVED_KEYS_MIN = 1000;

/**
 * The number and size of the keys of a range. Like `scanRows`, it sees the store and not the
 * working set. Every node has stretches of its own, but gets the same sum.
 */
export function* measureKeys(workingSet: WorkingSet, bounds: RowBounds): RowReads<Usage> {
  const usage = { keys: 0, bytes: 0 };
  const add = (row: Row, record: Buffer): boolean => {
    addUsage(usage, { keys: 1, bytes: entryBytes(row, record, workingSet.order) });
    return true;
  };
  for (const part of splitRange(workingSet.pendingDeletes, bounds)) {
    // The stretches count the rows of a pending delete until they are purged.
    const inner = part.isMixed ? [] : stretchesWithin(workingSet.stretches, part);
    addUsage(usage, sumUsage(inner));
    for (const edge of edgesAround(inner, part)) yield* scanKeys(workingSet, edge, add);
  }
  return usage;
}

/**
 * For a read of the first `limit` keys of a range that also counts the others: the row from which
 * on the stretches are worth using. It is the end of the range if they would save little.
 */
export function findCountStart({ stretches }: WorkingSet, bounds: RowBounds, limit: number): Row {
  const inner = stretchesWithin(stretches, bounds);
  if (sumUsage(inner).keys < limit + SAVED_KEYS_MIN) return bounds.lt;
  let keys = 0;
  for (const stretch of inner) {
    if (keys >= limit) return stretch.gte;
    keys += stretch.keys;
  }
  return bounds.lt;
}
