/** The state of the core (Figure 2), and the only functions that change its term, vote and role. */

import type { Configuration, NodeId } from '../membership/configuration.js';
import { electors, isElector, memberOf } from '../membership/configuration.js';
import { invariant } from './invariant.js';
import { appendToLog, latestOf } from './log/configurations.js';
import type { ConfigurationAt, HardState, Index, Position, Snapshot, Term } from './entry.js';
import { RaftLog, type InitialLog } from './log/log.js';
import type { InstallSnapshot, InstallSnapshotResponse, Message } from './messages.js';
import { Progress, type InflightLimits } from './replication/progress.js';
import { newReads, type LeaderReads } from './reads.js';
import { traceSkipped, traceStep, type Trace } from './trace.js';

export interface RaftOptions {
  readonly id: NodeId;
  /**
   * The id of this node's disk. A configuration may still list an earlier disk under the same node
   * id.
   */
  readonly incarnation: string;
  /**
   * The range of the election timeout in ticks, inclusive. The minimum is above `heartbeatTicks`.
   */
  readonly electionTicks: readonly [min: number, max: number];
  readonly heartbeatTicks: number;
  /**
   * A silent peer whose connection is open counts as slow, not as dead, for this many ticks; see
   * `isProbablyAlive`. Absent: the election timeout alone decides.
   */
  readonly slowNodes?: {
    readonly ticks: number;
    readonly isConnected: (peer: NodeId, heardTick: number) => boolean;
  };
  /** Whether a leader sends at once only to a majority; see `replication/thrifty.ts`. */
  readonly thrifty?: boolean;
  /** The size limit of the entries in one AppendEntries. A single entry may be larger. */
  readonly appendBytesMax: number;
  /** The limit of unacknowledged appends per follower. */
  readonly window: InflightLimits;
  /** Proposals are refused while this many bytes are uncommitted. */
  readonly uncommittedBytesMax: number;
  /** Size of the cache of recent entries. */
  readonly entryCacheBytes: number;
  /** The size limit of one batch of entries for the state machine. A single entry may be larger. */
  readonly applyBytesMax: number;
  /**
   * The duration of a leader's lease, counted from sending the heartbeat that a majority has
   * answered: the shortest election timeout, minus possible delays of a follower, minus possible
   * clock drift in that time. 0: no leases.
   */
  readonly leaseMs: number;
  /** Reads that wait for a heartbeat round. */
  readonly pendingReadsMax: number;
  /** Uniform in [0, 1); the only source of randomness. */
  readonly random: () => number;
  /** Records the steps of the core; see `trace.ts`. */
  readonly trace?: Trace;
}

/** The recovered data from which a node starts. */
export interface RaftInitialState {
  readonly hardState: HardState;
  readonly log: Omit<InitialLog, 'commit'>;
  /**
   * The known configurations, oldest first: the latest one at or before the start of the log, if
   * any, then all that are in the log. Never empty.
   */
  readonly configurations: readonly ConfigurationAt[];
  /**
   * The disk has lost the end of the log, which reached at least this position. The lost entries
   * may have been acknowledged.
   */
  readonly lostEnd?: Position;
}

export interface LeaderState {
  readonly role: 'leader';
  /** One for each other member. */
  readonly progress: Map<NodeId, Progress>;
  /** The index of the no-op at the start of this term; reads wait until it is committed (§8). */
  readonly firstIndex: Index;
  readonly reads: LeaderReads;
  commitAtTick: Index;
  /** Entries and heartbeat rounds up to these go to the spares too (`replication/thrifty.ts`). */
  releasedIndex: Index;
  releasedRound: number;
  /**
   * The last entry and heartbeat round that were sent only to the quickest majority; 0 for none.
   * The spares get both at `untilMs`, unless the majority has answered by then.
   */
  majorityWait: { readonly index: Index; readonly round: number; readonly untilMs: number } | undefined;
  /** The round of the last regular heartbeat. */
  dueRound: number;
  /**
   * Whether this leader has ever sent TimeoutNow in this term. The message may arrive late and
   * start an election at any time, so the leader can no longer rely on its lease.
   */
  timeoutNowSent: boolean;
  /** Invariant: while set, proposals are refused (thesis §3.10). */
  transfer:
    | { readonly to: NodeId; readonly untilTick: number; readonly isFinal: boolean; asked: boolean }
    | undefined;
}

