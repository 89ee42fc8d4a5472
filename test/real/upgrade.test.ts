/** A cluster of the previous release is upgraded node by node, as docs/deploy.md says. */

import { once } from 'node:events';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { quorumkv, ROOT, startProduct, type ClusterNode } from '../../bench/systems/cluster.js';
import { KVClient } from '../../client/index.js';
import { shared } from '../integration/shared-fixture.js';
import { messageOf, waitFor } from '../integration/wait-for.js';
import { run, temporaryFolder } from './programs.js';

const PREVIOUS_RELEASE = '59b61c7';
const WRITERS_PER_CLIENT = 16;
/** Between two steps of the upgrade, so that every mix of releases serves requests. */
const WRITES_PER_STEP = 3000;
const STEP_MS_MAX = 120_000;
/** Every tenth value is a blob. */
const valueFor = (count: number): string => String(count).padEnd(count % 10 === 0 ? 5000 : 100);

const previousRelease = shared(async (scope) => {
  const folder = temporaryFolder(scope);
  await run(folder, ['git', 'clone', '--quiet', '--no-checkout', ROOT, '.']);
  await run(folder, ['git', 'checkout', '--quiet', PREVIOUS_RELEASE]);
  await run(folder, ['npm', 'ci', '--prefer-offline', '--ignore-scripts']);
  await run(folder, ['npm', 'run', 'build']);
  return folder;
});

/**
 * Each writer counts up in its own key, on condition of the revision that it wrote last, and reads
 * the value back. So a lost or doubled write, or a stale read, is a failure too.
 */
function startWriters(clients: readonly KVClient[]) {
  const counts = new Map<string, number>();
  const failures: string[] = [];
  let isStopping = false;
  async function write(kv: KVClient, key: string): Promise<void> {
    let { revision } = await kv.set(key, valueFor(0));
    for (let count = 1; !isStopping; count += 1) {
      ({ revision } = await kv.set(key, valueFor(count), { ifRevision: revision }));
      counts.set(key, count);
      if ((await kv.get(key)) !== valueFor(count)) throw new Error(`${key} is not ${count}`);
    }
  }
  const writers = clients.flatMap((kv, client) =>
    Array.from({ length: WRITERS_PER_CLIENT }, (_, writer) =>
      write(kv, `counter/${client}/${writer}`).catch((error: unknown) => failures.push(messageOf(error))),
    ),
  );
  const total = (): number => [...counts.values()].reduce((sum, count) => sum + count, 0);
  return {
    counts,
    failures,
    async progress(): Promise<void> {
      const wanted = total() + WRITES_PER_STEP;
      await waitFor(`${wanted} writes`, () => failures.length > 0 || total() >= wanted, STEP_MS_MAX);
    },
    async stop(): Promise<void> {
      isStopping = true;
      await Promise.all(writers);
    },
  };
}

for (const order of ['last', 'first'])
  test.serial(`no request fails during an upgrade from ${PREVIOUS_RELEASE}, leader ${order}`, async (t) => {
    const previous = await previousRelease();
    const [before, after] = [quorumkv([path.join(previous, 'bin/kv-server.js')]), quorumkv()];
    const upgraded = new Set<string>();
    const cluster = await startProduct(
      {
        ...after,
        command: (self, ...rest) => (upgraded.has(self.id) ? after : before).command(self, ...rest),
      },
      3,
      temporaryFolder(t),
    );
    t.teardown(() => cluster.stop());
    const endpoints = cluster.nodes.map(({ http }) => http);
    const previousSdk = (await import(pathToFileURL(path.join(previous, 'client/dist/index.mjs')).href)) as {
      readonly KVClient: typeof KVClient;
    };
    const kv = new KVClient(endpoints);
    const clients = [kv, new previousSdk.KVClient(endpoints)];
    for (const client of clients) t.teardown(() => client.close());
    const writers = startWriters(clients);
    t.teardown(() => writers.stop());

    async function upgrade(node: ClusterNode): Promise<void> {
      const exited = once(node.process, 'exit');
      node.process.kill('SIGTERM');
      t.deepEqual(await exited, [0, null]);
      upgraded.add(node.id);
      await cluster.restart(node);
    }

    await writers.progress();
    while (upgraded.size < cluster.nodes.length) {
      const leader = await cluster.leader();
      const pending = cluster.nodes.filter(({ id }) => !upgraded.has(id));
      await upgrade(pending.find((node) => (node === leader) === (order === 'first')) ?? pending[0]!);
      await writers.progress();
    }
    await writers.stop();

    t.deepEqual(writers.failures, []);
    t.is(writers.counts.size, clients.length * WRITERS_PER_CLIENT);
    for (const endpoint of endpoints)
      for (const [key, count] of writers.counts) {
        const answer = await fetch(`http://${endpoint}/get?key=${key}`);
        t.like(await answer.json(), { value: valueFor(count) }, `${key} at ${endpoint}`);
      }
  });
