/** Another cluster takes the place of the client's, with the same ids of sessions and revisions. */

import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { CompactedError, type KVError } from 'quorumkv-client';
import { clientOf } from '../helpers.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest, tableTest } from '../../support/size.js';
import { WRITERS } from './clients.js';
import { readValues, startNamed, startProxy } from './proxy.js';

async function setUp(t: ExecutionContext) {
  const [old, next] = [await startNamed(t, 'old'), await startNamed(t, 'next')];
  const proxy = await startProxy(t, old.url);
  const replace = () => proxy.pointTo(next.url);
  return { old, next, proxy, replace, kv: clientOf(t, proxy.url), newcomer: clientOf(t, next.url) };
}

for (const [name, connect] of WRITERS) {
  longTest(`${name} shares no session with a client of the new cluster`, async (t) => {
    const { proxy, replace, newcomer } = await setUp(t);
    const increment = await connect(t, proxy.url);
    await increment();
    replace();
    t.deepEqual([await newcomer.increment('n'), await increment(), await newcomer.increment('n')], [1, 2, 3]);
  });

  longTest(`${name} does not repeat a write of unknown outcome after a restore`, async (t) => {
    const { next, proxy, replace } = await setUp(t);
    const increment = await connect(t, proxy.url);
    // The backup has the write whose answer is about to be lost.
    await next.service.put('n', '1');
    const { relay } = proxy;
    proxy.relay = (answer, response, path) => {
      if (path !== '/increment') relay(answer, response, path);
      else {
        proxy.relay = relay;
        replace();
      }
    };
    t.like(await t.throwsAsync(increment()), { outcome: 'unknown' });
    t.is(await increment(), 2);
  });
}

test('with followReplacement: false, calls fail in place of following', async (t) => {
  const { next, proxy, replace } = await setUp(t);
  const kv = clientOf(t, proxy.url, { followReplacement: false });
  await kv.set('a', '');
  replace();
  for (const client of [kv, kv.namespace('inner/')])
    t.like(await t.throwsAsync(client.set('b', '')), { code: 'wrong-cluster', outcome: 'not-applied' });
  t.deepEqual(await readValues(next), {});
});

longTest('a client follows the one survivor of its cluster, even if it has never used it', async (t) => {
  const { old, next, proxy } = await setUp(t);
  const survivor = await startProxy(t, old.url);
  const status = old.service.clusterStatus();
  const [member] = (await startNamed(t, 'old', proxy.host)).service.clusterStatus().members;
  const members = [member!, { ...member!, id: 'survivor', http: survivor.host }];
  old.service.clusterStatus = () => ({ ...status, members });
  old.service.leaderMembers = () => Promise.resolve({ members, waitingFor: null });
  old.service.leaderHint = { id: member!.id, http: proxy.host };
  const kv = clientOf(t, [proxy.url, survivor.url], { timeoutMs: '1m', retry: { attemptTimeoutMs: '1m' } });
  // The client probes this address once it has read the members.
  const third = await startProxy(t, old.url);
  members.push({ ...member!, id: 'third', http: third.host });
  await kv.increment('n');
  await waitFor('the members', () => third.paths.length > 0);
  t.deepEqual(survivor.paths, []);
  for (const lost of [proxy, third]) lost.pointTo(undefined);
  survivor.pointTo(next.url);
  t.is(await kv.get('n'), undefined);
  t.is(await kv.increment('n'), 1);
});

test('a watch ends with its cluster, and a mirror loads the new one', async (t) => {
  const { old, next, replace, kv } = await setUp(t);
  await old.service.put('old', '');
  for (const key of ['a', 'b', 'c']) await next.service.put(key, '');
  const [mirror, events] = [await kv.mirror(''), kv.watch({ prefix: '' }, { initial: true })];
  await events.next();
  replace();
  await t.throwsAsync(events.next(), { instanceOf: CompactedError, message: /replaced/ });
  await waitFor('the new keys', () => mirror.has('c'));
  t.deepEqual([...mirror.keys()], ['a', 'b', 'c']);
});

longTest('sync waits until a mirror has loaded the new cluster, whose revisions are lower', async (t) => {
  const { old, next, replace, kv } = await setUp(t);
  for (const key of ['a', 'b', 'c']) await old.service.put(key, '');
  await next.service.put('new', '');
  const mirror = await kv.mirror('');
  replace();
  await mirror.sync();
  t.deepEqual([...mirror.keys()], ['new']);
});

longTest('locks and leases are lost, and a waiter goes on in the new cluster', async (t) => {
  const { old, replace, kv, newcomer } = await setUp(t);
  const long = { ttlMs: '1h' };
  const [lock, lease] = [await kv.lock('job', long), await kv.lease(long)];
  const rival = await newcomer.lock('job', long);
  t.is(rival.token, lock.token);
  const waiter = kv.lock('job', { ...long, waitMs: '1m' });
  waiter.catch(() => undefined);
  await waitFor('the waiter', () => old.service.callsOf('watch').length > 0);
  replace();
  await kv.get('job');
  t.deepEqual([lock.isHeld(), lease.isAlive(), await lock.release()], [false, false, false]);
  t.like(lock.signal.reason, { code: 'wrong-cluster' });
  t.true(await rival.release());
  t.true((await waiter).isHeld());
});

longTest('the release of a lost lock frees its copy in a restored cluster', async (t) => {
  const { old, kv } = await setUp(t);
  const lock = await kv.lock('job', { ttlMs: '1h' });
  old.service.clusterId = () => 'restored';
  t.false(await lock.release());
  t.deepEqual(await readValues(old), {});
});

