import type { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { faultOf } from './exchange.js';

const RETRY_MS = 25;

/**
 * Brings the state to the format of an older release, as that release would, unless it is beyond
 * that. Calls `then` once it is, and never after the workload has stopped.
 */
export function upgradeAsOlderRelease(
  cluster: SimulatedCluster,
  format: number,
  isStopped: () => boolean,
  then: () => void,
): void {
  const service = cluster.leader()?.service;
  if (service !== undefined && (cluster.leader()?.node?.stateFormat ?? 0) >= format) then();
  else if (!isStopped()) {
    if (cluster.hostList.some(({ knownFormat }) => knownFormat === format))
      service?.maintain({ op: 'upgrade', format }).catch(faultOf);
    cluster.world.after(RETRY_MS, () => upgradeAsOlderRelease(cluster, format, isStopped, then));
  }
}
