/** Transactions, initial entries and mirrors agree on which keys exist at a revision. */

import test from 'ava';
import type { KVClient } from 'quorumkv';
import { simulateCluster, type SimulatedCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

const keyAt = (at: number): string => `devices/${String(at).padStart(4, '0')}`;

/** Leaves one permanent key, and resolves once the others have begun to expire, 1 ms apart. */
async function startExpiries(cluster: SimulatedCluster, kv: KVClient): Promise<void> {
  const atomic = kv.atomic().set('devices/permanent', '');
  for (let at = 0; at < 300; at += 1) atomic.set(keyAt(at), '', { ttlMs: 100 + at });
  await atomic.commit();
  await cluster.sleep(150);
}

/** Adds up a new watch's entries and events, until the key `devices/end` is written. */
async function countOnline(kv: KVClient): Promise<number> {
  let online = 0;
  for await (const event of kv.watch({ prefix: 'devices/' }, { initial: true })) {
    if (event.key === 'devices/end') break;
    online += event.type === 'put' ? 1 : -1;
  }
  return online;
}

async function listKeys(kv: KVClient, prefix: string, revision?: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of kv.list({ prefix, revision })) keys.push(key);
  return keys;
}

test('a run of transact counts the same keys twice while they expire', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  const [first, second] = await cluster.until(async () => {
    await startExpiries(cluster, kv);
    const range = { prefix: 'devices/' };
    return kv.transact(async (tx) => [await tx.count(range), await tx.count(range)] as const);
  });
  t.true(first > 1 && first < 301, `${first} keys were left`);
  t.is(second, first);
});

test('the initial entries and events of a watch add up while keys expire', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  const online = await cluster.until(async () => {
    await startExpiries(cluster, kv);
    const counting = countOnline(kv);
    await cluster.sleep(600);
    await kv.set('devices/end', '');
    return counting;
  });
  t.is(online, 1);
});

test('a commit deletes the expired key that its count has missed', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const [kv, customer] = [cluster.client(), cluster.client()];
  const keys = await cluster.until(async () => {
    await Promise.all([kv.set('shop/door', 'open'), customer.set('other', '')]);
    await kv.transact(async (tx) => {
      if ((await tx.count({ prefix: 'shop/holds/' })) > 0) return;
      // The sweeper deletes this key, and then pauses while the hold expires.
      await customer.set('other', '', { ttlMs: 1 });
      for await (const { type } of customer.watch({ key: 'other' }, { fromRevision: '1' }))
        if (type === 'delete') break;
      await customer.set('shop/holds/1', '', { ttlMs: 1 });
      await cluster.sleep(2);
      tx.set('shop/door', 'closed');
    });
    const door = await kv.getEntry('shop/door');
    t.is(door?.value, 'closed');
    return listKeys(kv, 'shop/', door?.revision);
  });
  t.deepEqual(keys, ['shop/door']);
});

test("a run that stays at its revision still knows its listed keys' TTLs", async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const listed: string[] = [];
  const updating = cluster.until(async () => {
    await kv
      .atomic()
      .set('first/1', '')
      .set('next/1', '', { ttlMs: 60_000 })
      .set('next/2', '', { ttlMs: 100 })
      .commit();
    await kv.transact(async (tx) => {
      await tx.count({ prefix: 'first/' });
      await other.set('first/2', '');
      await cluster.sleep(200);
      for await (const { key } of tx.list({ prefix: 'next/' })) listed.push(key);
      tx.set('next/1', 'changed');
    });
  });
  await t.throwsAsync(updating, { message: /has a TTL, which tx.set would remove/ });
  t.deepEqual(listed, ['next/1', 'next/2']);
});

test('a mirror that lags never stops between an erased write and its successor', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [kv, reader] = [cluster.client(), cluster.client()];
  const write = (value: string) => kv.atomic().set('config/db', value).set('config/version', value).commit();
  await cluster.until(() => write('1'));
  const mirror = await cluster.until(() => reader.mirror('config/'));
  const { revision } = mirror;
  const states: string[] = [];
  mirror.onChange(() => states.push([...mirror.values()].join()));
  cluster.partition([reader]);
  await cluster.until(async () => {
    await write('2');
    await kv.set('config/db', '3');
    await kv.eraseHistory('config/db');
  });
  cluster.heal();
  await cluster.until(() => mirror.sync());
  t.deepEqual(states, ['3,2']);

  const values: string[] = [];
  await cluster.until(async () => {
    const fromRevision = String(BigInt(revision) + 1n);
    for await (const event of reader.watch({ prefix: 'config/' }, { fromRevision, progress: true }))
      if (event.type === 'put' && values.push(event.value) === 2) break;
  });
  t.deepEqual(values, ['2', '3'], 'a plain watch skips the erased write');
});

longTest('a count and a new watch are exact after an outage in which many keys fell due', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  await cluster.until(async () => {
    for (let from = 0; from < 6000; from += 1000) {
      const atomic = kv.atomic();
      for (let at = from; at < from + 1000; at += 1)
        atomic.set(keyAt(at), '', at % 2000 === 1999 ? {} : { ttlMs: 60_000 - at });
      await atomic.commit();
    }
  });
  for (const node of ['n1', 'n2', 'n3']) cluster.crash(node);
  await cluster.skip('5m');
  cluster.heal();
  await cluster.until(async () => {
    const counting = countOnline(kv);
    t.is(await kv.transact((tx) => tx.count({ prefix: 'devices/' })), 3);
    await cluster.sleep('2s');
    await kv.set('devices/end', '');
    t.is(await counting, 3);
  });
});
