/**
 * A cluster that stored its state with the package `rocksdb`, under Node.js 20, continues under
 * releases that can't load that package.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { Cluster } from '../../support/cluster.js';
import type { Answer } from '../../support/http.js';
import { needs } from '../../support/needs.js';
import { installNode } from '../../real/programs.js';

const LENGTHS = [0, 1, 200, 2047, 2049, 5_000, 120_000];
const READY_MS = 60_000;

const withPackage = needs({
  name: 'npm install --no-save --save-dev rocksdb@5',
  isMet: () => existsSync(path.join(ROOT, 'node_modules/rocksdb')),
});

let cluster: Cluster;

/** Repeated until it succeeds, since the leader may change on a busy machine. */
function call(
  method: string,
  route: string,
  body?: object,
  base = cluster.url('n1'),
): Promise<Answer['body']> {
  const attempt = async (): Promise<Answer['body']> => {
    const answer = await cluster.http.call(base, method, route, body);
    if (answer.status >= 300) throw new Error(`answered ${JSON.stringify(answer)}`);
    return answer.body;
  };
  return cluster.waitFor(`${method} ${route}`, attempt, READY_MS);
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

withPackage('three nodes serve what they stored with the package rocksdb', async (t) => {
  const [writer, ...readers] = await Promise.all(
    ['20', '22', '24', '26'].map((major) => installNode(t, major)),
  );
  let nodes = [writer, writer, writer];
  cluster = await Cluster.create({
    settings: { storage: { engine: 'rocksdb' } },
    // The log is compacted after a snapshot, so that replaying it can't restore everything.
    raft: { trailingLog: 1024, electionTimeout: ['1s', '2s'] },
    nodePath: (id) => path.join(nodes[cluster.ids.indexOf(id)]?.bin ?? '', 'node'),
  });
  t.teardown(() => cluster.close());
  cluster.startAll();
  await cluster.ready(cluster.ids);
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
  for (const id of cluster.ids) t.deepEqual(await cluster.stop(id), 0);

  nodes = readers;
  cluster.startAll();
  await cluster.ready(cluster.ids);
  for (const id of cluster.ids)
    t.regex(
      cluster.logs(id).join('\n'),
      /rocksdb can't be loaded .*rebuilding the state with rocksdb-native/,
    );
  t.deepEqual(await contents(), written);
  const { ttlLeftMs: _, ...kept } = lease;
  const { ttlLeftMs: __, ...found } = await call('GET', '/leases/7');
  t.deepEqual(found, kept);
  await call('DELETE', '/leases/7');
  t.deepEqual((await cluster.http.get(cluster.url('n1'), 'leased')).status, 404);
});
