/**
 * A cluster of the previous release is upgraded node by node, as docs/operations/upgrade.md says.
 */

import { rmSync } from 'node:fs';
import test from 'ava';
import { keyFromBytes } from '../../api/byte-keys.js';
import { PATHS } from '../../api/paths.js';
import { ROOT, type ClusterNode } from '../../scripts/launcher/cluster.js';
import { KVClient } from '../../client/index.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { shared } from '../support/shared-fixture.js';
import { messageOf, waitFor } from '../support/wait-for.js';
import { Reader } from '../docs/reader.js';
import { checkBacklog, fillBacklog, startJobs } from './jobs/upgraded-queues.js';
import { beginOrders } from './jobs/upgraded-steps.js';
import { firstOrAll } from './matrix.js';
import {
  PREVIOUS_RELEASE,
  PREVIOUS_VERSION,
  buildPreviousRelease,
  startMixed,
  waitForFormat,
} from './releases.js';
import { scaled } from './store.js';

const WRITERS_PER_CLIENT = 16;
/** Between two steps of the upgrade, so that every mix of releases serves requests. */
const WRITES_PER_STEP = scaled(3000);
const STEP_MS_MAX = 120_000;
/** The effect of this transaction on an expired hold depends on the format. */
const CLOSE_SHOP = {
  compares: [{ prefix: 'holds/', count: 0 }],
  then: [{ op: 'set', key: 'shop', value: '' }],
};
/** Every tenth value is a blob. */
const valueFor = (count: number): string => String(count).padEnd(count % 10 === 0 ? 5000 : 100);

/** Half of the keys are not UTF-8. */
const keyFor = (client: number, writer: number): string =>
  keyFromBytes(Buffer.concat([Buffer.from(`counter/${client}/`), Buffer.of(0x78 + writer)]));

const previousRelease = shared(buildPreviousRelease);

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

