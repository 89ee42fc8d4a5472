/** What the reads of `transact` cost, and which rights they need. */

import { createHash } from 'node:crypto';
import test from 'ava';
import type { Tx } from 'quorumkv-client';
import { simulateCluster } from '../../apps/testing/index.js';
import { ServiceError } from '../../api/service-error.js';
import { startNode } from '../server/http/harness.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { longTest } from '../support/size.js';

const KEYS = Array.from({ length: 200 }, (_, at) => `k${at}`);

test.serial('reads take no entry of the log', async (t) => {
  const { service, url } = await startNode(t);
  const revision = await service.put('k3', 'v');
  await clientOf(t, url).transact(async (tx) => {
    for (const key of KEYS.slice(0, 20)) t.is(await tx.get(key), key === 'k3' ? 'v' : undefined);
  });
  t.is(service.revision(), revision);
});

test.serial('parallel reads share their requests, also for the past', async (t) => {
  const node = await startProxiedNode(t);
  const server = await node.serve();
  const old = 'blob'.repeat(1000);
  await node.put('k0', old);
  const values = await clientOf(t, server.address).transact(async (tx) => {
    await tx.get('first');
    await Promise.all([node.put('k0', 'new'), node.put('k1', 'new')]);
    return Promise.all(KEYS.map((key) => tx.get(key)));
  });
  t.deepEqual(
    values,
    KEYS.map((key) => (key === 'k0' ? old : undefined)),
  );
  t.is(server.seen.length, 2);
});

longTest.serial('only the first read of a run needs a majority', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  await cluster.until(() => kv.atomic().set('a', 'old').set('b', 'old').set('c/1', 'old').commit());
  const read = async (tx: Tx) => {
    const seen = [await tx.get('a')];
    await other.atomic().set('b', 'new').set('c/2', 'new').set('d', 'new').commit();
    cluster.partition();
    seen.push(await tx.get('b'), await tx.get('d'));
    for await (const { key } of tx.list({ prefix: 'c/' })) seen.push(key);
    return seen;
  };
  t.deepEqual(await cluster.until(() => kv.transact(read)), ['old', 'old', undefined, 'c/1']);
});

longTest.serial("a read after a listing doesn't wait for a node that is cut off", async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  await cluster.until(() => kv.set('a', ''));
  const cutOff = cluster.nodes.findLast((node) => node !== cluster.leader);
  cluster.partition(cluster.nodes.filter((node) => node !== cutOff));
  const startMs = cluster.nowMs;
  const write = async (tx: Tx) => void tx.set('a', `${await tx.count({ prefix: 'b' })} ${await tx.get('a')}`);
  for (let runs = 0; runs < 6; runs += 1) await cluster.until(() => kv.transact(write));
  t.true(cluster.nowMs - startMs < 500, `${cluster.nowMs - startMs} ms`);
});

test.serial('after a compaction, unchanged keys are read without another run', async (t) => {
  const node = await startProxiedNode(t);
  const server = await node.serve();
  for (const key of ['a', 'b', 'c']) await node.put(key, key);
  let runs = 0;
  const seen = await clientOf(t, server.address).transact(async (tx) => {
    runs += 1;
    const first = await tx.get('a');
    for (const value of ['1', '2']) await node.put('other', value);
    await node.compact();
    return [first, await tx.get('b'), await tx.get('c')];
  });
  t.deepEqual([...seen, runs], ['a', 'b', 'c', 1]);
  t.is(server.seen.filter(({ query }) => query.has('revision')).length, 1);
});

test.serial('the later reads of concurrent runs share requests', async (t) => {
  const node = await startProxiedNode(t);
  const server = await node.serve();
  for (const key of ['a', 'b']) await node.put(key, key);
  const kv = clientOf(t, server.address, { autoPipeline: true });
  const read = async (tx: Tx) => [await tx.get('a'), await tx.get('b')];
  await Promise.all(Array.from({ length: 50 }, () => kv.transact(read)));
  t.true(server.seen.length < 10, `${server.seen.length} requests`);
});

