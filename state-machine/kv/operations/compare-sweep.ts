/**
 * Checks any number of range compares in one pass over the keys. A compare is *open* from the first
 * key of its range until it fails. Open compares with the same target and operator are sorted by
 * operand, so a binary search finds the ones that a key fails.
 *
 * For example, `version < 2`, `version < 5` and `version < 9` are open. A key with version 5 closes
 * the first two. Each of those fails, unless its range ended before that key.
 */

import type { Row, RowBounds } from '../rows.js';
import {
  compareOperands,
  holdsForMissingKey,
  type Compare,
  type Operand,
  type Operator,
} from './compares.js';

export interface RangeCompare extends RowBounds {
  readonly compare: Compare;
  /**
   * The position of this compare's transaction among the transactions that are evaluated together.
   */
  readonly txn: number;
}

interface Group extends Pick<Compare, 'target' | 'operator'> {
  readonly open: RangeCompare[];
}

export class CompareSweep {
  /** The compares whose ranges the sweep hasn't reached yet, in reverse order. */
  readonly #waiting: RangeCompare[];
  readonly #groups: Group[] = [];
  readonly #fail: (txn: number) => void;

  /** @param compares sorted by the start of their ranges */
  constructor(compares: readonly RangeCompare[], fail: (txn: number) => void) {
    this.#waiting = compares.toReversed();
    this.#fail = fail;
  }

  /** Call this method for each key of all the ranges, in ascending order. */
  visit(row: Row, read: (target: Compare['target']) => Operand): void {
    for (let next; (next = this.#waiting.at(-1)) !== undefined && next.gte <= row; this.#waiting.pop())
      if (row < next.lt) this.#open(next);
      else this.#checkEmpty(next);
    for (const { target, operator, open } of this.#groups) {
      if (open.length === 0) continue;
      for (const { lt, txn } of takeFailing(open, operator, read(target))) if (row < lt) this.#fail(txn);
    }
  }

  /** Call after the last key. */
  finish(): void {
    for (const one of this.#waiting) this.#checkEmpty(one);
  }

  #checkEmpty({ compare, txn }: RangeCompare): void {
    if (!holdsForMissingKey(compare)) this.#fail(txn);
  }

  #open(one: RangeCompare): void {
    const { target, operator, operand } = one.compare;
    let group = this.#groups.find((other) => other.target === target && other.operator === operator);
    if (group === undefined) this.#groups.push((group = { target, operator, open: [] }));
    group.open.splice(countOperands(group.open, operand, 'up-to'), 0, one);
  }
}

/** Removes the compares that don't hold for `actual`, and returns them. */
function takeFailing(open: RangeCompare[], operator: Operator, actual: Operand): RangeCompare[] {
  const [below, upTo] = [countOperands(open, actual, 'below'), countOperands(open, actual, 'up-to')];
  switch (operator) {
    case '=':
      return [...open.splice(upTo), ...open.splice(0, below)];
    case '!=':
      return open.splice(below, upTo - below);
    case '<':
      return open.splice(0, upTo);
    case '>':
      return open.splice(below);
  }
}

function countOperands(open: readonly RangeCompare[], bound: Operand, which: 'below' | 'up-to'): number {
  let low = 0;
  for (let high = open.length; low < high;) {
    const middle = (low + high) >>> 1;
    const order = compareOperands(open[middle]?.compare.operand ?? bound, bound);
    if (order < 0 || (order === 0 && which === 'up-to')) low = middle + 1;
    else high = middle;
  }
  return low;
}