export type RoleState =
  | { readonly role: 'follower'; leader: NodeId | undefined }
  | { readonly role: 'pre-candidate' }
  | {
      readonly role: 'candidate';
      readonly votes: Map<NodeId, boolean>;
      readonly sinceTick: number;
      /** Until this tick, the voters may still be writing their votes. */
      backoffTick: number;
    }
  | LeaderState;

export type Role = RoleState['role'];

export interface RaftState {
  readonly options: RaftOptions;
  readonly id: NodeId;
  /** The latest configuration in the log, committed or not (§6). */
  configuration: Configuration;
  /**
   * The configuration in use comes last. Earlier ones are kept in case the log is truncated.
   * Ordered as in `RaftInitialState`.
   */
  readonly configurations: ConfigurationAt[];
  readonly log: RaftLog;

  /** Invariant: never decreases; at least the term of the last entry. */
  term: Term;
  /** Invariant: once set, unchanged for the rest of the term (§5.2). */
  vote: NodeId | undefined;
  /**
   * The highest term seen in a refusal of this node's pre-vote. The next campaign uses a higher
   * term. The node does not adopt this term, since pre-votes change no terms (thesis §9.6).
   */
  heardTerm: Term;
  /** The answers to this node's latest pre-vote, until it campaigns or finds a leader. */
  readonly preVotes: Map<NodeId, boolean>;
  /** The last hard state that was passed to the disk, durable or not. */
  hardStateInProgress: HardState;
  hardStateDurable: HardState;
  current: RoleState;

  /** The current time, in ticks since startup. All `…Tick` fields use this scale. */
  now: number;
  /** The monotonic clock at the last call of `Raft.clock`. Used only for leases. */
  clockMs: number;
  /** The tick of the next election, unless a leader is heard from before. */
  electionTick: number;
  heartbeatTick: number;
  /**
   * The last tick at which a leader of any term was heard from. It still counts in a later term,
   * since a lease may depend on it. Undefined if there was none, or after this node's own election
   * timeout.
   */
  leaderTick: number | undefined;
  /**
   * Until this tick the node grants no votes: before a restart it may have acknowledged a leader,
   * whose lease depends on it for one more election timeout (thesis §6.4.1).
   */
  readonly graceTick: number;

  /**
   * This node's disk has stalled, so the node can't store a vote and is unfit to lead. It starts no
   * elections, and as a leader it sends entries to its followers without waiting for its own disk.
   */
  stalled: boolean;
  /** What this node tells its leader in `HeartbeatResponse`. */
  hasClients: boolean | undefined;
  /** Until this tick, this node's responses to appends have `isWatched`. */
  watchedUntilTick: number;
  /**
   * The last tick at which this node got entries that a thrifty leader withheld from other
   * followers.
   */
  aheadTick: number;
  /**
   * See `RaftInitialState`. Until the leader has restored the log up to there, this node neither
   * starts an election nor votes for a candidate whose log ends before it.
   */
  lostEnd: Position | undefined;

  /**
   * Entries up to here were passed to the disk. Invariant: durable <= offsetInProgress <=
   * lastIndex.
   */
  offsetInProgress: Index;
  /** The write that the disk is doing now. `last` is the position of its last entry. */
  pendingAppend:
    | {
        readonly last: Position;
        readonly hardState: HardState | undefined;
        /** To be sent when it is durable. */
        readonly messages: readonly Message[];
      }
    | undefined;
  /** The last index of the entries that the state machine is applying. */
  applyingIndex: Index | undefined;
  /**
   * The snapshot that is being installed. Nothing is applied meanwhile and, with `replacesLog`,
   * nothing is appended.
   */
  pendingSnapshot:
    | {
        readonly snapshot: Snapshot;
        readonly replacesLog: boolean;
        /** The last chunk, which is answered when the state is restored. */
        readonly lastChunk: InstallSnapshot;
        inProgress: boolean;
      }
    | undefined;
  /** A snapshot has replaced the log; the disk is updated with the next append. */
  newBase: Snapshot | undefined;

