/**
 * Restores on some or all of three nodes, in any order. Either the restored data is served, or the
 * health check says why not, and the remedy that it prints works.
 */

import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../support/cluster.js';
import { connect, runKv, waitUntilArchived } from '../../backup/restore/steps.js';
import { isFullMatrix, releaseTest } from '../../real/matrix.js';

const SOURCES = ['a file', 'an archive', 'an archive that the nodes take over'] as const;
const ALL = ['n1', 'n2', 'n3'];

/** The nodes of a step are restored at once. */
const ORDERS: Record<string, readonly (readonly string[])[]> = {
  'one node': [['n1']],
  'two nodes at once': [['n1', 'n2']],
  'two nodes in turn': [['n1'], ['n2']],
  'all nodes at once': [ALL],
  'all nodes in turn': [['n1'], ['n2'], ['n3']],
};
const SAMPLES = new Set(['a file, on all nodes in turn', 'an archive, on two nodes at once']);

interface Scene {
  readonly t: ExecutionContext;
  readonly cluster: Cluster;
  /** The arguments of `kv restore` that name the good data. */
  readonly from: readonly string[];
}

/** The cluster serves `bad`, and its backup has `good`. */
async function createScene(t: ExecutionContext, source: (typeof SOURCES)[number]): Promise<Scene> {
  const cluster = await Cluster.create({});
  t.teardown(() => cluster.close());
  const to = path.join(cluster.folder, 'backup');
  if (source !== 'a file') {
    fs.mkdirSync(to);
    const backups = { to, restore: source === 'an archive' ? 'manual' : 'if-exists' };
    for (const id of ALL) cluster.reload(id, (file) => ({ ...file, backups }));
  }
  cluster.startAll();
  await cluster.ready();
  const client = connect(t, cluster);
  if (source !== 'a file') await waitUntilArchived(cluster, '1');
  const { revision } = await client.set('a', 'good');
  if (source === 'a file') await runKv(t, ['backup', to], { KV_ENDPOINTS: cluster.urls.join(',') });
  else await waitUntilArchived(cluster, revision);
  await client.set('a', 'bad');
  await client.close();
  return { t, cluster, from: source === 'a file' ? [to] : ['--from', to, '--revision', revision] };
}

async function restore({ t, cluster, from }: Scene, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => cluster.stop(id)));
  const directories = ids.map((id) => cluster.dataDir(id));
  for (const directory of directories) replace(directory, `${directory}.former`);
  const { code, stderr } = await runKv(t, ['restore', ...from, '--data-dir', ...directories]);
  t.is(code, 0, stderr);
  for (const id of ids) cluster.start(id);
}

function replace(from: string, to: string): void {
  fs.rmSync(to, { recursive: true, force: true });
  fs.renameSync(from, to);
}

function locateBackup({ cluster }: Scene, id: string): string {
  return path.join(cluster.dataDir(id), 'restore.snap');
}

async function checkHealth({ t, cluster }: Scene, ids = ALL) {
  const KV_ENDPOINTS = ids.map((id) => cluster.url(id)).join(',');
  const { code, stdout, stderr } = await runKv(t, ['health', 'check'], { KV_ENDPOINTS });
  return { code, text: stdout + stderr };
}

/** Waits until these nodes, and then the health check, name the others as lacking the backup. */
async function expectWait(scene: Scene, ids: readonly string[]): Promise<void> {
  const { t, cluster } = scene;
  const others = ALL.filter((id) => !ids.includes(id));
  const advice = new RegExp(
    `restore\\.snap .* was not restored.* To keep that cluster.* stop ${others.join(', ')} and `,
  );
  for (const id of ids) {
    const { status } = await cluster.waitFor(`${id} decides`, async () => {
      const answer = await cluster.http.call(cluster.url(id), 'GET', '/readyz');
      return (answer.status === 200 || advice.test(String(answer.body['reason']))) && answer;
    });
    t.is(status, 503);
    t.true(fs.existsSync(locateBackup(scene, id)));
  }
  for (const endpoints of [ALL, others, [...ids]]) {
    const { code, text } = await checkHealth(scene, endpoints);
    t.is(code, 1);
    t.regex(text, advice);
  }
}

