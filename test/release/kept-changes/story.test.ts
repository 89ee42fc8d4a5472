/**
 * Two users change a key, and one deletes it. A third user sees who did it and reverts, after a
 * compaction and a kill of all nodes, on a member that got a snapshot, and after a restore.
 */

import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { PATHS } from '../../../api/paths.js';
import { directory } from '../../apps/cli/kv.js';
import { startCluster } from '../../support/cluster.js';
import { filesBelow, filesWith } from '../../support/plain-text.js';
import { needs } from '../../support/needs.js';
import { runKv } from '../../backup/restore/steps.js';
import { BROWSER, launch } from '../../real/console/browser.js';
import { isFullMatrix } from '../../real/matrix.js';
import {
  createConsoleTool,
  createKvTool,
  createSdkTool,
  withClient,
  type Login,
  type Tool,
} from './tools.js';

const STORY_MS_MAX = 600_000;
const ADMIN_TOKEN = 'admin-0123456789';
const FIRST = `first-${randomBytes(16).toString('hex')}`;
/** Long enough to be stored apart from its key. */
const SECOND = `second-${randomBytes(3000).toString('hex')}`;
/** A busy machine should not change who leads, since one user must write through a follower. */
const RAFT = {
  trailingLog: 0,
  electionTimeout: ['1s', '2s'],
  diskStallTimeout: '20s',
  loopStallTimeout: '20s',
};

type Scene = Awaited<ReturnType<typeof startScene>>;

async function startScene(t: ExecutionContext, isEncrypted: boolean) {
  const folder = await directory(t);
  const [archive, keyFile] = [path.join(folder, 'archive'), path.join(folder, 'key')];
  writeFileSync(keyFile, randomBytes(32).toString('hex'));
  const cluster = await startCluster(t, {
    raft: RAFT,
    settings: {
      auth: {
        clients: [{ name: 'admin', token: ADMIN_TOKEN, rights: 'admin' }],
        peerSecret: 'peers-0123456789',
      },
      backups: { to: archive },
      ...(isEncrypted && { storage: { encryption: { keyFile } } }),
    },
  });
  /** Repeats an administrator's request until it succeeds. */
  const call = (id: string, method: string, route: string, body?: object) =>
    cluster.waitFor(`${method} ${route}`, async () => {
      const headers = { Authorization: `Bearer ${ADMIN_TOKEN}`, 'Content-Type': 'application/json' };
      const response = await fetch(cluster.url(id) + route, {
        method,
        headers,
        ...(body && { body: JSON.stringify(body) }),
      });
      if (!response.ok) throw new Error(await response.text());
      return (await response.json()) as Record<string, string | number | null>;
    });
  const tokens = { admin: ADMIN_TOKEN, alice: '', bob: '', carol: '' };
  await call('n1', 'PUT', '/auth/roles/editor', { rules: [{ prefix: 'config/', right: 'write' }] });
  for (const name of ['alice', 'bob', 'carol'] as const) {
    await call('n1', 'PUT', `/auth/users/${name}`, { roles: ['editor'] });
    tokens[name] = String((await call('n1', 'POST', `/auth/users/${name}/tokens`))['token']);
  }
  return {
    cluster,
    call,
    archive,
    archiveFlags: ['--from', archive, ...(isEncrypted ? ['--encryption-key-file', keyFile] : [])],
    login: (user: keyof typeof tokens, id: string): Login => ({ url: cluster.url(id), token: tokens[user] }),
    findLeader: async () =>
      String(await cluster.waitFor('a leader', async () => (await call('n1', 'GET', '/status'))['leaderId'])),
    killAll: () => Promise.all(cluster.ids.map((id) => cluster.kill9(id))),
  };
}

