/**
 * A simulated machine with one node: the real event loop, service, state machine, recovery and
 * forwarding, on a simulated clock, disk and network. A crash discards everything that the process
 * had started.
 */

import { OLDEST_SERVED_FORMAT } from '../../../api/served-format.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { NodeId } from '../../../membership/configuration.js';
import { memberOf } from '../../../membership/configuration.js';
import type { ObservedNode } from '../invariants/raft-invariants.js';
import { bytesOfEntries } from '../../../raft/entry.js';
import type { Message } from '../../../raft/messages.js';
import { isResponse } from '../../../raft/messages.js';
import type { Trace } from '../../../raft/trace.js';
import type { Node } from '../../../server/node/node.js';
import { UNSET_BEFORE_MS } from '../../../server/node/time-of-day/clock-poll.js';
import type { FormatOf } from '../../../server/node/maintenance/state-upgrade.js';
import type { Transport } from '../../../server/common/ports.js';
import type { Clock } from '../../../system/clock.js';
import type { Roster } from '../../../server/rpc/methods/identity.js';
import type { Identity } from '../../../server/members/address-book.js';
import { snapshotErrorOf } from '../../../snapshot/errors.js';
import type { StoreService } from '../../../server/service/store-service.js';
import type { SnapshotSettings } from '../memory/snapshots.js';
import type { ControlPlane } from './control-plane.js';
import { controlPlane, rosterOf } from './control-plane.js';
import { Disk } from './disk.js';
import { clockOf } from './host-clock.js';
import { createHostDialer, looksConnected } from './host-dialer.js';
import { resolveSlowNodeTimeoutMs } from '../../../configs/config.js';
import { TICK_MS } from '../../../server/node/raft-options.js';
import type { HandoverLimit } from '../invariants/handover-limit.js';
import { join } from './join.js';
import type { Journal } from './journal.js';
import { describeMembers, incarnationOf, isAccepted } from './membership-view.js';
import type { Network } from './network.js';
import { type OpenStores, openDisk } from './open-disk.js';
import type { Oracle } from '../invariants/oracle.js';
import { checkKnown, watchProposals } from '../invariants/oracle.js';
import type { Process } from './process.js';
import { SILENT_LOGGER, peersWithoutHello, serveMethods } from './process.js';
import { Processor } from './processor.js';
import type { Random } from '../random.js';
import type { RaftSettings, RequestSettings, SessionSettings, Timeouts, ValueSettings } from './settings.js';
import type { World } from '../world.js';
import { assembleNode } from '../../../server/assembly/assemble-node.js';
import type { NodeParts } from '../../../server/assembly/parts.js';
import { TUNING, createConfig } from './settings.js';

const JOIN_RETRY_MS = 100;
/** How long a process lives on with closed stores. What it has left running may still use them. */
const EXIT_MS = 2;

export interface HostEnvironment {
  readonly world: World;
  readonly network: Network;
  readonly journal: Journal;
  readonly settings: RaftSettings;
  readonly snapshots: SnapshotSettings;
  readonly sessions: SessionSettings;
  readonly values: ValueSettings;
  readonly requests: RequestSettings;
  readonly cacheBytes: number | undefined;
  readonly timeouts: Timeouts;
  readonly oracle: Oracle;
  readonly handovers: HandoverLimit;
  readonly hosts: ReadonlyMap<NodeId, Host>;
  /** Called when a host becomes the leader. */
  readonly elected: (host: Host) => void;
  /** Reports a violation: the run has failed, even if the error is caught. */
  readonly fail: (error: unknown) => void;
  readonly trace?: Trace;
  readonly features: readonly string[];
}

/** What runs between a start and a crash. */
interface RunningProcess extends Process {
  readonly roster: Roster;
  /** The incarnation of the last caller with each id, to which responses are sent. */
  readonly callers: Map<NodeId, string>;
  readonly closeStores: () => Promise<void>;
}

/**
 * `outside`: not part of the cluster, and not started. Otherwise, how it joins if its disk is
 * empty.
 */
type Membership = 'outside' | 'member' | 'returning';