async function expectValue({ t, cluster }: Scene, value: string): Promise<void> {
  await cluster.ready(ALL);
  for (const url of cluster.urls) t.is((await cluster.http.get(url, 'a', 'stale')).body['value'], value);
}

async function waitForVoters({ cluster }: Scene): Promise<void> {
  await cluster.waitFor('all nodes vote', async () => {
    const { body } = await cluster.http.call(cluster.url(await cluster.leader()), 'GET', '/cluster/members');
    const voters = (body['members'] as { voter: boolean }[]).filter(({ voter }) => voter);
    return voters.length === ALL.length && body['waitingFor'] === null;
  });
}

for (const source of SOURCES)
  for (const [order, steps] of Object.entries(ORDERS)) {
    if (!isFullMatrix && !SAMPLES.has(`${source}, on ${order}`)) continue;
    test.serial(`a restore from ${source}, on ${order}`, async (t) => {
      const scene = await createScene(t, source);
      const restored: string[] = [];
      for (const ids of steps) {
        await restore(scene, ids);
        restored.push(...ids);
        if (restored.length < ALL.length) await expectWait(scene, restored);
      }
      const named = ALL.filter((id) => !restored.includes(id));
      if (named.length > 0) await restore(scene, named);
      await expectValue(scene, 'good');
      for (const id of ALL) t.false(fs.existsSync(locateBackup(scene, id)));
    });
  }

releaseTest.serial('a restore is given up by putting the data back, or by deleting the backup', async (t) => {
  const scene = await createScene(t, 'a file');
  const { cluster } = scene;
  // As in a cluster that an earlier release has formed.
  for (const id of ALL) fs.rmSync(path.join(cluster.dataDir(id), 'origin.json'), { force: true });
  await restore(scene, ['n1', 'n2']);
  await expectWait(scene, ['n1', 'n2']);
  await cluster.stop('n1');
  replace(`${cluster.dataDir('n1')}.former`, cluster.dataDir('n1'));
  await cluster.restart('n1');
  await cluster.stop('n2');
  fs.rmSync(locateBackup(scene, 'n2'));
  cluster.start('n2');
  await expectValue(scene, 'bad');
});

releaseTest.serial(
  'a node joins a cluster that began with its backup, or says that it does not know',
  async (t) => {
    const scene = await createScene(t, 'a file');
    const { cluster } = scene;
    await restore(scene, ALL);
    await expectValue(scene, 'good');
    await connect(t, cluster).set('a', 'later');
    await restore(scene, ['n1']);
    await expectValue(scene, 'later');
    t.false(fs.existsSync(locateBackup(scene, 'n1')));
    await waitForVoters(scene);

    for (const id of ALL) fs.rmSync(path.join(cluster.dataDir(id), 'origin.json'), { force: true });
    await restore(scene, ['n1']);
    await expectValue(scene, 'later');
    await waitForVoters(scene);
    t.regex((await checkHealth(scene)).text, /warning: n1: .*restore\.snap/);
    await cluster.stop('n1');
    await cluster.restart('n1');
    t.regex((await checkHealth(scene)).text, /warning: n1: .*restore\.snap/);
    fs.rmSync(locateBackup(scene, 'n1'));
    t.notRegex((await checkHealth(scene)).text, /restore\.snap/);
  },
);

releaseTest.serial('nodes with cluster.join wait for the restored cluster, and join that', async (t) => {
  const scene = await createScene(t, 'a file');
  const { cluster } = scene;
  for (const id of ALL) {
    const join = id === 'n1' ? [] : ALL.map((other) => cluster.addresses(other).rpc);
    cluster.reload(id, (file) => ({ ...file, cluster: { name: 'test', join } }));
  }
  await restore(scene, ['n3']);
  await expectWait(scene, ['n3']);
  await restore(scene, ['n1', 'n2']);
  await expectValue(scene, 'good');
  for (const id of ALL) t.false(fs.existsSync(locateBackup(scene, id)));
});

test.serial('the health check names a voter that would make no backups', async (t) => {
  const scene = await createScene(t, 'an archive');
  const { cluster } = scene;
  await cluster.stop('n3');
  cluster.reload('n3', (file) => ({ ...file, backups: undefined }));
  await cluster.restart('n3');
  t.deepEqual((await checkHealth(scene)).text.match(/\w+ has no backups\.to/g), ['n3 has no backups.to']);
});
