/**
 * Joins a machine with an empty disk by asking one node after the other, as
 * `server/startup/cluster/find-cluster.ts` does.
 */

import type { Configuration, NodeId } from '../../../membership/configuration.js';
import { isDepartedRefusal } from '../../../server/rpc/connection/errors.js';
import type { Identity } from '../../../server/members/address-book.js';
import { CLUSTER_METHODS, readJoinAnswer } from '../../../server/rpc/methods/membership-wire.js';
import type { ControlPlane } from './control-plane.js';
import { CLUSTER_NAME, addressesOf } from './control-plane.js';

export interface JoinerParts {
  readonly self: Identity;
  /** The cluster knows its id: its disk was replaced. */
  readonly returning: boolean;
  readonly control: Pick<ControlPlane, 'callAddress'>;
  readonly peers: readonly NodeId[];
  /** Resolves after a pause, as long as the process lives. */
  readonly pause: () => Promise<void>;
}

const ATTEMPT_TIMEOUT_MS = 1000;

/** Asks until it is a member; undefined if the cluster refuses this node. */
export async function join(parts: JoinerParts): Promise<Configuration | undefined> {
  const { self, returning, control, peers, pause } = parts;
  const params = {
    cluster: CLUSTER_NAME,
    clusterId: null,
    from: self,
    returning,
    probe: false,
    ...addressesOf(self.id),
  };
  for (;;) {
    for (const peer of peers) {
      try {
        const answer = readJoinAnswer(
          await control.callAddress(peer, CLUSTER_METHODS.join, params, ATTEMPT_TIMEOUT_MS),
        );
        if (answer.status === 'member') return answer.configuration;
        if (answer.status === 'departed' || answer.status === 'refused') return undefined;
        // It would wait for an operator to correct the configuration files, which never happens
        // here.
        if (answer.status === 'waiting' && answer.isUnnamed === true) return undefined;
        if (answer.status === 'waiting') break;
      } catch (error) {
        if (isDepartedRefusal(error)) return undefined;
      }
    }
    await pause();
  }
}
