/**
 * A cluster of the previous release is upgraded node by node, as docs/operations/upgrade.md says.
 */

import { once } from 'node:events';
import test from 'ava';
import { keyFromBytes } from '../../api/byte-keys.js';
import { ROOT, quorumkv, startProduct, type ClusterNode } from '../../scripts/launcher/cluster.js';
import { KVClient } from '../../client/index.js';
import { STATE_FORMAT } from '../../kv/state-format.js';
import { shared } from '../integration/shared-fixture.js';
import { messageOf, waitFor } from '../integration/wait-for.js';
import { Reader } from '../manual/reader.js';
import { checkBacklog, fillBacklog, startJobs } from './jobs/upgraded-queues.js';
import { beginOrders } from './jobs/upgraded-steps.js';
import { run, temporaryFolder } from './programs.js';
import { PREVIOUS_RELEASE, RELEASES, buildRelease, waitForFormat } from './releases.js';
import { scaled } from './store.js';

const WRITERS_PER_CLIENT = 16;
/** Between two steps of the upgrade, so that every mix of releases serves requests. */
const WRITES_PER_STEP = scaled(3000);
const STEP_MS_MAX = 120_000;
/** Every tenth value is a blob. */
const valueFor = (count: number): string => String(count).padEnd(count % 10 === 0 ? 5000 : 100);

/** Half of the keys are not UTF-8. */
const keyFor = (client: number, writer: number): string =>
  keyFromBytes(Buffer.concat([Buffer.from(`counter/${client}/`), Buffer.of(0x78 + writer)]));

const previousRelease = shared((scope) => buildRelease(scope, PREVIOUS_RELEASE));
/** Its jobs have another layout, and are converted after the upgrade. */
const firstWithQueues = shared((scope) => buildRelease(scope, RELEASES['0.4.0']));
const RELEASE_BUILDS = { '0.4.0': firstWithQueues, '0.5.0': previousRelease };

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
      const written = await (count % 3 === 0
        ? kv.atomic().check(key, revision).set(key, valueFor(count)).commit()
        : kv.set(key, valueFor(count), { ifRevision: revision }));
      if (!('revision' in written)) throw new Error(`${key} has changed`);
      ({ revision } = written);
      counts.set(key, count);
      if ((await kv.get(key)) !== valueFor(count)) throw new Error(`${key} is not ${count}`);
    }
  }
  const writers = clients.flatMap((kv, client) =>
    Array.from({ length: WRITERS_PER_CLIENT }, (_, writer) =>
      write(kv, keyFor(client, writer)).catch((error: unknown) => failures.push(messageOf(error))),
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

/** Follows the counters, each of which must go up by one with every event. */
function startWatch(kv: KVClient, fromRevision: string) {
  const counts = new Map<string, number>();
  const failures: string[] = [];
  const stop = new AbortController();
  async function follow(): Promise<void> {
    for await (const event of kv.watch({ prefix: 'counter/' }, { fromRevision, signal: stop.signal })) {
      const expected = (counts.get(event.key) ?? -1) + 1;
      if (event.type !== 'put' || event.value !== valueFor(expected))
        throw new Error(`the event ${expected} of ${event.key} is missing`);
      counts.set(event.key, expected);
    }
  }
  follow().catch((error: unknown) => stop.signal.aborted || failures.push(messageOf(error)));
  return { counts, failures, stop: () => stop.abort() };
}

/** The SDK writes to the leader. This has a follower forward the request. */
async function post({ http }: ClusterNode, path: string, body: object): Promise<unknown> {
  const headers = { 'content-type': 'application/json' };
  const answer = await fetch(`http://${http}${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  return answer.json();
}

for (const [version, order] of [
  ['0.5.0', 'last'],
  ['0.5.0', 'first'],
  ['0.4.0', 'first'],
] as const)
  test.serial(`no request fails during an upgrade from ${version}, leader ${order}`, async (t) => {
    const previous = await RELEASE_BUILDS[version]();
    const [before, after] = [quorumkv([previous.server]), quorumkv()];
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
    const kv = new KVClient(endpoints);
    const clients = [kv, new previous.KVClient(endpoints)];
    for (const client of clients) t.teardown(() => client.close());
    const { revision } = await kv.set('start', '');
    const watches = clients.map((client) => startWatch(client, revision));
    for (const watch of watches) t.teardown(watch.stop);
    await fillBacklog(clients[1]!);
    const finishOrders = version === '0.4.0' ? undefined : await beginOrders(t, clients, 'before');
    const finishJobs = await startJobs(t, clients);
    const writers = startWriters(clients);
    t.teardown(() => writers.stop());

    async function upgrade(node: ClusterNode): Promise<void> {
      const exited = once(node.process.child, 'exit');
      node.process.signal('SIGTERM');
      t.deepEqual(await exited, [0, null]);
      upgraded.add(node.id);
      await cluster.restart(node);
    }

    const useNewFeature = (node: ClusterNode) =>
      post(node, '/queue/enqueue', { key: 'queues/new/', jobs: [{ value: '', keepDeadMs: 1000 }] });

    async function checkMixed(): Promise<void> {
      for (const node of cluster.nodes) {
        const value = `${upgraded.size} ${node.id}`;
        t.like(await post(node, '/set', { key: 'forwarded', value }), { success: true });
        if (!upgraded.has(node.id)) continue;
        const stale = await fetch(`http://${node.http}/get?key=forwarded&consistency=stale`);
        t.like(await stale.json(), { value });
        t.like(await useNewFeature(node), { code: 'upgrade-pending' });
      }
    }

    await writers.progress();
    while (upgraded.size < cluster.nodes.length) {
      const leader = await cluster.leader();
      await checkMixed();
      const pending = cluster.nodes.filter(({ id }) => !upgraded.has(id));
      await upgrade(pending.find((node) => (node === leader) === (order === 'first')) ?? pending[0]!);
      await writers.progress();
    }
    for (const node of cluster.nodes) await waitForFormat(node);
    for (const node of cluster.nodes) t.like(await useNewFeature(node), { jobs: [{ duplicate: false }] });
    await writers.progress();
    await writers.stop();
    await finishJobs();
    await finishOrders?.();
    await checkBacklog(t, kv, clients[order === 'last' ? 0 : 1]);

    t.deepEqual(writers.failures, []);
    t.is(writers.counts.size, clients.length * WRITERS_PER_CLIENT);
    for (const { counts, failures } of watches) {
      const isComplete = (): boolean =>
        [...writers.counts].every(([key, count]) => counts.get(key) === count);
      await waitFor('the last events', () => failures.length > 0 || isComplete(), STEP_MS_MAX);
      t.deepEqual(failures, []);
    }
    for (const endpoint of endpoints)
      for (const [key, count] of writers.counts) {
        const answer = await fetch(`http://${endpoint}/get?key=${encodeURIComponent(key)}`);
        t.like(await answer.json(), { value: valueFor(count) }, `${key} at ${endpoint}`);
      }
  });

