import { randomBytes } from 'node:crypto';
import { readdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { wrappingKey } from '../../persistence/encryption/key-ring.js';
import { EncryptedDirectory } from '../../snapshot/encryption/encrypted-directory.js';
import { openSnapshotDirectory } from '../../snapshot/files/directory.js';
import {
  crashSnapshotDisk,
  memorySnapshotDisk,
  openMemorySnapshotDirectory,
} from '../../apps/testing/memory/snapshot-directory.js';
import { SnapshotError } from '../../snapshot/errors.js';
import { openSnapshotStore } from '../../snapshot/store.js';
import { offerOf, snapshotStoreContract } from '../support/contracts/snapshot-store.js';
import { inTemporaryDirectory, temporaryDirectory } from '../persistence/directories.js';

const defer = (task: () => void): void => void setImmediate(task);

snapshotStoreContract(test, 'memory', () => {
  const disk = memorySnapshotDisk();
  return Promise.resolve({
    open: () => Promise.resolve(openMemorySnapshotDirectory({ disk, defer })),
    names: () => Promise.resolve([...disk.files.keys()]),
    dispose: () => Promise.resolve(),
  });
});

snapshotStoreContract(test, 'files', async () => {
  const { path: root, remove } = await temporaryDirectory();
  const directory = path.join(root, 'snapshots');
  return {
    open: () => openSnapshotDirectory(directory),
    names: () => readdir(directory),
    dispose: remove,
  };
});

snapshotStoreContract(test, 'encrypted files', async () => {
  const { path: root, remove } = await temporaryDirectory();
  const directory = path.join(root, 'snapshots');
  const keys = { data: wrappingKey(randomBytes(32)), names: randomBytes(32) };
  return {
    open: async () => new EncryptedDirectory(await openSnapshotDirectory(directory), keys),
    names: () => readdir(directory),
    dispose: remove,
  };
});

test('a crash loses only unsynced data', async (t) => {
  const disk = memorySnapshotDisk();
  const store = await openSnapshotStore(openMemorySnapshotDirectory({ disk, defer }));
  const writer = store.create();
  await writer.append(Buffer.from('complete'));
  await writer.finish(offerOf(1, 1));
  const incoming = store.beginIncoming(offerOf(2, 100));
  await incoming.append(Buffer.from('partial'));
  crashSnapshotDisk(disk, (unsynced) => Math.max(0, unsynced - 3));
  const after = await openSnapshotStore(openMemorySnapshotDirectory({ disk, defer }));
  t.deepEqual(
    after.list().map(({ bytes }) => bytes),
    [8],
  );
  t.is(after.incoming()?.bytes, 4);
});

test('an unwritable directory is a failure that is reported', (t) =>
  inTemporaryDirectory(async (root) => {
    const file = path.join(root, 'file');
    await writeFile(file, '');
    await t.throwsAsync(openSnapshotDirectory(path.join(file, 'snapshots')));
    const directory = path.join(root, 'snapshots');
    const store = await openSnapshotStore(await openSnapshotDirectory(directory));
    await rm(directory, { recursive: true });
    const writer = store.create();
    const error = await t.throwsAsync(writer.append(Buffer.from('x')), { instanceOf: SnapshotError });
    t.true(error.fault === 'io' && error.message.includes(directory));
    await writer.abandon();
    await store.close();
  }));
