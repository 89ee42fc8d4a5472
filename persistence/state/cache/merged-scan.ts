/** Scans a store as if some rows were written to it already, so that a scan forces no flush. */

import type { Range, Scan, StateRow, StateStore } from '../../state-store.js';
import { ScanPage } from '../range.js';
import type { UnwrittenRow } from './pending-rows.js';

/** @param unwritten rows of the range; the last one of a key counts */
export function scanMerged(
  store: Pick<StateStore, 'scan'>,
  range: Range,
  unwritten: readonly UnwrittenRow[],
  done: (found: Pick<Scan, 'entries' | 'more'>) => void,
): void {
  const precedes = (one: string, other: string): boolean =>
    range.reverse === true ? one > other : one < other;
  const values = new Map(unwritten);
  // Sorted in reverse scan order, so that `pop` returns the next key.
  const keys = [...values.keys()].sort();
  if (range.reverse !== true) keys.reverse();
  const page = new ScanPage(range);

  /** Takes the unwritten rows before this key, or all; false once the page is full. */
  const takeUnwritten = (before?: string): boolean => {
    for (let key = keys.at(-1); key !== undefined && !page.more; key = keys.at(-1)) {
      if (before !== undefined && !precedes(key, before)) break;
      keys.pop();
      const value = values.get(key);
      if (value) page.take([key, value]);
    }
    return !page.more;
  };
  const visit = (row: StateRow): boolean =>
    takeUnwritten(row[0]) && (keys.at(-1) === row[0] || page.take(row));

  // Each unwritten row hides at most one stored row, so raising the limit by their number is
  // enough.
  store.scan({ ...range, limit: range.limit + keys.length + 1, bytesMax: Infinity, visit }, () => {
    takeUnwritten();
    done({ entries: page.entries, more: page.more });
  });
}
