/** Several operations as one: all of them or none, at one revision. */

import type { LeaseFault, TxnCommand, TxnOp, TxnOpResult, TxnResult } from './command.js';
import type { CompareTxnOp } from './compare-txn/command.js';
import { TXN_READ_BYTES_MAX, TXN_SESSION_READ_BYTES_MAX } from './command.js';
import { findEntry, putEntry, removeEntry, ttlLeftMs, valueOf } from './keys/entries.js';
import { attachFault } from './keys/leases.js';
import { blobRowOf } from './keys/records.js';
import type { Row } from './rows.js';
import type { WorkingSet } from './working-set.js';

/** The keys whose values it reads from the state, not from its own writes; without repeats. */
export function keysGot({ ops }: TxnCommand): string[] {
  const got = new Set<string>();
  const written = new Set<string>();
  for (const { op, key } of ops) {
    if (op !== 'get') written.add(key);
    else if (!written.has(key)) got.add(key);
  }
  return [...got];
}

/** Bytes of values that it may read. */
export function readBytesMax(txn: TxnCommand): number {
  return txn.session === undefined ? TXN_READ_BYTES_MAX : TXN_SESSION_READ_BYTES_MAX;
}

/** The rows of the blobs that it reads; `set` must contain the records of its keys. */
export function valuesGot(set: WorkingSet, txn: TxnCommand): Row[] {
  if (bytesRead(set, txn.ops) > readBytesMax(txn)) return [];
  return keysGot(txn).flatMap((key) => {
    const { header } = findEntry(set, key);
    return (header && blobRowOf(header)) ?? [];
  });
}

export function applyTxn(set: WorkingSet, txn: TxnCommand): TxnResult | LeaseFault {
  const failed = txn.checks.flatMap(({ key, revision }, at) =>
    (findEntry(set, key).header?.revision ?? 0) === revision ? [] : [at],
  );
  if (failed.length > 0) return { status: 'check-failed', failed };
  if (bytesRead(set, txn.ops) > readBytesMax(txn)) return { status: 'too-large' };
  const fault = leaseFault(set, txn.ops);
  if (fault !== undefined) return fault;
  return { status: 'txn', revision: set.revision, results: txn.ops.map((op) => applyOp(set, op)) };
}

/** Its own keys are not counted against the bound of a lease. */
export function leaseFault(set: WorkingSet, ops: readonly (TxnOp | CompareTxnOp)[]): LeaseFault | undefined {
  for (const op of ops) {
    if (op.op !== 'set' || typeof op.lease !== 'number') continue;
    const fault = attachFault(set, op.lease, findEntry(set, op.key).record);
    if (fault !== undefined) return fault;
  }
  return undefined;
}

/** Known before anything is changed, so that nothing has to be undone. */
function bytesRead(set: WorkingSet, ops: readonly TxnOp[]): number {
  const written = new Map<string, number>();
  let bytes = 0;
  for (const op of ops) {
    if (op.op === 'set') written.set(op.key, op.value.length);
    else if (op.op === 'delete') written.set(op.key, 0);
    else bytes += written.get(op.key) ?? findEntry(set, op.key).header?.valueBytes ?? 0;
  }
  return bytes;
}

function applyOp(set: WorkingSet, op: TxnOp): TxnOpResult {
  switch (op.op) {
    case 'set':
      putEntry(set, findEntry(set, op.key), op);
      return { status: 'set' };
    case 'delete':
      return { status: removeEntry(set, findEntry(set, op.key)) ? 'deleted' : 'not-found' };
    case 'get': {
      const { row, header } = findEntry(set, op.key);
      if (header === undefined) return { status: 'missing' };
      const { revision, deadlineMs } = header;
      const ttlMs = ttlLeftMs(deadlineMs, set.logTimeMs);
      return { status: 'got', revision, value: valueOf(set, row), ...(ttlMs !== undefined && { ttlMs }) };
    }
  }
}
