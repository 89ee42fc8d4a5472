/**
 * Explains the wait of a moved node whose settings have outdated addresses for the other members.
 *
 * The node must not rejoin at the addresses that its disk records. The first node of a copied
 * cluster sees exactly the same while its original is down: nobody answers where its settings say,
 * and a cluster with its id runs where its disk says. Only the operator can tell the two apart.
 */

import { voters, type Member } from '../../../membership/configuration.js';
import type { DiskPorts, DiskSurvey } from './disk-survey.js';

export interface UnlistedMembers {
  readonly advice: string;
  /** These members can elect a leader, so `cluster.acceptCopy` would be a needless risk. */
  readonly isMajority: boolean;
}

/** Resolves with undefined unless members run at addresses that the settings lack. */
export async function findUnlistedMembers(
  {
    config,
    configuration,
    askForSeat,
    findLeader,
  }: Pick<DiskPorts, 'config' | 'configuration' | 'askForSeat' | 'findLeader'>,
  { addresses, evidence: { move } }: DiskSurvey,
): Promise<UnlistedMembers | undefined> {
  if (configuration === undefined || move === undefined || move.isPod) return undefined;
  const keepIfRunning = async (member: Member): Promise<Member[]> => {
    const seat = await askForSeat(member.raft).catch(() => undefined);
    return seat?.id === member.id && seat.configuration.clusterId === configuration.clusterId ? [member] : [];
  };
  const unlisted = configuration.members.filter(
    ({ id, rpc }) => id !== config.raft.nodeID && !addresses.includes(rpc),
  );
  const running = (await Promise.all(unlisted.map(keepIfRunning))).flat();
  if (running.length === 0) return undefined;
  // The settings may lead to the cluster in another way, such as through DNS.
  const [search] = await Promise.allSettled([findLeader(addresses)]);
  if (search.status === 'fulfilled') return undefined;
  const list = running.map(({ id, http, rpc, raft }) => `${id} (http ${http}, rpc ${rpc}, raft ${raft})`);
  return {
    advice: `members of this node's cluster are running at addresses that its settings don't list: ${list.join(', ')}. If this node has moved, update the list in nodes, cluster.peers or cluster.join, and restart it. If it is a copy for a separate cluster, don't list them: use --force-new-cluster on one copy, and --rejoin on the others`,
    isMajority: 2 * running.filter(({ voter }) => voter).length > voters(configuration).length,
  };
}
