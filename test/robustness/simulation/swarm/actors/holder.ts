/** Holds locks, leaderships and leases for the whole run. Only an outage may take one away. */

import type { KVClient } from '../../../../../client/client.js';
import type { KVError } from '../../../../../client/errors.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { RANGES } from '../draws/options.js';
import { drawNumber } from '../draws/ranges.js';

interface Held {
  readonly signal: AbortSignal;
  isHeld(): boolean;
  release(): Promise<unknown>;
}

/** Calls `watch` as soon as it has the hold, since a loss is judged by the outages just before. */
type Acquire = (
  kv: KVClient,
  key: string,
  ttlMs: number,
  watch: (signal: AbortSignal) => void,
) => Promise<Held>;

/** Each creates the key. */
const KINDS: Readonly<Record<'lock' | 'leadership' | 'lease', Acquire>> = {
  async lock(kv, key, ttlMs, watch) {
    const lock = await kv.lock(key, { ttlMs });
    watch(lock.signal);
    return lock;
  },
  async leadership(kv, key, ttlMs, watch) {
    const leadership = await kv.election(key).campaign('me', { ttlMs });
    watch(leadership.signal);
    return {
      signal: leadership.signal,
      isHeld: () => leadership.isLeader(),
      release: () => leadership.resign(),
    };
  },
  async lease(kv, key, ttlMs, watch) {
    const lease = await kv.lease({ ttlMs });
    watch(lease.signal);
    await lease.set(key, 'mine').catch(async (error: unknown) => {
      await lease[Symbol.asyncDispose]();
      throw error;
    });
    return { signal: lease.signal, isHeld: () => lease.isAlive(), release: () => lease.revoke() };
  },
};

export const holder: Actor = {
  name: 'holder',
  weight: 3,
  async run(context) {
    // A short one notices any delay, and a long one must also survive a brief outage.
    const ttlsMs = new Set([1000, 10_000, drawNumber(context.random, RANGES.ttlMs)]);
    const holds = [...ttlsMs].map((ttlMs) => hold(context, ttlMs));
    if (context.random.chance(0.4)) holds.push(writeFenced(context, 'fence', 1000));
    await Promise.all(holds);
  },
};

async function hold(context: ActorContext, ttlMs: number): Promise<void> {
  const { kv, random, swarm, prefix } = context;
  const key = `${ttlMs}ms`;
  context.process.ttlsMs.add(ttlMs);
  const kind = random.choose(key, ['lock', 'lock', 'leadership', 'lease']);
  const rules = { isPatient: true, expected: ['lease-not-found'] } as const;
  const watch = (signal: AbortSignal): void => context.checkKept(`a ${kind}`, signal, ttlMs);
  const { value: held } = await context.call(kind, () => KINDS[kind](kv, key, ttlMs, watch), rules);
  if (held === undefined) return;
  const exists = (): boolean => swarm.ledger.get(prefix + key) !== undefined;
  await context.until('the end', () => {
    invariant(!held.isHeld() || exists(), `a holder has no key: its ${kind} has ended`);
    return !context.isActive;
  });
  const { outcome } = await context.call('release', () => held.release(), rules);
  invariant(
    outcome !== 'applied' || held.signal.aborted,
    `a release has not aborted the signal of a ${kind}`,
  );
  const isLost = (held.signal.reason as KVError | undefined)?.code !== 'released';
  invariant(outcome !== 'applied' || isLost || !exists(), `a release has no effect: on a ${kind}`);
}

/** A write with `check(lock)` must succeed while the lock is held, and never later. */
async function writeFenced(context: ActorContext, key: string, ttlMs: number): Promise<void> {
  const { kv, random, swarm, prefix } = context;
  const rules = { isPatient: true, expected: ['lease-not-found'] } as const;
  const isLock = random.chance(0.6);
  const acquire = async () => (isLock ? kv.lock(key, { ttlMs }) : kv.election(key).campaign('me', { ttlMs }));
  const { value: held } = await context.call('acquire', acquire, rules);
  if (held === undefined) return;
  const { token } = held;
  const findEnd = () =>
    swarm.ledger
      .versions(prefix + key)
      .find(({ revision, value }) => revision > token && value === undefined);
  for (let count = 0; count < 3; count += 1) {
    await context.sleepUpTo(0.05);
    // As an operator does who breaks a lock. The holder notices that only later.
    if (random.chance(0.3)) await context.call('delete', (options) => kv.delete(key, options));
    const { value: result } = await context.call('commit', (options) =>
      kv.atomic().check(held).increment('writes').commit(options),
    );
    if (result === undefined) continue;
    const end = findEnd()?.revision ?? Infinity;
    // A refused check ends the hold too, so only a loss for another reason excuses it.
    const wasLost = held.signal.aborted && !String(held.signal.reason).includes('a transaction found');
    if (result.ok) invariant(Number(result.revision) <= end, 'a check is wrong: its lock had ended');
    else invariant(end < Infinity || wasLost, 'a check is wrong: its lock is still held');
    invariant(result.ok || held.signal.aborted, 'a refused check has not ended its hold');
  }
  await context.call('release', () => held[Symbol.asyncDispose](), rules);
}
