/** Membership as a simulated machine sees it. */

import type { Configuration, NodeId } from '../../../membership/configuration.js';
import type { Roster } from '../../../server/rpc/methods/identity.js';
import type { Identity } from '../../../server/members/address-book.js';
import { checkSender } from '../../../server/rpc/methods/identity.js';
import { CLUSTER_ID, CLUSTER_NAME } from './control-plane.js';

/**
 * A request is accepted unless its sender is known to have left; a response only from the
 * incarnation that was asked.
 */
export function isAccepted(from: Identity, isReply: boolean, roster: Roster): boolean {
  if (isReply) return roster.peerIncarnation(from.id) === from.incarnation;
  try {
    checkSender({ cluster: CLUSTER_NAME, clusterId: CLUSTER_ID, from }, roster);
    return true;
  } catch {
    return false;
  }
}

export function describeMembers({ members, outgoing }: Configuration): string {
  const names = members.map(
    ({ id, voter, leaving }) => `${id}${voter ? '' : ' (learner)'}${leaving === true ? ' (leaving)' : ''}`,
  );
  return `${names.join(', ')}${outgoing === undefined ? '' : `, outgoing ${outgoing.join(', ')}`}`;
}

/** The incarnation of a machine's first disk. */
export function incarnationOf(id: NodeId): string {
  return `disk-of-${id}`;
}
