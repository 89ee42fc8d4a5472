/**
 * Executes the operations of a command: all of them, or none. Each is prepared before the first one
 * changes anything, so nothing has to be rolled back.
 */

import { invariant } from '../invariant.js';
import { findKey } from '../keys/keys.js';
import { isReading, type Reading } from '../reading.js';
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
): Reading<Execution<Refusal, Outcome>> {
  const { set } = view;
  for (const op of ops) {
    const definition = table.definitionOf(op);
    if (definition.convert !== undefined) yield* definition.convert(set, op);
    const refusal = definition.findRefusal && (yield* definition.findRefusal(view, op, ops));
    if (refusal === undefined) continue;
    return isCheckFailed(refusal)
      ? { ...refusal, failed: refusal.failed.map((at) => checks.length + at) }
      : { status: 'refused', refusal };
  }
  const failed = findFailedChecks(set, checks);
  ops.forEach((op, at) => {
    if (table.definitionOf(op).holds?.(set, op) === false) failed.push(checks.length + at);
  });
  if (failed.length > 0) return { status: 'check-failed', failed };

  // The delete of a range may leave keys to continuations, but never those that are fetched.
  if (ops.some(isRange)) yield* table.fetchLastKeys(set, ops);
  const plan: { readonly prepared: PreparedOp<Outcome>; readonly at: number; readonly isLast: boolean }[] =
    [];
  const { keyChangeCount } = set;
  let lack: PreparedOp['lack'];
  for (const op of ops) {
    const definition = table.definitionOf(op);
    const preparing = definition.prepare(view, op);
    const prepared = isReading<PreparedOp<Outcome> | Refusal | OpRefusal>(preparing)
      ? yield* preparing
      : preparing;
    if (!isPrepared<Outcome>(prepared)) return { status: 'refused', refusal: prepared };
    if (view.isTooLarge) return { status: 'refused', refusal: { status: 'too-large' } };
    if (lack === undefined || prepared.lack?.status === 'key-missing') lack = prepared.lack;
    plan.push({ prepared, at: plan.length, isLast: definition.runsLast === true });
  }
  invariant(set.keyChangeCount === keyChangeCount, 'a key has changed while a transaction was planned');
  if (lack !== undefined) return { status: 'refused', refusal: lack };

  yield* view.commit();
  const firstOfLast = plan.find(({ isLast }) => isLast)?.prepared;
  if (firstOfLast !== undefined) plan.sort((a, b) => Number(a.isLast) - Number(b.isLast));
  const outcomes: Outcome[] = [];
  for (const { prepared, at } of plan) {
    if (prepared === firstOfLast) yield* table.fetchLastKeys(set, ops);
    const executed = prepared.execute(view);
    outcomes[at] = isReading(executed) ? yield* executed : executed;
  }
  return { status: 'executed', outcomes };
}

function findFailedChecks(set: WorkingSet, checks: readonly Check[]): number[] {
  return checks.flatMap(({ key, revision }, at) =>
    (findKey(set, key).header?.revision ?? 0) === revision ? [] : at,
  );
}
