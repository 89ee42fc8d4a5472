/** Checks of the etcd API run on etcd as well, which shows that they expect the right thing. */

import { startProduct, type Cluster, type Product } from '../../scripts/launcher/cluster.js';
import { etcd, quorumkvAsEtcd } from '../../scripts/bench/systems/etcd.js';
import type { Scope } from '../support/shared-fixture.js';
import { run, temporaryFolder } from './programs.js';

export { etcd, quorumkvAsEtcd };

/** What etcd 3.6 and 3.7 have added to the API. Debian has neither, so no test compares these. */
export const AFTER_3_5: ReadonlySet<string> = new Set([
  'etcdserverpb.KV/RangeStream',
  ...['storageVersion', 'dbSizeQuota', 'downgradeInfo'].map((field) => `StatusResponse.${field}`),
  ...['HashKVResponse.hash_revision', 'SnapshotResponse.version'],
]);

/** Three nodes that serve the etcd API at their `http` addresses, until the test ends. */
export async function startThreeNodes(t: Scope, product: Product): Promise<Cluster> {
  const folder = temporaryFolder(t);
  if (product === etcd) await run(folder, ['etcd', '--version']);
  const cluster = await startProduct(product, 3, folder);
  t.teardown(() => cluster.stop());
  return cluster;
}
