/**
 * The event loop of a node: passes input to the core and carries out its decisions, in the order
 * documented in `raft/ready.ts`. `#processReady` is one iteration. Nothing here waits between
 * reading and changing consensus state; only the ports are asynchronous, and each of their results
 * starts a new iteration.
 */

import { findFootprint } from '../../state-machine/codec/batch-keys.js';
import type { Command } from '../../state-machine/command.js';
import type { MembershipChange } from '../../membership/change.js';
import type { Configuration, NodeId } from '../../membership/configuration.js';
import { entryBytes, type Entry, type Index, type Position, type Snapshot } from '../../raft/entry.js';
import type { Message } from '../../raft/messages.js';
import { Raft } from '../../raft/raft.js';
import type { ReadSender } from '../../raft/reads.js';
import { hasFollowUp } from '../../raft/ready-builder.js';
import type { Append, CommittedEntries, Fetch } from '../../raft/ready.js';
import type { RaftInitialState, RaftState } from '../../raft/state.js';
import type { AppliedEntry, Store } from '../../store/store.js';
import { LazyApply } from './lazy-apply.js';
import { hasLiveLeader } from '../../raft/liveness.js';
import { LogClock, lastStamp } from './log-clock.js';
import type { LogTime } from '../../persistence/directory/log-time-file.js';
import { LogWriter } from './log-writer.js';
import type { ChangeOutcome } from '../../membership/lifecycle/membership-host.js';
import type { NodeEvents, NodeOptions, NodePorts, Timekeeper } from './options.js';
import type { Inbox } from '../common/ports.js';
import { Proposals } from './proposals/proposals.js';
import type { NodeSnapshots } from '../../snapshot/lifecycle/snapshot-host.js';
import { raftStatusOf, type RaftStatus } from './raft-status.js';
import { ReadIndexWaiters, type ProposalOutcome, type ReadIndexOutcome } from './proposals/waiters.js';
import { NEXT_INTERVAL, Scheduler, type Task } from './scheduler.js';
import { Ticker } from './ticker.js';
import { Watchdog } from './watchdog/watchdog.js';
import { TICK_MS } from './raft-options.js';
import { AwaitableValue } from './awaitable-value.js';

export class Node implements Inbox {
  readonly store: Store;
  readonly handover: Watchdog['handover'];
  readonly stalls: Watchdog['stalls'];
  readonly #ports: NodePorts;
  readonly #options: NodeOptions;
  readonly #events: NodeEvents;
  readonly #core: Raft;
  readonly #lazyApply: LazyApply;
  readonly #logWriter: LogWriter;
  readonly #ticker: Ticker;
  readonly #proposals: Proposals;
  readonly #appliedTo: AwaitableValue<Index>;
  readonly #reads = new ReadIndexWaiters();
  readonly #status: AwaitableValue<RaftStatus>;
  readonly #snapshots: NodeSnapshots;
  readonly #logClock: LogClock;
  readonly #scheduler: Scheduler;
  /** The stamp of the last command in the log when the node started. */
  readonly #startStampMs: number | undefined;
  #isProcessingDue = false;
  #stopped = false;
  #isAbandoned = false;
  /** Undefined until the node has its service. */
  timekeeper: Timekeeper | undefined;

