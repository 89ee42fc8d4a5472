/** Nodes are killed in turn, and lose parts of their data, while clients write. */

import { readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { startCluster } from '../../support/cluster.js';
import { checkWrites, startLoad } from '../../support/load.js';

/** A snapshot whenever there is something new, and a log that is compacted right after it. */
const BUSY_SNAPSHOTS = { snapshotInterval: 0.2, snapshotThreshold: 1024, trailingLog: 8192, maxSnapshots: 2 };

test.serial('repeated kill -9, with constant snapshots and compaction, loses nothing', async (t) => {
  const cluster = await startCluster(t, { raft: BUSY_SNAPSHOTS });
  const load = startLoad(t, cluster, 8);
  const faults: readonly ((id: string) => void)[] = [
    () => undefined,
    (id) => rmSync(path.join(cluster.folder, id, 'snapshots'), { recursive: true, force: true }),
    (id) => rmSync(path.join(cluster.folder, id, 'state'), { recursive: true, force: true }),
  ];
  for (const [round, fault] of [...faults, ...faults].entries()) {
    const victim = cluster.ids[round % cluster.ids.length]!;
    const before = load.acknowledged();
    await cluster.waitFor('writes are acknowledged', () => load.acknowledged() > before + 100);
    await cluster.kill9(victim);
    fault(victim);
    await cluster.restart(victim);
  }
  // Only a new snapshot compacts a log, and only further writes make one due.
  for (const id of cluster.ids) {
    const hasCompacted = async (): Promise<boolean> => (await cluster.statusNumber(id, 'firstLogIndex')) > 1;
    await cluster.waitFor(`${id} compacts its log`, hasCompacted);
  }
  await load.stop();
  await cluster.caughtUp();
  t.deepEqual(await checkWrites(cluster, load, 'n1', 'linearizable'), []);
  for (const id of cluster.ids) {
    t.deepEqual(await checkWrites(cluster, load, id, 'stale'), [], `the local state of ${id}`);
    t.true((await cluster.statusNumber(id, 'firstLogIndex')) > 1, `${id} has compacted its log`);
    const files = readdirSync(path.join(cluster.folder, id, 'snapshots'));
    t.true(files.filter((name) => name.endsWith('.snap')).length <= 3, files.join());
  }
});
