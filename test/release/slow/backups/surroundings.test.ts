/** An archive of real nodes, and what may happen around it. */

import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { listFullBackups } from '../../../../backup/catalog.js';
import { fullBackupName } from '../../../../backup/names.js';
import { readRunTimes, writeRunTimes } from '../../../../backup/run-times.js';
import { DirectoryTarget } from '../../../../backup/targets/directory-target.js';
import { listNames, temporaryTarget } from '../../../backup/archive.js';
import { waitFor } from '../../../support/wait-for.js';
import { runKv } from '../../../backup/restore/steps.js';
import { peersOf, testNodes } from '../../../server/startup/nodes.js';
import {
  get,
  restoreKeys,
  set,
  shipEvery,
  whenArchived,
  whenBackups,
} from '../../../server/backups/steps.js';

async function startNode(t: ExecutionContext, backups: object = {}) {
  shipEvery(t, 50);
  const folder = temporaryTarget(t).location;
  const target = new DirectoryTarget(path.join(folder, 'archive'));
  const node = (await testNodes(t, 1))[0]!;
  node.settings = { backups: { to: target.location, ...backups } };
  node.start();
  /** Writes a key, and waits for a full backup that has it. */
  const backUp = async (key: string): Promise<number> => {
    const revision = await set(node, key);
    const isDone = async (): Promise<boolean> => (await listFullBackups(target)).at(-1)!.index >= revision;
    await waitFor('a full backup', isDone);
    return revision;
  };
  await whenArchived(node, await set(node, 'a'));
  return { folder, target, node, backUp };
}

test.serial('an archive without its marker is not claimed by another cluster, and restores', async (t) => {
  const { target, node } = await startNode(t);
  await node.stop();
  await target.delete(['archive.json']);
  const names = await listNames(target);
  const other = (await testNodes(t, 1))[0]!;
  other.settings = { backups: { to: target.location, restore: 'never' } };
  other.start();
  await whenBackups(other, ({ state }) => state === 'conflict');
  await other.stop();
  t.deepEqual(await listNames(target), names);
  t.like(await restoreKeys(t, target), { keys: ['a'], warnings: [] });

  node.start();
  await whenArchived(node, await set(node, 'b'));
  await node.stop();
  // As an earlier release leaves it.
  await target.put('archive.json', Buffer.from('{"format":1,"clusterId":"other","clusterName":"kv"}'));
  t.like(await restoreKeys(t, target), { keys: ['a', 'b'], warnings: [] });
});

test.serial('a restarted cluster begins no new archive in an empty mount point', async (t) => {
  const { folder, target, node } = await startNode(t);
  await node.stop();
  const volume = path.join(folder, 'volume');
  renameSync(target.location, volume);
  mkdirSync(target.location);
  node.start();
  const revision = await set(node, 'b');
  t.regex((await whenBackups(node, ({ state }) => state !== 'starting')).error ?? '', /mount it again/);
  t.deepEqual(readdirSync(target.location), []);
  renameSync(volume, target.location);
  t.deepEqual((await whenArchived(node, revision)).archive?.gaps, []);
});

test.serial('retention waits for a restore that reads the oldest full backup', async (t) => {
  const { target, node, backUp } = await startNode(t, { every: '1s', maxInterval: '1s', keep: 2 });
  const index = await backUp('b');
  const [oldest] = await listFullBackups(target);
  const slow = new (class extends DirectoryTarget {
    override async get(name: string) {
      if (name.endsWith('.snap')) for (const key of ['c', 'd', 'e']) await backUp(key);
      return super.get(name);
    }
  })(target.location);
  t.like(await restoreKeys(t, slow, { index }), { keys: ['a', 'b'] });
  await whenBackups(node, ({ archive }) => archive?.fullBackups.length === 2);
  t.false((await listNames(target)).some((name) => name === oldest!.name || name.endsWith('.hold')));
});

test.serial('a restore without the right to write begins again if its full backup expires', async (t) => {
  const { target, backUp } = await startNode(t, { every: '1s', maxInterval: '1s', keep: 1 });
  let isFirst = true;
  const readOnly = new (class extends DirectoryTarget {
    override put = (): Promise<void> => Promise.reject(new Error('access denied'));
    override async get(name: string) {
      if (name.endsWith('.snap') && isFirst) {
        isFirst = false;
        await backUp('b');
        await waitFor('retention', async () => !(await listNames(target)).includes(name));
      }
      return super.get(name);
    }
  })(target.location);
  t.like(await restoreKeys(t, readOnly), { keys: ['a', 'b'] });
});

