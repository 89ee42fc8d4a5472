/** `Range`: one key or many, sorted, filtered and limited as requested. */

import { bytesOfKey } from '../../../api/byte-keys.js';
import type { ClientService, Moment, StoredEntry } from '../../service/service.js';
import type { Consistency } from '../../../api/types.js';
import { positionOfRevision } from '../../../kv/keys/etcd-revision.js';
import type { KeyRange } from '../../../kv/rows.js';
import { keysOf } from '../keys.js';
import { ENUMS, type Message, type Received } from '../protocol/messages.js';
import { EtcdError } from '../protocol/status.js';
import { keyValueOf, versionOf } from './entries.js';

type RangeRequest = Received<'RangeRequest'>;

/** The limits of one response; a client that needs more must page with `limit`. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 64 * 1024 * 1024;

/** Resolves with what was found, and the newest revision that it reflects. */
export async function readRange(service: ClientService, request: RangeRequest) {
  checkOptions(request);
  const keys = keysOf(request.key, request.range_end);
  const consistency = request.serializable ? 'stale' : 'linearizable';
  if (keys === 'none' || request.revision > 0) {
    const { etcdRevision } = await service.read([], consistency);
    if (request.revision > etcdRevision) throw futureRevision();
    if (keys === 'none') return { revision: etcdRevision, found: {} };
  }
  const at = request.revision > 0 ? positionOfRevision(request.revision) : undefined;
  if ('key' in keys) {
    const { entries, etcdRevision } = await service.read([keys.key], consistency, at);
    const present = entries.flatMap((entry) => entry ?? []);
    return { revision: etcdRevision, found: rangeResponse(request, present, present.length) };
  }
  return listRange(service, request, at === undefined ? keys : { ...keys, at }, consistency);
}

async function listRange(
  service: ClientService,
  request: RangeRequest,
  range: KeyRange & { readonly at?: Moment },
  consistency: Consistency,
) {
  const { limit } = request;
  const canStopEarly = limit > 0 && !needsSort(request) && !hasFilters(request);
  const query = { ...range, reverse: false, bytesMax: BYTES_MAX };
  const listed = await service.list(
    {
      ...query,
      limit: canStopEarly ? Math.min(limit + 1, KEYS_MAX) : KEYS_MAX,
      keysOnly: !needsValues(request),
    },
    consistency,
  );
  const revision = listed.etcdRevision;
  if (!listed.more) return { revision, found: rangeResponse(request, listed.entries, listed.entries.length) };
  if (!canStopEarly || listed.entries.length <= limit) throw rangeTooLarge();
  // Counts the keys. The local state is now at least as fresh as the first read was.
  const all = await service.list({ ...query, limit: KEYS_MAX, keysOnly: true }, 'stale');
  if (all.more) throw rangeTooLarge();
  return { revision, found: rangeResponse(request, listed.entries, all.entries.length) };
}

export function futureRevision(): EtcdError {
  return new EtcdError('OUT_OF_RANGE', 'etcdserver: mvcc: required revision is a future revision');
}

function rangeTooLarge(): EtcdError {
  return new EtcdError(
    'RESOURCE_EXHAUSTED',
    `quorumkv: the range has more than ${KEYS_MAX} keys, or ${BYTES_MAX} bytes; set a limit, and continue after the last key`,
  );
}

export function checkOptions({ sort_order: order, sort_target: target }: RangeRequest): void {
  const { SortOrder, SortTarget } = ENUMS;
  if (order > SortOrder.DESCEND || order < 0 || target > SortTarget.VALUE || target < 0)
    throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: invalid sort option');
}

/** Filters, sorts and limits the entries of a range, which has `count` keys in total. */
export function rangeResponse(
  request: RangeRequest,
  entries: readonly StoredEntry[],
  count: number,
): Message<'RangeResponse'> {
  if (request.count_only) return { count };
  const wanted = hasFilters(request) ? entries.filter((entry) => matchesFilters(request, entry)) : entries;
  const sorted = needsSort(request) ? [...wanted].sort(orderOf(request)) : wanted;
  const more = request.limit > 0 && sorted.length > request.limit;
  const kvs = (more ? sorted.slice(0, request.limit) : sorted).map((entry) =>
    keyValueOf(entry, request.keys_only),
  );
  return { kvs, more, count };
}

function needsValues(request: RangeRequest): boolean {
  if (request.count_only) return false;
  return !request.keys_only || request.sort_target === ENUMS.SortTarget.VALUE;
}

/** Entries already are in ascending order of their keys. */
function needsSort({ sort_order: order, sort_target: target }: RangeRequest): boolean {
  return order === ENUMS.SortOrder.DESCEND || target !== ENUMS.SortTarget.KEY;
}

const FILTERS = [
  'min_mod_revision',
  'max_mod_revision',
  'min_create_revision',
  'max_create_revision',
] as const;

function hasFilters(request: RangeRequest): boolean {
  return FILTERS.some((field) => request[field] !== 0);
}

function matchesFilters(request: RangeRequest, entry: StoredEntry): boolean {
  const { etcdRevision, etcdCreateRevision } = versionOf(entry);
  return (
    etcdRevision >= request.min_mod_revision &&
    etcdRevision <= (request.max_mod_revision || Infinity) &&
    etcdCreateRevision >= request.min_create_revision &&
    etcdCreateRevision <= (request.max_create_revision || Infinity)
  );
}

type Order = (one: StoredEntry, other: StoredEntry) => number;

const ORDERS: Readonly<Record<number, Order>> = {
  [ENUMS.SortTarget.KEY]: (one, other) => Buffer.compare(bytesOfKey(one.key), bytesOfKey(other.key)),
  [ENUMS.SortTarget.VERSION]: (one, other) => versionOf(one).version - versionOf(other).version,
  [ENUMS.SortTarget.CREATE]: (one, other) =>
    versionOf(one).etcdCreateRevision - versionOf(other).etcdCreateRevision,
  [ENUMS.SortTarget.MOD]: (one, other) => versionOf(one).etcdRevision - versionOf(other).etcdRevision,
  [ENUMS.SortTarget.VALUE]: (one, other) => Buffer.compare(one.value, other.value),
};

function orderOf({ sort_order: order, sort_target: target }: RangeRequest): Order {
  const ascending = ORDERS[target] ?? (() => 0);
  return order === ENUMS.SortOrder.DESCEND ? (one, other) => ascending(other, one) : ascending;
}