test.serial('parallel reads that are too large for one answer are split', async (t) => {
  const { service, url } = await startNode(t);
  const keys = KEYS.slice(0, 5);
  for (const key of keys) await service.put(key, key);
  service.failure = new ServiceError('too-large', 'it reads too much');
  t.deepEqual(await clientOf(t, url).transact((tx) => Promise.all(keys.map((key) => tx.get(key)))), keys);
  t.deepEqual([service.callsOf('readTxn').length, service.callsOf('readTxnAt').length], [1, 1]);
});

test.serial('a token that may only read can read in a transaction, and write nothing', async (t) => {
  const token = 'r'.repeat(32);
  const { service, url } = await startNode(t, {
    auth: {
      clients: [{ name: 'reader', sha256: createHash('sha256').update(token).digest('hex'), rights: 'read' }],
    },
  });
  const revision = await service.put('k', 'v');
  t.is(await clientOf(t, url, { auth: { token } }).transact((tx) => tx.get('k')), 'v');
  const post = async (query: string, op: object, session = {}) => {
    const headers = { authorization: `Bearer ${token}`, ...session };
    return (
      await fetch(`${url}/txn${query}`, { method: 'POST', headers, body: JSON.stringify({ ops: [op] }) })
    ).status;
  };
  t.is(await post('', { op: 'delete', key: 'k' }), 403);
  t.is(await post('', { op: 'get', key: 'k' }, { 'kv-session': '1/0/0' }), 403);
  t.is(await post(`?revision=${revision}`, { op: 'get', key: 'k' }), 200);
  t.is(await post(`?revision=${revision}`, { op: 'delete', key: 'k' }), 400);
  t.is(await post(`?revision=${revision}`, { op: 'get', prefix: 'k' }), 400);
  t.is(service.revision(), revision);
});

longTest.serial('a listing is refused if the client may not read a part of its range', async (t) => {
  const token = 'a'.repeat(32);
  const sha256 = createHash('sha256').update(token).digest('hex');
  const { url } = await startNode(t, { auth: { clients: [{ name: 'admin', sha256, rights: 'admin' }] } });
  const admin = clientOf(t, url, { auth: { token } });
  await admin.atomic().set('r/open/1', '').set('r/secret/1', '').commit();
  const rules = [
    { prefix: 'r/', right: 'write' },
    { prefix: 'r/secret/', right: 'deny' },
  ] as const;
  await admin.auth.setRole('tenant', { rules });
  await admin.auth.setUser('ann', { roles: ['tenant'] });
  const kv = clientOf(t, url, {
    autoPipeline: true,
    auth: { token: (await admin.auth.createToken('ann')).token },
  });
  const clear = (prefix: string) =>
    kv.transact(async (tx) => {
      for await (const { key } of tx.list({ prefix })) tx.delete(key);
    });
  // A listing in a batch has the same rights.
  await kv.has('r/open/1');
  const [refused, allowed] = await Promise.allSettled([clear('r/'), clear('r/none/')]);
  t.like([refused, allowed], [{ reason: { code: 'forbidden' } }, { status: 'fulfilled' }]);
  await t.throwsAsync(clear('r/'), { code: 'forbidden', message: /every key with the prefix "r\/"/ });
  t.is(await admin.count(), 2);
  await clear('r/open/');
  t.is(await admin.count(), 1);
});

longTest.serial(
  'an expired key is missing, and costs a run only if an earlier read is outdated',
  async (t) => {
    const node = await startProxiedNode(t);
    const kv = clientOf(t, (await node.serve()).address);
    for (const isChanged of [false, true]) {
      await Promise.all([node.put('a', 'old'), node.put('brief', 'v', 100)]);
      let runs = 0;
      const seen = await kv.transact(async (tx) => {
        const first = await tx.get('a');
        if ((runs += 1) === 1 && isChanged) await node.put('a', 'new');
        await node.pass(300);
        return [first, await tx.get('brief')];
      });
      t.deepEqual([...seen, runs], isChanged ? ['new', undefined, 2] : ['old', undefined, 1]);
    }
  },
);
