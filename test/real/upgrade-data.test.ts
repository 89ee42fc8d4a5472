/**
 * Directories, snapshots and backups that earlier releases have written reach the newest format.
 */

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { bytesOfKey } from '../../api/byte-keys.js';
import { ROOT, quorumkv, startProduct, type ClusterNode } from '../../scripts/launcher/cluster.js';
import { KVClient } from '../../client/index.js';
import { STATE_FORMAT, supports } from '../../state-machine/kv/state-format.js';
import { shared } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { readRecord } from '../state-machine/released/record.js';
import { firstOrAll } from './matrix.js';
import {
  BLOB,
  DAY_MS,
  EXPIRING,
  LEASED,
  ORIGINS,
  entriesOf,
  prepareSettings,
  startFilled,
  type Contents,
  type Origin,
} from './old-data/origins.js';
import { unpackSample } from './old-data/samples.js';
import { run, temporaryFolder } from './programs.js';
import { PREVIOUS_VERSION, RELEASES, buildRelease, stateFormatOf, waitForFormat } from './releases.js';

type Filled = Awaited<ReturnType<typeof startFilled>>;

async function checkUpgraded(t: ExecutionContext, filled: Filled, hasHistory: boolean): Promise<void> {
  await filled.cluster.restart(filled.node);
  await checkContents(t, filled.node, filled.contents, hasHistory);
}

/** Checks everything that was written, and that it can be changed. */
async function checkContents(
  t: ExecutionContext,
  node: ClusterNode,
  contents: Contents,
  hasHistory: boolean,
): Promise<void> {
  const { format, entries, lease, keyCount, firstRevision } = contents;
  await waitForFormat(node);
  const kv = new KVClient({ endpoints: [node.http], timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  const inByteOrder = entries.toSorted((one, other) => bytesOfKey(one.key).compare(bytesOfKey(other.key)));
  const wereInOrder = inByteOrder.every((entry, at) => entry === entries[at]);
  t.is(wereInOrder, supports(format, 'byteOrder'));
  t.is(JSON.stringify(await entriesOf(kv)), JSON.stringify(inByteOrder));
  if (hasHistory) {
    const values = [];
    for await (const event of kv.watch({ key: BLOB }, { fromRevision: firstRevision }))
      if (values.push(event.type === 'put' && event.value) === 2) break;
    t.deepEqual(values, ['first'.repeat(2000), 'second'.repeat(2000)]);
  }
  if (lease !== undefined) {
    await t.throwsAsync(kv.set('leased too', 'beyond the quota'), { message: /quota/ });
    t.is(await kv.leases.revoke(lease), 1);
    t.is(await kv.get(LEASED), undefined);
    await kv.set('leased too', 'within the quota');
  }
  if (supports(format, 'increment')) t.is(await kv.increment('counter'), 42);
  await kv.keepHistory(BLOB);
  await kv.delete(BLOB);
  await kv.compact((await kv.set('later', '')).revision);
  await kv.revert(BLOB);
  await kv.expire(BLOB, `${DAY_MS}ms`);
  await kv.expire(EXPIRING, null);
  t.is(await kv.deletePrefix('n'), keyCount);
  t.deepEqual(
    (await entriesOf(kv)).filter(({ expires }) => expires).map(({ key, value }) => [key, value]),
    [[BLOB, 'second'.repeat(2000)]],
  );
}

function bytesIn(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return files.reduce(
    (sum, file) => sum + (statSync(path.join(folder, file), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

async function restoreBackup({ dataDir, backup }: { dataDir: string; backup: string }): Promise<void> {
  rmSync(dataDir, { recursive: true });
  await run(ROOT, [process.execPath, 'bin/kv.js', 'restore', backup, '--data-dir', dataDir]);
}

const describe = ({ format, isEncrypted }: Origin): string =>
  `of format ${format}${isEncrypted === true ? ', encrypted,' : ''}`;

for (const origin of ORIGINS)
  for (const part of ['directory', 'snapshot', 'backup'])
    test.serial(`the ${part} in the sample ${describe(origin)} is upgraded whole`, async (t) => {
      const folder = temporaryFolder(t);
      const sample = await unpackSample(origin, folder);
      if (part === 'snapshot') rmSync(path.join(sample.dataDir, 'state'), { recursive: true });
      if (part === 'backup') await restoreBackup(sample);
      const settings = { ...prepareSettings(origin, folder), raft: { dataDir: sample.dataDir } };
      const cluster = await startProduct(quorumkv(undefined, settings), 1, folder);
      t.teardown(() => cluster.stop());
      await checkContents(t, cluster.nodes[0]!, sample.contents, part !== 'backup');
    });

/** These releases are built, and write more keys than a sample has. */
const BUILT_ORIGINS: readonly Origin[] = [
  { format: readRecord().stateFormat, version: PREVIOUS_VERSION, engine: 'auto' },
  ...ORIGINS,
  { format: 4, version: '0.2.0', isEncrypted: true },
];

for (const origin of firstOrAll(BUILT_ORIGINS)) {
  const kind = describe(origin);
  const release = shared((scope) => buildRelease(scope, RELEASES[origin.version]));

  // Only an upgrade that moves keys takes long enough to be interrupted.
  if (supports(origin.format, 'byteOrder'))
    test.serial(`a directory ${kind} is upgraded whole`, async (t) => {
      await checkUpgraded(t, await startFilled(t, origin, await release(), 2000), true);
    });
  else
    test.serial(`a directory ${kind} is upgraded whole, although the node is killed meanwhile`, async (t) => {
      const filled = await startFilled(t, origin, await release(), 60_000);
      const { cluster, node, dataDir } = filled;
      const identity = (): string => readFileSync(path.join(dataDir, 'identity.json'), 'utf8');
      const before = identity();
      const starting = cluster.restart(node).catch(() => undefined);
      await waitFor('the upgrade begins', () => identity() !== before, 60_000);
      const bytes = bytesIn(path.join(dataDir, 'state'));
      await waitFor('keys have moved', () => bytesIn(path.join(dataDir, 'state')) > bytes + 500_000, 60_000);
      t.true((await stateFormatOf(node)) < STATE_FORMAT, 'the upgrade is not finished');
      await cluster.kill(node);
      await starting;
      await checkUpgraded(t, filled, true);
    });

  test.serial(`a snapshot ${kind} replaces a lost state, and is upgraded whole`, async (t) => {
    const filled = await startFilled(t, origin, await release(), 2000);
    rmSync(path.join(filled.dataDir, 'state'), { recursive: true });
    await checkUpgraded(t, filled, true);
  });

  test.serial(`a backup ${kind} is restored, and upgraded whole`, async (t) => {
    const filled = await startFilled(t, origin, await release(), 2000);
    await restoreBackup(filled);
    await checkUpgraded(t, filled, false);
  });
}
