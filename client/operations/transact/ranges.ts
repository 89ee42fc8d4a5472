/** The ranges that `transact` lists: their pages, their order and their checks. */

import { createOperation } from '../../calls/operation.js';
import { orderByRange } from '../../calls/ordering/ordering-keys.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import type { ResponseBody } from '../../transport/response.js';
import type { KVKey } from '../../types.js';
import type { Check } from '../checks.js';
import { entryOf, keyOf } from '../encoding.js';
import { callBatched, decodePage } from '../listings/list.js';

/** Its bounds include the prefix of their namespace. */
export interface Range {
  readonly prefix: string;
  readonly start: string | undefined;
  readonly end: string | undefined;
  readonly reverse: boolean;
}

export interface PageQuery extends Range {
  readonly limit: number;
  readonly keysOnly: boolean;
}

export type Listed = KVKey & { readonly value?: Uint8Array | string };

export interface Page {
  readonly entries: readonly Listed[];
  readonly more: boolean;
  readonly revision: string;
  /** The node that has answered. */
  readonly origin: string;
}

/**
 * The page has a later revision than `revision` if that is compacted, or one of its keys has
 * expired since. With `pastOrigin`, the node of the earlier reads, the page is a stale one, which
 * has that revision and such keys too.
 */
export async function fetchPage(
  root: Namespace<Uint8Array>,
  { limit, reverse, keysOnly, ...bounds }: PageQuery,
  revision: string | undefined,
  options: CallOptions,
  pastOrigin?: string,
): Promise<Page> {
  const flags = { reverse: String(reverse), keysOnly: String(keysOnly), forTxn: 'true' };
  // Only a verbose entry names its lease.
  const query = { ...bounds, ...flags, verbose: String(!keysOnly), limit: String(limit), revision };
  const read = (body: ResponseBody, origin: string) => ({
    origin,
    ...decodePage('', body, (entry) => (keysOnly ? keyOf('', entry) : entryOf(root, entry))),
  });
  const claims = [orderByRange('follow', bounds)];
  const stale = { query: { ...query, consistency: 'stale' }, claims, preferred: pastOrigin };
  const page = await (pastOrigin === undefined
    ? callBatched(root, createOperation('list', { query, claims }, read), query, options)
    : root.request('list', stale, read, options));
  return { ...page, more: page.cursor !== null };
}

/** The part of a range that a listing has passed once it has read `key`, and the rest. */
export function splitRange<R extends Range>(range: R, key: string): { passed: R; rest: R } {
  const cut = range.reverse ? key : `${key}\0`;
  const [lower, upper] = [
    { ...range, end: cut },
    { ...range, start: cut },
  ];
  return range.reverse ? { passed: upper, rest: lower } : { passed: lower, rest: upper };
}

/**
 * Holds while the range has exactly these entries. A key that is written gets a later revision than
 * all of them. If no key was written, the count falls with each deletion or expiry.
 */
export function createRangeCheck({ prefix, start, end }: Range, entries: readonly Listed[]): Check {
  const bounds = { prefix, start, end };
  const newest = entries.reduce((max, { revision }) => Math.max(max, Number(revision)), 0);
  return {
    key: `${orderByRange('read', bounds).key}*`,
    compares: [
      { ...bounds, operator: '<', revision: String(newest + 1) },
      { ...bounds, count: entries.length },
    ],
  };
}

export function isInRange({ prefix, start = '', end }: Range, key: string): boolean {
  return (
    key.startsWith(prefix) && compareKeys(start, key) <= 0 && (end === undefined || compareKeys(key, end) < 0)
  );
}

/** In the order of their UTF-8 bytes. That differs from JavaScript's order for surrogate pairs. */
export function compareKeys(one: string, other: string): number {
  let at = 0;
  while (at < one.length && one[at] === other[at]) at += 1;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}
