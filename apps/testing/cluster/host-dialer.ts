/** What a simulated node can find out about the machine of a silent peer. */

import type { NodeId } from '../../../membership/configuration.js';
import type { HostDialer } from '../../../server/common/ports.js';
import type { Network } from './network.js';

interface Machines {
  readonly network: Network;
  readonly hosts: ReadonlyMap<NodeId, { readonly isUp: boolean; readonly isSilent: boolean }>;
}

/** A connection looks open until the peer's kernel reports that the process has ended. */
export function looksConnected({ network, hosts }: Machines, self: NodeId, peer: NodeId): boolean {
  const host = hosts.get(peer);
  return host !== undefined && (host.isUp || host.isSilent || network.isCut(peer, self));
}

/**
 * The peer's kernel answers, even if its process is paused or has ended.
 *
 * @param run runs a task in the dialling process
 */
export function createHostDialer(
  { network, hosts }: Machines,
  self: NodeId,
  run: (task: () => void) => void,
): HostDialer {
  return (peer) =>
    Promise.resolve((onAnswer) => {
      let isCancelled = false;
      const answer = (): void => {
        if (!isCancelled) onAnswer();
      };
      network.send(self, peer, () => {
        if (hosts.get(peer)?.isSilent === false) network.send(peer, self, () => run(answer));
      });
      return () => {
        isCancelled = true;
      };
    });
}
