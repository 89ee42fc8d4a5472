/**
 * The Raft core: it makes decisions, and performs no I/O. Inputs are method calls; `ready()`
 * returns the resulting work. It is synchronous, and uses neither clock nor randomness of its own,
 * so that the same inputs always have the same outputs.
 */

import type { MembershipChange } from '../membership/change.js';
import { memberOf, type Configuration, type NodeId } from '../membership/configuration.js';
import { appendToLog, committedConfiguration, compactLog, snapshotAt } from './log/configurations.js';
import { abdicate, onElectionTimeout, onOwnVoteDurable } from './election.js';
import type { Entry, Index, Position, Snapshot, Term } from './entry.js';
import type { InstallSnapshot, Message, SnapshotChunk } from './messages.js';
import { proposeChange, type ChangeRefusal } from './membership.js';
import { hasUnsentCommit, sendHeartbeats } from './replication/heartbeats.js';
import { isQuorumActive, holdsLease, isConfirmedBySender, pendingReads, type ReadSender } from './reads.js';
import type { CommittedEntries, Fetch, Ready } from './ready.js';
import { takeCommitted, takeReady } from './ready-builder.js';
import { advanceCommit, retryAppends, maybeSendTimeoutNow, onFetched } from './replication/replication.js';
import {
  respondToChunk,
  install,
  onInstallFailed,
  onInstalled,
  sendChunk,
  type ChunkResult,
} from './replication/snapshots.js';
import { noteClients, tickThrift } from './replication/thrifty.js';
import type { RaftOptions, RaftInitialState, RaftState } from './state.js';
import { becomeFollower, leaderOf, newState } from './state.js';
import { step } from './step.js';
import {
  ownAck,
  traceResponses,
  traceConfiguration,
  traceReady,
  traceReceived,
  traceReplicate,
} from './trace.js';

/** Why a proposal or a read was refused; nothing was appended. */
export type Refusal = 'not-leader' | 'overloaded' | 'transferring';

export type ProposeResult = { readonly term: Term; readonly firstIndex: Index } | Refusal;

export class Raft {
  /** Exposed for checks and status. Only the functions in this folder change the state. */
  readonly state: Readonly<RaftState>;
  readonly #state: RaftState;

  constructor(options: RaftOptions, initial: RaftInitialState) {
    this.#state = newState(options, initial);
    this.state = this.#state;
  }

  get configuration(): Configuration {
    return this.#state.configuration;
  }