export class Host {
  readonly id: NodeId;
  readonly processor: Processor;
  disk: Disk;
  membership: Membership;
  /**
   * Set while it runs the previous release, in a cluster whose state has stayed in this format. It
   * then serves in that format, and raises none.
   */
  olderFormat: number | undefined;
  /** Whether the node shares its process with an application, from its next start. */
  isEmbedded = false;
  /** The target and timing of automatic backups. A change applies at the node's next start. */
  backups: Pick<NodeParts, 'target' | 'tuning'> | undefined;
  /** Its removal was requested. */
  isLeaving = false;
  /** Local milliseconds per simulated millisecond. */
  clockRate = 1;
  /** How far its wall clock is ahead of the true time. */
  wallSkewMs = 0;
  /** Until then, or until the next start, its kernel answers nothing, as after a power loss. */
  silentUntilMs = 0;
  readonly #environment: HostEnvironment;
  readonly #random: Random;
  #running: RunningProcess | undefined;
  /** Counts starts and crashes; tasks of an earlier generation are dropped. */
  #generation = 0;
  #pausedUntilMs = 0;
  #sending: { readonly generation: number; left: number; readonly task: () => void } | undefined;
  #clockMs = 0;
  #clockReadAtMs = 0;
  /** The last node that ran here, for checks while it is down. */
  lastNode: Node | undefined;
  /** The state of that node, with the current disk. */
  observed: ObservedNode | undefined;
  #touched = true;
  #isJoining = false;
  #isStarting = false;
  /** The node has stopped and closed its connections, but its process has not exited yet. */
  #isClosing = false;
  #disks = 1;

  constructor(id: NodeId, environment: HostEnvironment, random: Random, membership: Membership) {
    this.id = id;
    this.membership = membership;
    this.#environment = environment;
    this.#random = random;
    this.processor = new Processor(environment.world);
    this.disk = new Disk(environment.world, random.fork(), incarnationOf(id));
  }

  /** The newest format of the state that its release can apply. */
  get knownFormat(): number {
    return this.olderFormat === undefined ? STATE_FORMAT : OLDEST_SERVED_FORMAT;
  }

  get node(): Node | undefined {
    return this.#running?.node;
  }

  get service(): StoreService | undefined {
    return this.#running?.service;
  }

  get isUp(): boolean {
    return this.#running !== undefined;
  }

  get isSilent(): boolean {
    return this.#environment.world.nowMs < this.silentUntilMs;
  }

  /** It is running, and waiting to be admitted to the cluster. */
  get isJoining(): boolean {
    return this.#isJoining;
  }

  /** Its process is recovering from the disk. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  /** Its disk has lost nothing, or it has been restored. */
  get isIntact(): boolean {
    return !this.disk.hasLost;
  }

  takeSnapshot(): void {
    this.arrive(({ snapshots }) => void snapshots.take().catch(snapshotErrorOf));
  }

  /** Suspends the process; incoming events wait. */
  pause(durationMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#environment.world.nowMs + durationMs);
  }

  /** Ends a pause, and cancels a crash planned for the next message. */
  resume(): void {
    this.#pausedUntilMs = 0;
    this.#sending = undefined;
  }

  /** Runs `task` on this machine once it is not paused, unless `generation` has ended by then. */
  #run(generation: number, task: () => void): void {
    if (generation !== this.#generation) return;
    const { world } = this.#environment;
    if (world.nowMs < this.#pausedUntilMs) {
      world.after(this.#pausedUntilMs - world.nowMs, () => this.#run(generation, task));
      return;
    }
    this.processor.run(() => {
      if (generation !== this.#generation) return;
      this.#touched = true;
      task();
    });
  }

  /** Whether anything happened on this machine since the last call. */
  takeTouched(): boolean {
    const touched = this.#touched;
    this.#touched = false;
    return touched;
  }

  /** Runs `task` for an incoming message or request, if the node is up. */
  arrive(task: (running: RunningProcess) => void): void {
    this.#run(this.#generation, () => {
      if (this.#running !== undefined && !this.#isClosing) task(this.#running);
    });
  }

  /** The time on its own clock. */
  localMs(): number {
    const { nowMs } = this.#environment.world;
    this.#clockMs += (nowMs - this.#clockReadAtMs) * this.clockRate;
    this.#clockReadAtMs = nowMs;
    return this.#clockMs;
  }

  /** Changes the rate of its clock. */
  drift(rate: number): void {
    this.localMs();
    this.clockRate = rate;
  }

  /** The clock of the current process. Its timers wait during a pause, and end with the process. */
  get clock(): Clock {
    return this.#clock(this.#generation);
  }

  #clock(generation: number): Clock {
    return {
      ...clockOf(
        (delayMs, task) =>
          this.#environment.world.after(delayMs, () => this.#run(generation, task), 'shifted'),
        () => this.clockRate,
      ),
      nowMs: () => this.localMs(),
      cpuMs: () => this.processor.usedMs,
    };
  }

  /**
   * Calls `task` right after the `nth` message from now on is sent, before anything else happens.
   */
  whenSending(nth: number, task: () => void): void {
    this.#sending = { generation: this.#generation, left: nth, task };
  }

  #sent(generation: number): void {
    const sending = this.#sending;
    if (sending === undefined || sending.generation !== generation || generation !== this.#generation) return;
    sending.left -= 1;
    if (sending.left > 0) return;
    this.#sending = undefined;
    sending.task();
  }

