/** The queues of locks and semaphores, on a simulated cluster, whose time passes at once. */

import test from 'ava';
import type { KVClient, Lock } from 'quorumkv-client';
import { acquireLock } from '../../client/operations/locks/lock.js';
import { createNamespace } from '../../apps/testing/client.js';
import { SimulatedCluster } from '../../apps/testing/cluster/cluster.js';
import { simulateCluster } from '../../apps/testing/index.js';
import { Random } from '../../apps/testing/random.js';
import { longTest } from '../support/size.js';

function start() {
  const cluster = simulateCluster({ seed: 1 });
  /** Resolves once the call has its place. */
  const enqueue = async (call: Promise<Lock>): Promise<{ readonly lock: Promise<Lock> }> => {
    call.catch(() => undefined);
    await cluster.sleep(100);
    return { lock: call };
  };
  return { cluster, enqueue, client: () => cluster.client() as unknown as KVClient };
}

test('waiters get a lock in order, across a change of leader', async (t) => {
  const { cluster, client, enqueue } = start();
  await cluster.until(async () => {
    const [shared, order, turns] = [client(), [] as number[], [] as Promise<Lock>[]];
    const first = await client().lock('l');
    for (const at of [0, 1, 2, 3, 4, 5]) {
      const { lock } = await enqueue((at % 2 === 0 ? shared : client()).lock('l', { waitMs: 60_000 }));
      turns.push(lock.finally(() => order.push(at)));
    }
    cluster.crash(cluster.leader!);
    await cluster.sleep(12_000);
    let holder = first;
    for (const turn of turns) {
      await holder.release();
      const next = await turn;
      t.true(next.token > holder.token);
      holder = next;
    }
    t.deepEqual(order, [0, 1, 2, 3, 4, 5]);
  });
});

longTest('a turn takes two entries, and a handover none but the release', async (t) => {
  const { cluster, client, enqueue } = start();
  const kv = client();
  const [turns, handovers]: [number[], number[]] = [[], []];
  await cluster.until(async () => {
    for (let round = 0; round < 3; round += 1) {
      const first = await kv.lock('l');
      await first.release();
      const second = await kv.lock('l');
      turns.push(second.token - first.token);
      const { lock } = await enqueue(kv.lock('l'));
      const { revision } = await kv.set('probe', '');
      await second.release();
      await (await lock).release();
      handovers.push(Number((await kv.set('probe', '')).revision) - Number(revision) - 2);
    }
  });
  // A revision is the index of an entry, and the leader's own entries may come in between.
  t.deepEqual([Math.min(...turns), Math.min(...handovers)], [2, 1]);
});

longTest(
  'a long queue of one client drains in order, with one watch and a request for each turn',
  async (t) => {
    const WAITERS = 100;
    const cluster = new SimulatedCluster(1, new Random(1));
    const namespace = createNamespace<string>('client', cluster, new Random(1), {});
    const { transport } = namespace.context;
    const [exchange, stream] = [transport.exchange.bind(transport), transport.stream.bind(transport)];
    let [requests, streams] = [0, 0];
    transport.exchange = (request) => ((requests += 1), exchange(request));
    transport.stream = (request) => ((streams += 1), stream(request));
    const lock = () => acquireLock(namespace, { key: 'l' }, { waitMs: 60_000 });
    const order: number[] = [];
    const takeTurn = async (at: number): Promise<void> => {
      const held = await lock();
      order.push(at);
      await held.release();
    };
    await cluster.run(1000);
    const holder = lock();
    const turns = Array.from({ length: WAITERS }, (_, at) => takeTurn(at));
    // So long that a lock which is handed over must be renewed.
    await cluster.run(2500);
    requests = 0;
    const released = (await holder).release();
    t.true(await cluster.run(60_000, () => order.length === WAITERS));
    await cluster.run(cluster.world.nowMs + 100);
    await Promise.all([released, ...turns]);
    t.deepEqual([order, streams], [[...turns.keys()], 1]);
    t.true(requests < 1.3 * WAITERS, `${requests} requests`);
  },
);

