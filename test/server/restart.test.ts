import test from 'ava';
import { longTest } from '../support/size.js';
import { KVClient } from 'quorumkv-client';
import { startCluster } from '../support/cluster.js';
import { checkWrites, startLoad } from '../support/load.js';
import { WAIT_MS } from '../support/wait-for.js';

test.serial(
  'three nodes serve the plain routes and the SDK, before and after their leader is killed',
  async (t) => {
    // A node with its own variables runs from `bin/kv-server.js`, as no other short test does.
    const cluster = await startCluster(t, { env: () => ({ TZ: 'UTC' }) });
    const { http } = cluster;
    const kv = new KVClient({ endpoints: [...cluster.urls], timeoutMs: WAIT_MS });
    t.teardown(() => kv.close());
    // On a busy machine the leader may change at any time, and a plain client then asks again.
    const ask = (url: string, method: string, path: string) =>
      cluster.waitFor(`${method} ${path} is answered`, async () => {
        const answer = await http.call(url, method, path);
        return answer.status < 500 && answer;
      });
    const useKey = async (key: string, url: string): Promise<void> => {
      await http.store(url, key, 'plain');
      t.is(await kv.get(key), 'plain');
      await kv.set(key, 'SDK');
      t.like(await ask(url, 'GET', `/get?key=${key}`), { status: 200, body: { value: 'SDK' } });
      t.like(await ask(url, 'DELETE', `/delete?key=${key}`), { status: 200 });
      t.like(await ask(url, 'GET', `/get?key=${key}`), { status: 404 });
    };

    const leader = await cluster.leader();
    const survivor = cluster.url(cluster.ids.find((id) => id !== leader)!);
    await useKey('before', survivor);
    await kv.set('kept', 'v');
    await cluster.kill9(leader);
    t.is(await kv.get('kept'), 'v');
    await useKey('after', survivor);
    const successor = await cluster.leader();
    t.not(successor, leader);
    t.is(await cluster.stop(cluster.ids.find((id) => id !== leader && id !== successor)!), 0);
  },
);

longTest.serial('every acknowledged write survives kill -9 of all nodes under load', async (t) => {
  const cluster = await startCluster(t);
  const load = startLoad(t, cluster, 24);
  for (let round = 1; round <= 2; round += 1) {
    const before = load.acknowledged();
    await cluster.waitFor('writes are acknowledged', () => load.acknowledged() > before + 300);
    await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
    cluster.startAll();
    await cluster.ready();
  }
  const before = load.acknowledged();
  await cluster.waitFor('writes are acknowledged again', () => load.acknowledged() > before + 100);
  await load.stop();

  await cluster.caughtUp();
  for (const id of cluster.ids) {
    t.deepEqual(await checkWrites(cluster, load, id, 'linearizable'), [], `linearizable, asked of ${id}`);
    t.deepEqual(await checkWrites(cluster, load, id, 'stale'), [], `the local state of ${id}`);
  }
});