test.serial('kv backups prune deletes what --keep does not cover, unless a restore holds it', async (t) => {
  const { target, node, backUp } = await startNode(t, { every: '1s', maxInterval: '1s' });
  await backUp('b');
  await node.stop();
  const prune = (...args: string[]) => runKv(t, ['backups', 'prune', '--from', target.location, ...args]);
  writeFileSync(path.join(target.location, 'full/0000000000000001-ab.hold'), '');
  const names = await listNames(target);
  const [bad, dry, held] = await Promise.all([
    prune('--keep', '0'),
    prune('--keep', '1', '--dry-run'),
    prune('--keep', '1'),
  ]);
  t.regex(bad.stderr, /--keep 0 is not valid; .*number of full backups, or a duration/);
  t.regex(dry.stdout, /would delete [1-9] full backups with their changes, leaving 1/);
  t.regex(held.stderr, /a restore is still reading the remaining backups/);
  t.deepEqual([bad.code, dry.code, held.code], [1, 0, 1]);
  t.deepEqual(await listNames(target), names);
  t.is((await prune('--keep', '1', '--force')).code, 0);
  t.is((await listFullBackups(target)).length, 1);
  t.like(await restoreKeys(t, target), { keys: ['a', 'b'] });
});

test.serial('kv backups prune counts the time that the cluster has run, and not a stop', async (t) => {
  const { target, node, backUp } = await startNode(t, { every: '1s', maxInterval: '1s' });
  for (const key of ['b', 'c']) await backUp(key);
  const count = (await listFullBackups(target)).length;
  await waitFor('the run times', async () => (await readRunTimes(target)).size >= count - 1);
  await node.stop();
  const newest = (await listFullBackups(target)).at(-1)!;
  await target.move(newest.name, fullBackupName({ ...newest, timeMs: newest.timeMs + 3 * 86_400_000 }));
  const prune = (keep: string) => runKv(t, ['backups', 'prune', '--from', target.location, '--keep', keep]);
  t.regex((await prune('1h')).stdout, /deleted 0 full backups/);
  await writeRunTimes(target, new Map((await listFullBackups(target)).map(({ name }) => [name, 3_600_000])));
  t.regex((await prune('1h')).stdout, /leaving 2/);
  await target.delete(['run-times.json']);
  t.regex((await prune('1h')).stderr, /doesn't record how long the cluster ran after 1 of/);
});

test.serial('a node that stops right after its start finishes its first full backup', async (t) => {
  const target = temporaryTarget(t);
  const node = (await testNodes(t, 1))[0]!;
  node.settings = { backups: { to: target.location } };
  node.start();
  await set(node, 'a');
  await node.stop();
  t.like(await restoreKeys(t, target), { keys: ['a'] });
});

test.serial('a node that stops while its target is away says what the archive lacks', async (t) => {
  const { target, node } = await startNode(t);
  rmSync(target.location, { recursive: true });
  await set(node, 'b');
  await node.stop();
  t.regex(
    node.log.join(''),
    /stopped at revision \d+, but only revision \d+ .* does not exist; keep the data/,
  );
});

test.serial('a leader that loses its majority still archives its last writes', async (t) => {
  // After the first segment, none is due within the test.
  shipEvery(t, 600_000);
  const target = temporaryTarget(t);
  const nodes = await testNodes(t, 3);
  for (const node of nodes) {
    node.settings = { backups: { to: target.location } };
    node.start(peersOf(nodes));
  }
  await set(nodes[0]!, 'a');
  await set(nodes[0]!, 'b');
  const { leader } = await get<{ leader: string }>(nodes[0]!, '/health');
  await Promise.all(nodes.filter(({ id }) => id !== leader).map((node) => node.stop()));
  const hasAll = async (): Promise<boolean> => (await restoreKeys(t, target)).keys.join('') === 'ab';
  t.true(await waitFor('the last write in the archive', hasAll));
});
