/**
 * Evaluates the compares of transactions, on the state before the first operation. However their
 * ranges overlap, a key is read once for all compares of numbers, and once for all of values.
 */

import { countBelow } from '../key-order.js';
import { recordOf, valueOf } from '../keys/keys.js';
import { decodeHeader } from '../layout/records.js';
import type { RowReads } from '../row-reads.js';
import type { Row, RowBounds } from '../rows.js';
import { supports } from '../state-format.js';
import { CompareSweep, type RangeCompare } from './compare-sweep.js';
import { NUMBER_READERS, holdsFor, holdsForMissingKey, type Compare, type NumberTarget } from './compares.js';
import type { PlanningView } from './txn-view.js';

/** How many bytes of values the compares may still read. A value counts once per compare. */
export interface ValueBudget {
  bytes: number;
}

/**
 * Returns the positions of the transactions with a compare that does not hold, or undefined if the
 * compares read too much to tell.
 */
export function* findFailedTxns(
  view: PlanningView,
  txns: readonly { readonly compares: readonly Compare[] }[],
  budget: ValueBudget,
): RowReads<ReadonlySet<number> | undefined> {
  const { format, order } = view.workingSet;
  const isTooLarge = (): boolean => budget.bytes < 0 || view.isTooLarge;
  const failed = new Set<number>();
  const ranges: RangeCompare[] = [];
  for (const [txn, { compares }] of txns.entries())
    for (const compare of compares) {
      // In an older state format, every key of every compare counts against the entry's limits.
      if (!('key' in compare) && compare.target !== 'count' && supports(format, 'largeReads'))
        ranges.push({ compare, txn, ...order.rangeRows(compare) });
      else if (!(yield* holdsAlone(view, compare, budget))) failed.add(txn);
      if (isTooLarge()) return undefined;
    }
  if (ranges.length === 0) return failed;
  ranges.sort((one, other) => (one.gte === other.gte ? 0 : one.gte < other.gte ? -1 : 1));
  // Values are read even for a transaction that has already failed, to check if they are too large.
  const ofValues = ranges.filter(({ compare }) => compare.target === 'value');
  const rows = yield* keepKeysOfValues(view, ofValues, budget);
  if (isTooLarge()) return undefined;
  yield* view.fetchValues(rows);
  const sweep = new CompareSweep(ofValues, (txn) => failed.add(txn));
  for (const row of rows) sweep.visit(row, () => valueOf(view.workingSet, row));
  sweep.finish();
  const ofNumbers = ranges.filter(({ compare, txn }) => compare.target !== 'value' && !failed.has(txn));
  yield* checkNumbers(view, ofNumbers, failed);
  return failed;
}

function* holdsAlone(view: PlanningView, compare: Compare, budget: ValueBudget): RowReads<boolean> {
  const { workingSet } = view;
  if (compare.target === 'count') return holdsFor(compare, (yield* view.findFirst(compare, 0)).count);
  if (compare.target === 'value') {
    const { rows } = yield* view.findFirst(compare);
    for (const row of rows) budget.bytes -= decodeHeader(recordOf(workingSet, row)).valueBytes;
    if (budget.bytes < 0 || view.isTooLarge) return false;
    yield* view.fetchValues(rows);
    return rows.length > 0 && rows.every((row) => holdsFor(compare, valueOf(workingSet, row)));
  }
  const read = NUMBER_READERS[compare.target];
  let holds: boolean | undefined;
  const visit = (_row: Row, record: Buffer): boolean => {
    holds = holds !== false && holdsFor(compare, read(record));
    return true;
  };
  if ('key' in compare)
    for (const row of view.findKey(compare.key).rows) visit(row, recordOf(workingSet, row));
  else yield* view.scan(workingSet.order.rangeRows(compare), visit);
  return holds ?? holdsForMissingKey(compare);
}

/** Yields each of the sorted compares with the part of its range that no earlier compare covers. */
function* withNewParts(compares: readonly RangeCompare[]): Generator<readonly [RangeCompare, RowBounds]> {
  let end: Row = '';
  for (const one of compares) {
    yield [one, { gte: one.gte > end ? one.gte : end, lt: one.lt }];
    if (one.lt > end) end = one.lt;
  }
}

/**
 * Puts the keys of the ranges into the working set, and returns their rows in order. It stops at a
 * compare that reads too much.
 */
function* keepKeysOfValues(
  view: PlanningView,
  compares: readonly RangeCompare[],
  budget: ValueBudget,
): RowReads<Row[]> {
  const rows: Row[] = [];
  // Prefix sums: element `i` is the total over the first `i` rows.
  const [valueBytes, entryBytes] = [[0], [0]];
  for (const [{ gte, lt }, part] of withNewParts(compares)) {
    if (gte >= lt) continue;
    for (const row of part.gte < part.lt ? yield* view.keepRange(part) : []) {
      rows.push(row);
      valueBytes.push((valueBytes.at(-1) ?? 0) + decodeHeader(recordOf(view.workingSet, row)).valueBytes);
      entryBytes.push((entryBytes.at(-1) ?? 0) + view.measureEntry(row));
    }
    const sum = (sums: number[]): number =>
      (sums[countBelow(rows, lt)] ?? 0) - (sums[countBelow(rows, gte)] ?? 0);
    budget.bytes -= sum(valueBytes);
    view.checkRangeSize(sum(entryBytes));
    if (budget.bytes < 0 || view.isTooLarge) break;
  }
  return rows;
}

/**
 * Evaluates the numeric compares, and adds failing transactions to `failed`. Stops reading once all
 * of them have failed.
 */
function* checkNumbers(view: PlanningView, compares: readonly RangeCompare[], failed: Set<number>): RowReads {
  const undecided = new Set(compares.map(({ txn }) => txn));
  const sweep = new CompareSweep(compares, (txn) => {
    failed.add(txn);
    undecided.delete(txn);
  });
  const visit = (row: Row, record: Buffer): boolean => {
    sweep.visit(row, (target) => NUMBER_READERS[target as NumberTarget](record));
    return undecided.size > 0;
  };
  for (const [, part] of withNewParts(compares)) if (undecided.size > 0) yield* view.scan(part, visit);
  sweep.finish();
}
