/** Clusters that change while they run, as processes of their own. */

import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import type { Cluster } from '../../../support/cluster.js';
import { startCluster } from '../../../support/cluster.js';
import { shared } from '../../../support/shared-fixture.js';
import { waitForVoters } from '../../../support/voters.js';
import { rest } from '../../../support/wait-for.js';
import { releaseTest } from '../../matrix.js';

function votersOf(client: KVClient): Promise<readonly string[]> {
  return client.cluster.members().then((members) => members.filter(({ voter }) => voter).map(({ id }) => id));
}

async function remove(cluster: Cluster, client: KVClient, id: string): Promise<void> {
  await client.cluster.removeMember(id);
  await cluster.waitFor(
    `${id} is removed`,
    async () => !(await client.cluster.members()).some((member) => member.id === id),
  );
}

/**
 * Writes keys once each, one after the other; resolves with those that were acknowledged. A failure
 * rejects: there must be none.
 */
async function keepWriting(client: KVClient, until: { readonly over: boolean }): Promise<readonly string[]> {
  const keys: string[] = [];
  while (!until.over) {
    const key = `written/${keys.length}`;
    await client.set(key, key, { ifAbsent: true });
    keys.push(key);
    await rest();
  }
  return keys;
}

async function missing(client: KVClient, keys: readonly string[]): Promise<readonly string[]> {
  const found = new Set<string>();
  for await (const { key } of client.list({ prefix: 'written/' })) found.add(key);
  return keys.filter((key) => !found.has(key));
}

releaseTest.serial('a node that reaches no member in its cluster.join can be added by hand', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  await cluster.addNode('absent', ['n1']);
  const addresses = await cluster.addNode('n2', ['absent']);
  const client = new KVClient({ endpoints: [cluster.url('n1')] });
  t.teardown(() => client.close());
  cluster.start('n2');
  await cluster.waitFor('n2 waits', () =>
    cluster.logs('n2').some((line) => line.includes('waiting to be added to the cluster')),
  );
  await client.cluster.addMember({ id: 'n2', ...addresses });
  await waitForVoters(cluster, ['n1', 'n2']);
  await cluster.ready(['n2']);
  t.deepEqual(await votersOf(client), ['n1', 'n2']);
});

test.serial('a cluster of one grows to three and shrinks back; removed nodes exit with code 0', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  for (const id of ['n2', 'n3']) await cluster.addNode(id, ['n1']);
  const client = new KVClient({ endpoints: cluster.urls });
  t.teardown(() => client.close());
  await client.set('k', 'before');
  const until = { over: false };
  t.teardown(() => (until.over = true));
  const writing = keepWriting(client, until);
  // Awaited below; until then, a failure must not count as unhandled.
  writing.catch(() => undefined);
  for (const id of ['n2', 'n3']) cluster.start(id);
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  await cluster.ready();
  t.is((await cluster.http.get(cluster.url('n3'), 'k')).body['value'], 'before');
  const warnings = cluster.logs('n1').filter((line) => line.includes('n1.yaml lists no other members'));
  t.is(warnings.length, 1);
  for (const id of ['n1', 'n3']) {
    await remove(cluster, client, id);
    t.is(await cluster.exitCode(id), 0);
    t.true(
      cluster.logs(id).some((line) => line.includes(`${id} was removed from the cluster and is stopping`)),
    );
  }
  t.deepEqual(await votersOf(client), ['n2']);
  await client.set('k', 'after');
  t.is(await client.get('k'), 'after');
  until.over = true;
  t.deepEqual(await missing(client, await writing), []);

  cluster.start('n3');
  t.is(await cluster.exitCode('n3'), 0, 'a removed node that is started again ends again');
  t.true(cluster.logs('n3').some((line) => line.includes('n3 was removed from the cluster and is stopping')));
  t.is(await votersOf(client).then((ids) => ids.join()), 'n2');
});

