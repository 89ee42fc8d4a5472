/** The way out of an entry that stops every node, with real processes and a planted bug. */

import { execFile } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv';
import { FIRST_BATCH_KEYS_MAX } from '../../../state-machine/kv/large-entries/deferred-deletes.js';
import { PENDING_RANGES_MAX } from '../../../state-machine/kv/layout/pending-deletes.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { temporaryTarget } from '../../backup/archive.js';
import { startCluster, type Cluster } from '../../support/cluster.js';
import { releaseTest } from '../matrix.js';

const BUG = { NODE_OPTIONS: `--import=${import.meta.resolve('./planted-bug.js')}` };
const SKIP = ['--skip-failed-entry'];

async function setUp(t: ExecutionContext, nodes: number, env: (id: string) => Record<string, string>) {
  const archive = temporaryTarget(t).location;
  const cluster = await startCluster(t, { nodes, env, settings: { backups: { to: archive } } });
  const kv = new KVClient({ endpoints: cluster.urls, timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  await kv.set('before', 'x');
  await cluster.waitFor('a full backup', async () => {
    const { body } = await cluster.http.call(cluster.url(await cluster.leader()), 'GET', '/backups');
    return /"archivedRevision":\d/.test(JSON.stringify(body));
  });
  /** Into the emptied directory of n1, by a release with the bug. */
  const restore = (...flags: string[]) => {
    rmSync(cluster.dataDir('n1'), { recursive: true, force: true });
    const args = ['restore', '--from', archive, ...flags, '--data-dir', cluster.dataDir('n1')];
    return promisify(execFile)(process.execPath, [path.join(ROOT, 'bin/kv.js'), ...args], { env: BUG });
  };
  return { cluster, kv, restore };
}

async function sendPoison(
  cluster: Cluster,
  to: string,
  ops: object[] = [{ op: 'set', key: 'poison', value: 'x' }],
): Promise<void> {
  const answer = await fetch(`${cluster.url(to)}/txn`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ ops }),
  }).catch(() => undefined);
  if (answer?.status === 400) throw new Error(await answer.text());
}

function logged(cluster: Cluster, id: string, text: string): Promise<unknown> {
  return cluster.waitFor(
    `${id} logs "${text}"`,
    () => cluster.logs(id).some((line) => line.includes(text)),
    60_000,
  );
}

async function findKeys(cluster: Cluster, id: string): Promise<string[]> {
  const found: string[] = [];
  for (const key of ['before', 'poison', 'after'])
    if ((await cluster.http.get(cluster.url(id), key, 'stale')).status === 200) found.push(key);
  return found;
}

test.serial('all members skip the entry, and so do replays, new members and restores', async (t) => {
  let env = { ...BUG };
  const { cluster, kv, restore } = await setUp(t, 3, () => env);
  const leader = await cluster.leader();
  await sendPoison(cluster, leader);
  t.is(await cluster.exitCode(leader), 70);
  t.regex(cluster.logs(leader).join('\n'), /kv-server: .*a planted bug.*--skip-failed-entry/);
  for (const id of cluster.ids) await cluster.kill9(id);

  const [second, third] = cluster.ids.filter((id) => id !== leader) as [string, string];
  for (const id of [leader, second]) cluster.start(id, SKIP);
  await logged(cluster, leader, `every member must agree: restart ${third} with`);
  cluster.start(third, SKIP);
  await cluster.ready();
  await kv.set('after', 'x');

  // A release without the bug would apply the entry, if it got it.
  env = { NODE_OPTIONS: '' };
  for (const [id, lost] of [
    [second, 'state'],
    [third, '.'],
  ] as const) {
    await cluster.stop(id);
    rmSync(path.join(cluster.dataDir(id), lost), { recursive: true });
    await cluster.restart(id);
  }
  await cluster.caughtUp();
  for (const id of cluster.ids) t.deepEqual(await findKeys(cluster, id), ['before', 'after'], id);
  for (const id of cluster.ids) await cluster.stop(id);
  t.regex(JSON.stringify(await restore()), /\b2 keys/);
});

releaseTest.serial(
  'a write of the skipped entry is not repeated after a later one of its session',
  async (t) => {
    const { cluster } = await setUp(t, 1, () => BUG);
    const { body } = await cluster.http.call(cluster.url('n1'), 'POST', '/sessions');
    const write = (seq: number, ...keys: string[]) =>
      cluster.http.call(
        cluster.url('n1'),
        'POST',
        '/txn',
        { ops: keys.map((key) => ({ op: 'set', key, value: String(seq) })) },
        60_000,
        {
          'KV-Session': `${(body as { clientId: string }).clientId}/${seq}/0`,
        },
      );
    const answer = await write(0, 'k', 'poison').catch(() => undefined);
    t.assert(answer === undefined, JSON.stringify(answer));
    t.is(await cluster.exitCode('n1'), 70);
    cluster.start('n1', SKIP);
    await cluster.ready();
    t.regex(JSON.stringify((await write(1, 'k')).body), /session-expired/);
    t.regex(JSON.stringify((await write(0, 'k', 'poison')).body), /session-expired/);
    t.is((await cluster.http.get(cluster.url('n1'), 'k')).status, 404);
  },
);

