/** Checks a `TxnRequest` as etcd does, and converts it into a transaction with compares. */

import type { Branches, NestedTxn } from '../../../../state-machine/compare-txn.js';
import type { Compare, NumberTarget, Operator } from '../../../../state-machine/kv/operations/compares.js';
import { countBelow, keyRow, rangeRows } from '../../../../state-machine/kv/key-order.js';
import type { KeyOp } from '../../../../state-machine/operation.js';
import type { GetOptions, KeyOrRange } from '../../../../state-machine/kv/operations/operation.js';
import type { Row, RowBounds } from '../../../../state-machine/kv/rows.js';
import { bufferOf, keyOf, keysOf } from '../../keys.js';
import { ENUMS, type Received } from '../../../../api/etcd/messages.js';
import { EtcdError } from '../../protocol/status.js';
import { countCandidates, hasFilters, limitOf, type RangeRequest } from '../range/options.js';

export type TxnRequest = Received<'TxnRequest'>;
export type RequestOp = Received<'RequestOp'>;

interface Context {
  /** The ranges that are read outside of the transaction. */
  readonly external: ReadonlyMap<RangeRequest, GetOptions>;
}

export function branchesOf({ compare, success, failure }: TxnRequest, context: Context): Branches {
  return {
    compares: compare.map(compareOf),
    then: success.map((op) => opOf(op, context)),
    else: failure.map((op) => opOf(op, context)),
  };
}

/** The operations of both branches, with those of nested transactions in place of these. */
export function flattenOps({ success, failure }: TxnRequest, ops: RequestOp[] = []): readonly RequestOp[] {
  for (const op of [...success, ...failure]) {
    if (op.request_txn === null) ops.push(op);
    else flattenOps(op.request_txn, ops);
  }
  return ops;
}

const NO_KEYS: KeyOrRange = { start: '', end: '' };

function keysOfRequest(request: Pick<RangeRequest, 'key' | 'range_end'>): KeyOrRange {
  const keys = keysOf(request.key, request.range_end);
  return keys === 'none' ? NO_KEYS : keys;
}

const OPERATORS: Readonly<Record<number, Operator>> = {
  [ENUMS.CompareResult.EQUAL]: '=',
  [ENUMS.CompareResult.NOT_EQUAL]: '!=',
  [ENUMS.CompareResult.GREATER]: '>',
  [ENUMS.CompareResult.LESS]: '<',
};

/** The numeric targets of a compare, each with the request field that holds the operand. */
const NUMBERS: Readonly<Record<number, readonly [NumberTarget, keyof Received<'Compare'>]>> = {
  [ENUMS.CompareTarget.VERSION]: ['version', 'version'],
  [ENUMS.CompareTarget.CREATE]: ['etcdCreateRevision', 'create_revision'],
  [ENUMS.CompareTarget.MOD]: ['etcdRevision', 'mod_revision'],
  [ENUMS.CompareTarget.LEASE]: ['lease', 'lease'],
};

function compareOf(compare: Received<'Compare'>): Compare {
  const operator = OPERATORS[compare.result];
  if (operator === undefined) throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: unknown compare result');
  const keys = keysOfRequest(compare);
  if (compare.target === ENUMS.CompareTarget.VALUE)
    return { operator, target: 'value', operand: bufferOf(compare.value), ...keys };
  const [target, field] = NUMBERS[compare.target] ?? [];
  if (target === undefined || field === undefined)
    throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: unknown compare target');
  if (target === 'lease') return { operator, target, operand: compare.lease, ...keys };
  // Larger numbers are not exact, and no stored number is that high, or below 0.
  const operand = Math.max(-1, Math.min(Number(compare[field]), Number.MAX_SAFE_INTEGER));
  return { operator, target, operand, ...keys };
}

function opOf(op: RequestOp, context: Context): KeyOp | NestedTxn {
  const { request_range: range, request_put: put, request_delete_range: deletion, request_txn: txn } = op;
  if (txn !== null) return { op: 'txn', ...branchesOf(txn, context) };
  if (range !== null)
    return { op: 'get', ...keysOfRequest(range), ...(context.external.get(range) ?? limitFor(range)) };
  if (deletion !== null)
    return { op: 'delete', ...keysOfRequest(deletion), ...(deletion.prev_kv && { previous: true }) };
  if (put === null) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: key not found');
  const { ignore_value: keepsValue, ignore_lease: keepsLease } = put;
  if (keepsValue && put.value.length > 0)
    throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: value is provided');
  if (keepsLease && put.lease !== 0) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: lease is provided');
  return {
    op: 'set',
    key: keyOf(put.key),
    ...(!keepsValue && { value: bufferOf(put.value) }),
    ...(keepsLease ? { lease: 'kept' } : put.lease !== 0 && { lease: put.lease }),
    ...(put.prev_kv && { previous: true }),
  };
}

/** The entries that `rangeResponse` needs: one more than the limit tells that there are more. */
function limitFor(range: RangeRequest): GetOptions {
  if (range.count_only) return { limit: 0 };
  const isInKeyOrder =
    range.sort_target === ENUMS.SortTarget.KEY && range.sort_order !== ENUMS.SortOrder.DESCEND;
  const limit = isInKeyOrder && !hasFilters(range) ? limitOf(range) + 1 : countCandidates(range);
  return Number.isSafeInteger(limit) ? { limit } : {};
}

interface Writes {
  readonly puts: ReadonlySet<Row>;
  readonly deletes: readonly RowBounds[];
}

/** Like etcd, refuses a transaction that could put a key twice, or put and delete it. */
export function checkDuplicates({ success, failure }: TxnRequest): void {
  // Most branches have one operation, which has nothing to conflict with.
  for (const branch of [success, failure])
    if (branch.length > 1 || branch.some((op) => op.request_txn !== null)) checkBranch(branch);
}

/** Returns what either of its branches writes. */
function checkNested({ success, failure }: TxnRequest): Writes {
  const [first, second] = [checkBranch(success), checkBranch(failure)];
  return { puts: new Set([...first.puts, ...second.puts]), deletes: [...first.deletes, ...second.deletes] };
}

/** As in etcd, the puts of a nested transaction are not compared with the deletes of later ones. */
function checkBranch(branch: readonly RequestOp[]): Writes {
  const puts = new Set<Row>();
  const deletes: RowBounds[] = [];
  for (const { request_delete_range: deletion } of branch)
    if (deletion !== null) deletes.push(...boundsOf(deletion));
  const addPuts = (rows: readonly Row[]): void => {
    const sorted = rows.toSorted();
    const isDeleted = deletes.some(({ gte, lt }) => countBelow(sorted, gte) < countBelow(sorted, lt));
    const size = puts.size + rows.length;
    for (const row of rows) puts.add(row);
    if (isDeleted || puts.size < size)
      throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: duplicate key given in txn request');
  };
  for (const { request_txn: txn } of branch) {
    if (txn === null) continue;
    const nested = checkNested(txn);
    addPuts([...nested.puts]);
    deletes.push(...nested.deletes);
  }
  const own = branch.map(({ request_put: put }) => put).filter((put) => put !== null);
  addPuts(own.map(({ key }) => keyRow(keyOf(key))));
  return { puts, deletes };
}

/** As in etcd, a range without an end includes nothing here. */
function boundsOf(deletion: Received<'DeleteRangeRequest'>): readonly RowBounds[] {
  const keys = keysOfRequest(deletion);
  if ('key' in keys) return [{ gte: keyRow(keys.key), lt: `${keyRow(keys.key)}\0` }];
  return keys.end === undefined ? [] : [rangeRows(keys)];
}