  /** To be sent immediately. */
  readonly outbox: Message[];
  /** Messages to send once everything that was appended so far is durable. */
  readonly messagesAfterAppend: Message[];
  /** Snapshot chunks that this node has received, and responses to the chunks that it has sent. */
  readonly chunks: InstallSnapshot[];
  readonly chunkResponses: InstallSnapshotResponse[];
  /** Reads that failed because leadership was lost. */
  readonly failedReads: number[];
  /** Descriptions of refused messages that no correct peer sends, for logging. */
  readonly refusals: string[];
}

export function newState(options: RaftOptions, initial: RaftInitialState): RaftState {
  const [min, max] = options.electionTicks;
  invariant(options.heartbeatTicks < min && min <= max, 'heartbeats must be more frequent than elections');
  const log = new RaftLog({ ...initial.log, commit: initial.hardState.commit }, options.entryCacheBytes);
  invariant(initial.hardState.term >= log.lastTerm, "the term must be at least the last entry's term");
  const { configuration } = latestOf(initial.configurations);
  // Earlier configurations count too: a leader that has since been removed may still rely on a
  // lease.
  const alone = initial.configurations.every((known) => hasNoOtherElector(known.configuration, options));
  const state: RaftState = {
    options,
    id: options.id,
    configuration,
    configurations: [...initial.configurations],
    log,
    term: initial.hardState.term,
    vote: initial.hardState.vote,
    heardTerm: initial.hardState.term,
    preVotes: new Map(),
    hardStateInProgress: initial.hardState,
    hardStateDurable: initial.hardState,
    current: { role: 'follower', leader: undefined },
    now: 0,
    clockMs: -Infinity,
    electionTick: 0,
    heartbeatTick: 0,
    leaderTick: undefined,
    graceTick: alone ? 0 : max,
    stalled: false,
    hasClients: undefined,
    watchedUntilTick: 0,
    aheadTick: -Infinity,
    lostEnd: initial.lostEnd,
    offsetInProgress: log.lastIndex,
    pendingAppend: undefined,
    applyingIndex: undefined,
    pendingSnapshot: undefined,
    newBase: undefined,
    outbox: [],
    messagesAfterAppend: [],
    chunks: [],
    chunkResponses: [],
    failedReads: [],
    refusals: [],
  };
  resetElectionTimer(state);
  // A sole voter campaigns immediately, since there is no other leader that it could disrupt.
  if (alone) state.electionTick = 1;
  traceStep(state, 'InitState');
  return state;
}

function hasNoOtherElector(config: Configuration, self: RaftOptions): boolean {
  return electors(config).every((id) => id === self.id && hasOwnVote(config, self));
}

/** Whether the configuration gives a vote to this node, and not to an earlier disk with its id. */
export function hasOwnVote(
  config: Configuration,
  { id, incarnation }: Pick<RaftOptions, 'id' | 'incarnation'>,
): boolean {
  return isElector(config, id) && memberOf(config, id)?.incarnation === incarnation;
}

/** Starts a new random timeout (§5.2). */
export function resetElectionTimer(state: RaftState): void {
  const { 0: min, 1: max } = chooseElectionTicks(state);
  state.electionTick = state.now + min + Math.floor(state.options.random() * (max - min + 1));
}

/**
 * Returns the range of the next election timeout. Under a thrifty leader, the spares lack entries
 * and can't win, so the followers that do have the entries draw from the first half of the range to
 * keep failover fast. If such a follower is waiting for a slow leader, the minimum timeout has
 * already passed, and it doesn't wait that long again.
 */
function chooseElectionTicks(state: RaftState): readonly [min: number, max: number] {
  const { current, now, leaderTick = Infinity, aheadTick, options } = state;
  const follows = current.role === 'follower' && current.leader !== undefined;
  if (!follows || leaderTick - aheadTick > options.heartbeatTicks) return options.electionTicks;
  const [min, max] = options.electionTicks;
  return now - leaderTick < min ? [min, Math.ceil((min + max) / 2)] : [1, Math.max(1, max - min)];
}