/** Drops the ordinary history, and waits until the archive has everything. */
async function compact(t: ExecutionContext, { cluster, call, login, findLeader }: Scene): Promise<number> {
  const revision = await withClient(login('admin', 'n1'), async (client) => {
    const old = await client.set('unkept', 'old');
    await client.set('unkept', 'newer');
    const last = await client.set('unkept', 'newest');
    await client.compact(last.revision);
    await t.throwsAsync(client.get('unkept', old), { code: 'revision-compacted' });
    return Number(last.revision);
  });
  await cluster.waitFor(
    'the changes are archived',
    async () =>
      Number((await call(await findLeader(), 'GET', PATHS.backups))['archivedRevision']) >= revision,
  );
  return revision;
}

/** The node n4 joins when no log has the first entries any more. */
async function joinBySnapshot({ cluster, call }: Scene, revision: number): Promise<void> {
  for (const id of cluster.ids)
    await cluster.waitFor(`the log of ${id} is compacted`, async () => {
      await call(id, 'POST', '/snapshot');
      return Number((await call(id, 'GET', '/status'))['firstLogIndex']) > revision;
    });
  await cluster.addNode('n4', ['n1'], RAFT);
  await cluster.restart('n4');
}

async function tellStory(t: ExecutionContext, scene: Scene, tools: readonly Tool[]): Promise<void> {
  t.timeout(STORY_MS_MAX);
  const { cluster, login } = scene;
  const founders = cluster.ids;
  const leader = await scene.findLeader();
  const follower = founders.find((id) => id !== leader)!;
  for (const tool of tools) {
    await tool.keep(login('admin', follower));
    await tool.set(login('alice', leader), FIRST);
    await tool.set(login('bob', follower), SECOND);
    await tool.delete(login('bob', follower));
  }
  const expected = ['bob delete', 'bob put', 'alice put'];
  /** Carol looks and reverts. Alice then deletes the key again, for the next part of the story. */
  const investigate = async (id: string, when: string): Promise<void> => {
    const carol = login('carol', id);
    for (const tool of tools) {
      t.deepEqual(await tool.changes(carol), expected, `the folder of ${tool.key} ${when}`);
      await tool.revert(carol);
      t.deepEqual(await tool.versions(carol), ['carol put', ...expected], `${tool.key} ${when}`);
      await withClient(login('alice', id), async (client) => {
        t.is(await client.get(tool.key), SECOND);
        await client.delete(tool.key);
      });
    }
    expected.unshift('alice delete', 'carol put');
  };

  await compact(t, scene);
  await scene.killAll();
  cluster.startAll();
  await cluster.ready();
  await investigate(follower, 'after a kill');

  await joinBySnapshot(scene, await compact(t, scene));
  await investigate('n4', 'on a member that got a snapshot');

  await compact(t, scene);
  await scene.killAll();
  const directories = founders.map((id) => cluster.dataDir(id));
  for (const lost of directories) rmSync(lost, { recursive: true });
  const restored = await runKv(t, ['restore', ...scene.archiveFlags, '--data-dir', ...directories]);
  t.is(restored.code, 0, restored.stderr);
  await Promise.all(founders.map((id) => cluster.restart(id)));
  await investigate('n2', 'after a restore');
  await scene.killAll();
}

/** The files that show the first value, which only the kept changes still need. */
function findPlainText({ cluster, archive }: Scene): readonly string[] {
  return filesWith([FIRST], [...filesBelow(cluster.folder), ...filesBelow(archive)]);
}

test.serial('a user finds out who deleted a key and reverts that, by the SDK and by kv', async (t) => {
  await tellStory(t, await startScene(t, false), [createSdkTool(), createKvTool(t)]);
});

if (isFullMatrix)
  needs(BROWSER).serial('the same holds with encryption, and in the console', async (t) => {
    const browser = await launch();
    t.teardown(() => browser.close());
    const scene = await startScene(t, true);
    await tellStory(t, scene, [createSdkTool(), createKvTool(t), createConsoleTool(t, browser)]);
    t.deepEqual(findPlainText(scene), []);
  });
