/**
 * A node of a toy cluster: a real core, a toy disk, and a state machine that records its entries.
 */

import type { NodeId } from '../../membership/configuration.js';
import { configuration, decodeConfiguration, isDeparted, memberOf } from '../../membership/configuration.js';
import { invariant } from '../../raft/invariant.js';
import type { ConfigurationAt, Entry, HardState, Index, Position, Snapshot, Term } from '../../raft/entry.js';
import { ORIGIN, entryBytes } from '../../raft/entry.js';
import type { ObservedNode } from '../../apps/testing/invariants/raft-invariants.js';
import type { Message } from '../../raft/messages.js';
import type { Raft } from '../../raft/raft.js';
import type { Append, Fetch } from '../../raft/ready.js';
import type { RaftOptions } from '../../raft/state.js';

export interface Read {
  readonly node: NodeId;
  /** The highest index that was committed anywhere when the read was requested. */
  readonly floor: Index;
  state: 'asked' | 'confirmed' | 'answered' | 'failed' | 'lost';
  index: Index;
}

export interface ToyDisk {
  /** The initial base of every log: no entries, and the first members. */
  readonly first: Snapshot;
  hardState: HardState;
  /** The log starts after it. */
  base: Snapshot;
  /** The entries after the base. */
  entries: Entry[];
  /** The newest one. */
  snapshot: ToySnapshot | undefined;
  /** The log once reached this position, and has lost its end. */
  lostEnd: Position | undefined;
}

/** The state machine is what was applied, in order. */
export interface ToySnapshot extends Snapshot {
  readonly applied: readonly Entry[];
}

export function entryOf({ base, entries }: ToyDisk, index: Index): Entry | undefined {
  return index <= base.index ? undefined : entries[index - base.index - 1];
}

export function lastOf({ base, entries }: ToyDisk): Index {
  return base.index + entries.length;
}

/** A disk that nothing was ever written to. */
export function emptyDisk(first: Snapshot): ToyDisk {
  const hardState = { term: 0, vote: undefined, commit: 0 };
  return { first, hardState, base: first, entries: [], snapshot: undefined, lostEnd: undefined };
}

/** The configurations in a log of `entries` after `base`. */
export function configurationsOf(base: Snapshot, entries: readonly Entry[]): ConfigurationAt[] {
  const known = [{ index: base.configurationIndex, configuration: base.configuration }];
  for (const { type, index, data } of entries)
    if (type === 'configuration') known.push({ index, configuration: decodeConfiguration(data) });
  return known;
}

export interface Node {
  readonly id: NodeId;
  /** The incarnation of its disk; a wiped one has another. */
  incarnation: string;
  raft: Raft;
  up: boolean;
  disk: ToyDisk;
  /** Passed to the disk, not yet durable. */
  pendingAppend: Append | undefined;
  /** Appends and fetches only complete on demand. */
  diskHeld: boolean;
  fetches: Fetch[];
  /** Its snapshot transfers, by receiver. */
  transfers: Map<NodeId, { readonly term: Term; readonly snapshot: ToySnapshot }>;
  /** The state machine: what was applied, in order, from index 1 on. */
  applied: Entry[];
  /** Proposals of this node that wait for their commit: index and term. */
  waiting: Map<Index, Term>;
  refusals: string[];
  /** Replaces the random number for the next election timeouts. */
  fixedRandom: number | undefined;
}

export interface Setup {
  readonly ids?: readonly NodeId[];
  readonly learners?: readonly NodeId[];
  /** Nodes that run, but are not members at first. */
  readonly spares?: readonly NodeId[];
  readonly raft?: Partial<RaftOptions>;
  readonly seed?: number;
  /** The terms of the entries that each node starts with. */
  readonly logs?: Readonly<Record<NodeId, readonly Term[]>>;
  /** The term each node starts in; by default that of its last entry. */
  readonly terms?: Readonly<Record<NodeId, Term>>;
  readonly commits?: Readonly<Record<NodeId, Index>>;
}

export function observed({ raft, disk, incarnation }: Node): ObservedNode {
  const { term, vote } = disk.hardState;
  const base = Math.max(disk.base.index, disk.snapshot?.index ?? 0);
  const termAt = (index: Index): Term | undefined => entryOf(disk, index)?.term;
  const lostEnd = raft.state.lostEnd?.index ?? 0;
  return { state: raft.state, incarnation, disk: { term, vote, base, lostEnd, termAt } };
}

/**
 * Removes the last `count` entries. The watermark shows the loss, until the disk has as many again.
 */
export function loseEntries(disk: ToyDisk, count: number): void {
  const { term = disk.base.term, index = disk.base.index } = disk.entries.at(-1) ?? {};
  const end = { index, term };
  const { lostEnd } = disk;
  const isStillLost =
    lostEnd !== undefined && (lostEnd.term > term || (lostEnd.term === term && lostEnd.index > index));
  disk.lostEnd = isStillLost ? lostEnd : count > 0 && disk.entries.length > 0 ? end : undefined;
  disk.entries = disk.entries.slice(0, Math.max(0, disk.entries.length - count));
  const last = lastOf(disk);
  disk.hardState = { ...disk.hardState, commit: Math.min(disk.hardState.commit, last) };
}