  /** Replaces the disk with an empty one, and returns the last observed state of the old one. */
  replaceDisk(): ObservedNode | undefined {
    const { observed } = this;
    this.#disks += 1;
    this.disk = new Disk(
      this.#environment.world,
      this.#random.fork(),
      `${incarnationOf(this.id)}-${this.#disks}`,
    );
    this.isLeaving = false;
    this.lastNode = undefined;
    this.observed = undefined;
    return observed;
  }

  /** Starts from the contents of the disk; with an empty one, the node asks to join. */
  async start(): Promise<void> {
    this.#generation += 1;
    this.#isStarting = true;
    this.silentUntilMs = 0;
    const generation = this.#generation;
    const { id, disk } = this;
    const self = { id, incarnation: disk.incarnation };
    const clock = this.#clock(generation);
    const roster = rosterOf(self, () => (generation === this.#generation ? this.node : undefined));
    const control = this.#control(roster, clock);
    const within = (task: () => void) => () =>
      generation === this.#generation ? this.#run(generation, task) : task();
    const deferTo = (queue: (task: () => void) => void) => (task: () => void) => {
      if (generation === this.#generation) queue(within(task));
    };
    const environment = { ...this.#environment, join: () => this.#join(self, control, clock), timers: clock };
    const opened = await openDisk(id, disk, environment, deferTo);
    if (generation !== this.#generation) return;
    this.#isJoining = false;
    if (opened === undefined) this.#depart('is not admitted');
    else await this.#begin(generation, clock, roster, control, opened);
  }

  #join(self: Identity, control: ControlPlane, clock: Clock): ReturnType<typeof join> {
    const { journal, hosts } = this.#environment;
    this.#isJoining = true;
    journal.note(`${self.id} asks to join with disk ${self.incarnation}`);
    const pause = (): Promise<void> => new Promise((resolve) => void clock.after(JOIN_RETRY_MS, resolve));
    const peers = [...hosts.keys()].filter((peer) => peer !== self.id);
    return join({ self, returning: this.membership === 'returning', control, peers, pause });
  }

  async #begin(
    generation: number,
    clock: Clock,
    roster: Roster,
    control: ControlPlane,
    opened: OpenStores,
  ): Promise<void> {
    const { journal, fail, trace, sessions, values, requests, timeouts, handovers } = this.#environment;
    const config = createConfig(sessions, values, requests, timeouts);
    const slowNodes = {
      ticks: resolveSlowNodeTimeoutMs(config.raft) / TICK_MS,
      isConnected: (peer: NodeId) => looksConnected(this.#environment, this.id, peer),
    };
    const callers = new Map<NodeId, string>();
    const transport = this.#transport(generation, callers);
    const formatOf: FormatOf = (member) => this.#environment.hosts.get(member)?.knownFormat;
    const parts: NodeParts = {
      settings: { config },
      raft: {
        ...this.#environment.settings,
        ...(timeouts.slowNodeTimeoutMs !== undefined && { slowNodes }),
        ...roster.self(),
        random: () => this.#random.next(),
        ...(trace && { trace }),
      },
      clock,
      wallMs: () => this.#environment.world.wallMs + this.wallSkewMs,
      ...(this.#environment.world.epochMs < UNSET_BEFORE_MS && { unsetBeforeMs: 0 }),
      randomInt: (min, max) => this.#random.integer(min, max - 1),
      logger: { ...SILENT_LOGGER, warn: (fields: unknown) => this.#onWarning(fields) },
      disk: opened,
      target: this.backups?.target,
      isEmbedded: this.isEmbedded,
      peers: peersWithoutHello({ roster, transport, control }, formatOf),
      events: this.#events(generation),
      tuning: {
        ...TUNING,
        ...this.backups?.tuning,
        ...(this.olderFormat !== undefined && { oldestServedFormat: 1 }),
      },
    };
    const assembled = assembleNode(parts, opened.recovered);
    const { node } = assembled;
    watchProposals(node, fail);
    handovers.watchPermits(node, clock);
    this.lastNode = node;
    this.observed = { state: node.state, incarnation: this.disk.incarnation, disk: this.disk };
    await assembled.start(this.olderFormat === undefined ? [] : ['upgrade']);
    if (generation !== this.#generation) return;
    const { hardState, log } = opened.recovered.seed;
    this.#isStarting = false;
    this.#running = {
      ...assembled,
      roster,
      callers,
      users: opened.users,
      state: opened.state,
      closeStores: () => opened.logStore.close().then(() => opened.state.close()),
      methods: serveMethods(assembled, parts, { featuresOf: () => this.#environment.features }),
    };
    journal.note(
      `${this.id} is up, term ${hardState.term}, log ${log.base.index + 1} to ${log.lastIndex}, applied ${log.applied}`,
    );
  }

  #onWarning(fields: unknown): void {
    const { journal, handovers, world } = this.#environment;
    const { lastNode } = this;
    const event = fields instanceof Object && 'event' in fields ? fields.event : undefined;
    const isDisk = event === 'slow-disk-transfer';
    if ((!isDisk && event !== 'stalled-leader-transfer') || lastNode === undefined) return;
    journal.note(`${this.id} transfers leadership because ${isDisk ? 'its disk is slow' : 'it is stalled'}`);
    this.#checked(() => handovers.checkTransfer(lastNode, world.nowMs));
  }

  #events(generation: number): NodeParts['events'] {
    const { journal, fail, elected } = this.#environment;
    return {
      changed: ({ role, term, leader, configuration }, before) => {
        journal.note(`${this.id} ${role} in term ${term}, leader ${leader ?? '-'}`);
        if (configuration !== before.configuration)
          journal.note(`${this.id} has members ${describeMembers(configuration)}`);
        if (role === 'leader') elected(this);
      },
      refused: (what) => fail(new Error(`${this.id} rejected a message from a correct node: ${what}`)),
      unfit: (why) => journal.note(`${this.id} ${why ?? 'is healthy again'}`),
      invariantViolated: fail,
      removed: () => this.#run(generation, () => this.#depart('was removed and is stopping')),
      unusable: ({ what }) => fail(new Error(`${this.id}: ${what}`)),
      replaced: fail,
    };
  }

  #transport(generation: number, callers: Map<NodeId, string>): Transport {
    return {
      dialer: createHostDialer(this.#environment, this.id, (task) => this.#run(generation, task)),
      send: (messages) => {
        for (const message of messages) {
          this.#send(message, callers);
          this.#sent(generation);
        }
      },
    };
  }

  /**
   * A message reaches only the incarnation that it is addressed to, and carries that of its sender
   * (`server/rpc/peer-link.ts`).
   */
  #send(message: Message, callers: ReadonlyMap<NodeId, string>): void {
    const { hosts, network, oracle } = this.#environment;
    const { id, disk, lastNode } = this;
    const target = hosts.get(message.to);
    this.#checked(() => oracle.sent(message, this, target));
    const isReply = isResponse(message);
    const known = lastNode && memberOf(lastNode.configuration, message.to)?.incarnation;
    const incarnation = isReply ? callers.get(message.to) : known;
    if (target === undefined || incarnation === undefined) return;
    // The connection is refused (`server/rpc/methods/hello.ts`).
    if ((lastNode?.stateFormat ?? 1) > target.knownFormat) return;
    this.#checked(() => checkKnown(message, target));
    const from = { id, incarnation: disk.incarnation };
    const deliver = (): void =>
      target.arrive((running) => {
        if (target.disk.incarnation === incarnation && isAccepted(from, isReply, running.roster)) {
          if (!isReply) running.callers.set(id, from.incarnation);
          running.node.receive(message);
        }
      });
    const countBytes = (): number => (message.type === 'appendEntries' ? bytesOfEntries(message.entries) : 0);
    network.send(id, message.to, deliver, { connection: 'raft', countBytes });
  }

  /** The node has left the cluster: its process exits for good. */
  #depart(why: string): void {
    this.#environment.journal.note(`${this.id} ${why}`);
    this.membership = 'outside';
    this.crash();
  }

  #control(roster: Roster, clock: Clock): ControlPlane {
    const { network, hosts, world } = this.#environment;
    const generation = this.#generation;
    return controlPlane({
      id: this.id,
      network,
      roster,
      clock,
      after: (delayMs, task) => void world.after(delayMs, () => this.#run(generation, task)),
      run: (task) => this.#run(generation, task),
      hostOf: (id) => hosts.get(id),
    });
  }

  /** A violation of the oracle's checks always fails the run. */
  #checked(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#environment.fail(error);
    }
  }

  /** Stops as on `SIGTERM`. */
  async leave(): Promise<void> {
    const running = this.#running;
    if (running === undefined) return;
    const generation = this.#generation;
    await running.stop();
    if (generation !== this.#generation) return;
    this.#isClosing = true;
    await running.closeStores();
    await new Promise<void>((resolve) => void this.#environment.world.after(EXIT_MS, resolve));
    if (generation === this.#generation) this.crash();
  }

  /** The process is killed. */
  crash(): void {
    this.#touched = true;
    this.#sending = undefined;
    this.#isJoining = false;
    this.#isStarting = false;
    this.#isClosing = false;
    this.#generation += 1;
    this.#running?.node.stop();
    this.#running = undefined;
    this.#pausedUntilMs = 0;
    this.disk.crash();
    this.#checked(() => this.#environment.oracle.checkState(this.id, this.disk));
  }
}
