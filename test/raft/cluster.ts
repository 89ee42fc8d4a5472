/**
 * A few cores with toy disks and a network, driven step by step by a test. Every invariant is
 * checked after each step, and every message against its sender's disk: what it promises must be
 * durable before it is sent.
 */

import type { NodeId } from '../../membership/configuration.js';
import type { MembershipChange } from '../../membership/change.js';
import { invariant } from '../../raft/invariant.js';
import type { Entry, Index, Snapshot, Term } from '../../raft/entry.js';
import { ClusterInvariants } from '../../apps/testing/invariants/raft-invariants.js';
import type { Message } from '../../raft/messages.js';
import type { ProposeResult } from '../../raft/raft.js';
import type { ReadSender } from '../../raft/reads.js';
import { Raft } from '../../raft/raft.js';
import type { CommittedEntries, Ready } from '../../raft/ready.js';
import { TICK_MS } from '../../server/node/raft-options.js';
import { OPTIONS, bytes, entriesOf, prng, runsOf } from './tools.js';
import type { Node, Read, Setup } from './toy-node.js';
import {
  completeFetches,
  checkPromise,
  configurationsOf,
  emptyDisk,
  entryOf,
  initialSnapshot,
  lastOf,
  loseEntries,
  isDeliverable,
  observed,
  recover,
  replaceDisk,
  writeToDisk,
} from './toy-node.js';
import type { SentSnapshots } from './toy-snapshots.js';
import { handleSnapshots, chunkOf, compactTo, takeSnapshot } from './toy-snapshots.js';

export class Cluster {
  readonly nodes = new Map<NodeId, Node>();
  /** In flight, oldest first. */
  readonly network: Message[] = [];
  /** Everything that was ever sent, for assertions. */
  readonly sent: Message[] = [];
  /** Entries that were acknowledged to clients. */
  readonly acknowledged: Entry[] = [];
  readonly reads = new Map<number, Read>();
  /** Selects the messages to drop when sent, and those to hold back when delivering. */
  lose: (message: Message) => boolean = () => false;
  hold: (message: Message) => boolean = () => false;
  /** The highest index ever seen committed. */
  committedMax: Index = 0;
  readonly random: () => number;
  readonly #invariants = new ClusterInvariants();
  readonly #setup: Setup;
  readonly #first: Snapshot;
  readonly #cut = new Set<string>();
  /** Every snapshot that was ever sent, by its file. */
  readonly #snapshotsSent: SentSnapshots = new Map();
  #inTurn = false;