longTest('a registration replaces the outdated key of a restored cluster', async (t) => {
  const { next, replace, kv, newcomer } = await setUp(t);
  await (await newcomer.lease({ ttlMs: '1h' })).set('web/1', 'outdated');
  const registration = await kv.register('web/1', 'current', { ttlMs: '1h' });
  const changes: boolean[] = [];
  registration.onChange((isRegistered) => changes.push(isRegistered));
  replace();
  await waitFor('the registration returns', () => changes.length === 2);
  t.deepEqual(changes, [false, true]);
  t.deepEqual(await readValues(next), { 'web/1': 'current' });
});

for (const kind of ['update', 'transact'])
  tableTest(`${kind} does not write into one cluster what it has read in another`, async (t) => {
    const { old, next, replace, kv } = await setUp(t);
    t.is(await old.service.put('k', 'old'), await next.service.put('k', 'next'));
    const change = (value = '') => {
      replace();
      return `${value}!`;
    };
    const call =
      kind === 'update'
        ? kv.update('k', change)
        : kv.transact(async (tx) => tx.set('k', change(await tx.get('k'))));
    await t.throwsAsync(call, { code: 'wrong-cluster' });
    t.deepEqual(await readValues(next), { k: 'next' });
  });

longTest('transact trusts no listing and no lock of the old cluster', async (t) => {
  for (const isFenced of [false, true]) {
    const { old, next, replace, kv } = await setUp(t);
    const lock = await kv.lock('lock', { ttlMs: '1h' });
    // The backup has the lock too.
    await next.service.put('lock', (await readValues(old))['lock']!);
    const call = kv.transact(async (tx) => {
      if (isFenced) tx.check(lock);
      else await tx.count({ prefix: 'r/' });
      replace();
      tx.set('k', 'v');
    });
    await t.throwsAsync(call, { code: 'wrong-cluster' });
    t.deepEqual(Object.keys(await readValues(next)), ['lock']);
  }
});

longTest('a worker does not complete the job with the same claim, and goes on with new ones', async (t) => {
  const { replace, kv, newcomer } = await setUp(t);
  const [started, errors]: [string[], KVError[]] = [[], []];
  const finish = new AbortController();
  await kv.queue('q').enqueue('old');
  await newcomer.queue('q').enqueue('rival');
  for (const client of [kv, newcomer])
    client.queue('q').work(
      async ({ value, signal }) => {
        started.push(value);
        await once(value === 'old' ? finish.signal : signal, 'abort');
      },
      { onError: (error) => void errors.push(error as KVError) },
    );
  await waitFor('both jobs', () => started.length === 2);
  await newcomer.queue('q').enqueue('new');
  replace();
  finish.abort();
  await waitFor('the new job', () => started.includes('new'));
  t.like(await newcomer.queue('q').stats(), { active: 2 });
  await waitFor('the report', () => errors.some(({ message }) => message.includes('replaced')));
});

longTest('an observer of an election follows the leader of the new cluster', async (t) => {
  const { old, next, replace, kv, newcomer } = await setUp(t);
  await old.service.put('boss', 'old');
  await next.service.put('boss', 'next');
  const leaders = kv.election('boss').observe();
  t.like((await leaders.next()).value, { value: 'old' });
  const change = leaders.next();
  await waitFor('the watch', () => old.service.callsOf('watch').length > 0);
  replace();
  t.like((await change).value, { value: 'next' });
  await newcomer.delete('boss');
  t.deepEqual(await leaders.next(), { done: false, value: undefined });
  await leaders.return?.();
});

longTest('a saved cursor of a watch, a channel or a queue is refused by another cluster', async (t) => {
  const { kv, newcomer, proxy, replace } = await setUp(t);
  type Stream = AsyncIterator<{ readonly cursor: string }>;
  const streams: ((client: typeof kv, after?: string) => Stream | Promise<Stream>)[] = [
    (client, after) => client.watch({ key: 'k' }, { after, initial: true }),
    (client, after) => client.watch({ key: 'k' }, { after }),
    (client, after) => client.subscribe('news', { after }),
    (client, after) => client.queue('q').events({ after }),
  ];
  const takeCursor = async (opening: Stream | Promise<Stream>) => {
    const stream = await opening;
    const { cursor } = (await stream.next()).value as { cursor: string };
    await stream.return?.();
    return cursor;
  };
  const write = async (client: typeof kv) => {
    await client.set('k', 'v');
    await client.publish('news', 'v');
    await client.queue('q').cancel((await client.queue('q').enqueue('v')).id);
  };
  await kv.set('k', 'v');
  const opened = await Promise.all(streams.map(async (open) => open(kv)));
  await write(kv);
  const cursors = await Promise.all(opened.map(takeCursor));
  await write(kv);
  for (let round = 0; round < 3; round += 1) await write(newcomer);
  // This client only learns of the replacement from its watch.
  const unaware = clientOf(t, proxy.url);
  await unaware.get('k');
  for (const [index, open] of streams.entries()) {
    const after = cursors[index];
    t.regex(await takeCursor(open(clientOf(t, proxy.url), after)), /^old:/);
    await t.throwsAsync(takeCursor(open(newcomer, after)), {
      instanceOf: CompactedError,
      message: /^the cursor is from the cluster old, but this is next; read the keys again/,
    });
  }
  replace();
  await t.throwsAsync(unaware.watch({ key: 'k' }, { after: cursors[1] }).next(), {
    instanceOf: CompactedError,
  });
});
