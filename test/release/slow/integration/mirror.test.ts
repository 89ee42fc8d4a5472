/** A mirror on real nodes, through kills, a partition, a compaction and a restore. */

import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { Links } from '../../../robustness/soak/links.js';
import { startCluster } from '../../../support/cluster.js';
import { WAIT_MS } from '../../../support/wait-for.js';

const GROUP = ['a', 'b', 'c'];

const runCli = (...args: string[]) => promisify(execFile)(process.execPath, ['bin/kv.js', ...args]);

test('a mirror equals the store after kills, a partition, a compaction and a restore', async (t) => {
  const links = new Links();
  t.teardown(() => links.close());
  const cluster = await startCluster(t, { raftAddress: (id, bound) => links.open(id, bound) });
  const kv = new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  let isOffline = false;
  const token = () => (isOffline ? Promise.reject(new Error('offline')) : 'token');
  const reader = new KVClient(cluster.url('n1'), { auth: { token }, timeoutMs: WAIT_MS });
  t.teardown(() => Promise.all([kv.close(), reader.close()]));
  const app = kv.namespace('app/');
  let round = 0;
  /** Its last change is not mirrored. */
  const write = () => {
    const atomic = kv.atomic();
    round += 1;
    for (const key of GROUP) atomic.set(`app/${key}`, String(round));
    return atomic.delete(`app/many/${round}`).set('other', 'x').commit();
  };
  await Promise.all(Array.from({ length: 1_100 }, (_, at) => app.set(`many/${at}`, 'v')));
  await write();

  const mirror = await reader.namespace('app/').mirror('');
  const told = new Map(mirror);
  mirror.onChange((changes) => {
    t.is(new Set(GROUP.map((key) => mirror.get(key))).size, 1);
    for (const change of changes) {
      if (change.type === 'put') told.set(change.key, change.value);
      else told.delete(change.key);
    }
  });
  const assertEqual = async (when: string, waitMs = WAIT_MS) => {
    const stored = new Map<string, string>();
    for await (const { key, value } of app.list()) stored.set(key, value);
    const isEqual = () => mirror.isConnected && isDeepStrictEqual(new Map(mirror), stored);
    await cluster.waitFor(`the mirror equals the store ${when}`, isEqual, waitMs);
    t.true(isDeepStrictEqual(told, stored), `the changes add up to the store ${when}`);
  };
  await write();
  // Shorter than the heartbeat of a watch, which would also tell that a revision is complete.
  await assertEqual('at once', 10_000);

  if ((await cluster.leader()) === 'n1') await kv.cluster.transferLeadership('n2');
  links.cut('n1');
  await write();
  links.heal();
  await assertEqual('after a partition');
  const backup = path.join(cluster.folder, 'backup.snap');
  await runCli('--endpoints', cluster.urls.join(','), 'backup', backup);

  const leader = await cluster.leader();
  await Promise.all([write(), cluster.kill9(leader), write()]);
  await assertEqual('after the kill of the leader');

  isOffline = true;
  await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
  await cluster.waitFor('the mirror notices', () => !mirror.isConnected);
  cluster.startAll();
  await write();
  const { revision } = await kv.set('other', 'y');
  await kv.compact(revision);
  await cluster.ready();
  await cluster.caughtUp();
  isOffline = false;
  await assertEqual('after a compaction');

  await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
  const directories = cluster.ids.map((id) => cluster.dataDir(id));
  for (const directory of directories) rmSync(directory, { recursive: true });
  await runCli('restore', backup, '--data-dir', ...directories);
  cluster.startAll();
  await cluster.ready();
  await assertEqual('after a restore');
  t.is(mirror.get('a'), '3');
  await write();
  await assertEqual('in the restored cluster');
});

test('on a real node: a lease in atomic(), a large read beside a write, and the end of a session', async (t) => {
  const cluster = await startCluster(t, { nodes: 1, settings: { sessions: { max: 2 } } });
  const connect = () => new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  // More clients than the node has sessions.
  for (let count = 1; count <= 3; count += 1) {
    const client = connect();
    t.is(await client.increment('clients'), count);
    await client.close();
  }
  const kv = connect();
  t.teardown(() => kv.close());
  const large = 'x'.repeat(20_000);
  await kv.set('large', large);
  const { results } = await kv.transaction({
    then: [
      { op: 'set', key: 'a', value: '1' },
      { op: 'get', key: 'large' },
    ],
  });
  t.is(results[1]?.entries[0]?.value, large);

  const lease = await kv.lease({ ttlMs: 60_000 });
  const claim = () => kv.atomic().set('claim', '1', { lease: lease.id }).delete('a').commit();
  t.true((await claim()).ok);
  t.is(await lease.revoke(), 1);
  await t.throwsAsync(claim(), { code: 'lease-not-found' });
  t.false(await kv.has('claim'));
  const invalid = await cluster.http.call(cluster.urls[0]!, 'DELETE', '/sessions/x');
  t.like(invalid, { status: 400, body: { field: 'id' } });
});
