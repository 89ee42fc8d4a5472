/**
 * Executes the operations of a command: all of them, or none. Each is prepared before the first one
 * changes anything, so nothing has to be rolled back.
 */

import type { Check } from '../command.js';
import { invariant } from '../invariant.js';
import { findKey } from '../keys/keys.js';
import { fetchNewJobs, convertBeforePlanning } from '../queues/by-format.js';
import type { Reading } from '../reads.js';
import type { WorkingSet } from '../working-set.js';
import type { OpOutcome, OpRefusal, KeyOp, CheckFailed } from './operation.js';
import type { Step } from './definition.js';
import { definitionOfOp, isRange, runsLast } from './table.js';
import type { TxnView } from './txn-view.js';

interface Executed {
  readonly status: 'executed';
  /** One for each operation. */
  readonly outcomes: readonly OpOutcome[];
}

export function* executeOps(
  view: TxnView,
  ops: readonly KeyOp[],
  checks: readonly Check[] = [],
): Reading<Executed | CheckFailed | OpRefusal> {
  const { set } = view;
  for (const op of ops) {
    const search = definitionOfOp(op).findRefusal?.(view, op, ops);
    if (search === undefined) continue;
    yield* convertBeforePlanning(set, op);
    const refusal = yield* search;
    if (refusal?.status === 'check-failed')
      return { ...refusal, failed: refusal.failed.map((at) => checks.length + at) };
    if (refusal !== undefined) return refusal;
  }
  const failed = findFailedConditions(set, checks, ops);
  if (failed.length > 0) return { status: 'check-failed', failed };

  // The delete of a range may leave keys to continuations, but never those that are fetched.
  if (ops.some(isRange)) yield* fetchNewJobs(set, ops);
  const steps: { readonly step: Step; readonly at: number; readonly isLast: boolean }[] = [];
  const { keyChangeCount } = set;
  let lack: Step['lack'];
  for (const op of ops) {
    const prepared = definitionOfOp(op).prepare(view, op);
    const step = 'next' in prepared ? yield* prepared : prepared;
    if ('status' in step) return step;
    if (view.isTooLarge) return { status: 'too-large' };
    if (lack === undefined || step.lack?.status === 'key-missing') lack = step.lack;
    steps.push({ step, at: steps.length, isLast: runsLast(op) });
  }
  invariant(set.keyChangeCount === keyChangeCount, 'a key has changed while a transaction was planned');
  if (lack !== undefined) return lack;

  yield* view.commit();
  const firstOfLast = steps.find(({ isLast }) => isLast)?.step;
  if (firstOfLast !== undefined) steps.sort((a, b) => Number(a.isLast) - Number(b.isLast));
  const outcomes: OpOutcome[] = [];
  for (const { step, at } of steps) {
    if (step === firstOfLast) yield* fetchNewJobs(set, ops);
    const executed = step.execute(view);
    outcomes[at] = 'next' in executed ? yield* executed : executed;
  }
  return { status: 'executed', outcomes };
}

/** Their positions in the checks followed by the operations. */
function findFailedConditions(set: WorkingSet, checks: readonly Check[], ops: readonly KeyOp[]): number[] {
  const failed: number[] = [];
  checks.forEach(({ key, revision }, at) => {
    if ((findKey(set, key).header?.revision ?? 0) !== revision) failed.push(at);
  });
  ops.forEach((op, at) => {
    if (definitionOfOp(op).holds?.(set, op) === false) failed.push(checks.length + at);
  });
  return failed;
}
