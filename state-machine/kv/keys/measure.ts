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

/**
 * Stretches are used only if they save reading at least this many keys, which is one page of a
 * scan. No result depends on this number.
 */
const SAVED_KEYS_MIN = 1000;

/**
 * The number and total size of the keys in a range. Like `scanRows`, it reads the store and ignores
 * the working set. Each node has its own stretches, but all nodes get the same sum.
 */
export function* measureKeys(workingSet: WorkingSet, bounds: RowBounds): RowReads<Usage> {
  const usage = { keys: 0, bytes: 0 };
  const add = (row: Row, record: Buffer): boolean => {
    addUsage(usage, { keys: 1, bytes: entryBytes(row, record, workingSet.order) });
    return true;
  };
  for (const part of splitRange(workingSet.pendingDeletes, bounds)) {
    // Stretches still count the unpurged keys of a pending delete, so such a part must be scanned.
    const inner = part.isMixed ? [] : stretchesWithin(workingSet.stretches, part);
    addUsage(usage, sumUsage(inner));
    for (const edge of edgesAround(inner, part)) yield* scanKeys(workingSet, edge, add);
  }
  return usage;
}

/**
 * For a read that returns the first `limit` keys of a range and counts the rest: returns the row
 * from which to count by stretches instead of scanning. Returns the end of the range if stretches
 * would save little.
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
