/**
 * Tests of locks. None of them waits for an expiry: the time of the node passes on command.
 */

import { hostname } from 'node:os';
import test from 'ava';
import { ConflictError, KVClient } from 'quorumkv-client';
import { decodeLockHolder } from '../../api/types/locks.js';
import { waitFor } from '../support/wait-for.js';
import { postJson } from '../server/http/harness.js';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf, QUICK } from './helpers.js';
import { hung, problem } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';
import { longTest } from '../support/size.js';

const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve());
  });

test('a lock: acquired, held, released; its token is a revision', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  const lock = await kv.lock('job', { ttlMs: 60_000 });
  t.true(lock.isHeld());
  t.like((await store.entries()).get('job'), { revision: lock.token, ttlMs: 60_000 });
  t.true(await lock.release());
  t.false(lock.isHeld());
  t.like(lock.signal.reason, { code: 'released' });
  t.false((await store.entries()).has('job'));
  t.false(await lock.release());
});

test('held by another client: ConflictError at once, or after waitMs', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, node.address);
  const lock = await kv.lock('job');
  const other = clientOf(t, node.address);
  t.true((await errorOf(t, other.lock('job', { waitMs: 0 }))) instanceof ConflictError);
  const error = await errorOf(t, other.lock('job', { waitMs: 100 }));
  t.regex(error.message, /held by another client/);
  t.is(error.outcome, 'not-applied');
  await lock.release();
});

longTest('a client is told if it holds a lock, permits or a leadership itself, and only then', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const [kv, other] = [clientOf(t, node.address), clientOf(t, node.address)];
  const [long, now] = [{ ttlMs: 600_000 }, { waitMs: 0 }];
  const refusalOf = async (call: Promise<unknown>) => (await errorOf(t, call)).message;
  const lock = await kv.namespace('n/').lock('job', long);
  t.regex(await refusalOf(kv.lock('n/job', now)), /held by this client itself.*not reentrant/);
  await lock.release();
  await other.lock('n/job', long);
  t.regex(await refusalOf(kv.lock('n/job', now)), /held by another client/);

  await Promise.all([kv, other].map((client) => client.semaphore('pool', 2).acquire(long)));
  t.regex(await refusalOf(kv.semaphore('pool', 2).acquire(now)), /are held, 1 of them by this client/);

  const first = await kv.election('leader').campaign('me', long);
  t.regex(await refusalOf(kv.election('leader').campaign('me', now)), /^this client itself leads/);
  const [, second] = await Promise.all([first.resign(), kv.election('leader').campaign('me', now)]);
  await second.resign();
  await other.election('leader').campaign('other', long);
  t.regex(await refusalOf(kv.election('leader').campaign('me', now)), /^another client leads/);
});

test('a waiting client gets it on release, with a larger token', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  const first = await kv.lock('job');
  const second = clientOf(t, node.address).lock('job', { waitMs: 20_000 });
  while (store.watches.length === 0) await new Promise(setImmediate);
  await first.release();
  const lock = await second;
  t.true(lock.token > first.token);
  await lock.release();
});

longTest('GET /locks lists the queue in order, and the queue of dead waiters is deleted', async (t) => {
  const store = await startProxiedNode(t);
  const { origin, address } = await store.serve();
  await clientOf(t, address).lock('job', { ttlMs: '1h' });
  for (const id of ['b', 'a'])
    await (await postJson(`${origin}/lock`, { key: 'job', id, holder: id, ttlMs: 1000, wait: true })).text();
  const { locks } = await store.service.lockPage({ prefix: '', limit: 1, after: undefined });
  t.like(locks, [{ waiters: [{ name: 'b' }, { name: 'a' }], waiterCount: 2 }]);
  const listed = await (await fetch(`${origin}/locks`)).text();
  t.regex(listed, /"waiterCount":2/);
  t.notRegex(listed, /"address"|"unreachable"/);
  await store.pass(20_000);
  const revision = store.service.revision();
  t.true((await store.service.log(20)).some(({ type }) => type === 'unlock'));
  await store.pass(20_000);
  t.is(store.service.revision(), revision);
});

test('without watches, a release is found by polling', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve((response, seen, socket) => {
    const step = seen.path === '/watch' ? problem('no-such-route') : store.step;
    step(response, seen, socket);
  });
  const kv = clientOf(t, node.address);
  const first = await kv.lock('job');
  const second = clientOf(t, node.address).lock('job', { waitMs: 20_000 });
  await node.arrived(3);
  await first.release();
  const lock = await second;
  t.true(lock.token > first.token);
  await lock.release();
});

test('it is renewed, and keeps its token', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const { kv, advance } = clientWithStoppedClock(t, node.address);
  const lock = await kv.lock('job', { ttlMs: 6_000 });
  const { token } = lock;
  const readRevision = async () => (await store.entries()).get('job')!.revision;
  // Longer than it would exist without renewals.
  for (let renewals = 0; renewals < 4; renewals += 1) {
    const revision = await readRevision();
    await store.pass(2_100);
    advance(2_100);
    await waitFor('a renewal', async () => (await readRevision()) > revision);
  }
  t.true(lock.isHeld());
  t.is(lock.token, token);
  t.true(await lock.release());
});

test('a lock that another client took is lost', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const lock = await clientOf(t, node.address).lock('job', { ttlMs: 300 });
  await store.pass(1000);
  await aborted(lock.signal);
  t.false(lock.isHeld());
  t.regex(String(lock.signal.reason), /the lock "job" is lost/);
  const late = await errorOf(t, clientOf(t, node.address).set('a', '1', { signal: lock.signal }));
  t.regex(late.message, /^the call was aborted: the lock "job" is lost/);
  t.false(await lock.release());
});

