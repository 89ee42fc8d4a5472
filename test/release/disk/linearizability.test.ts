/** Clients record a history on real nodes that lose power, or run out of disk space. */

import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, statfsSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { checkHistory } from '../../robustness/linearizability/checker.js';
import { Cluster, startCluster } from '../../support/cluster.js';
import { startExpiringRanges } from '../../support/expiring-ranges.js';
import { checkWrites, startLoad as startWriters } from '../../support/load.js';
import { COMPILER, MOUNT, needs } from '../../support/needs.js';
import { startTransactions } from '../../support/read-checks.js';
import { startLoad } from '../machine-faults/load.js';
import { temporaryFolder } from '../../real/programs.js';
import { compileShim, ShimmedDisk } from '../../real/disk/disk-shim.js';

const MIB = 1024 * 1024;

/** The writers keep the log busy, so that a fault interrupts writes. */
function startClients(t: ExecutionContext, cluster: Cluster, expectedCode?: 'disk-full') {
  const nodes = cluster.ids.map((id) => ({ id, http: cluster.addresses(id).http }));
  const load = startLoad(nodes, expectedCode);
  t.teardown(() => load.abandon());
  const writers = startWriters(t, cluster, 6);
  async function check(): Promise<void> {
    const [{ history, counts }] = await Promise.all([load.stop(), writers.stop()]);
    t.log(`${history.length} operations, ${counts.length} increments, ${writers.acknowledged()} writes`);
    t.deepEqual(checkHistory(history), { type: 'linearizable' });
    t.deepEqual(
      counts.toSorted((a, b) => a - b),
      counts.map((_, at) => at + 1),
      'each increment is applied exactly once',
    );
    for (const id of cluster.ids) t.deepEqual(await checkWrites(cluster, writers, id, 'linearizable'), []);
  }
  return { waitForProgress: () => load.waitForProgress(), check };
}

needs(COMPILER).serial('nodes with slow disks stay linearizable through power cuts', async (t) => {
  const folder = temporaryFolder(t);
  const library = compileShim(folder);
  const diskOf = (id: string) => new ShimmedDisk(path.join(folder, id), library);
  const cluster = await startCluster(t, {
    env: (id) => ({ DISK_SHIM_SYNC_MS: '20', ...diskOf(id).env }),
    raft: { snapshotInterval: 1, snapshotThreshold: 1024, trailingLog: 8192, maxSnapshots: 2 },
  });
  const { waitForProgress, check } = startClients(t, cluster);
  const ranges = startExpiringRanges(t, cluster.urls);
  let lostBytes = 0;
  for (const count of [1, 2, 3, 3]) {
    await Promise.all([waitForProgress(), ranges.waitForProgress()]);
    const finishTransactions = await startTransactions(t, cluster.urls);
    const leader = await cluster.leader();
    const victims = [leader, ...cluster.ids.filter((id) => id !== leader)].slice(0, count);
    await Promise.all(victims.map((id) => cluster.kill9(id)));
    for (const id of victims) lostBytes += diskOf(id).cutPower(cluster.dataDir(id)).bytes;
    const finished = finishTransactions();
    if (count === 1) await Promise.all([finished, waitForProgress()]);
    for (const id of victims) cluster.start(id);
    await Promise.all([finished, cluster.ready()]);
  }
  await Promise.all([waitForProgress(), ranges.waitForProgress()]);
  await ranges.stop();
  await check();
  t.true(lostBytes > 0, 'the power cuts must have dropped some unsynced data');
});

needs(MOUNT).serial('nodes stay linearizable while their disks are full', async (t) => {
  const cluster = await Cluster.create({});
  t.teardown(() => cluster.close());
  for (const id of cluster.ids) {
    mkdirSync(cluster.dataDir(id));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', cluster.dataDir(id)]);
    t.teardown(() => execFileSync('umount', ['--lazy', cluster.dataDir(id)]));
  }
  const ballastOf = (id: string) => path.join(cluster.dataDir(id), 'ballast');
  const fill = (id: string, leftBytes: number): void => {
    const { bavail, bsize } = statfsSync(cluster.dataDir(id));
    execFileSync('fallocate', ['--length', String(bavail * bsize - leftBytes), ballastOf(id)]);
  };
  cluster.startAll();
  await cluster.ready();
  const { waitForProgress, check } = startClients(t, cluster, 'disk-full');
  await waitForProgress();

  const first = await cluster.leader();
  fill(first, 32 * MIB);
  await cluster.waitFor('a node with space takes over', async () => (await cluster.leader()) !== first);
  await waitForProgress();

  for (const id of cluster.ids) if (id !== first) fill(id, 32 * MIB);
  const isRefused = async () => (await cluster.http.set(cluster.url(first), 'probe', '')).status === 507;
  await cluster.waitFor('writes are refused', isRefused);
  for (const id of cluster.ids) rmSync(ballastOf(id));
  await waitForProgress();

  // Without any free space, a node exits as soon as one of its files has to grow.
  const second = await cluster.leader();
  execFileSync('sh', ['-c', 'cat /dev/zero > "$0" || true', ballastOf(second)], { stdio: 'ignore' });
  t.is(await cluster.exitCode(second), 3);
  await waitForProgress();
  rmSync(ballastOf(second));
  await cluster.restart(second);
  await waitForProgress();
  await check();
});
