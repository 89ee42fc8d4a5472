/** Evaluates the compares of a transaction, on the state before its first operation. */

import type { Int64 } from '../codec/integers.js';
import { etcdRevisionOf } from '../keys/etcd-revision.js';
import { recordOf, valueOf } from '../keys/keys.js';
import { decodeHeader, decodeMetadata } from '../keys/records.js';
import type { KeyOp } from '../operations/operation.js';
import type { PlanningView } from '../operations/txn-view.js';
import type { Reading } from '../reads.js';
import type { Row } from '../rows.js';
import type { Branches, Compare, NumberTarget, Operator } from './command.js';

type NumberCompare = Compare & { readonly target: NumberTarget };

/** The operations to execute, and for each nested transaction whether its compares held. */
export type Path = (KeyOp | boolean)[];

/**
 * Chooses the branch, and those of the transactions in it. Returns undefined if the compares
 * read too much to tell.
 *
 * @param budget the total size of the values that compares may still read
 */
export function* choosePath(
  view: PlanningView,
  txn: Branches,
  budget: { bytes: number },
): Reading<{ readonly succeeded: boolean; readonly path: Path } | undefined> {
  const succeeded = yield* evaluateCompares(view, txn.compares, budget);
  if (succeeded === undefined) return undefined;
  const path: Path = [];
  for (const op of succeeded ? txn.then : txn.else) {
    if (op.op !== 'txn') {
      path.push(op);
      continue;
    }
    const nested = yield* choosePath(view, op, budget);
    if (nested === undefined) return undefined;
    path.push(nested.succeeded, ...nested.path);
  }
  return { succeeded, path };
}

function* evaluateCompares(
  view: PlanningView,
  compares: readonly Compare[],
  budget: { bytes: number },
): Reading<boolean | undefined> {
  const { set } = view;
  let allHold = true;
  for (const compare of compares) {
    if (compare.target !== 'value') {
      allHold = (yield* holdsForNumbers(view, compare)) && allHold;
      continue;
    }
    const { rows } = yield* view.findFirst(compare);
    for (const row of rows) budget.bytes -= decodeHeader(recordOf(set, row)).valueBytes;
    if (budget.bytes < 0 || view.isTooLarge) return undefined;
    yield* view.fetchValues(rows);
    const holdsFor = (row: Row): boolean =>
      OPERATIONS[compare.operator](Buffer.compare(valueOf(set, row), compare.operand), 0);
    allHold &&= rows.length > 0 && rows.every(holdsFor);
  }
  return view.isTooLarge ? undefined : allHold;
}

function* holdsForNumbers(view: PlanningView, compare: NumberCompare): Reading<boolean> {
  const isTrue = OPERATIONS[compare.operator];
  let holds: boolean | undefined;
  const visit = (_row: Row, record: Buffer): boolean => {
    holds = holds !== false && isTrue(numberOf(record, compare.target), compare.operand);
    return true;
  };
  if ('key' in compare) for (const row of view.findKey(compare.key).rows) visit(row, recordOf(view.set, row));
  else yield* view.scan(compare, visit);
  return holds ?? isTrue(0, compare.operand);
}

function numberOf(record: Buffer, target: NumberTarget): Int64 {
  const { revision } = decodeHeader(record);
  const { version, lease, created, commandIndex } = decodeMetadata(record);
  const numbers: Record<NumberTarget, Int64> = {
    version,
    lease,
    revision,
    createRevision: created.revision,
    etcdRevision: etcdRevisionOf({ revision, commandIndex }),
    etcdCreateRevision: etcdRevisionOf(created),
  };
  return numbers[target];
}

const OPERATIONS: Readonly<Record<Operator, (actual: Int64, operand: Int64) => boolean>> = {
  '=': (actual, operand) => actual === operand,
  '!=': (actual, operand) => actual !== operand,
  '<': (actual, operand) => actual < operand,
  '>': (actual, operand) => actual > operand,
};
