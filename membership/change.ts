/**
 * The legal changes of a configuration (§6, thesis §4.3): one at a time. Changes of the voters go
 * through a joint configuration, which needs majorities of both sets.
 */

import type { Configuration, Member, NodeId } from './configuration.js';
import {
  DEPARTED_MAX,
  configuration,
  isDeparted,
  awaitsReplacement,
  memberOf,
  voters,
} from './configuration.js';

export type Addresses = Pick<Member, 'raft' | 'rpc' | 'http'>;

/**
 * - `add`: adds a learner; with `promote`, it becomes a voter once it has caught up.
 * - `promote`: makes a learner a voter.
 * - `remove`: removes a member, a voter through a joint configuration. With `replaced`, another
 *   disk will join under its id. Removing an id that awaits such a disk cancels the replacement.
 * - `readdress`: changes the addresses of a member.
 */
export type MembershipChange =
  | { readonly type: 'add'; readonly member: Omit<Member, 'voter' | 'leaving' | 'replaced'> }
  | { readonly type: 'promote'; readonly id: NodeId }
  | { readonly type: 'remove'; readonly id: NodeId; readonly replaced?: true }
  | { readonly type: 'readdress'; readonly id: NodeId; readonly addresses: Addresses };

/**
 * `under-way`: another change is in progress. `exists`: the id belongs to another disk. `departed`:
 * this disk was a member before, and can't return. `unknown`: there is no such member.
 * `last-voter`: no voter would be left. `nothing`: the configuration is already as requested.
 */
export type ChangeError = 'under-way' | 'exists' | 'departed' | 'unknown' | 'last-voter' | 'nothing';

export type NextConfiguration = { readonly configuration: Configuration } | { readonly fault: ChangeError };

/** The configuration to append for `change`, joint if the voters change; or why there is none. */
export function configurationAfter(from: Configuration, change: MembershipChange): NextConfiguration {
  if (isJoint(from)) return { fault: 'under-way' };
  switch (change.type) {
    case 'add':
      return withLearner(from, change.member);
    case 'promote': {
      const member = memberOf(from, change.id);
      if (member === undefined) return { fault: 'unknown' };
      if (member.voter) return { fault: 'nothing' };
      const { promote, ...rest } = member;
      return { configuration: enterJoint(from, { ...rest, voter: true }) };
    }
    case 'remove': {
      const member = memberOf(from, change.id);
      if (member === undefined) {
        return awaitsReplacement(from, change.id)
          ? { configuration: cancelReplacement(from, change.id) }
          : { fault: 'unknown' };
      }
      const leaver = { ...member, ...(change.replaced === true && { replaced: true as const }) };
      if (!member.voter) return { configuration: withoutMembers(from, [leaver]) };
      if (voters(from).length === 1) return { fault: 'last-voter' };
      return { configuration: enterJoint(from, { ...leaver, voter: false, leaving: true }) };
    }
    case 'readdress': {
      const member = memberOf(from, change.id);
      if (member === undefined) return { fault: 'unknown' };
      const { raft, rpc, http } = change.addresses;
      if (member.raft === raft && member.rpc === rpc && member.http === http) return { fault: 'nothing' };
      return { configuration: withMember(from, { ...member, raft, rpc, http }) };
    }
  }
}

function withLearner(
  from: Configuration,
  member: Omit<Member, 'voter' | 'leaving' | 'replaced'>,
): NextConfiguration {
  if (isDeparted(from, member.id, member.incarnation)) return { fault: 'departed' };
  const known = memberOf(from, member.id);
  if (known === undefined) return { configuration: withMember(from, { ...member, voter: false }) };
  return { fault: known.incarnation === member.incarnation ? 'nothing' : 'exists' };
}

/** Whether decisions need majorities of two sets. */
export function isJoint(config: Configuration): boolean {
  return config.outgoing !== undefined;
}

/** The configuration that follows a joint one once that is committed. */
export function leaveJoint(from: Configuration): Configuration {
  const { outgoing, ...simple } = from;
  return withoutMembers(
    simple,
    simple.members.filter((member) => member.leaving === true),
  );
}

function enterJoint(from: Configuration, member: Member): Configuration {
  return { ...withMember(from, member), outgoing: voters(from) };
}

function withMember(from: Configuration, member: Member): Configuration {
  const others = from.members.filter(({ id }) => id !== member.id);
  return { ...from, ...configuration(from.clusterId, [...others, member]) };
}

/** Cancels a pending replacement: no other disk will join under this id. */
function cancelReplacement(from: Configuration, id: NodeId): Configuration {
  const departed = from.departed?.map(({ replaced, ...former }) => ({
    ...former,
    ...(replaced === true && former.id !== id && { replaced }),
  }));
  return { ...from, ...(departed !== undefined && { departed }) };
}

function withoutMembers(from: Configuration, removed: readonly Member[]): Configuration {
  if (removed.length === 0) return from;
  const left = removed.map(({ id, incarnation, replaced }) => ({
    id,
    incarnation,
    ...(replaced && { replaced }),
  }));
  const departed = [...(from.departed ?? []), ...left];
  return {
    ...from,
    members: from.members.filter(({ id }) => !removed.some((member) => member.id === id)),
    departed: departed.slice(-DEPARTED_MAX),
  };
}
