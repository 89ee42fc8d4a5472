/** The addresses, versions and features that members reported in `raft.hello`, in memory only. */

import type { Peer } from '../../configs/config.js';
import type { Addresses } from '../../membership/change.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { memberOf, type Configuration, type NodeId } from '../../membership/configuration.js';
import type { MovedMember } from '../../persistence/directory/start-notes.js';
import type { Index } from '../../raft/entry.js';

/** The oldest release whose nodes may share a cluster with this one. */
const OLDEST_PEER_VERSION = '0.18.0';

/** The node learns from the `term` in an outcome of `kv.propose` that the entry is committed. */
export const COMMIT_FEATURE = 'commit-in-outcome';

/** What a node reports in `raft.hello`. */
export const FEATURES: readonly string[] = [COMMIT_FEATURE, `state-${STATE_FORMAT}`];

/** The features of a traced node. Raft's specification has no step for `learnCommit`. */
export const SPECIFIED_FEATURES = FEATURES.filter((feature) => feature !== COMMIT_FEATURE);

/** A node and its disk; see `Member.incarnation`. */
export interface Identity {
  readonly id: NodeId;
  readonly incarnation: string;
}

/** What a node reports about itself in `raft.hello`. */
export interface Introduction {
  /** Where others reach this node. */
  readonly addresses: Addresses;
  /** The version of quorumkv. */
  readonly version: string;
  /** See `FEATURES`. */
  readonly features: readonly string[];
  /** The address of its etcd API, if it has one. */
  readonly etcd?: string | undefined;
  /** The index of its latest configuration, unless the node has moved away from its entry there. */
  readonly recordedAt?: Index | undefined;
}

/**
 * The newest format of the state (`state-machine/kv/state-format.ts`) that these features stand
 * for. It may be newer than this release's, since a leader also reports the formats of upgraded
 * members.
 */
export function formatKnownBy({ features }: Pick<Introduction, 'features'>): number {
  const formats = features.map((feature) => Number(/^state-(\d{1,4})$/.exec(feature)?.[1] ?? 0));
  return formats.reduce((newest, format) => Math.max(newest, format), FIRST_FORMAT.base);
}

/** Why a node's release can't share a cluster whose state has this format; undefined if it can. */
export function explainOldRelease(
  id: NodeId,
  introduction: Pick<Introduction, 'features' | 'version'> | undefined,
  stateFormat: number = FIRST_FORMAT.base,
): string | undefined {
  const release = `${id} runs a release (${introduction?.version ?? 'unknown'})`;
  if (
    introduction === undefined ||
    introduction.version.localeCompare(OLDEST_PEER_VERSION, 'en', { numeric: true }) < 0
  )
    return `${release} that is too old for this cluster: upgrade every node to ${OLDEST_PEER_VERSION} first, or stop all nodes and upgrade them together`;
  return formatKnownBy(introduction) < stateFormat
    ? `${release} that does not support state format ${stateFormat}, which this cluster uses: start it with a later release`
    : undefined;
}

/** The members that the configuration still has at their old addresses. */
export function listPendingMoves(
  configuration: Configuration | undefined,
  moved: readonly MovedMember[] = [],
): readonly MovedMember[] {
  return moved.filter(
    ({ id, from }) => configuration !== undefined && memberOf(configuration, id)?.raft === from,
  );
}

export class AddressBook {
  /** The latest configuration, if there is one. */
  readonly #configuration: () => Configuration | undefined;
  readonly #peers: readonly Peer[];
  readonly #movedWith: readonly MovedMember[];
  readonly #introductions = new Map<NodeId, Introduction & { readonly incarnation: string }>();
  readonly #unreachable = new Set<NodeId>();
  /**
   * The RPC address of the last node that called before this one knew any members: the node that is
   * about to add it to its cluster.
   */
  caller: string | undefined;

  constructor(
    known: () => Configuration | undefined,
    peers: readonly Peer[],
    movedWith: readonly MovedMember[] = [],
  ) {
    this.#configuration = known;
    this.#peers = peers;
    this.#movedWith = movedWith;
  }

  get pendingMoves(): readonly MovedMember[] {
    return listPendingMoves(this.#configuration(), this.#movedWith);
  }

  /** Records the introduction of a node; only members are remembered. */
  remember({ id, incarnation }: Identity, introduction: Introduction): void {
    const configuration = this.#configuration();
    if (configuration === undefined) this.caller = introduction.addresses.rpc;
    if (configuration === undefined || memberOf(configuration, id)?.incarnation !== incarnation) return;
    // Removes nodes that have left, so that there are never more than members.
    for (const other of this.#introductions.keys())
      if (memberOf(configuration, other) === undefined) this.#introductions.delete(other);
    this.#introductions.set(id, { incarnation, ...introduction });
  }

  /** What a member has reported about itself. */
  introductionOf(id: NodeId): Introduction | undefined {
    const configuration = this.#configuration();
    const member = configuration && memberOf(configuration, id);
    const introduction = this.#introductions.get(id);
    return introduction?.incarnation === member?.incarnation ? introduction : undefined;
  }

  /** The newest format of the state that a member supports; undefined before its handshake. */
  formatOf(id: NodeId): number | undefined {
    const introduction = this.introductionOf(id);
    return introduction && formatKnownBy(introduction);
  }

  /** Records whether a member has answered a call. */
  recordCall(id: NodeId, answered: boolean): void {
    if (answered) this.#unreachable.delete(id);
    else this.#unreachable.add(id);
  }

  /** The members among `ids` that did not answer the last call. */
  unreachableOf(ids: readonly NodeId[]): readonly NodeId[] {
    return ids.filter((id) => this.#unreachable.has(id));
  }

  /**
   * The possible addresses of a member, best first: the one in the configuration, the one that it
   * has reported, and the one in this node's file. If all nodes have moved at once, only the files
   * are correct until the configuration is updated, and an original may run at the old address.
   */
  addressesOf(id: NodeId): readonly Addresses[] {
    const configuration = this.#configuration();
    const hasMoved = this.pendingMoves.some((member) => member.id === id);
    const candidates = [
      hasMoved ? undefined : configuration && memberOf(configuration, id),
      this.introductionOf(id)?.addresses,
      this.#peers.find((peer) => peer.id === id),
    ];
    return candidates.filter((addresses) => addresses !== undefined);
  }
}
