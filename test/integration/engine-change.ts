/**
 * `node engine-change.js <path of Node.js 20> <path of another Node.js>...`, run by `npm run
 * test:nodes`: a cluster that stored its state with the package `rocksdb` continues under releases
 * of Node.js that can't load it, and serves all of its data.
 */

import { deepStrictEqual, match } from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { Cluster } from './cluster.js';
import type { Answer } from './http.js';

const [writer = '', ...readers] = process.argv.slice(2);
const LENGTHS = [0, 1, 200, 2047, 2049, 5_000, 120_000];
const READY_MS = 60_000;

let nodePath: (id: string) => string = () => writer;
const cluster = await Cluster.create({
  settings: { storage: { engine: 'rocksdb' } },
  // The log is compacted after a snapshot, so that replaying it can't restore everything.
  raft: { trailingLog: 1024, electionTimeout: ['1s', '2s'] },
  nodePath: (id) => nodePath(id),
});
const [url = ''] = cluster.urls;

/** Repeated until it succeeds, since the leader may change on a busy machine. */
function call(method: string, path: string, body?: object, base = url): Promise<Answer['body']> {
  const attempt = async (): Promise<Answer['body']> => {
    const answer = await cluster.http.call(base, method, path, body);
    if (answer.status >= 300) throw new Error(`answered ${JSON.stringify(answer)}`);
    return answer.body;
  };
  return cluster.waitFor(`${method} ${path}`, attempt, READY_MS);
}

async function put(prefix: string): Promise<void> {
  for (const length of LENGTHS)
    await call('POST', '/set', { key: `${prefix}${length}`, value: prefix.repeat(length).slice(0, length) });
}

/** The local entries of each node, with digests instead of values. */
function contents(): Promise<string[][]> {
  return Promise.all(
    cluster.urls.map(async (base) => {
      const { entries } = await call('GET', '/kv?limit=1000&consistency=stale', undefined, base);
      return (entries as { key: string; value: string; revision: string }[]).map(
        ({ key, value, revision }) => `${key} ${revision} ${createHash('md5').update(value).digest('hex')}`,
      );
    }),
  );
}

try {
  cluster.startAll();
  await cluster.ready(cluster.ids, READY_MS);
  await put('a');
  await call('POST', '/leases', { ttlMs: 3_600_000, id: '7' });
  await call('POST', '/set', { key: 'leased', value: 'until then', lease: '7' });
  await call('DELETE', '/delete?key=a200');
  for (const id of cluster.ids) {
    await call('POST', '/snapshot', undefined, cluster.url(id));
    await cluster.waitFor(
      `the log of ${id} is compacted`,
      async () => (await cluster.statusNumber(id, 'firstLogIndex')) > 1,
      20_000,
    );
  }
  await put('b');
  await cluster.caughtUp();
  const written = await contents();
  const lease = await call('GET', '/leases/7');
  for (const id of cluster.ids) deepStrictEqual(await cluster.stop(id), 0);

  nodePath = (id) => readers[cluster.ids.indexOf(id) % readers.length] ?? '';
  cluster.startAll();
  await cluster.ready(cluster.ids, READY_MS);
  for (const id of cluster.ids)
    match(cluster.logs(id).join('\n'), /rocksdb can't be loaded .*rebuilt with rocksdb-native/);
  deepStrictEqual(await contents(), written);
  const { ttlLeftMs: _, ...kept } = lease;
  const { ttlLeftMs: __, ...found } = await call('GET', '/leases/7');
  deepStrictEqual(found, kept);
  await call('DELETE', '/leases/7');
  deepStrictEqual((await cluster.http.get(url, 'leased')).status, 404);
  console.log(`ok: ${cluster.ids.length} nodes serve what they stored with RocksDB`);
} finally {
  await cluster.close();
}