  constructor(ports: NodePorts, options: NodeOptions, seed: RaftInitialState, events: NodeEvents) {
    this.#ports = ports;
    this.#options = options;
    this.#events = events;
    this.#scheduler = new Scheduler(ports.clock, () => this.timekeeper?.noticeJump());
    this.#core = new Raft(options.raft, seed);
    this.store = ports.store;
    this.#lazyApply = new LazyApply({
      state: this.#core.state,
      clock: ports.clock,
      isAwaited: () => this.waitingReads > 0 || this.store.isWatched,
      apply: (committed) => this.#apply(this.#core.extendCommitted(committed)),
    });
    this.#proposals = new Proposals({
      core: this.#core,
      clock: ports.clock,
      logTimeMs: () => this.#logClock.stamp(),
      // Append nothing while commits are stalled: log time is paused, so each entry would need a
      // new time-of-day offset, and couldn't commit anyway.
      prepareAppend: () => !this.#logClock.isStalled && (this.timekeeper?.prepareAppend() ?? true),
      max: options.pendingMax,
      stages: events.stages,
    });
    this.#logClock = new LogClock(ports.clock, options.raft.electionTicks[1] * options.tickMs);
    this.#startStampMs = lastStamp(seed.log.tail);
    this.#logWriter = new LogWriter(ports.logStore, ports.clock);
    this.#status = new AwaitableValue(ports.clock, raftStatusOf(this.#core));
    this.#appliedTo = new AwaitableValue(ports.clock, this.appliedIndex);
    this.#snapshots = ports.snapshots({
      state: this.#core.state,
      clock: ports.clock,
      now: () => this.store.now(),
      calendarMs: () => this.store.calendarMs(),
      drive: (action) => this.#drive(() => action(this.#core)),
      compact: (index, done) => this.#compact(index, done),
    });
    const watchdog = new Watchdog(options.watchdog, { ...ports, ...events, core: this.#core, node: this });
    this.stalls = watchdog.stalls;
    this.handover = watchdog.handover;
    this.#ticker = new Ticker(options, {
      core: this.#core,
      clock: ports.clock,
      watchdog,
      logWriter: this.#logWriter,
      logClock: this.#logClock,
      snapshots: this.#snapshots,
      isUploadingBackup: ports.isUploadingBackup,
      livenessChanged: () => this.wakeTasks(),
      processReady: () => this.#processReady(),
    });
  }

  /** Calls `done` when the state is readable; then consensus starts. */
  start(done: () => void): void {
    this.store.open(() => {
      this.#logClock.start(this.#startStampMs ?? this.store.stampMs, this.#options.logTime);
      if (!this.#stopped) this.#ticker.start();
      this.#wake();
      done();
    });
  }

  /**
   * Leaves consensus, and ends all waits. Undecided proposals stay undecided. No operation of a
   * store is started from now on; pending ones may still complete.
   */
  stop(): void {
    this.#stopped = true;
    this.#scheduler.stop();
    this.#ticker.stop();
    this.#lazyApply.stop();
    this.store.stop();
    this.#logWriter.stop();
    this.#snapshots.stop();
    this.abandon();
  }

  /**
   * Ends every pending wait. A node that is no longer a member does this before it stops, since it
   * would never learn the outcomes. Its clients can then ask another node.
   */
  abandon(): void {
    this.#isAbandoned = true;
    this.#proposals.abandon();
    this.#reads.abandon();
    this.#appliedTo.stop();
    this.#status.stop();
  }

  /** Runs a background task until the node stops; see `Scheduler`. */
  schedule(intervalMs: number, task: Task): () => void {
    return this.#scheduler.schedule(intervalMs, task);
  }

  /**
   * Schedules a task that runs at every interval, for work that depends on something outside the
   * node.
   */
  every(intervalMs: number, task: () => unknown): () => void {
    return this.schedule(intervalMs, () => Promise.resolve(task()).then(() => NEXT_INTERVAL));
  }

  /**
   * Wakes the background tasks after a change outside the node. The node's own changes already do.
   */
  wakeTasks(): void {
    this.#scheduler.wake();
  }

  /** For simulations: the clock is about to leap, which counts as idle time, not as a pause. */
  skipTime(ms: number): void {
    this.#ticker.skipTime(ms);
    this.#scheduler.runAll();
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  isLeader(): boolean {
    return !this.#stopped && this.raftStatus.role === 'leader';
  }

  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  /** See `AwaitableValue.watch`. */
  readonly watchRaftStatus: AwaitableValue<RaftStatus>['watch'] = (condition, timeoutMs, done) =>
    this.#status.watch(condition, timeoutMs, done);

  whenRaftStatus(condition: (raftStatus: RaftStatus) => boolean, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => this.#status.watch(condition, timeoutMs, resolve));
  }

  get raftStatus(): RaftStatus {
    return this.#status.value;
  }

  /** See `Raft.evictEntries`. */
  evictEntries(bytesMax: number): void {
    this.#core.evictEntries(bytesMax);
  }

  get configuration(): Configuration {
    return this.#core.configuration;
  }

  /** The core's state, for status and checks; must not be changed. */
  get state(): Readonly<RaftState> {
    return this.#core.state;
  }

  /** The state machine reflects the log up to here. */
  get appliedIndex(): Index {
    return this.store.applied.index;
  }

  get keyCount(): number {
    return this.store.keyCount;
  }

  get stateFormat(): number {
    return this.store.stateFormat;
  }

  get oldestServedFormat(): number {
    return this.#options.oldestServedFormat;
  }

  /**
   * False until the state has reached a format in which this node serves keys. Then it stays true.
   */
  get hasServedFormat(): boolean {
    return this.store.stateFormat >= this.#options.oldestServedFormat;
  }

  get pendingProposals(): number {
    return this.#proposals.size;
  }

  /** Proposals appended since the start. */
  get proposalCount(): number {
    return this.#proposals.appended.added;
  }

  /** Requests that wait for an index to be applied here. */
  get waitingReads(): number {
    return this.#appliedTo.size;
  }

  /** Resolves when no proposal is pending, or after `timeoutMs`. */
  whenDecided(timeoutMs: number): Promise<void> {
    if (this.#stopped) return Promise.resolve();
    this.#wake();
    return this.#guard(() => this.#proposals.whenEmpty(timeoutMs));
  }

  /** Appends a command if this node leads. See `Proposals.add`. */
  propose(command: Uint8Array): Promise<ProposalOutcome> {
    return new Promise((settle) => this.submit(command, settle));
  }

  /**
   * Like `propose`, with a callback. If the decoded `command` is given, it may be batched with
   * others.
   */
  submit(bytes: Uint8Array, settle: (outcome: ProposalOutcome) => void, command?: Command): void {
    this.#wake();
    this.#proposals.add(bytes, settle, command && findFootprint(command, this.stateFormat));
  }

  /** See `Proposals.addFirst`. */
  proposeFirst(command: Uint8Array): Promise<ProposalOutcome> {
    this.#wake();
    return new Promise((settle) => this.#proposals.addFirst(command, settle));
  }

  /** See `Timekeeper.prepareAppend`. */
  resumeProposals(): void {
    this.#wake();
  }

  /**
   * On the leader: an index that reflects every write acknowledged before this call, once it is
   * applied (§8). See `Raft.readIndex`.
   */
  readIndex(lease: boolean, sender?: ReadSender): Promise<ReadIndexOutcome> {
    const hasTime = this.timekeeper?.prepareRead(sender !== undefined);
    if (hasTime === undefined) return this.#readIndex(lease, sender);
    return hasTime.then((has) => (has ? this.#readIndex(lease, sender) : { status: 'lost' }));
  }

  #readIndex(lease: boolean, sender: ReadSender | undefined): Promise<ReadIndexOutcome> {
    const asked = this.#drive(() => {
      if (lease) this.#core.clock(this.#ports.clock.nowMs());
      return this.#reads.wait((id) => this.#core.readIndex(id, lease, sender));
    });
    return asked ?? Promise.resolve({ status: 'refused', why: 'stopping' });
  }

  /** Resolves when `index` is applied here (true), or after `timeoutMs` or at the stop (false). */
  whenApplied(index: Index, timeoutMs: number): Promise<boolean> {
    if (index <= this.appliedIndex) return Promise.resolve(true);
    return new Promise((resolve) => {
      this.#appliedTo.watch((applied) => applied >= index, timeoutMs, resolve);
      this.#lazyApply.noteClient();
    });
  }

  /** See `LazyApply.noteClient`. */
  noteClient(): Index {
    return this.#lazyApply.noteClient();
  }

  /** See `Raft.noteClientsOf`. */
  noteClientsOf(follower: NodeId): void {
    this.#drive(() => this.#core.noteClientsOf(follower));
  }

  /** See `Raft.sendCommit`. */
  sendCommit(to: NodeId): void {
    this.#drive(() => this.#core.sendCommit(to));
  }

  /** See `Raft.learnCommit`. */
  learnCommit(position: Position): void {
    this.#drive(() => this.#core.learnCommit(position));
  }

  /** See `Raft.transfer`. */
  transfer(to: NodeId, isFinal = false): ReturnType<Raft['transfer']> {
    return this.#drive(() => this.#core.transfer(to, isFinal)) ?? 'not-leader';
  }

  /**
   * On the leader: changes the members. Takes effect when it is committed; see `whenRaftStatus`.
   */
  change(change: MembershipChange): ChangeOutcome {
    const taken = this.#drive(() => this.#core.change(change)) ?? { why: 'stopping' };
    return 'why' in taken ? { status: 'refused', ...taken } : { status: 'appended', index: taken.index };
  }

  receive(message: Message): void {
    const { log, options } = this.state;
    if (message.type === 'timeoutNow' && log.commit > this.appliedIndex) {
      // A leader can't serve until it has applied its log. The transfer ends after this timeout.
      void this.whenApplied(log.commit, options.electionTicks[1] * TICK_MS).then(
        (isApplied) => isApplied && this.#drive(() => this.#core.step(message)),
      );
      return;
    }
    if (message.type === 'heartbeat') this.#core.reportClients(this.#lazyApply.hasClients());
    this.#drive(() => {
      if (message.type === 'appendEntries' && this.store.isWatched) this.#core.noteWatches();
      this.#core.step(message);
    });
  }

  unreachable(peer: NodeId): void {
    this.#drive(() => this.#core.unreachable(peer));
  }

  /** See `LogClock`. */
  logTimeMs(): number {
    return this.#logClock.nowMs;
  }

  get logClock(): Pick<LogClock, 'lagMs' | 'isStalled' | 'stalledMs'> {
    return this.#logClock;
  }

  /** See `LogClock.starts`. */
  get logClockStarts(): number {
    return this.#logClock.starts;
  }

  /** For `NodeOptions.logTime` of the next start. */
  get logTime(): LogTime {
    return this.#logClock.time;
  }

  /** Reports that no key, lease or session of the state at `index` can expire; see `Ticker`. */
  reportNothingExpires(index: Index): void {
    this.#ticker.nothingExpiresAt = index;
  }

  /** Callers may turn errors into responses, but a violated invariant must crash the process. */
  #guard<T>(decide: () => T): T {
    try {
      return decide();
    } catch (error) {
      this.#events.invariantViolated(error);
      throw error;
    }
  }

  /** Passes input to the core, and carries out its decisions; undefined: the node has stopped. */
  #drive<T>(action: () => T): T | undefined {
    if (this.#stopped) return undefined;
    this.#wake();
    this.#ticker.catchUp();
    return this.#guard(action);
  }

  /** Schedules one iteration for all input of this event loop turn, which gives group commit. */
  #wake(): void {
    if (this.#isProcessingDue) return;
    this.#isProcessingDue = true;
    this.#ports.clock.soon(() => this.#processReady());
  }

  #processReady(): void {
    this.#isProcessingDue = false;
    if (this.#stopped) return;
    const nowMs = this.#ports.clock.nowMs();
    this.#core.clock(nowMs);
    this.#ticker.beforeReady(nowMs);
    if (this.#guard(() => this.#proposals.proposeBatch(this.#logWriter.appendingSinceMs === undefined)))
      this.#wake();
    const ready = this.#core.ready();
    if (ready.messages.length > 0) this.#ports.transport.send(ready.messages);
    if (ready.append !== undefined) this.#append(ready.append);
    this.#lazyApply.handleReady(ready);
    ready.reads.forEach(({ id, index }) => this.#reads.settle(id, { status: 'confirmed', index }));
    ready.failedReads.forEach((id) => this.#reads.settle(id, { status: 'lost' }));
    ready.fetches.forEach((fetch) => this.#fetch(fetch));
    this.#snapshots.handleReady(ready);
    if (ready.install !== undefined) this.#install(ready.install);
    ready.refusals.forEach((refusal) => this.#events.refused(refusal));
    this.#ticker.afterReady(nowMs);
    const before = this.raftStatus;
    const now = raftStatusOf(this.#core, before);
    if (now === before) return;
    // Start log time now. If it waited for the next tick, the time of day would need a second
    // correction.
    if (now.role === 'leader' && before.role !== 'leader') this.#logClock.run(hasLiveLeader(this.state));
    if (now.term !== before.term) this.handover.noteElection();
    this.#status.set(now);
    this.wakeTasks();
    this.#events.changed(now, before);
  }

  #append(append: Append): void {
    const last = append.entries.at(-1)?.index ?? 0;
    const leads = this.state.current.role === 'leader';
    const stampMs = leads ? undefined : lastStamp(append.entries);
    if (stampMs !== undefined) this.#logClock.follow(stampMs);
    this.#events.stages?.sent(last);
    this.#logWriter.append(append, () => {
      this.#events.stages?.durable(last);
      const { commit } = this.state.log;
      this.#core.durable();
      if (append.messages.length > 0) this.#ports.transport.send(append.messages);
      if (this.state.log.commit > commit || this.#proposals.hasQueued || hasFollowUp(this.state))
        this.#wake();
    });
  }

  /**
   * Replaces the state machine with a snapshot. Proposals for the skipped entries get no result.
   */
  #install(snapshot: Snapshot): void {
    this.#snapshots.restore(snapshot, (applied) => {
      if (applied === undefined) {
        this.#drive(() => this.#core.installFailed());
        return;
      }
      if (this.#stopped) return;
      this.store.reopen(applied, () => {
        if (this.#stopped) return;
        this.#drive(() => this.#core.installed());
        this.#logClock.follow(this.store.stampMs);
        this.#proposals.appended.skipped(applied.index);
        this.#appliedTo.set(applied.index);
        this.wakeTasks();
      });
    });
  }

  #compact(index: Index, done: () => void): void {
    const isFree = !this.#stopped && !this.#logWriter.isCompacting;
    const base = isFree ? this.#guard(() => this.#core.compact(index)) : undefined;
    if (base === undefined) done();
    else this.#logWriter.compact(base, done);
  }

  #apply({ from, to, entries }: CommittedEntries): void {
    if (this.#stopped) return;
    this.#events.stages?.committed(to);
    const apply = (all: readonly Entry[]): void => {
      if (!this.#stopped) this.store.apply(all, (applied) => this.#onApplied(applied));
    };
    if (entries !== undefined) apply(entries);
    else this.#ports.logStore.read(from, to, this.#options.raft.applyBytesMax, apply);
  }

  #onApplied(applied: readonly AppliedEntry[]): void {
    this.#core.applied(this.appliedIndex);
    this.#events.stages?.applied(this.appliedIndex);
    this.#snapshots.applied(this.store.applied, bytesOf(applied));
    for (const { entry, results } of applied)
      this.#proposals.appended.applied(entry.index, entry.term, results);
    this.#appliedTo.set(this.appliedIndex);
    this.#events.applied?.(applied);
    this.wakeTasks();
    if (this.#proposals.hasQueued || hasFollowUp(this.state)) this.#wake();
  }

  #fetch(fetch: Fetch): void {
    this.#ports.logStore.read(fetch.from, fetch.through, fetch.bytesMax, (entries: readonly Entry[]) =>
      this.#drive(() => this.#core.fetched(fetch, entries)),
    );
  }
}

/** Size of the entries in the log. */
function bytesOf(applied: readonly AppliedEntry[]): number {
  return applied.reduce((sum, { entry }) => sum + entryBytes(entry), 0);
}
