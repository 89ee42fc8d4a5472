/** `Txn`, and other calls that need previous values or ranges, as one transaction with compares. */

import type {
  Compare,
  CompareTxnCommand,
  CompareTxnOp,
  CompareTxnOpResult,
  KeyOrRange,
  NumberTarget,
  Operator,
  TxnEntry,
} from '../../../kv/compare-txn/command.js';
import type { ClientService, StoredEntry } from '../../service/service.js';
import { etcdRevisionOf } from '../../../kv/keys/etcd-revision.js';
import { countBelow, keyRow, rangeRows, type KeyRange, type Row } from '../../../kv/rows.js';
import { bufferOf, keyOf, keysOf } from '../keys.js';
import { ENUMS, type Message, type Received } from '../protocol/messages.js';
import { EtcdError, unimplemented } from '../protocol/status.js';
import { keyValueOf } from './entries.js';
import { checkOptions, rangeResponse } from './range.js';

type RequestOp = Received<'RequestOp'>;

export async function runTxn(service: ClientService, request: Received<'TxnRequest'>) {
  const { compare, success, failure } = request;
  for (const branch of [success, failure]) checkBranch(branch);
  const txn: CompareTxnCommand = {
    op: 'compare-txn',
    compares: compare.map(compareOf),
    then: success.map(opOf),
    else: failure.map(opOf),
  };
  const { succeeded, newest, results } = await service.compareTxn(txn);
  const revision = etcdRevisionOf(newest);
  const responses = (succeeded ? success : failure).map((op, at) =>
    responseOf(op, results[at] ?? { count: 0, entries: [] }, revision),
  );
  return { revision, succeeded, responses };
}

/** One operation without compares. */
export function runOne(service: ClientService, op: Partial<RequestOp>): ReturnType<typeof runTxn> {
  const none = { request_range: null, request_put: null, request_delete_range: null, request_txn: null };
  return runTxn(service, { compare: [], success: [{ ...none, ...op }], failure: [] });
}

const NO_KEYS: KeyOrRange = { start: '', end: '' };

function keysOfRequest({
  key,
  range_end: rangeEnd,
}: Pick<Received<'Compare'>, 'key' | 'range_end'>): KeyOrRange {
  const keys = keysOf(key, rangeEnd);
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
  if (operator === undefined)
    throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: unknown result of a compare');
  const base = { ...keysOfRequest(compare), operator };
  if (compare.target === ENUMS.CompareTarget.VALUE)
    return { ...base, target: 'value', operand: bufferOf(compare.value) };
  const [target, field] = NUMBERS[compare.target] ?? [];
  if (target === undefined || field === undefined)
    throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: unknown target of a compare');
  const number = Number(compare[field]);
  if (number < 0) throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: a compare with a negative number');
  // Larger numbers are not exact, and no stored number is that high.
  return { ...base, target, operand: Math.min(number, Number.MAX_SAFE_INTEGER) };
}

function opOf({
  request_range: range,
  request_put: put,
  request_delete_range: deletion,
}: RequestOp): CompareTxnOp {
  if (range !== null) {
    checkOptions(range);
    if (range.revision > 0) throw unimplemented('a read at an earlier revision in a transaction');
    // `rangeResponse` sorts and filters, so it needs all entries.
    return { op: 'get', ...keysOfRequest(range), ...(range.count_only && { limit: 0 }) };
  }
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

/** Like etcd, refuses a branch that would write a key twice. */
function checkBranch(branch: readonly RequestOp[]): void {
  const written = new Set<string>();
  const refuse = (): never => {
    throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: duplicate key given in txn request');
  };
  for (const { request_put: put, request_txn: inner } of branch) {
    if (inner !== null) throw unimplemented('a transaction in a transaction');
    if (put === null) continue;
    const key = keyOf(put.key);
    if (written.has(key)) refuse();
    written.add(key);
  }
  const rows = [...written].map(keyRow).toSorted();
  for (const { request_delete_range: deletion } of branch) {
    if (deletion === null) continue;
    const keys = keysOfRequest(deletion);
    if ('key' in keys ? written.has(keys.key) : includesAny(keys, rows)) refuse();
  }
}

/** As in etcd, a range without an end includes nothing. */
function includesAny(range: KeyRange, sorted: readonly Row[]): boolean {
  const { gte, lt } = rangeRows(range);
  return range.end !== undefined && countBelow(sorted, gte) < countBelow(sorted, lt);
}

function responseOf(
  { request_range: range, request_delete_range: deletion }: RequestOp,
  { count, entries }: CompareTxnOpResult,
  revision: number,
): Message<'ResponseOp'> {
  const header = { revision };
  if (range !== null)
    return { response_range: { header, ...rangeResponse(range, entries.map(storedEntryOf), count) } };
  const previous = entries.map((entry) => keyValueOf(storedEntryOf(entry)));
  if (deletion !== null) return { response_delete_range: { header, deleted: count, prev_kvs: previous } };
  const [first] = previous;
  return { response_put: { header, ...(first !== undefined && { prev_kv: first }) } };
}

function storedEntryOf(entry: TxnEntry): StoredEntry {
  const { key, value, revision, commandIndex, created, version, lease } = entry;
  const etcdRevision = etcdRevisionOf({ revision, commandIndex });
  const known = { etcdRevision, etcdCreateRevision: etcdRevisionOf(created), version, lease };
  return { key, value, revision, version: known };
}