  constructor(setup: Setup = {}) {
    this.#setup = setup;
    this.random = prng(setup.seed ?? 1);
    const { ids = ['a', 'b', 'c'], learners = [], spares = [] } = setup;
    this.#first = initialSnapshot(ids, learners);
    for (const id of [...ids, ...spares]) {
      const entries = entriesOf(setup.logs?.[id] ?? []);
      const term = setup.terms?.[id] ?? entries.at(-1)?.term ?? 0;
      const hardState = { term, vote: undefined, commit: setup.commits?.[id] ?? 0 };
      const rest = {
        pendingAppend: undefined,
        diskHeld: false,
        fetches: [],
        transfers: new Map(),
        applied: [],
        refusals: [],
        fixedRandom: undefined,
      };
      const disk = { ...emptyDisk(this.#first), hardState, entries };
      const partial = {
        id,
        incarnation: `${id}-1`,
        up: true,
        disk,
        waiting: new Map<Index, Term>(),
        ...rest,
      };
      this.nodes.set(id, Object.assign(partial, { raft: this.#boot(partial, Infinity) }));
    }
    this.observe();
  }

  node(id: NodeId): Node {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  state(id: NodeId): Raft['state'] {
    return this.node(id).raft.state;
  }

  /** The leader of the highest term among the nodes that are up. */
  get leader(): Node | undefined {
    return [...this.nodes.values()]
      .filter((node) => node.up && node.raft.state.current.role === 'leader')
      .sort((a, b) => b.raft.state.term - a.raft.state.term)[0];
  }

  /** Several inputs in one turn of the event loop: their work is only done afterwards. */
  turn(action: () => void): void {
    this.#inTurn = true;
    action();
    this.#inTurn = false;
    for (const node of this.nodes.values()) if (node.up) this.pump(node);
  }

  /** Does the work of the core, in the order of `raft/ready.ts`, until there is none left. */
  pump(node: Node): void {
    if (this.#inTurn) this.observe();
    for (let again = !this.#inTurn; again;) {
      const ready = node.raft.ready();
      for (const message of ready.messages) this.#send(node, message);
      if (ready.append !== undefined) {
        invariant(node.pendingAppend === undefined, `node ${node.id} has two pending appends`);
        node.pendingAppend = ready.append;
        if (!node.diskHeld) this.#write(node);
      }
      if (ready.committed !== undefined) this.#apply(node, ready.committed);
      this.#answer(node, ready);
      node.refusals.push(...ready.refusals);
      node.fetches.push(...ready.fetches);
      if (!node.diskHeld) completeFetches(node);
      const moved = handleSnapshots(node, ready, this.#snapshotsSent);
      this.observe();
      again =
        moved || ready.append !== undefined || ready.committed !== undefined || ready.fetches.length > 0;
    }
  }

  tick(id: NodeId, count = 1): void {
    const node = this.node(id);
    for (let i = 0; i < count && node.up; i += 1) {
      node.raft.clock((node.raft.state.now + 1) * TICK_MS);
      node.raft.tick();
      this.pump(node);
    }
  }

  /** Delivers a message, whether it came through the network or was made up by a test. */
  step(message: Message): void {
    const node = this.nodes.get(message.to);
    if (node?.up !== true || !isDeliverable(this.nodes.get(message.from), node)) return;
    node.raft.step(message);
    this.pump(node);
  }

  /** Returns `taken`, or the reason for the refusal. */
  change(id: NodeId, change: MembershipChange): string {
    const node = this.node(id);
    const taken = node.raft.change(change);
    this.pump(node);
    return 'why' in taken ? taken.why : 'taken';
  }

  add(leader: NodeId, id: NodeId): string {
    const addresses = { raft: `${id}:1`, rpc: `${id}:2`, http: `${id}:3` };
    return this.change(leader, {
      type: 'add',
      member: { id, incarnation: this.node(id).incarnation, ...addresses },
    });
  }

  wipe(id: NodeId): void {
    const node = this.node(id);
    this.crash(id);
    replaceDisk(node);
    node.raft = this.#boot(node, Infinity);
    this.#invariants.forget(id);
  }

  /** Delivers the message at `at` of those in flight; `keep` leaves a duplicate behind. */
  deliver(at = 0, keep = false): void {
    const message = this.network[at];
    if (message === undefined) return;
    if (!keep) this.network.splice(at, 1);
    if (!this.#cut.has(`${message.from}>${message.to}`)) this.step(message);
  }

  /** Delivers in order until nothing is in flight but what `hold` keeps. */
  settle(): void {
    for (let steps = 0; ; steps += 1) {
      invariant(steps < 100_000, 'the network never settles');
      const at = this.network.findIndex((message) => !this.hold(message));
      if (at < 0) return;
      this.deliver(at);
    }
  }

  /** Ticks all nodes, and lets the network settle after each tick. */
  run(ticks: number): void {
    for (let i = 0; i < ticks; i += 1) {
      for (const id of this.nodes.keys()) {
        this.tick(id);
        this.sendAgain(id);
      }
      this.settle();
    }
  }

  /** Lets time pass until `id` leads; the others' requests are lost meanwhile. */
  elect(id: NodeId): void {
    const { lose } = this;
    const requests = ['preVote', 'heartbeat', 'appendEntries'];
    this.lose = (message) => lose(message) || (message.from !== id && requests.includes(message.type));
    for (const node of this.nodes.values()) node.fixedRandom = node.id === id ? 0 : 0.999;
    for (let i = 0; i < 200 && this.state(id).current.role !== 'leader'; i += 1) this.run(1);
    for (const node of this.nodes.values()) node.fixedRandom = undefined;
    this.lose = lose;
    invariant(this.state(id).current.role === 'leader', `${id} is not elected`);
  }

  propose(id: NodeId, ...commands: string[]): ProposeResult {
    const node = this.node(id);
    const proposed = node.raft.propose(commands.map(bytes));
    if (typeof proposed !== 'string')
      commands.forEach((_, offset) => node.waiting.set(proposed.firstIndex + offset, proposed.term));
    this.pump(node);
    return proposed;
  }

  read(id: NodeId, sender?: ReadSender): number | string {
    const node = this.node(id);
    const read = this.reads.size + 1;
    const taken = node.raft.readIndex(read, false, sender);
    if (taken !== 'taken') return taken;
    this.reads.set(read, { node: id, floor: this.committedMax, state: 'asked', index: 0 });
    this.pump(node);
    return read;
  }

  /** Completes the pending append and fetches. */
  sync(id: NodeId): void {
    const node = this.node(id);
    if (node.pendingAppend !== undefined) this.#write(node);
    completeFetches(node);
    this.pump(node);
  }

  /** Takes a snapshot of the applied entries, and compacts the log up to `index`, if given. */
  snapshot(id: NodeId, index?: Index): void {
    const node = this.node(id);
    takeSnapshot(node);
    if (index !== undefined) compactTo(node, index);
    this.pump(node);
  }

  /** Resends the pending snapshots of `id`, since they may have been lost. */
  sendAgain(id: NodeId): void {
    const node = this.node(id);
    if (!node.up) return;
    for (const [to, { term, snapshot }] of node.transfers)
      if (node.raft.state.term === term) node.raft.sendChunk(to, snapshot, chunkOf(node.id, snapshot));
    this.pump(node);
  }

  holdDisk(id: NodeId, held = true): void {
    this.node(id).diskHeld = held;
    if (!held) this.sync(id);
  }

  /**
   * Loses everything volatile. `written`: the pending append has reached the disk, but was not
   * reported. `appliedLost`: the number of last applied entries missing in the state; `stateLost`:
   * the whole state is lost, including the snapshot. `entriesLost`: the number of last entries
   * missing in the log. `tail`: the number of entries in memory afterwards.
   */
  crash(
    id: NodeId,
    { written = false, appliedLost = 0, stateLost = false, entriesLost = 0, tail = Infinity } = {},
  ): void {
    const node = this.node(id);
    if (written && node.pendingAppend !== undefined) writeToDisk(node, node.pendingAppend);
    node.applied.length = stateLost ? 0 : Math.max(0, node.applied.length - appliedLost);
    if (stateLost) node.disk.snapshot = undefined;
    loseEntries(node.disk, entriesLost);
    for (const read of this.reads.values())
      if (read.node === id && (read.state === 'asked' || read.state === 'confirmed')) read.state = 'lost';
    const nothing = {
      pendingAppend: undefined,
      fetches: [],
      transfers: new Map(),
      waiting: new Map<Index, Term>(),
    };
    Object.assign(node, { up: false, ...nothing });
    node.raft = this.#boot(node, tail);
    this.observe(new Set([id]));
  }

  restart(id: NodeId): void {
    this.node(id).up = true;
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** Cuts all links between different groups. */
  partition(...groups: (readonly NodeId[])[]): void {
    this.heal();
    const groupOf = (id: NodeId): number => groups.findIndex((group) => group.includes(id));
    for (const a of this.nodes.keys())
      for (const b of this.nodes.keys()) if (a !== b && groupOf(a) !== groupOf(b)) this.cut(a, b);
  }

  heal(): void {
    this.#cut.clear();
  }

  observe(restarted?: ReadonlySet<NodeId>): void {
    this.#invariants.observe([...this.nodes.values()].map(observed), restarted);
    for (const { raft } of this.nodes.values())
      this.committedMax = Math.max(this.committedMax, raft.state.log.commit);
  }

  #boot(node: Pick<Node, 'id' | 'incarnation' | 'disk' | 'applied' | 'fixedRandom'>, tail: number): Raft {
    const { disk, applied } = node;
    const { raft } = this.#setup;
    const random = (): number => this.nodes.get(node.id)?.fixedRandom ?? this.random();
    recover(node);
    const { lostEnd } = disk;
    return new Raft(
      { ...OPTIONS, ...raft, id: node.id, incarnation: node.incarnation, random },
      {
        hardState: disk.hardState,
        log: {
          base: { index: disk.base.index, term: disk.base.term },
          termRuns: runsOf(disk.entries),
          lastIndex: lastOf(disk),
          tail: disk.entries.slice(Math.max(0, disk.entries.length - tail)),
          applied: applied.length,
        },
        ...(lostEnd && { lostEnd }),
        configurations: configurationsOf(disk.base, disk.entries),
      },
    );
  }

  #send(node: Node, message: Message): void {
    invariant(message.from === node.id, `node ${node.id} sends as ${message.from}`);
    checkPromise(node, message);
    this.sent.push(message);
    if (!this.lose(message) && this.nodes.has(message.to)) this.network.push(message);
  }

  #write(node: Node): void {
    const append = node.pendingAppend;
    if (append === undefined) return;
    node.pendingAppend = undefined;
    writeToDisk(node, append);
    node.raft.durable();
    for (const message of append.messages) this.#send(node, message);
    this.observe();
  }

  #apply(node: Node, { from, to, entries }: CommittedEntries): void {
    invariant(
      from === node.applied.length + 1,
      `node ${node.id} applies ${from} after ${node.applied.length}`,
    );
    // Entries that are only on disk are read and applied a few at a time.
    const start = from - node.disk.base.index - 1;
    const batch = entries ?? node.disk.entries.slice(start, start + Math.min(to - from + 1, 4));
    for (const [at, entry] of batch.entries()) {
      invariant(entry.index === from + at, `node ${node.id} skips entry ${from + at}`);
      const durable = entryOf(node.disk, entry.index)?.term === entry.term;
      invariant(durable, `node ${node.id} applies entry ${entry.index}, which its disk lacks`);
      this.#invariants.applied(node.id, entry, node.raft.state.term);
      node.applied.push(entry);
      if (node.waiting.get(entry.index) === entry.term) this.acknowledged.push(entry);
      node.waiting.delete(entry.index);
    }
    node.raft.applied(from + batch.length - 1);
  }

  #answer(node: Node, ready: Ready): void {
    for (const { id, index } of ready.reads) {
      const read = this.reads.get(id);
      if (read === undefined) throw new Error(`no read ${id}`);
      invariant(read.state === 'asked', `read ${id} is answered though it is ${read.state}`);
      invariant(index >= read.floor, `read ${id} is stale: ${index}, while ${read.floor} was committed`);
      Object.assign(read, { state: 'confirmed', index });
    }
    for (const id of ready.failedReads) {
      const read = this.reads.get(id);
      invariant(read?.state === 'asked', `read ${id} fails though it is ${read?.state ?? 'unknown'}`);
      read.state = 'failed';
    }
    for (const read of this.reads.values()) {
      const due = read.node === node.id && read.state === 'confirmed' && node.applied.length >= read.index;
      if (due) read.state = 'answered';
    }
  }
}
