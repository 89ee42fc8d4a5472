/** Listings, counts and watches of keys that are expiring. */

import { isDeepStrictEqual } from 'node:util';
import { invariant } from '../../../../../../raft/invariant.js';
import { describeDifference } from '../../checks/states.js';
import type { Scene } from './expiries.js';

/** A first page shows its revision, but no key that was due when the call began. */
export async function listFirstPage({ context, states, deadlines }: Scene): Promise<void> {
  const { kv, random, swarm, nowMs: startMs } = context;
  const since = swarm.ledger.revision;
  const order = { pageSize: random.pick([2, 1000, 1000]), reverse: random.chance(0.3) };
  const { value: page } = await context.call('listPage', (options) => kv.listPage({ ...options, ...order }));
  if (page === undefined) return;
  const revision = Number(page.revision);
  invariant(revision >= since, `a read is stale: a page is at ${revision}`);
  const found = page.entries.map(({ key, value }) => [key, value] as const);
  const stored = order.reverse ? states.at(revision).toReversed() : states.at(revision);
  const expected = page.cursor === null ? stored : stored.slice(0, found.length);
  invariant(
    isDeepStrictEqual(found, expected),
    () => `a first page differs from the log: at ${revision}, ${describeDifference(found, expected)}`,
  );
  for (const [key, value] of found)
    invariant(!deadlines.wasDue(value, startMs), `a first page has an expired key: ${key}`);
}

/** A plain count omits expired keys, even if the log still has them. */
export async function count({ context, states, deadlines }: Scene): Promise<void> {
  const { kv, swarm, nowMs: startMs } = context;
  const since = swarm.ledger.revision;
  const { value: found } = await context.call('count', (options) => kv.count(options));
  if (found === undefined) return;
  const isPossible = states.since(since).some((entries) => {
    const least = entries.filter(([, value]) => !deadlines.mayBeDue(value)).length;
    const most = entries.filter(([, value]) => !deadlines.wasDue(value, startMs)).length;
    return found >= least && found <= most;
  });
  invariant(isPossible, `a count differs from the log: no revision from ${since} on has ${found} live keys`);
}

/** A watch's initial entries and its events must add up to each revision that it reports. */
export async function followWatch({ context, states }: Scene, ended: Promise<void>): Promise<void> {
  const watch = context.kv.watch({ prefix: '' }, { initial: true, progress: true });
  const copy = new Map<string, string>();
  const initialKeys = new Set<string>();
  let reported = -1;
  const hasEnded = context.follow('watch', watch, (event) => {
    if (event.type === 'progress') {
      reported = Number(event.revision);
      states.checkCopy('the sum of initial entries and events', copy, reported);
    } else if (event.type === 'put') {
      copy.set(event.key, event.value);
      if (event.initial === true) initialKeys.add(event.key);
    } else {
      invariant(copy.has(event.key), `a watch deletes a key that it never delivered: ${event.key}`);
      copy.delete(event.key);
      if (initialKeys.has(event.key)) context.reached('an initial entry expired');
    }
  });
  await ended;
  const written = states.revision;
  await context.until('an event', () => hasEnded() || reported >= written);
  await watch.return?.();
}
