/** The cluster's voters and learners with their addresses. Configurations are log entries (§6). */

/** The stable name of a node, whose addresses may change. */
export type NodeId = string & { readonly _unit?: 'node-id' };

export interface Member {
  readonly id: NodeId;
  /**
   * A random id of the data directory. A wiped or replaced disk gets a new one, and does not
   * inherit the votes and acknowledgements of the old disk.
   */
  readonly incarnation: string;
  /** `host:port` for Raft messages. */
  readonly raft: string;
  /** `host:port` of the control plane. */
  readonly rpc: string;
  /** `host:port` for clients. */
  readonly http: string;
  /** False: a learner, which receives the log without a vote. */
  readonly voter: boolean;
  /** A learner that becomes a voter once it has caught up (thesis §4.2.1). */
  readonly promote?: true;
  /** To be removed when the joint configuration is left. */
  readonly leaving?: true;
  /** The member is being removed so that another disk can join under its id. */
  readonly replaced?: true;
}

/** A disk that was a member before, and whose messages are ignored. */
export interface DepartedMember {
  readonly id: NodeId;
  readonly incarnation: string;
  /** Another disk may join under its id without being added. */
  readonly replaced?: true;
}

/** The number of most recent former members that are remembered. */
export const DEPARTED_MAX = 64;

export interface Configuration {
  /** The id is created with the cluster. Calls that carry a different cluster id are refused. */
  readonly clusterId: string;
  /** Invariant: ids are unique, sorted. */
  readonly members: readonly Member[];
  /**
   * The voters of the old configuration while this one is joint (§6): every decision also needs a
   * majority of these. All of them are members.
   */
  readonly outgoing?: readonly NodeId[];
  /** Former members, oldest first. */
  readonly departed?: readonly DepartedMember[];
}

export function configuration(clusterId: string, members: readonly Member[]): Configuration {
  const sorted = [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
  for (let i = 1; i < sorted.length; i += 1) {
    const id = sorted[i]?.id;
    if (id !== undefined && id === sorted[i - 1]?.id) throw new Error(`member ${id} is listed twice`);
  }
  return { clusterId, members: sorted };
}

export function voters(config: Configuration): readonly NodeId[] {
  return electorate(config)[0];
}

/** The groups that must each have a majority: one, or two in a joint configuration (§6). */
export type Electorate = readonly [voters: readonly NodeId[], ...outgoing: (readonly NodeId[])[]];

/** A leader needs the electorate for every message, and a configuration never changes. */
const electorates = new WeakMap<Configuration, Electorate>();

export function electorate(config: Configuration): Electorate {
  let groups = electorates.get(config);
  if (groups === undefined) {
    groups = listGroups(config);
    electorates.set(config, groups);
  }
  return groups;
}

function listGroups(config: Configuration): Electorate {
  const ids = config.members.filter((member) => member.voter).map((member) => member.id);
  return config.outgoing === undefined ? [ids] : [ids, config.outgoing];
}

/** Whether the node votes in either group. */
export function isElector(config: Configuration, id: NodeId): boolean {
  return memberOf(config, id)?.voter === true || config.outgoing?.includes(id) === true;
}

/** All nodes that vote, without duplicates. */
export function electors(config: Configuration): readonly NodeId[] {
  return config.members.filter(({ id }) => isElector(config, id)).map(({ id }) => id);
}

export function isDeparted(config: Configuration, id: NodeId, incarnation: string): boolean {
  return config.departed?.some((former) => former.id === id && former.incarnation === incarnation) === true;
}

/** Whether the last member with this id has left. */
export function hasLeft(config: Configuration, id: NodeId): boolean {
  return memberOf(config, id) === undefined && config.departed?.some((former) => former.id === id) === true;
}

/** Whether this id awaits a new disk, because its last one was removed for replacement. */
export function awaitsReplacement(config: Configuration, id: NodeId): boolean {
  return (
    memberOf(config, id) === undefined &&
    config.departed?.findLast((former) => former.id === id)?.replaced === true
  );
}

/** Why a disk left: its node was removed, or another disk replaces it under the same id. */
export type Departure = 'removed' | 'replaced';

/** Tells why the former disk of node `id` left the cluster. */
export function classifyDeparture(config: Configuration, id: NodeId): Departure {
  return memberOf(config, id) !== undefined || awaitsReplacement(config, id) ? 'replaced' : 'removed';
}

/** Whether this node is the only member that the cluster has ever had. */
export function isClusterOfOne({ members, departed = [] }: Configuration, id: NodeId): boolean {
  return members.every((member) => member.id === id) && departed.length === 0;
}

export function memberOf(config: Configuration, id: NodeId): Member | undefined {
  return config.members.find((member) => member.id === id);
}

/** A configuration as the payload of a log entry. */
export function encodeConfiguration(config: Configuration): Buffer {
  return Buffer.from(JSON.stringify(config));
}

/** Throws for invalid bytes. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const parsed: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'));
  if (!isRecord(parsed) || typeof parsed['clusterId'] !== 'string' || !Array.isArray(parsed['members'])) {
    throw new Error('a configuration entry has no clusterId or members');
  }
  const { outgoing, departed } = parsed;
  return {
    ...configuration(parsed['clusterId'], parsed['members'].map(memberFrom)),
    ...(outgoing !== undefined && {
      outgoing: listOf(outgoing, 'outgoing').map((id) => textOf(id, 'outgoing')),
    }),
    ...(departed !== undefined && { departed: listOf(departed, 'departed').map(departedFrom) }),
  };
}

function listOf(value: unknown, name: string): readonly unknown[] {
  if (!Array.isArray(value)) throw new Error(`a configuration's ${name} is not a list`);
  return value;
}

function textOf(value: unknown, name: string): string {
  if (typeof value !== 'string' || value === '') throw new Error(`a member has no ${name}`);
  return value;
}

function departedFrom(value: unknown): DepartedMember {
  if (!isRecord(value)) throw new Error('a departed member of a configuration is not an object');
  return {
    id: textOf(value['id'], 'id'),
    incarnation: textOf(value['incarnation'], 'incarnation'),
    ...(value['replaced'] === true && { replaced: true }),
  };
}

function memberFrom(value: unknown): Member {
  if (!isRecord(value)) throw new Error('a member of a configuration is not an object');
  const text = (name: string): string => textOf(value[name], name);
  return {
    id: text('id'),
    incarnation: text('incarnation'),
    raft: text('raft'),
    rpc: text('rpc'),
    http: text('http'),
    voter: value['voter'] === true,
    ...(value['promote'] === true && { promote: true }),
    ...(value['leaving'] === true && { leaving: true }),
    ...(value['replaced'] === true && { replaced: true }),
  };
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}
