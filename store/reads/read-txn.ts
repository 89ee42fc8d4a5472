/**
 * A transaction that only reads needs no log entry. It runs through the executor of the state
 * machine, on the keys as they were at one revision.
 */

import { MACHINE } from '../../state-machine/machine.js';
import { ServiceError, unlessError } from '../../api/service-error.js';
import { BYTE_ORDER } from '../../state-machine/kv/key-order.js';
import { METADATA_ROWS, rowsToFetch } from '../../state-machine/kv/apply.js';
import type { CommandResult } from '../../state-machine/command.js';
import { applyTxn } from '../../state-machine/transactions/apply-txn.js';
import { applyCompareTxn, newestBefore } from '../../state-machine/transactions/apply-compare-txn.js';
import { REVISION_ROW } from '../../state-machine/kv/layout/etcd-revision.js';
import { isExpiredRecord } from '../../state-machine/expiry.js';
import { PENDING_DELETES_ROW } from '../../state-machine/kv/layout/pending-deletes.js';
import type { AnyTxn } from '../../state-machine/any-txn.js';
import type { RowReads } from '../../state-machine/kv/row-reads.js';
import { isKeyRow, type Row } from '../../state-machine/kv/rows.js';
import { WorkingSet } from '../../state-machine/kv/working-set.js';
import { readRecordsAt, scanAt } from '../history/past-reads.js';
import { futureRevisionError, type Moment } from '../queries.js';
import type { Reader } from './reader.js';
import type { StateReads } from './state-reads.js';

/**
 * Requires state format 5. Undefined if it needs an entry after all: the log must confirm that a
 * key has expired, or the history lost the revision during the read.
 */
export async function readTxn(
  { store, state }: Reader,
  txn: AnyTxn,
  isStale: boolean,
): Promise<CommandResult | undefined> {
  // Note the index before the read, since the read does not see what is applied while it runs.
  const { appliedIndex } = store;
  // Read the named keys and the newest revision together, so that they come from one view.
  const rows = [
    ...new Set([...METADATA_ROWS, REVISION_ROW, ...rowsToFetch(MACHINE, [{ commands: [txn], index: 0 }])]),
  ];
  const records = await state.get(rows);
  const now = store.now();
  const isExpired = (row: Row, record: Buffer | undefined): boolean =>
    record !== undefined && isKeyRow(row) && isExpiredRecord(row, record, BYTE_ORDER, now);
  const needsEntry = isStale ? () => false : isExpired;
  if (rows.some((row, at) => needsEntry(row, records[at]))) return undefined;
  const live = rows.map((row, at) => (isExpired(row, records[at]) ? undefined : records[at]));
  const workingSet = new WorkingSet(rows, live, MACHINE.createHooks);
  const at = newestBefore(workingSet);
  workingSet.revision = Math.max(appliedIndex, at.revision);
  workingSet.setReadTime(now);
  return unlessError('revision-compacted', execute(state, workingSet, txn, { at, needsEntry }));
}

/**
 * Reads single keys at a past moment. Each key's time left is its deadline then, measured from now.
 */
export async function readTxnAt({ store, state }: Reader, txn: AnyTxn, at: Moment): Promise<CommandResult> {
  const { revision } = at;
  if (revision > store.appliedIndex) throw futureRevisionError(revision, store.appliedIndex);
  const rows = [...METADATA_ROWS, ...rowsToFetch(MACHINE, [{ commands: [txn], index: 0 }])];
  const [keys, others] = [rows.filter(isKeyRow), rows.filter((row) => !isKeyRow(row))];
  const [past, current] = await Promise.all([readRecordsAt(state, keys, at, 'values'), state.get(others)]);
  // Ignore the current pending deletes, which may be newer than `at`.
  const facts = current.map((record, index) => (others[index] === PENDING_DELETES_ROW ? undefined : record));
  const workingSet = new WorkingSet([...others, ...keys], [...facts, ...past], MACHINE.createHooks);
  workingSet.revision = revision;
  workingSet.setReadTime(store.now());
  const result = await execute(state, workingSet, txn, { at, needsEntry: () => false });
  if (result !== undefined) return result;
  throw new ServiceError('revision-compacted', `a value at revision ${revision} is no longer kept`);
}

interface View {
  readonly at: Moment;
  readonly needsEntry: (row: Row, record: Buffer) => boolean;
}

async function execute(
  state: StateReads,
  workingSet: WorkingSet,
  txn: AnyTxn,
  { at, needsEntry }: View,
): Promise<CommandResult | undefined> {
  // A read can't delete keys. Unless it is stale, `needsEntry` ends it before it skips any.
  const reading: RowReads<CommandResult> =
    txn.op === 'txn'
      ? applyTxn(workingSet, txn)
      : applyCompareTxn(workingSet, { skipsExpired: true, ...txn });
  for (let step = reading.next(); ; step = reading.next()) {
    if (step.done === true) return step.value;
    const request = step.value;
    if ('range' in request) {
      const page = await scanAt(state, request.range, at);
      if (page.entries.some((entry) => needsEntry(...entry))) return undefined;
      request.take(page);
    } else {
      // All that is left to get are blobs, which never change.
      const blobs = await state.get(request.rows);
      if (blobs.includes(undefined)) return undefined;
      request.take(blobs);
    }
  }
}
