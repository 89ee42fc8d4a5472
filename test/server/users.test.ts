/** How soon every node applies a change of users, on a virtual clock. */

import test from 'ava';
import { UserAdmin } from '../../server/access/user-admin.js';
import { tableTest } from '../support/size.js';
import { type TestNode, startCluster } from './cluster.js';
import { RARE_SNAPSHOTS } from '../../apps/testing/memory/snapshots.js';

test('a change does not wait for a node that is cut off', async (t) => {
  const cluster = await startCluster();
  const { clock } = cluster;
  const leader = await cluster.leader();
  const asked = cluster.followers()[0]!;
  cluster.partition([leader, asked]);
  const { users, service } = asked;
  const admin = new UserAdmin({ users, logger: { info: () => undefined }, hasPeerAuth: () => true });
  const startMs = clock.nowMs();
  await clock.until(admin.changeUser({ service, by: {} }, 'alice', { roles: [] }), 'a user');
  t.true(users.users.has('alice'));
  t.true(clock.nowMs() - startMs < 100, `${clock.nowMs() - startMs} ms`);
});

for (const source of ['entries', 'a snapshot'] as const) {
  tableTest(`a node that catches up from ${source} has no data that is newer than its users`, async (t) => {
    const creator = { intervalMs: 100, thresholdBytes: 1, filesMax: 5, trailingLogBytes: 0 };
    const snapshots = source === 'entries' ? RARE_SNAPSHOTS : { ...RARE_SNAPSHOTS, creator };
    const stateDelaysMs = new Map<string, number>();
    const cluster = await startCluster({ snapshots, stateDelaysMs });
    const { clock } = cluster;
    const leader = await cluster.leader();
    const [behind, other] = cluster.followers() as [TestNode, TestNode];
    const { users, service } = leader;
    const admin = new UserAdmin({ users, logger: { info: () => undefined }, hasPeerAuth: () => true });
    const asking = { service, by: {} };
    await clock.until(admin.changeUser(asking, 'alice', { roles: [] }), 'a user');
    await clock.when(() => behind.users.users.has('alice'), 'the follower knows the user');

    cluster.cutIs = 'refused';
    cluster.partition([leader, other]);
    await clock.until(admin.deleteUser(asking, 'alice'), 'the user is deleted');
    await clock.until(admin.changeUser(asking, 'bob', { roles: [] }), 'another user');
    const changedAt = leader.node.appliedIndex;
    // Each is a batch of its own, so the store shows the first while the others are being applied.
    for (const prefix of ['a', 'b', 'c'])
      await clock.until(service.update({ op: 'delete-prefix', prefix }), 'a later write');
    await clock.run(2000);
    t.is(leader.node.state.log.base.index > changedAt, source === 'a snapshot');

    stateDelaysMs.set(behind.id, 10);
    cluster.heal();
    await clock.when(() => behind.stateDisk.applied.index > changedAt, 'the store shows a later write');
    t.deepEqual([...behind.users.users.keys()], ['bob']);
  });
}
