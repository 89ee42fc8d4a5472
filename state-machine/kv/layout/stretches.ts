/**
 * A stretch is a range of some hundred keys whose number and size are known. A count adds up the
 * stretches that lie within its range, and reads only the keys at its two ends
 * (`docs/internals/state-machine.md`). Every list of stretches is sorted, and has no gaps.
 */

import type { KeyOrder } from '../key-order.js';
import { decodeHeader } from './records.js';
import type { Row, RowBounds } from '../rows.js';

/**
 * The number of keys in a new stretch, and so roughly how many keys a count must read. No result
 * depends on it.
 */
export const STRETCH_KEYS = 256;

/** A number of keys, and the size of their names and values, as quotas count it. */
export interface Usage {
  keys: number;
  bytes: number;
}

export interface Stretch extends RowBounds, Usage {}

/** How a batch changed the key count and size at `row`. */
export interface UsageChange extends Readonly<Usage> {
  readonly row: Row;
}

export function keyNameBytes(row: Row, order: KeyOrder): number {
  return Buffer.byteLength(order.keyOfRow(row));
}

export function entryBytes(row: Row, record: Buffer, order: KeyOrder): number {
  return keyNameBytes(row, order) + decodeHeader(record).valueBytes;
}

export function addUsage(total: Usage, { keys, bytes }: Readonly<Usage>, sign: 1 | -1 = 1): void {
  total.keys += sign * keys;
  total.bytes += sign * bytes;
}

export function sumUsage(parts: readonly Readonly<Usage>[]): Usage {
  const total = { keys: 0, bytes: 0 };
  for (const part of parts) addUsage(total, part);
  return total;
}

/** How many stretches end at or before the row, which is also the index of the row's stretch. */
export function countEndedBy(stretches: readonly Stretch[], row: Row): number {
  let low = 0;
  for (let high = stretches.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((stretches[middle]?.lt ?? row) <= row) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function findStretch<T extends Stretch>(stretches: readonly T[], row: Row): T | undefined {
  const stretch = stretches[countEndedBy(stretches, row)];
  return stretch !== undefined && stretch.gte <= row ? stretch : undefined;
}

/** The stretches that lie wholly within the bounds. */
export function stretchesWithin<T extends Stretch>(stretches: readonly T[], { gte, lt }: RowBounds): T[] {
  const first = countEndedBy(stretches, gte);
  const isCut = (stretches[first]?.gte ?? gte) < gte;
  return stretches.slice(isCut ? first + 1 : first, countEndedBy(stretches, lt));
}

/** The parts of a range before and after its inner stretches. Each may be empty. */
export function edgesAround(inner: readonly Stretch[], { gte, lt }: RowBounds): [RowBounds, RowBounds] {
  return [
    { gte, lt: inner[0]?.gte ?? lt },
    { gte: inner.at(-1)?.lt ?? lt, lt },
  ];
}

/** Makes stretches of a range from its rows, which arrive in ascending order. */
export class StretchCutter {
  readonly #bounds: RowBounds;
  readonly #order: KeyOrder;
  readonly #stretchKeys: number;
  readonly #complete: Stretch[] = [];
  #usage: Usage = { keys: 0, bytes: 0 };
  #lastRow: Row = '';

  constructor(bounds: RowBounds, order: KeyOrder, stretchKeys = STRETCH_KEYS) {
    this.#bounds = bounds;
    this.#order = order;
    this.#stretchKeys = stretchKeys;
  }

  readonly add = ([row, record]: readonly [Row, Buffer]): true => {
    if (this.#usage.keys === this.#stretchKeys) {
      this.#complete.push(this.#endAt(shortestSeparator(this.#lastRow, row)));
      this.#usage = { keys: 0, bytes: 0 };
    }
    this.#usage.keys += 1;
    this.#usage.bytes += entryBytes(row, record, this.#order);
    this.#lastRow = row;
    return true;
  };

  /** Returns at least one stretch. The last stretch ends at the end of the range. */
  finish(): Stretch[] {
    return [...this.#complete, this.#endAt(this.#bounds.lt)];
  }

  #endAt(lt: Row): Stretch {
    return { gte: this.#complete.at(-1)?.lt ?? this.#bounds.gte, lt, ...this.#usage };
  }
}

/**
 * The shortest row above `before` and not above `after`. As in a B-tree, short separators keep long
 * keys out of memory.
 */
function shortestSeparator(before: Row, after: Row): Row {
  let common = 0;
  while (common < before.length && before[common] === after[common]) common += 1;
  return after.slice(0, common + 1);
}
