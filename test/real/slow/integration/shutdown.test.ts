import test from 'ava';
import { startCluster } from '../../../support/cluster.js';
import { checkWrites, startLoad } from '../../../support/load.js';
import { shared } from '../../../support/shared-fixture.js';
import { firstOrAll } from '../../matrix.js';

const STOP_MS = 5_000;

const threeNodes = shared((scope) => startCluster(scope));

for (const victim of firstOrAll(['the leader', 'a follower'] as const)) {
  test.serial(`SIGTERM under load ends ${victim} with exit code 0 in time`, async (t) => {
    const cluster = await threeNodes();
    const load = startLoad(t, cluster, 12);
    await cluster.waitFor('writes are acknowledged', () => load.acknowledged() > 200);
    const leader = await cluster.leader();
    const stopped = victim === 'the leader' ? leader : cluster.ids.find((id) => id !== leader)!;

    t.is(await cluster.stop(stopped, STOP_MS), 0);

    const before = load.acknowledged();
    await cluster.waitFor('the others go on', () => load.acknowledged() > before + 100);
    await load.stop();
    await cluster.restart(stopped);
    await cluster.caughtUp();
    t.deepEqual(await checkWrites(cluster, load, stopped, 'stale'), []);
  });
}

test.serial('SIGTERM under load ends all three nodes with exit code 0 in time', async (t) => {
  const cluster = await threeNodes();
  const load = startLoad(t, cluster, 12);
  await cluster.waitFor('writes are acknowledged', () => load.acknowledged() > 200);
  t.deepEqual(await Promise.all(cluster.ids.map((id) => cluster.stop(id, STOP_MS))), [0, 0, 0]);
  await load.stop();
  cluster.startAll();
  await cluster.ready();
  for (const id of cluster.ids) t.deepEqual(await checkWrites(cluster, load, id, 'linearizable'), []);
});
