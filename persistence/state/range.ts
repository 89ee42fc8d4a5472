/** Interprets ranges of keys, for all state stores. */

import type { Position } from '../../raft/entry.js';
import type { Range, RowKey, StateBatch, StateRow } from '../state-store.js';

/**
 * The first key of a range, and the first key after it, which is undefined without an upper bound.
 * If one side has two bounds, the stricter one counts.
 */
export function boundsOf({ gte = '', gt, lt, lte }: Range): { from: RowKey; end: RowKey | undefined } {
  const above = gt === undefined ? gte : nextKey(gt);
  const end = lte === undefined ? lt : nextKey(lte);
  return {
    from: above > gte ? above : gte,
    end: lt !== undefined && end !== undefined && lt < end ? lt : end,
  };
}

function nextKey(key: RowKey): RowKey {
  return `${key}\0`;
}

/** Collects the entries of a scan up to `limit` or `bytesMax`. */
export class ScanPage {
  readonly entries: StateRow[] = [];
  /** Whether the range has more. */
  more = false;
  readonly #range: Range;
  #rows = 0;
  #bytes = 0;

  constructor(range: Range) {
    this.#range = range;
  }

  /** Adds the next entry of the range; false, without adding it, when the page is full. */
  take(row: StateRow): boolean {
    const { limit, bytesMax, visit } = this.#range;
    const isFull = this.#rows >= limit || (this.#rows > 0 && this.#bytes >= bytesMax);
    this.more ||= isFull || visit?.(row) === false;
    if (this.more) return false;
    if (visit === undefined) this.entries.push(row);
    this.#rows += 1;
    this.#bytes += row[0].length + row[1].length;
    return true;
  }
}

/** Copies index and term, without any other fields. */
export function positionOf({ index, term }: Position): Position {
  return { index, term };
}

/** Entries must never be applied twice, so the applied index only grows. @throws Error */
export function checkApplied(before: Position, { applied: after, isContinued }: StateBatch): void {
  if (after.index < before.index + (isContinued === true ? 0 : 1) || after.term < before.term) {
    throw new Error(
      `the applied position goes from index ${before.index}, term ${before.term} to index ${after.index}, term ${after.term}`,
    );
  }
}
