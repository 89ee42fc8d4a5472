/** etcd passes the checks that `npm test` runs on a node, so they expect the right thing. */

import test from 'ava';
import { startProduct } from '../../scripts/launcher/cluster.js';
import { shared } from '../support/shared-fixture.js';
import { CHECKS, Gateway } from '../server/etcd/conformance/checks.js';
import { etcd } from '../real/etcd-products.js';
import { temporaryFolder } from '../real/programs.js';

const started = shared(async (t) => {
  const cluster = await startProduct(etcd, 1, temporaryFolder(t));
  t.teardown(() => cluster.stop());
  return new Gateway(cluster.nodes[0]!.http);
});

for (const [title, check] of Object.entries(CHECKS))
  test.serial(`in etcd, ${title}`, async (t) => check(t, await started()));
