/**
 * `Txn`, and other calls that need previous values or ranges, as one transaction with compares.
 *
 * No result of a log entry may depend on the history, which differs between nodes. So ranges at an
 * earlier revision are read outside of the transaction, like a `Range` call.
 */

import type { Consistency } from '../../../api/types.js';
import { comparesOf } from '../../../state-machine/compare-txn.js';
import { etcdRevisionOf } from '../../../state-machine/kv/layout/etcd-revision.js';
import {
  isRange,
  type OpOutcome,
  type GetOptions,
  type TxnEntry,
} from '../../../state-machine/kv/operations/operation.js';
import type { StoredEntry } from '../../../store/queries.js';
import type { ClientService, NodeStatusSource } from '../../service/service.js';
import { TxnAbortedError } from '../../service/writes/results.js';
import type { Message } from '../../../api/etcd/messages.js';
import { etcdErrorOf } from '../protocol/status.js';
import { keyValueOf, reportedRevision } from './entries.js';
import { checkOptions, futureRevision, rangeResponse } from './range.js';
import type { RangeRequest } from './range/options.js';
import { branchesOf, checkDuplicates, flattenOps, type RequestOp, type TxnRequest } from './txn/command.js';

type RangeResponse = Message<'RangeResponse'>;

export interface TxnOutcome {
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly Message<'ResponseOp'>[];
}

export interface TxnCall {
  readonly service: ClientService;
  readonly node: Pick<NodeStatusSource, 'etcdRevision'>;
  /** @param current is given if the client has named no revision, and so sees no expired keys */
  readonly readRange: (request: RangeRequest, current?: Consistency) => Promise<RangeResponse>;
}

export async function runTxn(call: TxnCall, request: TxnRequest): Promise<TxnOutcome> {
  const ops = flattenOps(request);
  const ranges = ops.map(({ request_range: range }) => range).filter((range) => range !== null);
  for (const range of ranges) checkOptions(range);
  if (ranges.length < ops.length) return writeTxn(call, request, ranges);
  const isSerializable = ranges.length > 0 && ranges.every(({ serializable }) => serializable);
  const consistency = isSerializable ? 'stale' : 'linearizable';
  const named = ranges.filter(({ revision }) => revision > 0);
  // Ranges of many keys are read page by page, at the revision of the compares.
  const paged = ranges.filter(({ revision, range_end: end }) => revision <= 0 && end.length > 0);
  const outcome = await readTxn(call, request, [...named, ...paged], consistency).catch((error: unknown) => {
    if (paged.length === 0 || !isOutOfRange(error)) throw error;
  });
  // Otherwise the history lacks that revision, of which the client must not hear.
  return outcome ?? readTxn(call, request, named, consistency);
}

/** Reads the `external` ranges of the branch that was taken, after the transaction. */
function readTxn(
  call: TxnCall,
  request: TxnRequest,
  external: readonly RangeRequest[],
  consistency: Consistency,
): Promise<TxnOutcome> {
  return execute(call.service, request, {
    consistency,
    external: new Map(external.map((range) => [range, { isExternal: true }])),
    readExternal(range, newest) {
      const revision = range.revision > 0 ? range.revision : newest;
      if (revision > newest) throw futureRevision();
      return call.readRange(
        withOptions(range, { revision, serializable: call.node.etcdRevision() >= revision }),
        range.revision > 0 ? undefined : consistency,
      );
    },
  });
}

/** Reads earlier revisions beforehand: if one is missing, its branch must change nothing. */
async function writeTxn(
  call: TxnCall,
  request: TxnRequest,
  ranges: readonly RangeRequest[],
): Promise<TxnOutcome> {
  const external = new Map<RangeRequest, GetOptions>();
  const found = new Map<RangeRequest, RangeResponse>();
  const failures: unknown[] = [];
  for (const range of ranges.filter(({ revision }) => revision > 0)) {
    try {
      found.set(range, await call.readRange(withOptions(range, { serializable: false })));
      external.set(range, { isExternal: true });
    } catch (error) {
      if (!isOutOfRange(error)) throw error;
      external.set(range, { isExternal: true, failureId: failures.push(error) - 1 });
    }
  }
  try {
    return await execute(call.service, request, {
      external,
      readExternal: (range) => found.get(range) ?? {},
    });
  } catch (error) {
    throw error instanceof TxnAbortedError ? failures[error.failureId] : error;
  }
}

/** A received message inherits its defaults, which spreading it would lose. */
function withOptions(range: RangeRequest, options: Partial<RangeRequest>): RangeRequest {
  return Object.assign(Object.create(range) as RangeRequest, options);
}

/** Whether a read has failed because its revision is compacted, or in the future. */
function isOutOfRange(error: unknown): boolean {
  return etcdErrorOf(error)?.code === futureRevision().code;
}

/** One operation without compares. */
export function runOne(call: TxnCall, op: Partial<RequestOp>): Promise<TxnOutcome> {
  const none = { request_range: null, request_put: null, request_delete_range: null, request_txn: null };
  return runTxn(call, { compare: [], success: [{ ...none, ...op }], failure: [] });
}

interface ExecuteOptions {
  /** If given, a transaction that only reads needs no log entry. */
  readonly consistency?: Consistency;
  readonly external?: ReadonlyMap<RangeRequest, GetOptions>;
  /** @param newest the etcd revision of the transaction */
  readonly readExternal?: (range: RangeRequest, newest: number) => RangeResponse | Promise<RangeResponse>;
}

export async function execute(
  service: ClientService,
  request: TxnRequest,
  { consistency, external = new Map(), readExternal }: ExecuteOptions = {},
): Promise<TxnOutcome> {
  const branches = branchesOf(request, { external });
  const comparesRange = comparesOf(branches).some(isRange);
  const txn = { op: 'compare-txn', ...branches, ...(comparesRange && { skipsExpired: true }) } as const;
  checkDuplicates(request);
  const { succeeded, newest, results } = await (consistency === undefined
    ? service.update(txn)
    : service.readTxn(txn, consistency));
  const revision = reportedRevision(etcdRevisionOf(newest));
  let next = 0;
  /** As in etcd, the operations before the first change report a revision before it. */
  const early = { revision };
  let header = early;
  const respond = async (
    { success, failure }: TxnRequest,
    held: boolean,
  ): Promise<TxnOutcome['responses']> => {
    const responses: Message<'ResponseOp'>[] = [];
    for (const op of held ? success : failure) {
      const result = results[next++] ?? { count: 0, entries: [] };
      const { request_txn: nested, request_range: range } = op;
      if (op.request_put !== null || (op.request_delete_range !== null && result.count > 0)) {
        early.revision = revision - 1;
        header = { revision };
      }
      if (nested !== null) {
        const inner = result.count > 0;
        responses.push({
          response_txn: { header: {}, succeeded: inner, responses: await respond(nested, inner) },
        });
      } else if (range !== null && external.has(range))
        responses.push({ response_range: { header, ...(await readExternal?.(range, revision)) } });
      else responses.push(responseOf(op, result, header));
    }
    return responses;
  };
  return { revision, succeeded, responses: await respond(request, succeeded) };
}

function responseOf(
  { request_range: range, request_delete_range: deletion }: RequestOp,
  { count, entries }: OpOutcome,
  header: Message<'ResponseHeader'>,
): Message<'ResponseOp'> {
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
