/** The revision at which a restored cluster starts. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { configuration } from '../../../membership/configuration.js';
import { RESTORE_FILE, openBackup, restoreBackup } from '../../../server/startup/data/restore-backup.js';
import { SNAPSHOT_CODEC } from '../../../server/snapshots/open.js';
import { SnapshotEncoder } from '../../../snapshot/format.js';
import { memoryLogDisk, openMemoryLogStore } from '../../memory/log-store.js';
import { memoryStateDisk, openMemoryStateStore } from '../../memory/state-store.js';

const MEMBERS = configuration('c', [
  { id: 'n1', incarnation: 'disk', raft: 'n1:1', rpc: 'n1:2', http: 'n1:3', voter: true },
]);

/** Restores an empty backup of this revision, and returns the first revision of the new cluster. */
async function restoreAt(t: ExecutionContext, index: number): Promise<number> {
  const dataDir = await mkdtemp(path.join(tmpdir(), 'restore-'));
  t.teardown(() => rm(dataDir, { recursive: true }));
  const encoder = new SnapshotEncoder(1);
  const applied = { index, term: 1, configuration: MEMBERS, configurationIndex: 1 };
  const header = { clusterId: 'c', nodeId: 'n1', createdAtMs: 0, applied, codec: SNAPSHOT_CODEC.id };
  await writeFile(path.join(dataDir, RESTORE_FILE), [encoder.header(header), encoder.footer().data]);
  const backup = (await openBackup(dataDir, undefined))!;
  t.teardown(() => backup.handle.close());
  const defer = (task: () => void): void => void setImmediate(task);
  const log = openMemoryLogStore({ disk: memoryLogDisk(), tailBytesMax: 65_536, defer });
  const state = openMemoryStateStore({ disk: memoryStateDisk(), defer });
  return (await restoreBackup(backup, MEMBERS, { log, state })).applied.index;
}

test('a restore that would take etcd revisions beyond the safe integers is refused', async (t) => {
  t.is(await restoreAt(t, 7e12), 8e12);
  await t.throwsAsync(restoreAt(t, 8e12), { message: /would start at 9000000000000.*kv export/ });
});

test('a backup whose etcd revisions are beyond the safe integers already is still restored', async (t) => {
  t.is(await restoreAt(t, 9e12), 10e12);
});
