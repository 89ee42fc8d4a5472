/** Decides when the state of this node is fresh enough for a read. */

import type { Consistency } from '../../../api/types.js';
import { electors, memberOf } from '../../../membership/configuration.js';
import type { Index } from '../../../raft/entry.js';
import { hasOwnVote, type RaftState } from '../../../raft/state.js';
import type { Deadline } from '../../common/deadline.js';
import type { Node } from '../../node/node.js';
import { ServiceError, shuttingDown } from '../../../api/service-error.js';
import type { Leadership } from '../leadership.js';
import { waitForServedFormat } from '../served-format.js';
import type { Freshness } from '../service.js';
import type { ReadIndexes } from './read-indexes.js';

interface FreshReadsParts {
  readonly node: Node;
  readonly leadership: Leadership;
  readonly readIndexes: ReadIndexes;
  readonly leaseIndexes: ReadIndexes;
  readonly lifecycle: { readonly hasCaughtUp: boolean };
}

export class FreshReads {
  readonly #parts: FreshReadsParts;
  /** The commit index that this node knew at startup. Even stale reads never return older state. */
  readonly #knownCommit: Index;
  /** True if, at startup, the node still lacked the data from before it joined the cluster. */
  readonly #startedNew: boolean;
  #hasCaughtUp = false;

  constructor(parts: FreshReadsParts) {
    this.#parts = parts;
    const { state, configuration } = parts.node;
    // A sole voter commits its whole log, and may have acknowledged all of it before a crash.
    const isOnlyVoter = electors(configuration).every((id) => id === state.id);
    this.#knownCommit = isOnlyVoter ? state.log.lastIndex : state.log.commit;
    this.#startedNew = isNew(parts.node);
  }

