/**
 * Whether a member that has a new address may keep using its disk. The disk may be an old snapshot
 * that lacks votes and entries, so it must never help to outvote a member that has them.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Config, Peer } from '../../../configs/config.js';
import { isJoint } from '../../../membership/change.js';
import {
  electorate,
  isElector,
  memberOf,
  voters,
  type Configuration,
  type NodeId,
} from '../../../membership/configuration.js';
import { quorumValue } from '../../../membership/quorum.js';
import type { MovedMember } from '../../../persistence/directory/start-notes.js';
import type { Seat } from '../../rpc/methods/seat.js';

export type Confirmation =
  | { readonly status: 'confirmed'; readonly movedWith: readonly MovedMember[] }
  | { readonly status: 'unconfirmed'; readonly why: string };

/** The other members, each with its recorded Raft address and the one to ask it at. */
export function locateOthers({ cluster, raft }: Config, { members }: Configuration): readonly MovedMember[] {
  return members
    .filter(({ id }) => id !== raft.nodeID)
    .map((member) => ({ id: member.id, from: member.raft, to: locate(cluster.peers, member) }));
}

function locate(peers: readonly Peer[], { id, raft }: Pick<Peer, 'id' | 'raft'>): string {
  return peers.find((peer) => peer.id === id)?.raft ?? raft;
}

/** @param answers those of the other members, at the addresses of `locateOthers` */
export function confirmMove(config: Config, own: Seat, answers: readonly Seat[]): Confirmation {
  const others = locateOthers(config, own.configuration);
  const seats = answers.filter(({ configuration }) => hasSameMembers(configuration, own.configuration));
  if (isOverseen(own, seats)) return { status: 'confirmed', movedWith: [] };

  const partners = seats.filter(({ movesWith }) => movesWith.includes(locate(config.cluster.peers, own)));
  const together = { status: 'confirmed', movedWith: others } as const;
  // A partner that has stopped waiting reports no log, and has already passed the checks below.
  if (partners.some(({ log }) => log === undefined)) return together;
  const silent = others.find(({ id }) => !answers.some((seat) => seat.id === id));
  if (silent !== undefined) return unconfirmed(`${silent.id} is not responding at ${silent.to}`);
  if (seats.length < others.length) return unconfirmed("the nodes' disks have different member lists");
  if (partners.length < others.length || others.some(({ from, to }) => from === to))
    return unconfirmed('only some members have moved, or their cluster.peers differ');
  if (!holdsCommitted(own.configuration, [own, ...partners]))
    return unconfirmed(
      'the disks are from different points in time, and too many of them are missing committed writes',
    );
  if (config.backups.to !== '')
    return unconfirmed(
      "all members have moved, and if they are copies, they would take over the original cluster's archive",
    );
  return together;
}

function unconfirmed(why: string): Confirmation {
  return { status: 'unconfirmed', why };
}

function hasSameMembers(one: Configuration, other: Configuration): boolean {
  const describe = (configuration: Configuration): unknown => [
    configuration.clusterId,
    configuration.members.map(({ incarnation }) => incarnation),
    electorate(configuration),
  ];
  return isDeepStrictEqual(describe(one), describe(other));
}

/**
 * Whether nothing depends on what this disk remembers: it has no vote, or the only other voter is
 * part of every majority. The other voters must confirm that, since the members may have changed.
 */
function isOverseen({ id: self, configuration }: Seat, seats: readonly Seat[]): boolean {
  const others = voters(configuration).filter((id) => id !== self);
  if (isJoint(configuration) || (isElector(configuration, self) && others.length !== 1)) return false;
  const hasStayed = (id: NodeId): boolean =>
    seats.some((seat) => seat.id === id && memberOf(seat.configuration, id)?.raft === seat.raft);
  return others.every(hasStayed);
}

/** Whether a majority of the disks has every committed entry, as after a real move (§5.4). */
function holdsCommitted(configuration: Configuration, seats: readonly Seat[]): boolean {
  const findLastIndex = (id: NodeId): number => seats.find((seat) => seat.id === id)?.log?.lastIndex ?? 0;
  const held = quorumValue(configuration.outgoing ?? voters(configuration), findLastIndex);
  return seats.every(({ log }) => (log?.commit ?? 0) <= held);
}