/** Recovers from the disk, as a start does. */
export function recover({ disk, applied }: Pick<Node, 'disk' | 'applied'>): void {
  // If the crash lost more of the state than the log contains, it is rebuilt from the snapshot.
  if (applied.length < disk.base.index) applied.splice(0, Infinity, ...(disk.snapshot?.applied ?? []));
  // The crash came after a snapshot was restored, but before the log was reset: drop the log.
  if (applied.length > lastOf(disk) || entryOf(disk, applied.length)?.term !== applied.at(-1)?.term) {
    const { index, term } = applied.at(-1) ?? ORIGIN;
    if (index > disk.base.index) {
      const [latest] = configurationsOf(disk.first, applied).slice(-1);
      invariant(latest !== undefined, 'the members are known');
      const { configuration, index: configurationIndex } = latest;
      Object.assign(disk, { base: { index, term, configuration, configurationIndex }, entries: [] });
      // As in `matchLogToState`: the snapshot was durable before the term in which it was received.
      if (disk.hardState.term < term) disk.hardState = { term, vote: undefined, commit: index };
    }
  }
}

/** What a message promises must be on the sender's disk when it is sent. */
export function checkPromise({ disk, raft }: Node, message: Message): void {
  const { term, vote } = disk.hardState;
  const why = `${message.type} of ${message.from} in term ${message.term} was sent before it was durable`;
  if (message.type === 'requestVoteResponse' && message.granted)
    invariant(term > message.term || (term === message.term && vote === message.to), why);
  if (message.type === 'requestVote')
    invariant(term > message.term || (term === message.term && vote === message.from), why);
  if (message.type !== 'appendEntriesResponse' || !message.success || message.term !== raft.state.term)
    return;
  invariant(term === message.term, why);
  // A snapshot covers it, whose state is durable.
  if (message.index <= Math.max(disk.base.index, raft.state.log.base.index)) return;
  const held = entryOf(disk, message.index)?.term ?? 0;
  invariant(message.index <= lastOf(disk) && held === raft.state.log.termAt(message.index), why);
}

/** The append reaches the disk. */
export function writeToDisk({ disk }: Node, append: Append): void {
  if (append.newBase !== undefined) Object.assign(disk, { base: append.newBase, entries: [] });
  const first = append.entries[0]?.index;
  if (first !== undefined) {
    invariant(first <= lastOf(disk) + 1, `the append at ${first} leaves a gap on disk`);
    disk.entries = [...disk.entries.slice(0, first - disk.base.index - 1), ...append.entries];
  }
  if (append.hardState !== undefined) {
    invariant(append.hardState.term >= disk.hardState.term, 'the term on disk goes back');
    disk.hardState = append.hardState;
  }
}

/** Completes the pending fetches. */
export function completeFetches(node: Node): void {
  for (const fetch of node.fetches.splice(0)) {
    invariant(fetch.through <= lastOf(node.disk), `node ${node.id} fetches what its disk lacks`);
    const { base } = node.disk;
    const entries: Entry[] = [];
    let size = 0;
    // Entries that were compacted meanwhile are not returned.
    const start = fetch.from <= base.index ? Infinity : fetch.from - base.index - 1;
    for (const entry of node.disk.entries.slice(start, fetch.through - base.index)) {
      size += entryBytes(entry);
      if (size > fetch.bytesMax && entries.length > 0) break;
      entries.push(entry);
    }
    node.raft.fetched(fetch, entries);
  }
}

/** The initial snapshot of a cluster. */
export function initialSnapshot(ids: readonly NodeId[], learners: readonly NodeId[]): Snapshot {
  const members = ids.map((id) => {
    const addresses = { raft: `${id}:1`, rpc: `${id}:2`, http: `${id}:3` };
    return { id, incarnation: `${id}-1`, ...addresses, voter: !learners.includes(id) };
  });
  return { ...ORIGIN, configuration: configuration('test', members), configurationIndex: 0 };
}

/**
 * As the transport checks (`server/rpc/methods/identity.ts`): each end has the incarnation that the
 * other one knows, and neither has left.
 */
export function isDeliverable(from: Node | undefined, to: Node): boolean {
  return from === undefined || (knows(from, to) && knows(to, from));
}

function knows({ raft }: Node, { id, incarnation }: Node): boolean {
  if (isDeparted(raft.committedConfiguration, id, incarnation)) return false;
  return (memberOf(raft.configuration, id)?.incarnation ?? incarnation) === incarnation;
}

/** Replaces the disk with an empty one of a new incarnation. */
export function replaceDisk(node: Node): void {
  const [name, count] = node.incarnation.split('-');
  node.incarnation = `${name ?? ''}-${Number(count) + 1}`;
  node.disk = emptyDisk(node.disk.first);
  node.applied = [];
}
