import { OLDEST_SERVED_FORMAT } from '../../../../api/served-format.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import { faultOf } from './exchange.js';

const RETRY_MS = 25;

/**
 * Calls `then` once the state has the format in which its leader serves, and never after
 * the workload has stopped. A leader with an older release gets its `olderFormat` from here.
 */
export function upgradeAsOlderRelease(
  cluster: SimulatedCluster,
  isStopped: () => boolean,
  then: () => void,
): void {
  const { node, service, olderFormat: format } = cluster.leader() ?? {};
  if (node !== undefined && node.stateFormat >= (format ?? OLDEST_SERVED_FORMAT)) then();
  else if (!isStopped()) {
    if (format !== undefined) service?.maintain({ op: 'upgrade', format }).catch(faultOf);
    cluster.world.after(RETRY_MS, () => upgradeAsOlderRelease(cluster, isStopped, then));
  }
}