/** The only place where the term changes; a new term has no vote yet. */
function adoptTerm(state: RaftState, term: Term): void {
  invariant(term >= state.term, `the term goes back from ${state.term} to ${term}`);
  if (term === state.term) return;
  state.term = term;
  state.vote = undefined;
}

/** The term of the next campaign. */
export function nextCampaignTerm(state: RaftState): Term {
  return Math.max(state.term, state.heardTerm) + 1;
}

/**
 * The only place where a vote is granted. The response is sent after the append, when the vote is
 * durable.
 */
export function grantVote(state: RaftState, candidate: NodeId): void {
  invariant(state.vote === undefined || state.vote === candidate, `a second vote in term ${state.term}`);
  state.vote = candidate;
}

/** The only place where the role changes. */
function changeRole(state: RaftState, next: RoleState): void {
  const { current } = state;
  if (current.role === 'leader') state.failedReads.push(...current.reads.drain());
  state.current = next;
  resetElectionTimer(state);
}

export function becomeFollower(state: RaftState, term: Term, leader: NodeId | undefined): void {
  const { role } = state.current;
  const isTracedStep = term > state.term || role === 'candidate' || role === 'leader';
  adoptTerm(state, term);
  if (leader !== undefined || role === 'leader') state.preVotes.clear();
  if (state.current.role === 'follower') state.current.leader = leader;
  else changeRole(state, { role: 'follower', leader });
  if (isTracedStep) traceStep(state, 'BecomeFollower');
}

/** Thesis §9.6: asks whether an election could be won, without changing the term. */
export function becomePreCandidate(state: RaftState): void {
  changeRole(state, { role: 'pre-candidate' });
}

/** §5.2: starts a new term, and votes for itself. */
export function becomeCandidate(state: RaftState): void {
  const next = nextCampaignTerm(state);
  traceSkipped(state, next);
  adoptTerm(state, next);
  changeRole(state, { role: 'candidate', votes: new Map(), sinceTick: state.now, backoffTick: 0 });
  state.preVotes.clear();
  grantVote(state, state.id);
  traceStep(state, 'BecomeCandidate');
}

/** §5.2; the no-op of §8 commits the entries of earlier terms. */
export function becomeLeader(state: RaftState): void {
  invariant(state.current.role === 'candidate', 'only a candidate can become the leader');
  invariant(state.vote === state.id, 'a leader must have voted for itself');
  const { log } = state;
  const next = log.lastIndex + 1;
  const progress = new Map<NodeId, Progress>();
  for (const { id } of state.configuration.members) {
    if (id !== state.id) progress.set(id, new Progress(next, state.now, state.options.window));
  }
  changeRole(state, {
    role: 'leader',
    progress,
    firstIndex: next,
    reads: newReads(),
    commitAtTick: 0,
    releasedIndex: 0,
    releasedRound: 0,
    majorityWait: undefined,
    dueRound: 0,
    timeoutNowSent: false,
    transfer: undefined,
  });
  state.heartbeatTick = state.now + state.options.heartbeatTicks;
  traceStep(state, 'BecomeLeader');
  traceStep(state, 'Replicate');
  appendToLog(state, [{ index: next, term: state.term, type: 'noop', data: new Uint8Array(0) }]);
}

export function leaderOf(state: RaftState): NodeId | undefined {
  switch (state.current.role) {
    case 'leader':
      return state.id;
    case 'follower':
      return state.current.leader;
    case 'candidate':
    case 'pre-candidate':
      return undefined;
  }
}

/** Refuses a message that no correct peer sends; nothing is changed. */
export function refuse(state: RaftState, message: Message, why: string): void {
  const REFUSALS_MAX = 16;
  if (state.refusals.length < REFUSALS_MAX) {
    state.refusals.push(`${message.type} from ${message.from} in term ${message.term}: ${why}`);
  }
}
