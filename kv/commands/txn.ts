/** The transaction with checks: all operations or none, at one revision. */

import type { TxnCommand, TxnResult } from '../command.js';
import { TXN_READ_BYTES_MAX, TXN_SESSION_READ_BYTES_MAX } from '../command.js';
import { invariant } from '../invariant.js';
import { executeOps } from '../operations/execute.js';
import type { OpRefusal } from '../operations/operation.js';
import { definitionOfOp, isRange, readsValues } from '../operations/table.js';
import { TxnView } from '../operations/txn-view.js';
import type { Reading } from '../reads.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

export function* applyTxn(
  set: WorkingSet,
  { checks, ops, session }: TxnCommand,
): Reading<TxnResult | OpRefusal> {
  const bytesMax =
    session === undefined || supports(set.format, 'largeReads')
      ? TXN_READ_BYTES_MAX
      : TXN_SESSION_READ_BYTES_MAX;
  // A range may have any number of keys with empty values.
  const countsKeys = ops.some((op) => isRange(op) && readsValues(op));
  const result = yield* executeOps(new TxnView(set, { bytesMax, countsKeys }), ops, checks);
  if (result.status !== 'executed') return result;
  const results = ops.map((op, at) => {
    const outcome = result.outcomes[at];
    invariant(outcome !== undefined, 'an operation has no outcome');
    return definitionOfOp(op).result(outcome, op, set.format);
  });
  return { status: 'txn', revision: set.revision, results };
}
