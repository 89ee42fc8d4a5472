/** What the options of a `Range` request mean: its filters, its order, and its limit. */

import { ENUMS, type Received } from '../../../../api/etcd/messages.js';
import { compareKeys } from '../../../../state-machine/kv/key-order.js';
import type { StoredEntry } from '../../../../store/queries.js';
import { versionOf } from '../entries.js';

export type RangeRequest = Received<'RangeRequest'>;
export type Order = (one: StoredEntry, other: StoredEntry) => number;

const { SortOrder, SortTarget } = ENUMS;

const FILTERS = [
  'min_mod_revision',
  'max_mod_revision',
  'min_create_revision',
  'max_create_revision',
] as const;

export function hasFilters(request: RangeRequest): boolean {
  return FILTERS.some((field) => request[field] !== 0);
}

export function applyFilters(request: RangeRequest, entries: readonly StoredEntry[]): readonly StoredEntry[] {
  if (!hasFilters(request)) return entries;
  return entries.filter((entry) => {
    const { etcdRevision, etcdCreateRevision } = versionOf(entry);
    return (
      etcdRevision >= request.min_mod_revision &&
      etcdRevision <= (request.max_mod_revision || Infinity) &&
      etcdCreateRevision >= request.min_create_revision &&
      etcdCreateRevision <= (request.max_create_revision || Infinity)
    );
  });
}

const ORDERS: Readonly<Record<number, Order>> = {
  [SortTarget.KEY]: (one, other) => compareKeys(one.key, other.key),
  [SortTarget.VERSION]: (one, other) => versionOf(one).version - versionOf(other).version,
  [SortTarget.CREATE]: (one, other) =>
    versionOf(one).etcdCreateRevision - versionOf(other).etcdCreateRevision,
  [SortTarget.MOD]: (one, other) => versionOf(one).etcdRevision - versionOf(other).etcdRevision,
  [SortTarget.VALUE]: (one, other) => Buffer.compare(one.value, other.value),
};

export function orderOf({ sort_order: order, sort_target: target }: RangeRequest): Order {
  const ascending = ORDERS[target] ?? (() => 0);
  return order === SortOrder.DESCEND ? (one, other) => ascending(other, one) : ascending;
}

/** The most entries that the response may have. */
export function limitOf({ limit }: RangeRequest): number {
  return limit > 0 ? limit : Infinity;
}

/**
 * How many keys, from the first on, are candidates for the response. Given a target but no order,
 * etcd sorts only one key more than the limit.
 */
export function countCandidates(request: RangeRequest): number {
  return request.sort_order === SortOrder.NONE && !hasFilters(request) ? limitOf(request) + 1 : Infinity;
}
