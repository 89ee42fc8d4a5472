/**
 * Applies a transaction with compares. Everything is decided when the entry is applied, so nothing
 * can happen between the compares and the operations.
 */

import { TXN_SESSION_READ_BYTES_MAX } from '../command.js';
import { REVISION_ROW, readPosition, type CommandPosition } from '../keys/etcd-revision.js';
import { executeOps } from '../operations/execute.js';
import { TxnView } from '../operations/txn-view.js';
import type { Reading } from '../reads.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import type { CompareTxnCommand, CompareTxnResult } from './command.js';
import { COMPARE_TXN_READ_BYTES_MAX, LARGE_TXN_READ_BYTES_MAX, opsOf } from './command.js';
import { choosePath } from './compares.js';

export function* applyCompareTxn(set: WorkingSet, txn: CompareTxnCommand): Reading<CompareTxnResult> {
  // The limit is lower within a session, which stores the result.
  const [readBytesMax, sessionBytesMax] = supports(set.format, 'largeReads')
    ? [LARGE_TXN_READ_BYTES_MAX, COMPARE_TXN_READ_BYTES_MAX]
    : [COMPARE_TXN_READ_BYTES_MAX, TXN_SESSION_READ_BYTES_MAX];
  const bytesMax = txn.session === undefined ? readBytesMax : sessionBytesMax;
  const view = new TxnView(set, { bytesMax, countsKeys: true });
  const chosen = yield* choosePath(view, txn, { bytes: readBytesMax });
  if (chosen === undefined) return { status: 'too-large' };
  const { succeeded, path } = chosen;
  const ops = path.filter((op) => typeof op !== 'boolean');
  const outcome = yield* executeOps(view, ops);
  if (outcome.status === 'check-failed') {
    const failed = new Set(outcome.failed.map((at) => ops[at]));
    return { ...outcome, failed: opsOf(txn).flatMap((op, at) => (failed.has(op) ? at : [])) };
  }
  if (outcome.status !== 'executed') return outcome;
  // Such a transaction is always alone in its entry.
  const { revision, keyChangeCount } = set;
  const newest = keyChangeCount > 0 ? { revision, commandIndex: 0 } : newestBefore(set);
  let next = 0;
  const results = path
    .map((op) => (typeof op === 'boolean' ? { count: Number(op), entries: [] } : outcome.outcomes[next++]))
    .filter((result) => result !== undefined);
  return { status: 'compared', succeeded, revision, newest, results };
}

/** The newest change that the working set reflects. */
export function newestBefore(set: WorkingSet): CommandPosition {
  const { revision, commandIndex } = set.newestChange;
  if (revision > 0) return { revision, commandIndex };
  const record = set.get(REVISION_ROW);
  return record === undefined ? { revision: 0, commandIndex: 0 } : readPosition(record, 0);
}
