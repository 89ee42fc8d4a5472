/**
 * Executes the operations of a command: all of them, or none. Each is prepared before the first one
 * changes anything, so nothing has to be rolled back.
 */

import { invariant } from '../invariant.js';
import { findKey } from '../keys/keys.js';
import { isRowReads, type RowReads } from '../row-reads.js';
import type { WorkingSet } from '../working-set.js';
import type { PreparedOp, OperationTable } from './definition.js';
import {
  isRange,
  type Check,
  type OpOutcome,
  type OpRefusal,
  type CheckFailed,
  type NamedOp,
} from './operation.js';
import type { TxnView } from './txn-view.js';

export type Execution<Refusal, Outcome> =
  /** There is one outcome for each operation. */
  | { readonly status: 'executed'; readonly outcomes: readonly Outcome[] }
  | CheckFailed
  | { readonly status: 'refused'; readonly refusal: Refusal | OpRefusal };

const isCheckFailed = (refusal: object): refusal is CheckFailed => 'failed' in refusal;
const isPrepared = <Outcome>(value: PreparedOp<Outcome> | object): value is PreparedOp<Outcome> =>
  'execute' in value;

export function* executeOps<Op extends NamedOp, Refusal extends object, Outcome extends OpOutcome>(
  table: OperationTable<Op, Refusal, Outcome>,
  view: TxnView,
  ops: readonly Op[],
  checks: readonly Check[] = [],
): RowReads<Execution<Refusal, Outcome>> {
  const { workingSet } = view;
  for (const op of ops) {
    const definition = table.definitionOf(op);
    if (definition.convert !== undefined) yield* definition.convert(workingSet, op);
    const refusal = definition.findRefusal && (yield* definition.findRefusal(view, op, ops));
    if (refusal === undefined) continue;
    return isCheckFailed(refusal)
      ? { ...refusal, failed: refusal.failed.map((at) => checks.length + at) }
      : { status: 'refused', refusal };
  }
  const failed = findFailedChecks(workingSet, checks);
  ops.forEach((op, at) => {
    if (table.definitionOf(op).holds?.(workingSet, op) === false) failed.push(checks.length + at);
  });
  if (failed.length > 0) return { status: 'check-failed', failed };

  // A range delete may defer keys to continuations, but never fetched keys. So first fetch the keys
  // that the `runsLast` operations need.
  if (ops.some(isRange)) yield* table.fetchLastKeys(workingSet, ops);
  const plan: { readonly prepared: PreparedOp<Outcome>; readonly at: number; readonly isLast: boolean }[] =
    [];
  const { keyChangeCount } = workingSet;
  let missingPrecondition: PreparedOp['missingPrecondition'];
  for (const op of ops) {
    const definition = table.definitionOf(op);
    const preparing = definition.prepare(view, op);
    const prepared = isRowReads<PreparedOp<Outcome> | Refusal | OpRefusal>(preparing)
      ? yield* preparing
      : preparing;
    if (!isPrepared<Outcome>(prepared)) return { status: 'refused', refusal: prepared };
    if (view.isTooLarge) return { status: 'refused', refusal: { status: 'too-large' } };
    if (missingPrecondition === undefined || prepared.missingPrecondition?.status === 'key-missing')
      missingPrecondition = prepared.missingPrecondition;
    plan.push({ prepared, at: plan.length, isLast: definition.runsLast === true });
  }
  invariant(
    workingSet.keyChangeCount === keyChangeCount,
    'a key changed while a transaction was being planned',
  );
  if (missingPrecondition !== undefined) return { status: 'refused', refusal: missingPrecondition };

  yield* view.commit();
  const firstOfLast = plan.find(({ isLast }) => isLast)?.prepared;
  if (firstOfLast !== undefined) plan.sort((a, b) => Number(a.isLast) - Number(b.isLast));
  const outcomes: Outcome[] = [];
  for (const { prepared, at } of plan) {
    if (prepared === firstOfLast) yield* table.fetchLastKeys(workingSet, ops);
    const executed = prepared.execute(view);
    outcomes[at] = isRowReads(executed) ? yield* executed : executed;
  }
  return { status: 'executed', outcomes };
}

function findFailedChecks(workingSet: WorkingSet, checks: readonly Check[]): number[] {
  const failed: number[] = [];
  checks.forEach(({ key, revision }, at) => {
    if ((findKey(workingSet, key).header?.revision ?? 0) !== revision) failed.push(at);
  });
  return failed;
}
