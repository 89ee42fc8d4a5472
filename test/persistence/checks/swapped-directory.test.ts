/** Stores that go on working after a copy has taken the path of their data directory. */

import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import type { ExecutionContext } from 'ava';
import type { EngineName } from '../../../persistence/engine/engine.js';
import type { Fatal } from '../../../persistence/errors.js';
import type { Storage } from '../../../persistence/storage.js';
import { openSnapshots } from '../../../server/snapshots/open.js';
import type { SnapshotStore } from '../../../snapshot/store.js';
import { appliedAt, written } from '../../support/contracts/state-store.js';
import { waitFor } from '../../support/wait-for.js';
import { onLinux } from '../../support/needs.js';
import { temporaryDirectory } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { closed, openOn } from '../test-data.js';

function hashFiles(directory: string): string[] {
  return fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => /^(state|snapshots)/.test(name) && fs.statSync(path.join(directory, name)).isFile())
    .map((name) => `${name} ${crc32(fs.readFileSync(path.join(directory, name)))}`)
    .sort();
}

async function writeAndCompact(storage: Storage, index: number, value: string): Promise<void> {
  await written(storage.state, { applied: appliedAt(index), puts: [['a', Buffer.from(value)]], deletes: [] });
  await storage.compactState();
}

async function writeSnapshot(snapshots: SnapshotStore, index: number): Promise<void> {
  const writer = snapshots.create();
  await writer.append(Buffer.from('rows'));
  await writer.finish({ position: { index, term: 1 }, digest: 'a'.repeat(64) });
}

async function openAndSwap(t: ExecutionContext, engine: EngineName, fatal?: Fatal) {
  const folder = await temporaryDirectory();
  t.teardown(folder.remove);
  const dataDir = path.join(folder.path, 'data');
  const [copy, moved] = [`${dataDir}.copy`, `${dataDir}.moved`];
  const first = await openOn(dataDir, engine);
  await writeAndCompact(first, 1, 'yesterday');
  await writeSnapshot(await openSnapshots(first.claim), 1);
  await closed(first);
  fs.cpSync(dataDir, copy, { recursive: true });
  const files = hashFiles(copy);

  const storage = await openOn(dataDir, engine, fatal);
  const snapshots = await openSnapshots(storage.claim, storage);
  const readSums = (root: string) => fs.readFileSync(path.join(root, 'state/000001/tables.sums'), 'utf8');
  await waitFor('the start has stored its checksums', () => readSums(dataDir) !== readSums(copy));
  fs.renameSync(dataDir, moved);
  fs.renameSync(copy, dataDir);
  const closeAndCompare = async (): Promise<void> => {
    await closed(storage);
    t.deepEqual(hashFiles(dataDir), files);
  };
  return { storage, snapshots, dataDir, moved, closeAndCompare };
}

onEachEngine(({ name }) => {
  onLinux(`${name} flushes and compacts in its own directory after a swap`, async (t) => {
    const { storage, dataDir, moved, closeAndCompare } = await openAndSwap(t, name);
    await writeAndCompact(storage, 2, 'today');
    await closeAndCompare();
    for (const [value, directory] of Object.entries({ yesterday: dataDir, today: moved })) {
      const opened = await openOn(directory, name);
      const found = await new Promise((resolve) => opened.state.getMany(['a'], resolve));
      await closed(opened);
      t.deepEqual(found, [Buffer.from(value)]);
    }
  });
});

onLinux('no snapshot is added or removed after a swap', async (t) => {
  const { snapshots, closeAndCompare } = await openAndSwap(t, 'classic-level');
  await t.throwsAsync(writeSnapshot(snapshots, 2), { message: /was replaced/ });
  await t.throwsAsync(snapshots.remove(snapshots.list()[0]!.id), { message: /was replaced/ });
  await closeAndCompare();
});

onLinux("a leader's snapshot does not replace the state of the copy after a swap", async (t) => {
  let outcome: string | undefined;
  const fatal: Fatal = (error) => void (outcome = error.message);
  const { storage, closeAndCompare } = await openAndSwap(t, 'classic-level', fatal);
  storage.state.beginRestore((restore) => restore.finish(appliedAt(2), () => (outcome = 'restored')));
  t.regex(await waitFor('the restore ends', () => outcome), /was replaced/);
  await closeAndCompare();
});