for (const order of firstOrAll(['last', 'first']))
  test.serial(`no request fails during an upgrade from ${PREVIOUS_VERSION}, leader ${order}`, async (t) => {
    const previous = await previousRelease();
    const { cluster, stop, start } = await startMixed(t, previous);
    const upgraded = new Set<string>();
    const endpoints = cluster.nodes.map(({ http }) => http);
    const kv = new KVClient(endpoints);
    const clients = [kv, new previous.KVClient(endpoints)];
    for (const client of clients) t.teardown(() => client.close());
    const { revision } = await kv.set('start', '');
    const watches = clients.map((client) => startWatch(client, revision));
    for (const watch of watches) t.teardown(watch.stop);
    await kv.auth.setQuota('full/', { bytesMax: 1 });
    await fillBacklog(clients[1]!);
    const finishOrders = await beginOrders(t, clients);
    const finishJobs = await startJobs(t, clients);
    const writers = startWriters(clients);
    t.teardown(() => writers.stop());

    /** The last node is killed, so the format changes right after a crash. */
    async function upgrade(node: ClusterNode): Promise<void> {
      await (upgraded.size === cluster.nodes.length - 1 ? cluster.kill(node) : stop(node));
      upgraded.add(node.id);
      await start(node);
    }

    async function closeShop(node: ClusterNode): Promise<void> {
      t.like(await post(node, '/set', { key: 'holds/1', value: '', expiresAt: 1 }), { success: true });
      t.like(await post(node, '/txn', CLOSE_SHOP), { succeeded: true });
    }

    async function checkMixed(): Promise<void> {
      for (const node of cluster.nodes) {
        const value = `${upgraded.size} ${node.id}`;
        const written = await post(node, '/set', { key: 'forwarded', value });
        const state = `upgraded: ${[...upgraded].join(', ')}`;
        t.like(written, { success: true }, `${node.id} answered ${JSON.stringify(written)} (${state})`);
        if (!upgraded.has(node.id)) continue;
        await closeShop(node);
        t.like(await post(node, '/set', { key: 'full/a', value }), { code: 'disk-full', quota: 'full/' });
        const stale = await fetch(`http://${node.http}/get?key=forwarded&consistency=stale`);
        t.like(await stale.json(), { value });
        const rule = {
          method: 'PUT',
          headers: { 'content-type': 'application/json' },
          body: '{"prefix":"a"}',
        };
        const answer = await fetch(`http://${node.http}/history/rules`, rule);
        t.true(answer.ok, await answer.text());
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
    for (const node of cluster.nodes) await closeShop(node);
    await kv.keepHistory('counter/');
    // The next write of this key may have been applied before the rule, but not the one after it.
    const readCount = (): number => writers.counts.get(keyFor(1, 0)) ?? 0;
    const keptCount = readCount() + 2;
    await writers.progress();
    await waitFor('a kept change', () => writers.failures.length > 0 || readCount() >= keptCount);
    await writers.stop();
    t.deepEqual(writers.failures, []);
    for (const client of clients)
      t.like(await client.history(keyFor(1, 0)).next(), { value: { address: '127.0.0.1' } });
    await finishJobs();
    await finishOrders();
    await checkBacklog(t, kv, clients[order === 'last' ? 0 : 1]);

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

test.serial(
  `until the last node is upgraded, nodes go back to ${PREVIOUS_VERSION} with their data`,
  async (t) => {
    const previous = await previousRelease();
    const { cluster, stop, start } = await startMixed(t, previous);
    const kv = new KVClient(
      cluster.nodes.map(({ http }) => http),
      { timeoutMs: STEP_MS_MAX },
    );
    t.teardown(() => kv.close());
    const [first, second] = cluster.nodes as [ClusterNode, ClusterNode];
    async function upgrade(node: ClusterNode): Promise<void> {
      await stop(node);
      await start(node);
    }
    await upgrade(first);
    await upgrade(second);
    // This release must write the entries that the previous one reads later.
    await kv.cluster.transferLeadership(first.id);
    await kv.keepHistory('colour');
    await kv.set('colour', 'blue');
    await kv.delete('colour');
    await fillBacklog(kv);
    const writers = startWriters([kv]);
    t.teardown(() => writers.stop());
    await writers.progress();

    async function stopAndLoseState(node: ClusterNode): Promise<void> {
      const answer = await fetch(`http://${node.http}${PATHS.takeSnapshot}`, { method: 'POST' });
      t.true(answer.ok, await answer.text());
      await stop(node);
      rmSync(`${cluster.directory}/${node.id}/state`, { recursive: true });
    }
    // The previous release must read the state, the end of the log, and a snapshot of this one.
    async function goBack(node: ClusterNode, end: (node: ClusterNode) => Promise<unknown>): Promise<void> {
      await end(node);
      await start(node, previous);
      await writers.progress();
    }
    await goBack(second, stop);
    await upgrade(second);
    await goBack(second, stopAndLoseState);
    await goBack(first, (node) => cluster.kill(node));
    await writers.stop();

    t.deepEqual(writers.failures, []);
    for (const { http } of cluster.nodes) {
      const read = async (route: string) => (await fetch(`http://${http}${route}`)).json();
      t.like(await read('/status'), { version: PREVIOUS_VERSION });
      for (const [key, count] of writers.counts)
        t.like(await read(`/get?key=${encodeURIComponent(key)}`), { value: valueFor(count) });
    }
    await kv.revert('colour');
    t.is(await kv.get('colour'), 'blue');
    await checkBacklog(t, kv);
  },
);

test.serial(`the guide upgrades three machines from ${PREVIOUS_RELEASE}, and leads back`, async (t) => {
  const { clone } = await previousRelease();
  const reader = new Reader(t);
  reader.machines.useRelease(clone);
  const until = 'Give an application its own user';
  // The cluster was set up by the guide of its own release.
  t.deepEqual(await reader.follow(`${clone}/docs/operations/production.md`, { until }), []);
  await reader.run('kv set colour blue');
  const readFormat = async (): Promise<number> =>
    (JSON.parse(await reader.run('kv --json node status node1')) as { stateFormat: number }).stateFormat;
  const formatBefore = await readFormat();

  reader.machines.useRelease(ROOT);
  t.deepEqual(await reader.follow('docs/operations/upgrade.md', { until: 'The way back' }), []);
  await waitFor('the new format', async () => (await readFormat()) === STATE_FORMAT, STEP_MS_MAX);
  t.is(await reader.run('kv get colour --output plain'), 'blue');

  await reader.run('kv set size large');
  t.deepEqual(await reader.follow('docs/operations/upgrade.md', { from: 'The way back' }), []);
  t.is(await readFormat(), formatBefore);
  t.is(await reader.run('kv get colour --output plain'), 'blue');
  t.is(await reader.run('kv get size --output plain'), 'large');
});