  /** The latest committed configuration; the one in use may be later (§6). */
  get committedConfiguration(): Configuration {
    return committedConfiguration(this.#state);
  }

  get leader(): NodeId | undefined {
    return leaderOf(this.#state);
  }

  /**
   * Sets the time of the monotonic clock. To be called before everything that depends on leases:
   * ticks, `ready()`, lease reads.
   */
  clock(nowMs: number): void {
    this.#state.clockMs = nowMs;
  }

  /** One tick, the unit of `electionTicks` and `heartbeatTicks`. */
  tick(): void {
    const state = this.#state;
    state.now += 1;
    const { current } = state;
    if (current.role !== 'leader') {
      if (state.now >= state.electionTick) onElectionTimeout(state);
      return;
    }
    if (!isQuorumActive(state, current)) {
      becomeFollower(state, state.term, undefined);
      return;
    }
    if (current.transfer !== undefined && state.now >= current.transfer.untilTick) {
      if (current.transfer.isFinal) {
        abdicate(state, current.transfer);
        return;
      }
      current.transfer = undefined;
    }
    const due = state.now >= state.heartbeatTick;
    if (due) {
      state.heartbeatTick = state.now + state.options.heartbeatTicks;
      retryAppends(state, current);
    }
    tickThrift(state, current, due);
    if (due || hasUnsentCommit(current)) sendHeartbeats(state, current);
    current.commitAtTick = state.log.commit;
  }

  /** Handles a message. The transport has checked that its sender belongs to this cluster. */
  step(message: Message): void {
    step(this.#state, message);
  }

  /**
   * Returns why proposals are refused now, or undefined if they are accepted. `bytesWaiting` is the
   * size of the commands that the caller has collected but not yet proposed.
   */
  refusal(bytesWaiting = 0): Refusal | undefined {
    const { current, log, options } = this.#state;
    if (current.role !== 'leader') return 'not-leader';
    if (current.transfer !== undefined) return 'transferring';
    return log.uncommittedBytes + bytesWaiting >= options.uncommittedBytesMax ? 'overloaded' : undefined;
  }

  /**
   * Appends all commands or none. They are committed when `Ready.committed` contains them with the
   * same term.
   */
  propose(commands: readonly Uint8Array[]): ProposeResult {
    const refusal = this.refusal();
    if (refusal !== undefined) return refusal;
    const state = this.#state;
    const { log, term } = state;
    const firstIndex = log.lastIndex + 1;
    traceReplicate(state, commands.length);
    appendToLog(
      state,
      commands.map((data, offset) => ({ index: firstIndex + offset, term, type: 'command', data })),
    );
    return { term, firstIndex };
  }

  /** Changes the members. Committed like any entry, but used as soon as it is in the log (§6). */
  change(change: MembershipChange): Position | ChangeRefusal {
    return proposeChange(this.#state, change);
  }

  /**
   * Requests an index at which a linearizable read can be served. `id` later appears in
   * `Ready.reads` or `Ready.failedReads`. The heartbeat round is skipped if `lease` is set and the
   * leader's lease is valid, or if the request's `sender` and the leader form a majority.
   */
  readIndex(id: number, lease = false, sender?: ReadSender): 'taken' | Refusal {
    const { current, options, log } = this.#state;
    if (current.role !== 'leader') return 'not-leader';
    const isConfirmed = sender !== undefined && isConfirmedBySender(this.#state, current, sender);
    if (isConfirmed || (lease && holdsLease(this.#state, current))) {
      current.reads.confirmed.push({ id, index: log.commit });
      return 'taken';
    }
    if (pendingReads(current.reads) >= options.pendingReadsMax) return 'overloaded';
    current.reads.waiting.push(id);
    return 'taken';
  }

  /**
   * Transfers leadership to `to`, within one maximum election timeout or not at all; proposals are
   * refused meanwhile. With `isFinal`, this node steps down after that time in any case.
   */
  transfer(to: NodeId, isFinal = false): 'taken' | 'not-leader' | 'not-a-voter' {
    const { current, configuration, now, options, id } = this.#state;
    if (current.role !== 'leader') return 'not-leader';
    if (to === id || memberOf(configuration, to)?.voter !== true) return 'not-a-voter';
    current.transfer = { to, untilTick: now + options.electionTicks[1], asked: false, isFinal };
    maybeSendTimeoutNow(this.#state, current);
    return 'taken';
  }

  /**
   * Sends the commit index to a follower with the next `ready()`. Otherwise a follower without
   * watches learns the index with the next entries, or after a tick.
   */
  sendCommit(to: NodeId): void {
    const { current, log } = this.#state;
    const progress = current.role === 'leader' ? current.progress.get(to) : undefined;
    if (progress !== undefined) progress.awaitedCommit = log.commit;
  }

  /**
   * A leader has reported, outside of Raft's messages, that this entry is committed. If this log
   * has the entry, it matches the leader's up to there (§5.3).
   */
  learnCommit(position: Position): void {
    const { current, log, lostEnd } = this.#state;
    if (current.role !== 'follower' || lostEnd !== undefined) return;
    if (log.holds(position)) log.commitTo(position.index);
  }

  /** Records that a follower has clients, so a thrifty leader must not delay its entries. */
  noteClientsOf(follower: NodeId): void {
    const { current } = this.#state;
    const progress = current.role === 'leader' ? current.progress.get(follower) : undefined;
    if (progress !== undefined) noteClients(this.#state, progress);
  }

  /** Sets whether this node's heartbeat responses report that it has clients. */
  reportClients(hasClients: boolean): void {
    if (this.#state.options.thrifty === true) this.#state.hasClients = hasClients;
  }

  /**
   * Asks the leader to send each commit index at once, since a watch or a poll waits on this node.
   * The request lasts for an election timeout, which covers the gap between two polls.
   */
  noteWatches(): void {
    const state = this.#state;
    state.watchedUntilTick = state.now + state.options.electionTicks[1];
  }

  /** The disk has stalled or recovered. A node with a stalled disk starts no elections. */
  diskStalled(stalled: boolean): void {
    this.#state.stalled = stalled;
  }

  /**
   * Gives up leadership without a successor: this node can't do the work of a leader, or was
   * suspended for too long.
   */
  stepDown(): void {
    const state = this.#state;
    if (state.current.role === 'leader') becomeFollower(state, state.term, undefined);
  }

  /** The append from `ready()` is durable, and its messages may be sent. */
  durable(): void {
    const state = this.#state;
    const { pendingAppend } = state;
    if (pendingAppend === undefined) return;
    state.pendingAppend = undefined;
    if (pendingAppend.hardState !== undefined) state.hardStateDurable = pendingAppend.hardState;
    state.log.durableTo(pendingAppend.last);
    if (state.lostEnd !== undefined && state.log.isDurableTo(state.lostEnd)) state.lostEnd = undefined;
    // An entry may be truncated and appended again while it is being written. It is then already on
    // disk, and needs no second write.
    state.offsetInProgress = Math.max(state.offsetInProgress, state.log.durable);
    traceReady(state);
    traceResponses(state, pendingAppend.messages);
    if (pendingAppend.hardState !== undefined) onOwnVoteDurable(state, pendingAppend.hardState);
    // A leader's own durable write of entries from its term counts as its acknowledgement.
    if (state.current.role === 'leader' && pendingAppend.last.term === state.term)
      traceReceived(state, ownAck(state, pendingAppend.last.index));
    advanceCommit(state);
  }

  /**
   * Extends `committed`, which came from `ready()`, with the entries committed since then. The
   * caller must not have applied any of them yet.
   */
  extendCommitted(committed: CommittedEntries): CommittedEntries {
    return takeCommitted(this.#state) ?? committed;
  }

  /** The committed entries from `ready()` are applied up to `index`. */
  applied(index: Index): void {
    const state = this.#state;
    const { applied } = state.log;
    state.applyingIndex = undefined;
    state.log.appliedTo(index);
    let replicated = index;
    if (state.current.role === 'leader')
      for (const { match } of state.current.progress.values()) replicated = Math.min(replicated, match);
    state.log.releaseEntries(replicated);
    for (const known of state.configurations)
      if (known.index > applied && known.index <= index)
        traceConfiguration(state, 'ApplyConfChange', known.configuration);
  }

  /** Drops entries from memory above this size; they are read from disk again (`Ready.fetches`). */
  evictEntries(bytesMax: number): void {
    this.#state.log.evictEntries(bytesMax);
  }

  fetched(fetch: Fetch, entries: readonly Entry[]): void {
    onFetched(this.#state, fetch, entries);
  }

  /**
   * A durable snapshot includes everything that is applied up to `index`: the log starts after it
   * (§7). Returns the new base; undefined if the log already starts there or later.
   */
  compact(index: Index): Snapshot | undefined {
    const state = this.#state;
    if (index <= state.log.base.index) return undefined;
    const base = snapshotAt(state, index);
    compactLog(state, index);
    return base;
  }

  /** Reports that one of `Ready.chunks` is stored up to `result.offset`, or was refused. */
  chunkStored(chunk: InstallSnapshot, result: ChunkResult): void {
    respondToChunk(this.#state, chunk, result, 0);
  }

  /**
   * Reports that the snapshot ending with `lastChunk` was received and verified. If this returns
   * true, `Ready.install` follows. Otherwise the snapshot isn't needed, or can't be installed yet.
   */
  install(snapshot: Snapshot, lastChunk: InstallSnapshot): boolean {
    return install(this.#state, snapshot, lastChunk);
  }

  /** The state machine was durably replaced by `Ready.install`. */
  installed(): void {
    onInstalled(this.#state);
  }

  /** `Ready.install` failed, and the state machine is unchanged. */
  installFailed(): void {
    onInstallFailed(this.#state);
  }

  /** Sends a part of the snapshot for one of `Ready.snapshotTransfers`, in its term. */
  sendChunk(to: NodeId, position: Position, chunk: SnapshotChunk): void {
    const { current } = this.#state;
    if (current.role === 'leader') sendChunk(this.#state, current, to, position, chunk);
  }

  /** One of `Ready.snapshotTransfers` has ended, successfully or not; to be called in its term. */
  snapshotTransferEnded(to: NodeId): void {
    const { current, now, options } = this.#state;
    if (current.role === 'leader')
      current.progress.get(to)?.snapshotTransferEnded(now, options.electionTicks[1]);
  }

  /** Reports that unacknowledged messages to `peer` may have been lost. */
  unreachable(peer: NodeId): void {
    const { current } = this.#state;
    if (current.role !== 'leader') return;
    const progress = current.progress.get(peer);
    if (progress?.mode === 'replicate') progress.lost();
  }

  /** See `ready.ts`. Cheap if there is no work. */
  ready(): Ready {
    return takeReady(this.#state);
  }
}