releaseTest.serial('a copy from before the cluster grew rejoins if the file lists the others', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  const client = new KVClient({ endpoints: cluster.urls });
  t.teardown(() => client.close());
  await cluster.stop('n1');
  const old = `${cluster.dataDir('n1')}-old`;
  cpSync(cluster.dataDir('n1'), old, { recursive: true });
  await cluster.restart('n1');
  for (const id of ['n2', 'n3']) {
    await cluster.addNode(id, ['n1']);
    cluster.start(id);
  }
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  await client.set('k', 'v');
  await cluster.stop('n1');
  rmSync(cluster.dataDir('n1'), { recursive: true });
  renameSync(old, cluster.dataDir('n1'));
  await cluster.addNode('n1', ['n2', 'n3']);
  await cluster.restart('n1');
  t.true(readdirSync(cluster.dataDir('n1')).includes('set-aside-1'));
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  t.is((await cluster.http.get(cluster.url('n1'), 'k')).body['value'], 'v');
});

test.serial('one survivor becomes a cluster of its own, whose revisions start higher', async (t) => {
  const cluster = await startCluster(t);
  const before = new KVClient({ endpoints: cluster.urls });
  const { revision } = await before.set('k', 'v');
  await before.close();
  await cluster.caughtUp();
  for (const id of cluster.ids) await cluster.kill9(id);
  cluster.start('n2', ['--force-new-cluster']);
  t.is(await cluster.exitCode('n2'), 0);
  t.regex(cluster.logs('n2').join('\n'), /Do not start the lost nodes .* second cluster.* --rejoin/);
  cluster.start('n2');
  await cluster.ready(['n2']);
  const client = new KVClient({ endpoints: cluster.url('n2') });
  t.teardown(() => client.close());
  t.is(await client.get('k'), 'v');
  const after = await client.set('k', 'w');
  t.true(BigInt(after.revision) > BigInt(revision) + 99_999n);
  // It refuses the other nodes until they discard their data and rejoin.
  cluster.start('n1', ['--rejoin']);
  await waitForVoters(cluster, ['n1', 'n2']);
  cluster.start('n3');
  t.is(await cluster.exitCode('n3'), 2);
  t.regex(cluster.logs('n3').join('\n'), /n2 has replaced this node's cluster.* --rejoin/);
  t.is(await client.get('k'), 'w');
});

/** Each of the following tests leaves all three running. */
const threeNodes = shared((scope) => startCluster(scope));

/** Replaces the data directory of a stopped node by a copy. */
function copyInPlace(cluster: Cluster, id: string): void {
  const dataDir = cluster.dataDir(id);
  const original = `${dataDir}-original`;
  rmSync(original, { recursive: true, force: true });
  renameSync(dataDir, original);
  cpSync(original, dataDir, { recursive: true });
}

releaseTest.serial(
  'a completely copied cluster waits, and continues once birthmark.json is removed',
  async (t) => {
    const cluster = await threeNodes();
    await cluster.http.store(cluster.url('n1'), 'k', 'v');
    for (const id of cluster.ids) await cluster.stop(id);
    for (const id of cluster.ids) copyInPlace(cluster, id);
    cluster.startAll();
    for (const id of cluster.ids)
      await cluster.waitFor(`${id} waits, and logs the remedy`, () =>
        cluster.logs(id).some((line) => line.includes('remove birthmark.json from each copy')),
      );
    for (const id of cluster.ids) t.is(await cluster.stop(id), 0);
    for (const id of cluster.ids) rmSync(path.join(cluster.dataDir(id), 'birthmark.json'));
    cluster.startAll();
    await cluster.ready();
    t.is((await cluster.http.get(cluster.url('n1'), 'k')).body['value'], 'v');
    for (const id of cluster.ids) t.false(readdirSync(cluster.dataDir(id)).includes('set-aside-1'));
  },
);

releaseTest.serial(
  'a cluster whose addresses have all changed recovers, and updates the configuration',
  async (t) => {
    const cluster = await threeNodes();
    await cluster.http.store(cluster.url('n1'), 'k', 'v');
    for (const id of cluster.ids) await cluster.kill9(id);
    await cluster.moveAll();
    cluster.startAll();
    await cluster.ready();
    t.is((await cluster.http.get(cluster.url('n1'), 'k')).body['value'], 'v');
    await waitForAddresses(cluster);
  },
);

test.serial('a node with a wiped disk rejoins under its old id', async (t) => {
  const cluster = await threeNodes();
  const client = new KVClient({ endpoints: cluster.urls });
  t.teardown(() => client.close());
  await client.set('k', 'v');
  await cluster.kill9('n2');
  rmSync(cluster.dataDir('n2'), { recursive: true });
  cluster.start('n2');
  const statuses = new Set<number>();
  const reads = async (): Promise<boolean> => {
    const { status } = await cluster.http.get(cluster.url('n2'), 'k', 'stale');
    statuses.add(status);
    return status === 200;
  };
  await cluster.waitFor('n2 has caught up', reads);
  t.false(statuses.has(404), 'a key that it has not received yet is not reported as missing');
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  t.is((await cluster.http.get(cluster.url('n2'), 'k', 'stale')).body['value'], 'v');
  // It counts again: with it and one other there is a majority.
  const other = (await cluster.leader()) === 'n1' ? 'n1' : 'n3';
  await cluster.kill9(other);
  await client.set('k', 'w');
  t.is(await client.get('k'), 'w');
  await cluster.restart(other);
});

test.serial('a copied data directory is detected, and its node rejoins as a new member', async (t) => {
  const cluster = await threeNodes();
  const client = new KVClient({ endpoints: cluster.urls });
  t.teardown(() => client.close());
  await client.set('k', 'v');
  await cluster.stop('n3');
  const copy = `${cluster.dataDir('n3')}-copy`;
  cpSync(cluster.dataDir('n3'), copy, { recursive: true });
  await client.set('k', 'w');
  rmSync(cluster.dataDir('n3'), { recursive: true });
  cpSync(copy, cluster.dataDir('n3'), { recursive: true });
  await cluster.restart('n3');
  t.true(readdirSync(cluster.dataDir('n3')).includes('set-aside-1'));
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  t.is((await cluster.http.get(cluster.url('n3'), 'k')).body['value'], 'w');
  // The new directory must be distinguishable from a copy immediately, not only after the next
  // start.
  await cluster.stop('n3');
  copyInPlace(cluster, 'n3');
  await cluster.restart('n3');
  t.true(readdirSync(cluster.dataDir('n3')).includes('set-aside-2'));
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
  // The same with `--rejoin`, if the copy can't be detected.
  await cluster.stop('n3');
  cluster.start('n3', ['--rejoin']);
  await cluster.ready(['n3']);
  t.true(readdirSync(cluster.dataDir('n3')).includes('set-aside-3'));
  await waitForVoters(cluster, ['n1', 'n2', 'n3']);
});

releaseTest.serial(
  'a node with new addresses announces them; the files of the others need no change',
  async (t) => {
    const cluster = await threeNodes();
    await cluster.kill9('n3');
    await cluster.move('n3');
    await cluster.restart('n3');
    await waitForAddresses(cluster);
    const client = new KVClient({ endpoints: cluster.url('n3') });
    t.teardown(() => client.close());
    await client.set('moved', 'n3');
    t.is(await client.get('moved'), 'n3');
  },
);

async function waitForAddresses(cluster: Cluster): Promise<void> {
  const client = new KVClient({ endpoints: cluster.urls });
  const wanted = cluster.ids.map((id) => ({ id, ...cluster.addresses(id) }));
  try {
    await cluster.waitFor('the configuration has the new addresses', async () => {
      const members = await client.cluster.members();
      return (
        JSON.stringify(members.map(({ id, raft, rpc, http }) => ({ id, raft, rpc, http }))) ===
        JSON.stringify(wanted)
      );
    });
  } finally {
    await client.close();
  }
}
