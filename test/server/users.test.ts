/** How soon every node applies a change of users, on a virtual clock. */

import test from 'ava';
import { UserAdmin } from '../../server/access/user-admin.js';
import { digestOf } from '../../server/common/bearer.js';
import { startCluster } from './cluster.js';

test('within a second every node refuses a revoked token, whichever node was asked', async (t) => {
  const cluster = await startCluster();
  const { clock } = cluster;
  await cluster.leader();
  await clock.when(() => cluster.nodes.every(({ node }) => node.stateFormat >= 2), 'the next format');
  for (const { users, service } of cluster.nodes) {
    const logger = { info: () => undefined };
    const admin = new UserAdmin({ users, logger, hasPeerAuth: () => true });
    const asking = { service, by: {} };
    await clock.until(
      admin.changeRole(asking, 'app', { rules: [{ prefix: 'app/', right: 'read' }] }),
      'a role',
    );
    await clock.until(admin.changeUser(asking, 'alice', { roles: ['app'] }), 'a user');
    const { id, token } = await clock.until(admin.createToken(asking, 'alice'), 'a token');
    const known = (): boolean[] =>
      cluster.nodes.map((one) => one.users.byToken(digestOf(token))?.keys.mayRead('app/k') === true);
    await clock.when(() => known().every(Boolean), 'every node knows the token');
    const startMs = clock.nowMs();
    await clock.until(admin.revokeToken(asking, 'alice', id), 'the token is revoked');
    await clock.when(() => !known().includes(true), 'no node knows the token');
    t.true(clock.nowMs() - startMs < 1000, `${clock.nowMs() - startMs} ms`);
  }
});