  /** See `NodeStatusSource.hasClusterState`. */
  get hasClusterState(): boolean {
    const { node, lifecycle } = this.#parts;
    if (lifecycle.hasCaughtUp || this.#hasCaughtUp) return true;
    // A founding voter writes entry 1 itself, so only a later commit proves contact with a leader.
    return !this.#startedNew && this.#knownCommit > 1 && node.appliedIndex >= this.#knownCommit;
  }

  /** See `NodeStatusSource.catchUp`. */
  async catchUp(deadline: Deadline): Promise<Freshness> {
    const { node, readIndexes } = this.#parts;
    const index = await deadline.race(readIndexes.get()).catch(() => undefined);
    if (index === undefined) return 'cut-off';
    if (!(await node.whenApplied(index, deadline.remainingMs()))) return 'behind';
    this.#hasCaughtUp = true;
    return 'current';
  }

  /**
   * Resolves once a watch may start after the revision `seen`. Only the leader knows the current
   * revision, and whether a revision that this node lacks exists. A node that has not caught up
   * since its start would replay values that were erased while it was down.
   */
  async waitForWatch(seen: Index | undefined, deadline: Deadline): Promise<void> {
    const { node, lifecycle } = this.#parts;
    checkReadable(node.state);
    const mayReplay = (lifecycle.hasCaughtUp || this.#hasCaughtUp) && node.hasServedFormat;
    if (mayReplay && seen !== undefined && seen <= node.appliedIndex) return;
    await this.wait('linearizable', deadline);
    this.#hasCaughtUp = true;
  }

  /** Resolves once the state is fresh enough, with an index that it reflects. */
  async wait(consistency: Consistency, deadline: Deadline): Promise<Index> {
    const index = await this.#findIndex(consistency, deadline);
    if (index !== undefined && index <= this.#parts.node.appliedIndex) return index;
    return await this.applied(index, deadline);
  }

  /**
   * Like `wait`, for a read at a revision that the client may have got from another node. If this
   * node lacks the revision, only the leader knows whether it exists.
   */
  waitForRevision(revision: Index, consistency: Consistency, deadline: Deadline): Promise<Index> {
    if (consistency !== 'stale' || revision <= this.#parts.node.appliedIndex)
      return this.wait(consistency, deadline);
    return this.#catchUpWith(revision, deadline);
  }

  async #catchUpWith(revision: Index, deadline: Deadline): Promise<Index> {
    try {
      return await this.wait('linearizable', deadline);
    } catch (cause) {
      const isCutOff = cause instanceof ServiceError && ['no-leader', 'no-quorum'].includes(cause.code);
      if (!isCutOff) throw cause;
      const message = `this node does not have revision ${revision}; try another node`;
      throw new ServiceError('no-quorum', message, { cause });
    }
  }

  /**
   * Resolves with the index that a read starting now must reflect, or with undefined on timeout.
   */
  async index(consistency: Consistency, deadline: Deadline): Promise<Index | undefined> {
    return await this.#findIndex(consistency, deadline);
  }

  #findIndex(consistency: Consistency, deadline: Deadline): Index | Promise<Index | undefined> {
    const { node, readIndexes, leaseIndexes } = this.#parts;
    this.#checkHasState(consistency);
    const postponed = node.noteClient();
    // Wait for the upgrade before asking for the read index. The leader's answer then also covers
    // the time correction that follows the upgrade.
    if (!node.hasServedFormat)
      return waitForServedFormat(this.#parts, deadline).then(() => this.#findIndex(consistency, deadline));
    if (consistency === 'stale') return Math.max(this.#knownCommit, postponed);
    return deadline.race((consistency === 'lease' ? leaseIndexes : readIndexes).get());
  }

  /**
   * Like a stale `wait`, but in any state format, so that old data can be backed up without a
   * leader.
   */
  async waitForOwnState(deadline: Deadline): Promise<Index> {
    this.#checkHasState('stale');
    return await this.applied(Math.max(this.#knownCommit, this.#parts.node.noteClient()), deadline);
  }

  #checkHasState(consistency: Consistency): void {
    checkReadable(this.#parts.node.state);
    // Until a new node has caught up once, it could report existing keys as missing.
    if (consistency === 'stale' && this.#startedNew && !this.hasClusterState)
      throw new ServiceError(
        'no-quorum',
        'this node is new and is still copying its state from the leader; try another node',
      );
  }

  /** Resolves with `index` once it is applied here. */
  applied(index: Index | undefined, deadline: Deadline): Promise<Index> {
    return waitForIndex(this.#parts, index, deadline);
  }
}

async function waitForIndex(
  { node, leadership }: FreshReadsParts,
  index: Index | undefined,
  deadline: Deadline,
): Promise<Index> {
  if (index !== undefined && index <= node.appliedIndex) return index;
  const isApplied = index !== undefined && (await node.whenApplied(index, deadline.remainingMs()));
  if (node.isStopped) throw shuttingDown();
  checkReadable(node.state);
  if (isApplied) return index;
  throw new ServiceError(
    'no-quorum',
    leadership.explainUnreachable() ?? 'timed out while this node was catching up with the leader',
  );
}

/**
 * Whether this node has yet to learn that the entry that added it, with its current disk, is
 * committed. That entry was written after the disk was created. So from that entry on, the state
 * has every write that was acknowledged before this disk existed.
 */
function isNew({ state, configuration }: Node): boolean {
  const { log, configurations, options } = state;
  if (log.commit === 0) return !hasOwnVote(configuration, options);
  const committed = configurations.findLast(({ index }) => index <= log.commit)?.configuration;
  return committed === undefined || memberOf(committed, options.id)?.incarnation !== options.incarnation;
}

type GapState = Pick<RaftState, 'log' | 'pendingSnapshot'>;

/** Why this node's state can't be read, if so. A lost state must not pass for an empty one. */
export function unreadableReason(state: GapState): string | undefined {
  if (state.pendingSnapshot !== undefined) return 'this node is restoring its state from a snapshot';
  return state.log.lacksState
    ? 'this node has lost its state and is copying it from the leader; if all members have lost their state, restore a backup'
    : undefined;
}

/** @throws ServiceError */
export function checkReadable(state: GapState): void {
  const gap = unreadableReason(state);
  if (gap !== undefined) throw new ServiceError('no-quorum', `${gap}; try another node`);
}