test('a lock that can’t be renewed is lost before it expires', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const { kv, advance } = clientWithStoppedClock(t, node.address);
  const lock = await kv.lock('job', { ttlMs: 4_000 });
  node.script(hung);
  advance(2_000);
  await node.arrived(node.seen.length + 1);
  t.true(lock.isHeld());
  advance(1_999);
  await aborted(lock.signal);
  t.false(lock.isHeld());
});

test('an acquisition that is confirmed too late is released and repeated', async (t) => {
  const store = await startProxiedNode(t);
  let late = true;
  const node = await store.serve((response, seen, socket) => {
    const delayMs = late && seen.path === '/lock' ? 150 : 0;
    if (delayMs > 0) late = false;
    setTimeout(() => store.step(response, seen, socket), delayMs);
  });
  const lock = await clientOf(t, node.address).lock('job', { ttlMs: 100 });
  t.true(node.seen.some(({ path }) => path === '/unlock'));
  await lock.release();
});

longTest(
  'if every confirmation is too late, the call ends after its wait with the reason, and leaves no lock',
  async (t) => {
    for (const waitMs of [0, 200]) {
      const store = await startProxiedNode(t);
      let sets = 0;
      const node = await store.serve((response, seen, socket) => {
        // Bounded: a call that keeps retrying must fail this test, not hang it.
        const delayMs = seen.path === '/lock' && (sets += 1) < 20 ? 100 : 0;
        setTimeout(() => store.step(response, seen, socket), delayMs);
      });
      const error = await errorOf(t, clientOf(t, node.address).lock('job', { ttlMs: 100, waitMs }));
      t.deepEqual([error.code, error.outcome, error.retryable], ['timeout', 'not-applied', true]);
      t.regex(error.message, /longer ttlMs/);
      t.is((await store.entries()).size, 0);
      if (waitMs === 0) t.is(sets, 1);
    }
  },
);

test('an acquisition that is confirmed too late and can’t be released: unknown', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve((response, seen, socket) => {
    if (seen.path === '/lock') setTimeout(() => store.step(response, seen, socket), 100);
    else problem('forbidden')(response, seen, socket);
  });
  const error = await errorOf(t, clientOf(t, node.address).lock('job', { ttlMs: 100, waitMs: 0 }));
  t.deepEqual([error.code, error.outcome], ['timeout', 'unknown']);
});

test('a renewal whose response was lost, with another revision: the lock is still held', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const { kv, advance, delaysMs } = clientWithStoppedClock(t, node.address, {
    retry: { ...QUICK, attemptsMax: 1 },
  });
  const lock = await kv.lock('job', { ttlMs: 6_000 });
  const before = node.seen.length;
  node.script(store.loseResponse, store.step);
  advance(2_000);
  await waitFor('the pause after the failed renewal', () => delaysMs.includes(50));
  advance(50);
  await waitFor('the pause until the next renewal', () => delaysMs.filter((ms) => ms === 2_000).length > 1);
  t.deepEqual(
    node.seen.slice(before).map(({ path }) => path),
    ['/set', '/set', '/txn'],
  );
  // Without that renewal, the lock would be lost by now.
  advance(3_400);
  t.true(lock.isHeld());
  t.true(await lock.release());
  t.is((await store.entries()).size, 0);
});

test('an uncertain acquisition is released', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve((response, seen, socket) => {
    (seen.path === '/lock' ? store.loseResponse : store.step)(response, seen, socket);
  });
  const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 1 } });
  t.is((await errorOf(t, kv.lock('job'))).outcome, 'unknown');
  while ((await store.entries()).size > 0) await new Promise(setImmediate);
  t.is((await store.entries()).size, 0);
});

test('close() loses the locks at once; await using releases', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = new KVClient(node.address);
  const lock = await kv.lock('a');
  const other = await kv.namespace('n/').lock('b');
  t.true((await store.entries()).has('n/b'));
  await other[Symbol.asyncDispose]();
  t.false((await store.entries()).has('n/b'));
  await kv.close();
  t.true(lock.signal.aborted);
  t.false(lock.isHeld());
});

test('a signal ends the wait', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, node.address);
  const lock = await kv.lock('job');
  const stop = new AbortController();
  const waiting = errorOf(t, clientOf(t, node.address).lock('job', { signal: stop.signal }));
  await node.arrived(2);
  stop.abort();
  t.is((await waiting).code, 'aborted');
  await lock.release();
});

test('the key of a lock names its holder', async (t) => {
  const client = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const holderOf = async (key: string) => decodeLockHolder((await client.get(key)) ?? '');
  await client.lock('plain');
  await client.lock('named', { holder: 'nightly\nreport' });
  t.is(await holderOf('plain'), `${hostname()}:${process.pid}`);
  t.is(await holderOf('named'), 'nightly\nreport');
  for (const holder of ['x'.repeat(201), '\ud800', 7 as never])
    t.regex((await errorOf(t, client.lock('other', { holder }))).message, /^holder must be/);
});

test('arguments of a lock', async (t) => {
  const kv = clientOf(t, 'localhost:1');
  for (const options of [{ ttlMs: 50 }, { ttlMs: 100.5 }, { waitMs: -1 }, { wait: 1 }]) {
    t.is((await errorOf(t, kv.lock('k', options))).code, 'invalid-argument');
  }
});