for (const [version, build] of Object.entries(RELEASE_BUILDS))
  test.serial(`the queues in an export of ${version} go on after an import`, async (t) => {
    const previous = await build();
    const folder = temporaryFolder(t);
    const start = async (product: ReturnType<typeof quorumkv>, cli: string) => {
      const cluster = await startProduct(product, 1, temporaryFolder(t));
      t.teardown(() => cluster.stop());
      const node = cluster.nodes[0]!;
      const kv = new KVClient(node.http);
      t.teardown(() => kv.close());
      return {
        node,
        kv,
        cli: (verb: string) => run(folder, [process.execPath, cli, '-e', node.http, verb, 'all.jsonl']),
      };
    };
    const source = await start(quorumkv([previous.server]), previous.cli);
    await fillBacklog(source.kv);
    await source.cli('export');
    const target = await start(quorumkv(), `${ROOT}/bin/kv.js`);
    await waitForFormat(target.node);
    // The second import stands for one that is repeated after an interruption.
    await target.cli('import');
    await target.cli('import');
    await checkBacklog(t, target.kv);

    if (version !== '0.4.0') return;
    // The other way round, the jobs would never run.
    await target.kv.queue('newer').enqueue('job');
    const kv = [process.execPath, `${ROOT}/bin/kv.js`, '-e'];
    await run(folder, [...kv, target.node.http, 'export', 'newer.jsonl']);
    await t.throwsAsync(run(folder, [...kv, source.node.http, 'import', 'newer.jsonl']), {
      message: /only a cluster of 0\.5\.0 or later/,
    });
    t.is(await source.kv.count({ prefix: 'queues/newer/' }), 0);
  });

test.serial(`the guide upgrades three machines from ${PREVIOUS_RELEASE}, and leads back`, async (t) => {
  const { clone } = await previousRelease();
  const reader = new Reader(t);
  reader.machines.useRelease(clone);
  const until = 'Give an application its own user';
  t.deepEqual(await reader.follow('docs/operations/production.md', { until }), []);
  await reader.run('kv set colour blue');
  const readFormat = async (): Promise<number> =>
    (JSON.parse(await reader.run('kv --json node status node1')) as { stateFormat: number }).stateFormat;
  t.true((await readFormat()) < STATE_FORMAT);

  reader.machines.useRelease(ROOT);
  t.deepEqual(await reader.follow('docs/operations/upgrade.md', { until: 'The way back' }), []);
  await waitFor('the new format', async () => (await readFormat()) === STATE_FORMAT, STEP_MS_MAX);
  t.is(await reader.run('kv get colour --output plain'), 'blue');

  await reader.run('kv set size large');
  t.deepEqual(await reader.follow('docs/operations/upgrade.md', { from: 'The way back' }), []);
  t.true((await readFormat()) < STATE_FORMAT);
  t.is(await reader.run('kv get colour --output plain'), 'blue');
  t.is(await reader.run('kv get size --output plain'), 'large');
});
