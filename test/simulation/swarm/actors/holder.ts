/** Holds locks, leaderships and leases for the whole run. Only an outage may take one away. */

import type { KVClient } from '../../../../client/client.js';
import { invariant } from '../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { RANGES } from '../draws/options.js';
import { drawNumber } from '../draws/ranges.js';

interface Held {
  readonly signal: AbortSignal;
  isHeld(): boolean;
  release(): Promise<unknown>;
}

type Acquire = (kv: KVClient, key: string, ttlMs: number) => Promise<Held>;

/** Each creates the key. */
const KINDS: Readonly<Record<'lock' | 'leadership' | 'lease', Acquire>> = {
  lock: (kv, key, ttlMs) => kv.lock(key, { ttlMs }),
  async leadership(kv, key, ttlMs) {
    const leadership = await kv.election(key).campaign('me', { ttlMs });
    return {
      signal: leadership.signal,
      isHeld: () => leadership.isLeader(),
      release: () => leadership.resign(),
    };
  },
  async lease(kv, key, ttlMs) {
    const lease = await kv.lease({ ttlMs });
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
    await Promise.all([...ttlsMs].map((ttlMs) => hold(context, ttlMs)));
  },
};

async function hold(context: ActorContext, ttlMs: number): Promise<void> {
  const { kv, random, swarm, prefix } = context;
  const key = `${ttlMs}ms`;
  context.process.ttlsMs.add(ttlMs);
  const kind = random.choose(key, ['lock', 'lock', 'leadership', 'lease']);
  const rules = { isPatient: true, expected: ['lease-not-found'] } as const;
  const { value: held } = await context.call(kind, () => KINDS[kind](kv, key, ttlMs), rules);
  if (held === undefined) return;
  context.checkKept(`a ${kind}`, held.signal, ttlMs);
  const exists = (): boolean => swarm.ledger.get(prefix + key) !== undefined;
  await context.until('the end', () => {
    invariant(!held.isHeld() || exists(), `a holder has no key: its ${kind} has ended`);
    return !context.isActive;
  });
  const { outcome } = await context.call('release', () => held.release(), rules);
  invariant(
    outcome !== 'applied' || held.signal.aborted || !exists(),
    `a release has no effect: on a ${kind}`,
  );
}