test.serial('an entry that one member has applied is not skipped, and its write survives', async (t) => {
  const { cluster, kv } = await setUp(t, 2, (id) => (id === 'n1' ? {} : BUG));
  if ((await cluster.leader()) !== 'n1') await kv.cluster.transferLeadership('n1');
  await sendPoison(cluster, 'n1');
  t.is(await cluster.exitCode('n2'), 70);
  await cluster.kill9('n1');
  for (const id of cluster.ids) cluster.start(id, SKIP);
  t.is(await cluster.exitCode('n2'), 3);
  await logged(cluster, 'n2', 'another member has applied it');
  cluster.start('n2', SKIP);
  await cluster.ready();
  for (const id of cluster.ids) t.deepEqual(await findKeys(cluster, id), ['before', 'poison'], id);
});

releaseTest.serial('the written part of a large entry is undone', async (t) => {
  let env: Record<string, string> = { ...BUG, PLANTED_IN: 'applyContinuation' };
  const { cluster, kv } = await setUp(t, 1, () => env);
  const keys = [
    ...Array.from({ length: FIRST_BATCH_KEYS_MAX + PENDING_RANGES_MAX }, (_, at) =>
      at < FIRST_BATCH_KEYS_MAX ? `first/${at}` : `range${at}`,
    ),
    'poison',
  ];
  await Promise.all(keys.map((key) => kv.set(key, 'x')));
  // With so many ranges, the entry deletes their keys in continuations.
  const prefixes = ['first/', ...keys.slice(FIRST_BATCH_KEYS_MAX)];
  await sendPoison(
    cluster,
    'n1',
    prefixes.map((prefix) => ({ op: 'delete', prefix })),
  );
  t.is(await cluster.exitCode('n1'), 70);
  env = { ...env, KV_RECOVERY_SKIP_FAILED_ENTRY: 'true', KV_RECOVERY_REQUESTED_AT: new Date().toISOString() };
  cluster.start('n1');
  t.is(await cluster.exitCode('n1'), 3);
  await cluster.restart('n1');
  t.is(await kv.count(), keys.length + 1);
});

releaseTest.serial(
  'an acknowledged entry is not skipped, and a restore loses only its failing write',
  async (t) => {
    let env = {};
    const { cluster, kv, restore } = await setUp(t, 1, () => env);
    const batch = await Promise.all(['first', 'left', 'poison', 'right'].map((key) => kv.set(key, 'x')));
    const { revision } = batch[2]!;
    t.is(batch[3]!.revision, revision);
    await kv.set('after', 'x');
    await cluster.http.call(cluster.url('n1'), 'POST', '/snapshot');
    await cluster.stop('n1');

    env = BUG;
    rmSync(path.join(cluster.dataDir('n1'), 'state'), { recursive: true });
    cluster.start('n1');
    t.is(await cluster.exitCode('n1'), 70);
    cluster.start('n1', SKIP);
    await logged(cluster, 'n1', 'it was applied in an earlier run');
    t.is(await cluster.stop('n1'), 0);

    await t.throwsAsync(restore(), { message: new RegExp(`a planted bug.*--skip-entry ${revision}"`) });
    t.regex((await restore('--skip-entry', revision)).stderr, /omitted from .*: set \["poison"\]/);
    await cluster.restart('n1');
    t.deepEqual(await findKeys(cluster, 'n1'), ['before', 'after']);
    for (const key of ['left', 'right']) t.is((await cluster.http.get(cluster.url('n1'), key)).status, 200);
  },
);

releaseTest.serial('an acknowledged entry is not skipped, even if only the log has it', async (t) => {
  let env = {};
  const cluster = await startCluster(t, { nodes: 1, env: () => env });
  await sendPoison(cluster, 'n1');
  t.deepEqual(await findKeys(cluster, 'n1'), ['poison']);
  await cluster.kill9('n1');

  env = BUG;
  rmSync(path.join(cluster.dataDir('n1'), 'state'), { recursive: true });
  cluster.start('n1');
  t.is(await cluster.exitCode('n1'), 70);
  cluster.start('n1', SKIP);
  await logged(cluster, 'n1', ' skipped');
  t.regex(cluster.logs('n1').join('\n'), /may have acknowledged it/);
  await cluster.stop('n1');

  env = {};
  await cluster.restart('n1');
  t.deepEqual(await findKeys(cluster, 'n1'), ['poison']);
});

releaseTest.serial('the entry is skipped after its client has tried the other nodes', async (t) => {
  const { cluster, kv } = await setUp(t, 3, () => BUG);
  const first = await cluster.leader();
  const abort = new AbortController();
  const write = t.throwsAsync(kv.set('poison', 'x', { signal: abort.signal }));
  t.is(await cluster.exitCode(first), 70);
  const others = cluster.ids.filter((id) => id !== first);
  await Promise.any(others.map((id) => cluster.exitCode(id)));
  abort.abort();
  await write;
  for (const id of cluster.ids) await cluster.kill9(id);
  for (const id of cluster.ids) cluster.start(id, SKIP);
  for (const id of cluster.ids) await logged(cluster, id, 'was skipped, because no member');
});

releaseTest.serial(
  'a node that has diverged gets the state of the leader, and replays nothing',
  async (t) => {
    let env = {};
    const { cluster, kv } = await setUp(t, 3, () => env);
    const { revision } = await kv.set('poison', 'x');
    await cluster.caughtUp();
    await cluster.stop('n3');
    const marker = { kind: 'diverged', what: 'it differs', index: Number(revision) };
    writeFileSync(path.join(cluster.dataDir('n3'), 'state.unusable'), JSON.stringify(marker));
    env = BUG;
    await cluster.restart('n3');
    t.deepEqual(await findKeys(cluster, 'n3'), ['before', 'poison']);
  },
);
