/** Tracks the leader, and makes requests wait while there is none. */

import { memberOf, type NodeId } from '../../membership/configuration.js';
import type { Deadline } from '../common/deadline.js';
import type { Node } from '../node/node.js';
import type { RaftStatus } from '../node/raft-status.js';
import { ServiceError, shuttingDown } from '../../api/service-error.js';

export interface LeadershipOptions {
  /** How long a request waits for an election before it fails with `no-leader`. */
  readonly leaderWaitMs: number;
  /**
   * After a node has answered "not the leader", how long to wait for a new leader before asking the
   * same node again.
   */
  readonly retryMs: number;
  /** Whether a running member can't be reached at its RPC address. */
  readonly isUnreachable?: (id: NodeId) => boolean;
}

export class Leadership {
  readonly #node: Node;
  readonly #options: LeadershipOptions;
  constructor(node: Node, options: LeadershipOptions) {
    this.#node = node;
    this.#options = options;
  }

  /** Undefined without a leader, or when this node has stopped or left the cluster. */
  get known(): NodeId | undefined {
    return this.#node.isAbandoned ? undefined : this.#node.raftStatus.leader;
  }

  /**
   * Rejects with `no-leader` if there is none in time, and with `shutting-down` if this node has
   * stopped or left the cluster.
   */
  async leader(deadline: Deadline): Promise<NodeId> {
    const limitMs = Math.min(this.#options.leaderWaitMs, deadline.remainingMs());
    if (this.#node.raftStatus.leader === undefined)
      await this.#node.whenRaftStatus((raftStatus) => raftStatus.leader !== undefined, limitMs);
    if (this.#node.isAbandoned) throw shuttingDown();
    const { leader } = this.#node.raftStatus;
    if (leader !== undefined) return leader;
    throw noLeader('no leader was elected in time; a majority of the voters may be down or unreachable');
  }

  /** On a follower: whether its leader has been silent for the shortest election timeout. */
  get isLeaderOverdue(): boolean {
    const { now, leaderTick = -Infinity, options } = this.#node.state;
    return now - leaderTick > options.electionTicks[0];
  }

  /** Why this node can't forward requests to the leader that it follows; undefined if it can. */
  explainUnreachable(): string | undefined {
    const leader = this.known;
    if (leader === undefined || this.#options.isUnreachable?.(leader) !== true) return undefined;
    const address = memberOf(this.#node.configuration, leader)?.rpc ?? '';
    return `this node can't reach its leader ${leader} at the RPC address ${address}; check rpcAddr on ${leader} and the firewall`;
  }

  /** The error of a request that this node has tried to hand to a leader until its deadline. */
  notTaken(what: 'write' | 'change'): ServiceError {
    return noLeader(this.explainUnreachable() ?? `no leader accepted the ${what} in time`);
  }

  /** After a refusal, waits until the Raft status changes, but at most `retryMs`. */
  async settle(deadline: Deadline): Promise<void> {
    const before = this.#node.raftStatus;
    await this.#node.whenRaftStatus(
      (now) => now !== before,
      Math.min(this.#options.retryMs, deadline.remainingMs()),
    );
  }

  /** Resolves like `asked`, or with undefined once this node learns that `leader` has changed. */
  whileLeading<T>(leader: NodeId, asked: Promise<T>, deadline: Deadline): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const isGone = (raftStatus: RaftStatus): boolean => raftStatus.leader !== leader;
      const cancel = this.#node.watchRaftStatus(isGone, deadline.remainingMs(), () => resolve(undefined));
      const settle =
        <V>(then: (value: V) => void) =>
        (value: V): void => {
          cancel();
          then(value);
        };
      asked.then(settle(resolve), settle(reject));
    });
  }
}

export function noLeader(detail: string): ServiceError {
  return new ServiceError('no-leader', detail);
}