longTest('a turn takes no more entries if each client has several waiters in a long queue', async (t) => {
  const [CLIENTS, WAITERS, TURNS] = [17, 68, 17];
  const { cluster, client } = start();
  await cluster.until(async () => {
    const clients = Array.from({ length: CLIENTS }, client);
    await Promise.all(clients.map((kv) => kv.set('session', '')));
    let holder = await client().lock('l');
    const turns: Promise<Lock>[] = [];
    for (let at = 0; at < WAITERS; at += 1) {
      turns.push(clients[at % CLIENTS]!.lock('l', { waitMs: 60_000 }));
      await cluster.sleep(10);
    }
    void Promise.allSettled(turns);
    // Every waiter will have to renew its lock, but none has to ask for its place yet.
    await cluster.sleep(1100);
    const { revision } = await clients[0]!.set('probe', '');
    for (const turn of turns.slice(0, TURNS)) {
      await holder.release();
      holder = await turn;
    }
    const entries = holder.token - Number(revision);
    t.true(entries <= 2 * TURNS + 2, `${entries} entries for a release and a renewal in each turn`);
  });
});

test('callers with locks of their own share entries', async (t) => {
  const { cluster, client } = start();
  const kv = client();
  await cluster.until(async () => {
    const locks = await Promise.all(Array.from({ length: 16 }, (_, at) => kv.lock(`l${at}`)));
    t.is(new Set(locks.map(({ token }) => token)).size, 1);
    t.true((await Promise.all(locks.map((lock) => lock.release()))).every(Boolean));
    t.true((await kv.lock('l0')).token > locks[0]!.token);
  });
});

longTest('a waiter that times out, aborts or is closed leaves the queue at once', async (t) => {
  const { cluster, client, enqueue } = start();
  await cluster.until(async () => {
    const [holder, abort, closing] = [await client().lock('l'), new AbortController(), client()];
    const late = await enqueue(client().lock('l', { waitMs: 500 }));
    const aborted = await enqueue(client().lock('l', { signal: abort.signal }));
    const closed = await enqueue(closing.lock('l'));
    const last = await enqueue(client().lock('l'));
    abort.abort();
    await closing.close();
    await t.throwsAsync(aborted.lock, { code: 'aborted' });
    await t.throwsAsync(closed.lock, { code: 'closed' });
    t.like(await t.throwsAsync(late.lock), {
      code: 'revision-mismatch',
      key: 'l',
      currentRevision: String(holder.token),
    });
    await holder.release();
    const releasedMs = cluster.nowMs;
    await last.lock;
    t.true(cluster.nowMs - releasedMs < 100);
  });
});

longTest('the first waiter follows a dead holder, and has its whole time to live', async (t) => {
  const { cluster, client, enqueue } = start();
  await cluster.until(async () => {
    const [dying, kv] = [client(), client()];
    await dying.lock('l', { ttlMs: 1000 });
    const first = await enqueue(client().lock('l', { ttlMs: '1h' }));
    const second = await enqueue(client().lock('l', { ttlMs: '1h' }));
    await dying.close();
    const diedMs = cluster.nowMs;
    const lock = await first.lock;
    t.true(cluster.nowMs - diedMs < 1500);
    t.true((await kv.getEntry('l'))!.ttlMs! > 3_500_000);
    await lock.release();
    const { token } = await second.lock;
    const entry = await kv.getEntry('l', { verbose: true });
    t.deepEqual([entry!.createRevision, entry!.ttlMs! > 3_500_000], [String(token), true]);
  });
});

longTest('a semaphore has as many holders as permits, and no more', async (t) => {
  const { cluster, client } = start();
  const clients = [client().namespace('app/'), client().namespace('app/')];
  const [keys, held] = [new Set<string>(), new Set<string>()];
  const work = async (at: number): Promise<void> => {
    await using permit = await clients[at % 2]!.semaphore('pool', 3).acquire({ ttlMs: 300 });
    t.false(held.has(permit.key));
    for (const set of [keys, held]) set.add(permit.key);
    await cluster.sleep(500);
    t.true(permit.isHeld());
    held.delete(permit.key);
  };
  await cluster.until(() => Promise.all(Array.from({ length: 12 }, (_, at) => work(at))));
  t.deepEqual([...keys].sort(), ['pool/permit-1', 'pool/permit-2', 'pool/permit-3']);
  for (const permits of [0, 1.5, 257, Number.NaN])
    t.throws(() => clients[0]!.semaphore('pool', permits), { code: 'invalid-argument', message: /^permits/ });
});
