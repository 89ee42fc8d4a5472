/** All operations, one row each, and what follows from them for a list of operations. */

import { variants, type Field } from './kv/codec/fields.js';
import type { LeaseId } from './kv/codec/integers.js';
import type { ApplyPoint } from './kv/commands/definition.js';
import { leaseKeysRow, leaseRow } from './kv/keys/leases.js';
import type { Access, KeyAccess } from './kv/operations/access.js';
import { isGiven } from './kv/operations/codec.js';
import type { OperationDefinition, OperationTable } from './kv/operations/definition.js';
import { DELETE } from './kv/operations/delete.js';
import { EXPIRE } from './kv/operations/expire.js';
import { GET } from './kv/operations/get.js';
import { INCREMENT } from './kv/operations/increment.js';
import { isRange, type KeyOrRange } from './kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from './kv/operations/plan.js';
import type { Row } from './kv/rows.js';
import { FIRST_FORMAT, supports } from './kv/state-format.js';
import { chooseQueues, fetchNewJobs } from './queues/by-format.js';
import type { JobOutcome, JobRefusal } from './queues/command.js';
import { CALL, CANCEL, COMPLETE, ENQUEUE, SEND, STEP } from './queues/operations.js';
import { GUARDED_SET } from './queues/plain-writes.js';
import { opsOf, type Branches } from './compare-txn.js';
import type { KeyOp, TxnRefusal, TxnOpResult } from './operation.js';

interface TxnOperation<Op extends KeyOp> extends OperationDefinition<Op, TxnRefusal, JobOutcome> {
  result(outcome: JobOutcome, op: Op, format: number): TxnOpResult;
}

type Definitions = { readonly [Name in KeyOp['op']]: TxnOperation<Extract<KeyOp, { op: Name }>> };

/** The order is part of the log's format: a new operation goes to the end. */
export const KEY_OPERATIONS: Definitions = {
  get: GET,
  set: GUARDED_SET,
  delete: DELETE,
  increment: INCREMENT,
  expire: EXPIRE,
  enqueue: ENQUEUE,
  complete: COMPLETE,
  step: STEP,
  send: SEND,
  cancel: CANCEL,
  call: CALL,
};

export function definitionOfOp({ op }: KeyOp): TxnOperation<KeyOp> {
  return KEY_OPERATIONS[op];
}

export const ALL_OPERATIONS: OperationTable<KeyOp, JobRefusal, JobOutcome> = {
  definitionOf: definitionOfOp,
  fetchLastKeys: fetchNewJobs,
};

export const OP_CODECS = Object.fromEntries(
  Object.entries(KEY_OPERATIONS).map(([name, { codec }]) => [name, codec]),
) as { readonly [Name in keyof Definitions]: Definitions[Name]['codec'] };

/** Numbered from 1, since 0 is a nested transaction. */
export const OPERATION: Field<KeyOp> = variants('op', OP_CODECS, 1);

export const runsLast = (op: KeyOp): boolean => definitionOfOp(op).runsLast === true;
export const readsValues = (op: KeyOp): boolean => definitionOfOp(op).readsValues?.(op) === true;

/** What the operations of a branch add and free, in the order in which they run. */
export function planBranch(branch: Branches['then'], before: KnownKeys | undefined): readonly PlannedOp[] {
  const known = before?.fork();
  const planned: PlannedOp[] = [];
  for (const isLast of [false, true])
    for (const part of branch)
      for (const op of part.op === 'txn' ? opsOf(part) : [part]) {
        if (runsLast(op) !== isLast) continue;
        const own = definitionOfOp(op).plan(op, known);
        known?.forget(own);
        for (const one of own) planned.push(op === part ? one : { ...one, isOptional: true });
      }
  return planned;
}

/** The keys that an operation, a check or a compare names. */
export function keysOfPart(part: KeyOp | KeyOrRange, format?: number): readonly string[] {
  const own = 'op' in part ? definitionOfOp(part).keys?.(part, format) : undefined;
  return own ?? ('key' in part ? [part.key] : []);
}

/** The rows that the operations read, besides those of their keys. */
export function rowsOfOps(ops: readonly KeyOp[], at: ApplyPoint): readonly Row[] {
  const rows: Row[] = [];
  for (const id of leasesOf(ops)) rows.push(leaseRow(id), leaseKeysRow(id));
  // The delete of a range takes each fetched key for a live one, and these are not purged yet.
  if (!ops.some(runsLast) || ops.some(isRange)) return rows;
  const queues = chooseQueues(at.format);
  const keys = queues.keysOfNewJobs(
    ops,
    at.revision,
    supports(at.format, 'uniqueJobIds') ? at.idCount : undefined,
  );
  for (const op of ops) if (op.op === 'enqueue' && op.id === undefined) at.idCount += 1;
  for (const op of ops) if (runsLast(op) && 'key' in op) rows.push(...queues.rowsOfQueue(op.key));
  return [...rows, ...keys.map(at.order.keyRow)];
}

/** @param conditions the checks or compares of a transaction */
export function accessOfOps(ops: readonly KeyOp[], conditions: readonly KeyOrRange[] = []): Access {
  const keys = conditions.map((one): KeyAccess => ({ right: 'read', keys: one }));
  for (const op of ops) keys.push(...definitionOfOp(op).access(op));
  return { keys, leases: leasesOf(ops) };
}

/** The leases to which the operations attach keys. */
function leasesOf(ops: readonly KeyOp[]): LeaseId[] {
  const ids: LeaseId[] = [];
  for (const op of ops)
    if (op.op === 'set' && op.lease !== undefined && op.lease !== 'kept') ids.push(op.lease);
  return ids;
}

/** The state format that these operations and their options need. */
export function formatOfOps(ops: readonly KeyOp[]): number {
  let format: number = FIRST_FORMAT.base;
  for (const op of ops) {
    const { feature, options = {} } = definitionOfOp(op);
    format = Math.max(format, FIRST_FORMAT[feature]);
    for (const [name, option] of Object.entries(options))
      if (isGiven(op, name)) format = Math.max(format, FIRST_FORMAT[option.feature]);
  }
  return format;
}
