/** The revision at which a restored cluster starts. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { configuration } from '../../../membership/configuration.js';
import { createIncarnation } from '../../../persistence/directory/incarnation.js';
import { SharedState } from '../../../persistence/state/shared-state.js';
import { deriveConfiguration } from '../../../server/startup/cluster/first-configuration.js';
import { BUMP_FILE } from '../../../server/startup/data/revision-jump.js';
import { RESTORE_FILE, openBackup, restoreBackup } from '../../../server/startup/data/restore-backup.js';
import { SNAPSHOT_CODEC } from '../../../server/snapshots/open.js';
import { SnapshotEncoder } from '../../../snapshot/format.js';
import { memoryLogDisk, openMemoryLogStore } from '../../../apps/testing/memory/log-store.js';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';

const TAKEN_MS = Date.UTC(2026, 0, 1);
const DAY_MS = 86_400_000;
/** As earlier releases create it. */
const RANDOM_INCARNATION = '3b241101-e2bb-4255-8caf-4136c566a962';

const peer = (id: string) => ({ id, raft: `${id}:1`, rpc: `${id}:2`, http: `${id}:3` });
const startedAfter = (...ages: number[]): string[] => ages.map((ms) => createIncarnation(TAKEN_MS + ms));

/** Restores an empty backup of this revision, and returns the first revision of the new cluster. */
async function restoreAt(
  t: ExecutionContext,
  index: number,
  incarnations = [RANDOM_INCARNATION],
  bump?: string,
): Promise<number> {
  const members = configuration(
    'c',
    incarnations.map((incarnation, at) => ({ ...peer(`n${at + 1}`), incarnation, voter: true })),
  );
  const dataDir = await mkdtemp(path.join(tmpdir(), 'restore-'));
  t.teardown(() => rm(dataDir, { recursive: true }));
  const encoder = new SnapshotEncoder(1);
  const applied = { index, term: 1, configuration: members, configurationIndex: 1 };
  const header = { clusterId: 'c', nodeId: 'n1', createdAtMs: TAKEN_MS, applied, codec: SNAPSHOT_CODEC.id };
  await writeFile(path.join(dataDir, RESTORE_FILE), [encoder.header(header), encoder.footer().data]);
  if (bump !== undefined) await writeFile(path.join(dataDir, BUMP_FILE), bump);
  const backup = (await openBackup(dataDir, undefined))!;
  t.teardown(() => backup.handle.close());
  const defer = (task: () => void): void => void setImmediate(task);
  const log = openMemoryLogStore({ disk: memoryLogDisk(), tailBytesMax: 65_536, defer });
  const state = new SharedState(openMemoryStateStore({ disk: memoryStateDisk(), defer }));
  return (await restoreBackup(backup, members, { log, state })).applied.index;
}

test('revisions jump by 30,000 for each second from the backup to the first start of the last node', async (t) => {
  t.is(await restoreAt(t, 500, startedAfter(1000, 60_000, -5000)), 500 + 60 * 30_000);
});

test('etcd revisions have 14 digits after the restore of a backup that is 37 days old', async (t) => {
  t.is(String((await restoreAt(t, 500, startedAfter(37 * DAY_MS))) * 1024).length, 14);
});

test('a restore together with a directory of an earlier release jumps as far as that release', async (t) => {
  t.is(await restoreAt(t, 500, [...startedAfter(1000), RANDOM_INCARNATION]), 500 + 1e12);
});

test('nodes that restore a backup at different revisions never share a cluster id', (t) => {
  const clusterId = (incarnation: string): string =>
    deriveConfiguration([{ ...peer('n1'), incarnation }], 'digest').clusterId;
  // The ids that a release with a fixed jump derives.
  t.is(clusterId(RANDOM_INCARNATION), 'c77b4d8ecee534a5158f9ca9e3976dd6');
  t.not(clusterId('019b76da-a800-7255-8caf-4136c566a962'), 'a3a67570e0aa6f3e560342f93c5b46c5');
});

test('a backup from the future is restored only with a bump', async (t) => {
  await t.throwsAsync(restoreAt(t, 500, startedAfter(-1000)), {
    message: /a clock is wrong.*--bump-revision/,
  });
  t.is(await restoreAt(t, 500, startedAfter(-1000), '70\n'), 570);
});

test('a damaged bump is refused', async (t) => {
  for (const text of ['', '7', '0\n', '-7\n', '1e3\n'])
    await t.throwsAsync(restoreAt(t, 500, startedAfter(1000), text), {
      message: /bump in the same directory is damaged/,
    });
});

test('a restore that would take etcd revisions beyond the safe integers is refused', async (t) => {
  t.is(await restoreAt(t, 7e12), 8e12);
  await t.throwsAsync(restoreAt(t, 8e12), { message: /would start at 9000000000000.*kv export/ });
});

test('a backup whose etcd revisions are beyond the safe integers already is still restored', async (t) => {
  t.is(await restoreAt(t, 9e12), 10e12);
});
