/** Locks, semaphores, elections and leases, for which the parts of one program contend. */

import type { Lock, LockOptions } from 'quorumkv';
import type { SceneContext } from './scene.js';

/** Long enough for a request to arrive under any limit of the programs. */
const SETTLE_MS = 3000;

async function contend({ kv, random, seen, sleep }: SceneContext): Promise<void> {
  const semaphore = random.chance(0.3) ? kv.semaphore('permits', 1) : undefined;
  const take = (options: LockOptions): Promise<Lock> =>
    semaphore?.acquire(options) ?? kv.lock('lock', options);
  const first = await take({});
  const holders = seen.list('locks: the order of the holders');
  const waiters: Promise<unknown>[] = [];
  for (let at = 0; at < 3; at += 1) {
    const kind = random.pick(['waits', 'waits', 'tries', 'gives up', 'is aborted'] as const);
    const abort = new AbortController();
    const waitMs = { waits: 60_000, tries: 0, 'gives up': 500, 'is aborted': 60_000 }[kind];
    const wait = async (): Promise<unknown> => {
      const lock = await take({ waitMs, signal: abort.signal });
      holders.push(at);
      return [lock.isHeld(), await lock.release(), lock.isHeld(), await lock.release()];
    };
    waiters.push(seen.call(`locks: waiter ${at} that ${kind}`, wait));
    await sleep(SETTLE_MS);
    if (kind === 'is aborted') abort.abort();
  }
  await seen.call('locks: the first release', () => first.release());
  await Promise.all(waiters);
  await seen.call('locks: a lock at the end', async () => (await take({ waitMs: 0 })).release());
}

async function elect({ kv, seen, sleep }: SceneContext): Promise<void> {
  const election = kv.election('leader');
  const first = await election.campaign('first');
  await seen.call('locks: a campaign without a wait', () => election.campaign('impatient', { waitMs: 0 }));
  const second = election.campaign('second');
  await sleep(SETTLE_MS);
  await seen.call('locks: the first leader', () => election.leader());
  await first.resign();
  const leadership = await second;
  await seen.call('locks: the second leader', () => election.leader());
  await leadership.resign();
  seen.note('locks: the signals of the leaders', [first.signal.aborted, leadership.signal.aborted]);
}

async function lease({ kv, random, seen, sleep }: SceneContext): Promise<void> {
  const held = await kv.lease({ ttlMs: SETTLE_MS });
  await held.set('leased', 'here');
  await sleep(2 * SETTLE_MS);
  await seen.call('locks: a key on a renewed lease', () => kv.getEntry('leased', { verbose: true }));
  const isOwn = random.chance(0.5);
  await seen.call('locks: revoke', () => (isOwn ? held.revoke() : kv.leases.revoke(held.id)));
  await sleep(SETTLE_MS);
  seen.note('locks: a revoked lease', [held.isAlive(), held.signal.aborted, await kv.has('leased')]);
  await seen.call('locks: a write to a revoked lease', () => held.set('leased', 'again'));
}

export function locks(context: SceneContext): Promise<void> {
  return context.random.pick([contend, contend, elect, lease])(context);
}
