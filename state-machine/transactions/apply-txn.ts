/** The transaction with checks: all operations or none, at one revision. */

import { invariant } from '../kv/invariant.js';
import { executeOps } from '../kv/operations/execute.js';
import { isRange } from '../kv/operations/operation.js';
import { TxnView } from '../kv/operations/txn-view.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import {
  TXN_READ_BYTES_MAX,
  TXN_SESSION_READ_BYTES_MAX,
  type TxnCommand,
  type TxnResult,
} from '../command.js';
import type { TxnRefusal } from '../operation.js';
import { definitionOfOp, readsValues, ALL_OPERATIONS } from '../operations.js';

export function* applyTxn(
  workingSet: WorkingSet,
  { checks, ops, session }: TxnCommand,
): RowReads<TxnResult | TxnRefusal> {
  const bytesMax =
    session === undefined || supports(workingSet.format, 'largeReads')
      ? TXN_READ_BYTES_MAX
      : TXN_SESSION_READ_BYTES_MAX;
  // A range may have any number of keys with empty values.
  const countsKeys = ops.some((op) => isRange(op) && readsValues(op));
  const result = yield* executeOps(
    ALL_OPERATIONS,
    new TxnView(workingSet, { bytesMax, countsKeys }),
    ops,
    checks,
  );
  if (result.status !== 'executed') return result.status === 'refused' ? result.refusal : result;
  const results = ops.map((op, at) => {
    const outcome = result.outcomes[at];
    invariant(outcome !== undefined, 'an operation has no outcome');
    return definitionOfOp(op).result(outcome, op, workingSet.format);
  });
  return { status: 'txn', revision: workingSet.revision, results };
}
