/** Reads keys, pages, counts and versions, now and at past revisions, while it changes them. */

import { isDeepStrictEqual } from 'node:util';
import type { ListPageOptions } from '../../../../../client/options.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const TTL_MS = 300;

export const lister: Actor = {
  name: 'lister',
  async run(context) {
    const { kv, random } = context;
    const keys = Array.from(
      { length: random.choose('keys', context.swarm.plan.has('bulk') ? [250] : [3, 30]) },
      (_, at) => `${at % 3}/${at}`,
    );
    const fill = kv.atomic();
    for (const key of keys) fill.set(key, context.nextValue());
    const { value } = await context.call('commit', (options) => fill.commit(options));
    if (value?.ok !== true) return;
    /** When each key can have expired at the earliest. */
    const expiriesMs = new Map<string, number>();
    const change = (): Promise<unknown> => {
      const key = random.pick(keys);
      // Not `context.set`, whose check would take an `expire` for a second write of the value.
      if (random.chance(0.6))
        return context.call('set', (options) => kv.set(key, context.nextValue(), options));
      if (random.chance(0.2))
        return context.call('deletePrefix', (options) =>
          kv.deletePrefix(key.slice(0, 3), { ...options, allowOverlap: true }),
        );
      if (!random.chance(0.5)) return context.call('delete', (options) => kv.delete(key, options));
      if (!expiriesMs.has(key)) expiriesMs.set(key, performance.now() + TTL_MS);
      return context.call('expire', (options) => kv.expire(key, `${TTL_MS}ms`, options));
    };
    const read = (): Promise<void> =>
      random.pick([listPages, listPages, listPage, count, getMany, listVersions])(
        context,
        keys,
        random.integer(Number(value.revision), context.swarm.ledger.revision),
        expiriesMs,
      );
    await Promise.all([context.repeat(12, change), context.repeat(12, read)]);
  },
};

function compare(what: string, found: unknown, expected: unknown): void {
  invariant(
    isDeepStrictEqual(found, expected),
    () =>
      `a read differs from the log: ${what} has ${JSON.stringify(found)}, and not ${JSON.stringify(expected)}`,
  );
}

async function listPages(
  context: ActorContext,
  keys: readonly string[],
  past: number,
  expiriesMs: ReadonlyMap<string, number>,
): Promise<void> {
  const { kv, random, prefix, swarm } = context;
  const [isPast, reverse, since] = [random.chance(0.6), random.chance(0.3), swarm.ledger.revision];
  const pageSize = Math.ceil(keys.length / random.integer(1, 4));
  const read = async () => {
    const pages = [];
    for await (const page of kv.listPages({ pageSize, reverse, revision: isPast ? String(past) : undefined }))
      pages.push(page);
    return pages;
  };
  const { value: pages } = await context.call('listPages', read, { isPatient: true, readsHistory: true });
  const revision = Number(pages?.[0]?.revision);
  // A listing that has outlived its revision goes on at a newer one.
  if (
    pages === undefined ||
    (!isPast && context.mayLackHistory && pages.some((page) => Number(page.revision) !== revision))
  )
    return;
  invariant(isPast ? revision === past : revision >= since, `a read is stale: a listing is at ${revision}`);
  const found = pages.flatMap(({ entries }) => entries.map(({ key, value }) => [key, value]));
  compare(
    `the listing at ${revision}`,
    reverse ? found.reverse() : found,
    swarm.ledger.list(prefix, revision).filter(([key]) => isPast || !mayHaveExpired(key, found, expiriesMs)),
  );
}

/** Continues a page of the past, either at its revision or with the current keys. */
async function listPage(
  context: ActorContext,
  _keys: readonly string[],
  past: number,
  expiriesMs: ReadonlyMap<string, number>,
): Promise<void> {
  const { kv, random, prefix, swarm } = context;
  const fetchPage = (options: ListPageOptions) =>
    context.call('listPage', (limits) => kv.listPage({ ...limits, ...options }), { readsHistory: true });
  const { value: first } = await fetchPage({ pageSize: 1, revision: String(past) });
  if (first === undefined || first.cursor === null) return;
  const latest = random.chance(0.7);
  const since = swarm.ledger.revision;
  const { value: page } = await fetchPage({
    cursor: first.cursor,
    pageSize: 2,
    latest,
    revision: latest ? undefined : String(past),
  });
  if (page === undefined) return;
  const revision = Number(page.revision);
  invariant(latest ? revision >= since : revision === past, `a read is stale: a page is at ${revision}`);
  const lastKey = first.entries[0]?.key ?? '';
  const rest = swarm.ledger.list(prefix, revision).filter(([key]) => key > lastKey);
  const found = page.entries.map(({ key, value }) => [key, value]);
  const present = rest.filter(([key]) => !(latest && mayHaveExpired(key, found, expiriesMs)));
  compare(`the page at ${revision}`, found, page.cursor === null ? present : present.slice(0, found.length));
}

/** A listing of the present leaves out a key that has expired since its revision. */
function mayHaveExpired(
  key: string,
  found: readonly string[][],
  expiriesMs: ReadonlyMap<string, number>,
): boolean {
  return (expiriesMs.get(key) ?? Infinity) <= performance.now() && !found.some(([one]) => one === key);
}

async function count(context: ActorContext, _keys: readonly string[], past: number): Promise<void> {
  const { kv, prefix, swarm } = context;
  const { value } = await context.call(
    'count',
    (options) => kv.count({ ...options, revision: String(past) }),
    { readsHistory: true },
  );
  if (value !== undefined) compare(`the count at ${past}`, value, swarm.ledger.list(prefix, past).length);
}

async function getMany(context: ActorContext, keys: readonly string[]): Promise<void> {
  const { kv, random, prefix, swarm } = context;
  const consistency = random.pick(['linearizable', 'lease', 'stale'] as const);
  const [some, since] = [keys.slice(0, 20), consistency === 'stale' ? 0 : swarm.ledger.revision];
  const { value: values = [] } = await context.call('getMany', (options) =>
    kv.getMany(some, { ...options, consistency }),
  );
  for (const [at, value] of values.entries())
    invariant(
      swarm.ledger.hasHad(`${prefix}${some[at]}`, value, since),
      `a read is stale: ${some[at]} is ${value}`,
    );
}

async function listVersions(context: ActorContext, keys: readonly string[]): Promise<void> {
  const { kv, random, prefix, swarm } = context;
  const key = random.pick(keys);
  const before = swarm.ledger.versions(prefix + key).length;
  const read = async () => {
    const revisions = [];
    for await (const { revision } of kv.history(key)) revisions.unshift(Number(revision));
    return revisions;
  };
  const { value } = await context.call('history', read, { isPatient: true, readsHistory: true });
  if (value === undefined || context.mayLackHistory) return;
  const versions = swarm.ledger.versions(prefix + key).slice(0, Math.max(before, value.length));
  compare(
    `the history of ${key}`,
    value,
    versions.map(({ revision }) => revision),
  );
}
