/** An archive that the previous release began, and this one continued in its own state format. */

import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { BackupsResponse } from '../../../api/backups.js';
import { DirectoryTarget } from '../../../backup/targets/directory-target.js';
import { KVClient } from '../../../client/index.js';
import { ask, quorumkv, ROOT, startProduct, type Cluster } from '../../../scripts/launcher/cluster.js';
import { decodeCommand } from '../../../state-machine/codec/commands.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { readEntries } from '../../backup/archive.js';
import { readRecord } from '../../state-machine/released/record.js';
import { shared, type Scope } from '../../support/shared-fixture.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import {
  checkJobs,
  checkKeptChanges,
  checkPausedTtl,
  fillJobs,
  fillKeptChanges,
  fillPausedTtl,
  fillRangeExpiry,
} from '../../real/old-data/features.js';
import { run, temporaryFolder } from '../../real/programs.js';
import { buildPreviousRelease, startMixed, waitForFormat } from '../../real/releases.js';

const CLI = path.join(ROOT, 'bin/kv.js');
const PREVIOUS_FORMAT = readRecord().stateFormat;
const HOUR_MS = 3_600_000;

function connect(t: Scope, { nodes }: Cluster, Sdk = KVClient): KVClient {
  const endpoints = nodes.map(({ http }) => http);
  const kv = new Sdk(endpoints, { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  return kv;
}

async function readData(kv: KVClient) {
  const entries = [];
  for await (const { key, value, revision, ttlMs } of kv.list({ prefix: 'data/' }))
    entries.push({ key, value, revision, expires: typeof ttlMs === 'number' });
  return entries;
}

/** Changes keys in each way, and resolves with the moment afterwards and its data. */
async function writeStage(kv: KVClient, stage: string) {
  const data = kv.namespace('data/');
  await data.set(`${stage}/blob`, stage.padEnd(5000));
  await data.set(`${stage}/expiring`, stage, { ttlMs: HOUR_MS });
  await (await kv.lease({ ttlMs: HOUR_MS })).set(`data/${stage}/leased`, stage);
  await data.increment('stages');
  await data.deletePrefix('latest/');
  const { revision } = await data.set(`latest/${stage}`, stage);
  return { revision, data: await readData(kv) };
}

/** Entries of the latest formats. */
async function writeNewEntries(kv: KVClient): Promise<void> {
  await kv.transact(async (tx) => tx.set('counted', String(await tx.count({ prefix: 'data/old/' }))));
  await kv.queue('paused').pause();
  await kv.eraseHistory('secret');
  await fillPausedTtl(kv);
  await fillRangeExpiry(kv);
}

async function waitUntilArchived(cluster: Cluster, revision: string): Promise<BackupsResponse> {
  return waitFor(`revision ${revision} is archived`, async () => {
    const status = JSON.parse((await ask(await cluster.leader(), '/backups')).text) as BackupsResponse;
    return status.state === 'ok' && status.archivedRevision! >= Number(revision) && status;
  });
}

/** Upgrades a cluster with backups, and stops it once its archive has a hash of the last state. */
const upgraded = shared(async (t) => {
  const previous = await buildPreviousRelease(t);
  const archive = temporaryFolder(t);
  const getSettings = () => ({ backups: { to: archive } });
  const { cluster, stop, start } = await startMixed(t, previous, { getSettings });
  const [oldKv, kv] = [connect(t, cluster, previous.KVClient), connect(t, cluster)];
  await waitUntilArchived(cluster, '1');
  await fillJobs(oldKv, PREVIOUS_FORMAT, previous.clone, cluster.nodes[0]!.http);
  await fillKeptChanges(oldKv);
  await oldKv.keepHistory('secret');
  for (const value of ['leaked', 'replaced']) await oldKv.set('secret', value);
  const old = await writeStage(oldKv, 'old');

  const [last, ...others] = cluster.nodes;
  for (const node of others) await stop(node).then(() => start(node));
  // On a busy machine, a transfer may time out.
  await waitFor('this release leads', () => kv.cluster.transferLeadership(others[0]!.id).then(() => true));
  const mixed = await writeStage(kv, 'mixed');

  await stop(last!).then(() => start(last!));
  for (const node of cluster.nodes) await waitForFormat(node);
  await writeNewEntries(kv);
  const newest = await writeStage(kv, 'new');
  await waitFor('the archive has a hash of that state', async () =>
    (await readEntries(new DirectoryTarget(archive), 0)).some(({ type, data }) => {
      const command = type === 'command' ? decodeCommand(data) : undefined;
      return command?.op === 'attest' && command.index >= Number(newest.revision);
    }),
  );
  const { fullBackups } = (await waitUntilArchived(cluster, newest.revision)).archive!;
  await cluster.stop();
  return { archive, previous, fullBackups, moments: { old, mixed, newest } };
});

/** Restores the archive into a new node. Both steps use this build, unless others are given. */
async function restore(t: ExecutionContext, flags: string[], cli = CLI, server?: string[]): Promise<Cluster> {
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'data');
  const { archive } = await upgraded();
  await run(folder, [process.execPath, cli, 'restore', '--from', archive, '--data-dir', dataDir, ...flags]);
  const cluster = await startProduct(quorumkv(server, { raft: { dataDir } }), 1, folder);
  t.teardown(() => cluster.stop());
  return cluster;
}

test.serial("a replay across the upgrade gives the cluster's hash", async (t) => {
  const { archive, fullBackups, moments } = await upgraded();
  t.true(fullBackups.at(-1)!.revision < Number(moments.old.revision), 'no full backup follows the upgrade');
  const output = await run(ROOT, [
    process.execPath,
    CLI,
    'backups',
    'verify',
    '--from',
    archive,
    '--restore',
  ]);
  const [, revision] = /hash at revision (\d+) is \w+, which matches the cluster's/.exec(output) ?? [];
  t.true(Number(revision) >= Number(moments.newest.revision), output);
});

for (const name of ['old', 'mixed', 'newest'] as const)
  test.serial(`the ${name} state in an archive of two releases is restored whole`, async (t) => {
    const { revision, data } = (await upgraded()).moments[name];
    const cluster = await restore(t, name === 'newest' ? [] : ['--revision', revision]);
    await waitForFormat(cluster.nodes[0]!);
    const kv = connect(t, cluster);
    t.deepEqual(await readData(kv), data);
    await checkJobs(t, kv, STATE_FORMAT, ROOT, cluster.nodes[0]!.http);
    await checkKeptChanges(t, kv);

    const secrets = [];
    for await (const change of kv.history('secret'))
      secrets.push('value' in change ? change.value : change.type);
    const isNewest = name === 'newest';
    t.deepEqual(secrets, isNewest ? ['replaced'] : ['replaced', 'leaked']);
    t.is(await kv.get('counted'), isNewest ? '3' : undefined);
    t.is(Boolean((await kv.queue('paused').stats()).paused), isNewest);
    if (isNewest) await checkPausedTtl(t, kv);
  });

test.serial('the previous release restores every state in its own format, and no later one', async (t) => {
  const { previous, moments } = await upgraded();
  const cluster = await restore(t, ['--revision', moments.mixed.revision], previous.cli, [previous.server]);
  t.deepEqual(await readData(connect(t, cluster, previous.KVClient)), moments.mixed.data);
  const newest = restore(t, [], previous.cli, [previous.server]);
  if (PREVIOUS_FORMAT < STATE_FORMAT)
    await t.throwsAsync(newest, { message: new RegExp(`unknown state format ${STATE_FORMAT}`) });
  else t.deepEqual(await readData(connect(t, await newest, previous.KVClient)), moments.newest.data);
});
