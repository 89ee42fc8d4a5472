/**
 * Applies a transaction with compares. Everything is decided when the entry is applied, so nothing
 * can happen between the compares and the operations.
 */

import { countKeysOfStep } from '../kv/kept/step-size.js';
import { removeKeys } from '../kv/keys/keys.js';
import { fetchKeys } from '../kv/keys/reads.js';
import { REVISION_ROW, readPosition, type CommandPosition } from '../kv/layout/etcd-revision.js';
import { findFailedTxns, type ValueBudget } from '../kv/operations/evaluate-compares.js';
import { executeOps } from '../kv/operations/execute.js';
import { COMPARED_EXPIRIES_MAX, TxnView, type PlanningView } from '../kv/operations/txn-view.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { TXN_SESSION_READ_BYTES_MAX } from '../command.js';
import {
  COMPARE_TXN_READ_BYTES_MAX,
  LARGE_TXN_READ_BYTES_MAX,
  opsOf,
  type CompareTxnCommand,
  type CompareTxnResult,
  type Branches,
} from '../compare-txn.js';
import type { KeyOp } from '../operation.js';
import { ALL_OPERATIONS } from '../operations.js';

export function* applyCompareTxn(workingSet: WorkingSet, txn: CompareTxnCommand): RowReads<CompareTxnResult> {
  // The limit is lower within a session, which stores the result.
  const [readBytesMax, sessionBytesMax] = supports(workingSet.format, 'largeReads')
    ? [LARGE_TXN_READ_BYTES_MAX, COMPARE_TXN_READ_BYTES_MAX]
    : [COMPARE_TXN_READ_BYTES_MAX, TXN_SESSION_READ_BYTES_MAX];
  const bytesMax = txn.session === undefined ? readBytesMax : sessionBytesMax;
  const view = new TxnView(workingSet, { bytesMax, countsKeys: true });
  const successes = yield* findSuccesses(view, txn, { bytes: readBytesMax });
  if (successes === undefined) return { status: 'too-large' };
  if (view.skippedRows.size > 0 && txn.skipsExpired !== true && supports(workingSet.format, 'rangeExpiry')) {
    // Sorted, since the order in which a count finds them depends on this node's stretches.
    const rows = [...view.skippedRows].sort();
    if (rows.length > COMPARED_EXPIRIES_MAX || (yield* countKeysOfStep(workingSet, rows)) < rows.length)
      return { status: 'expiry-backlog' };
    yield* fetchKeys(workingSet, rows);
    removeKeys(workingSet, rows, 'expired');
  }
  const succeeded = successes.has(txn);
  const path = listPath(txn, successes);
  const ops = path.filter((op) => typeof op !== 'boolean');
  const outcome = yield* executeOps(ALL_OPERATIONS, view, ops);
  if (outcome.status === 'check-failed') {
    const failed = new Set(outcome.failed.map((at) => ops[at]));
    return { ...outcome, failed: opsOf(txn).flatMap((op, at) => (failed.has(op) ? at : [])) };
  }
  if (outcome.status === 'refused') return outcome.refusal;
  // Such a transaction is always alone in its entry.
  const { revision, keyChangeCount } = workingSet;
  const newest = keyChangeCount > 0 ? { revision, commandIndex: 0 } : newestBefore(workingSet);
  let next = 0;
  const results = path
    .map((op) => (typeof op === 'boolean' ? { count: Number(op), entries: [] } : outcome.outcomes[next++]))
    .filter((result) => result !== undefined);
  return { status: 'compared', succeeded, revision, newest, results };
}

/** The newest change that the working set reflects. */
export function newestBefore(workingSet: WorkingSet): CommandPosition {
  const { revision, commandIndex } = workingSet.newestChange;
  if (revision > 0) return { revision, commandIndex };
  const record = workingSet.get(REVISION_ROW);
  return record === undefined ? { revision: 0, commandIndex: 0 } : readPosition(record, 0);
}

const takenBranch = (txn: Branches, successes: ReadonlySet<Branches>): Branches['then'] =>
  successes.has(txn) ? txn.then : txn.else;

/**
 * Those whose compares hold, among the transaction and the nested ones that it reaches. All of one
 * depth are evaluated together. Returns undefined if the compares read too much to tell.
 */
function* findSuccesses(
  view: PlanningView,
  outermost: Branches,
  budget: ValueBudget,
): RowReads<ReadonlySet<Branches> | undefined> {
  const successes = new Set<Branches>();
  for (let txns = [outermost]; txns.length > 0;) {
    const failed = yield* findFailedTxns(view, txns, budget);
    if (failed === undefined) return undefined;
    for (const [at, txn] of txns.entries()) if (!failed.has(at)) successes.add(txn);
    txns = txns.flatMap((txn) => takenBranch(txn, successes).filter((op) => op.op === 'txn'));
  }
  return successes;
}

/** The operations to execute, and for each nested transaction whether its compares held. */
function listPath(txn: Branches, successes: ReadonlySet<Branches>, path: (KeyOp | boolean)[] = []) {
  for (const op of takenBranch(txn, successes)) {
    path.push(op.op === 'txn' ? successes.has(op) : op);
    if (op.op === 'txn') listPath(op, successes, path);
  }
  return path;
}
