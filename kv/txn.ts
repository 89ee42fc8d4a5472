/** Transactions: several operations, applied atomically at one revision. */

import type { LeaseFailure, TxnCommand, TxnOp, TxnOpResult, TxnResult } from './command.js';
import { TXN_READ_BYTES_MAX, TXN_SESSION_READ_BYTES_MAX } from './command.js';
import type { CompareTxnOp } from './compare-txn/command.js';
import { findKey, putKey, removeKey, ttlLeftMs, valueOf } from './keys/keys.js';
import { checkAttach } from './keys/leases.js';
import { blobRowOf } from './keys/records.js';
import type { Row } from './rows.js';
import type { WorkingSet } from './working-set.js';

/** The keys whose values it reads from the state rather than from its own writes, each once. */
export function keysReadBy({ ops }: TxnCommand): string[] {
  const read = new Set<string>();
  const written = new Set<string>();
  for (const { op, key } of ops) {
    if (op !== 'get') written.add(key);
    else if (!written.has(key)) read.add(key);
  }
  return [...read];
}

/** The total size of the values that it may read. */
export function readBytesMax(txn: TxnCommand): number {
  return txn.session === undefined ? TXN_READ_BYTES_MAX : TXN_SESSION_READ_BYTES_MAX;
}

/** The rows of the blobs that it reads; `set` must contain the records of its keys. */
export function blobsReadBy(set: WorkingSet, txn: TxnCommand): Row[] {
  if (bytesRead(set, txn.ops) > readBytesMax(txn)) return [];
  return keysReadBy(txn).flatMap((key) => {
    const { header } = findKey(set, key);
    return (header && blobRowOf(header)) ?? [];
  });
}

export function applyTxn(set: WorkingSet, txn: TxnCommand): TxnResult | LeaseFailure {
  const failed = txn.checks.flatMap(({ key, revision }, at) =>
    (findKey(set, key).header?.revision ?? 0) === revision ? [] : [at],
  );
  if (failed.length > 0) return { status: 'check-failed', failed };
  if (bytesRead(set, txn.ops) > readBytesMax(txn)) return { status: 'too-large' };
  const failure = checkLeases(set, txn.ops);
  if (failure !== undefined) return failure;
  return { status: 'txn', revision: set.revision, results: txn.ops.map((op) => applyOp(set, op)) };
}

/** The keys that the transaction itself attaches don't count toward the limit of a lease. */
export function checkLeases(
  set: WorkingSet,
  ops: readonly (TxnOp | CompareTxnOp)[],
): LeaseFailure | undefined {
  for (const op of ops) {
    if (op.op !== 'set' || typeof op.lease !== 'number') continue;
    const failure = checkAttach(set, op.lease, findKey(set, op.key).record);
    if (failure !== undefined) return failure;
  }
  return undefined;
}

/** Computed before any change, so that nothing has to be rolled back. */
function bytesRead(set: WorkingSet, ops: readonly TxnOp[]): number {
  const written = new Map<string, number>();
  let bytes = 0;
  for (const op of ops) {
    if (op.op === 'set') written.set(op.key, op.value.length);
    else if (op.op === 'delete') written.set(op.key, 0);
    else bytes += written.get(op.key) ?? findKey(set, op.key).header?.valueBytes ?? 0;
  }
  return bytes;
}

function applyOp(set: WorkingSet, op: TxnOp): TxnOpResult {
  switch (op.op) {
    case 'set':
      putKey(set, findKey(set, op.key), op);
      return { status: 'set' };
    case 'delete':
      return { status: removeKey(set, findKey(set, op.key)) ? 'deleted' : 'not-found' };
    case 'get': {
      const { row, header } = findKey(set, op.key);
      if (header === undefined) return { status: 'missing' };
      const { revision, deadlineMs } = header;
      const ttlMs = ttlLeftMs(deadlineMs, set.logTimeMs);
      return { status: 'got', revision, value: valueOf(set, row), ...(ttlMs !== undefined && { ttlMs }) };
    }
  }
}
