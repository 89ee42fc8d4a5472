/** The cluster of a scenario: it runs commands, and reports their effects. */

import type { NodeId } from '../../membership/configuration.js';
import type { Index, Term } from '../../raft/entry.js';
import type { Message } from '../../raft/messages.js';
import type { RaftOptions, RaftState } from '../../raft/state.js';
import { resetElectionTimer } from '../../raft/state.js';
import type { Node } from './toy-node.js';
import { Cluster } from './cluster.js';
import type { NodeView } from './scenario-text.js';
import { changesText, messageText, viewOf, readText } from './scenario-text.js';

/** A "random" number that makes election timeouts longer than any scenario. */
const NO_TIMEOUT = 100;
const DELIVERIES_MAX = 1000;

/** The initial state of a scenario. */
interface Scene {
  ids: NodeId[];
  readonly learners: NodeId[];
  readonly spares: NodeId[];
  readonly logs: Record<NodeId, readonly Term[]>;
  readonly terms: Record<NodeId, Term>;
  readonly commits: Record<NodeId, Index>;
  raft: Partial<RaftOptions>;
}

export class Stage {
  readonly #setup: Scene = { ids: [], learners: [], spares: [], logs: {}, terms: {}, commits: {}, raft: {} };
  #cluster: Cluster | undefined;
  readonly reads = new Map<string, number>();
  readonly #readStates = new Map<string, string>();
  readonly #views = new Map<NodeId, NodeView>();
  readonly #cut = new Set<string>();
  #sentReported = 0;
  /** How much was sent when the last command began. */
  #sentBefore = 0;
  #out: string[] = [];

  get setup(): Scene {
    if (this.#cluster !== undefined) throw new Error('the cluster has started already');
    return this.#setup;
  }

  get ids(): readonly NodeId[] {
    return [...this.#setup.ids, ...this.#setup.spares];
  }

  /**
   * Starts at the first command that needs it, and waits out the grace period after a start (thesis
   * §6.4.1).
   */
  get cluster(): Cluster {
    if (this.#cluster !== undefined) return this.#cluster;
    const { ids } = this.#setup;
    if (ids.length === 0) throw new Error('a scenario begins with "nodes <count>"');
    const cluster = new Cluster({ ...this.#setup, seed: 1 });
    this.#cluster = cluster;
    for (const node of cluster.nodes.values()) {
      this.#disableTimeout(node);
      for (let ticks = node.raft.state.graceTick; ticks > 0; ticks -= 1) node.raft.tick();
      cluster.pump(node);
    }
    this.#reportChanges();
    this.begin();
    return cluster;
  }

  /**
   * Starts a command; its effects are returned by `takeReport`. With `isQuery`, messages that
   * were just sent are kept.
   */
  begin(isQuery = false): void {
    this.#out = [];
    if (!isQuery) this.#sentBefore = this.#sentReported;
  }

  takeReport(): string[] {
    return this.#out;
  }

  report(...lines: readonly string[]): void {
    this.#out.push(...lines);
  }

  /** What was sent since the last command began. */
  get justSent(): string[] {
    return this.cluster.sent.slice(this.#sentBefore, this.#sentReported).map(messageText);
  }

  /** Runs an action, then reports the messages sent and the changes. */
  do(action: (cluster: Cluster) => void): void {
    action(this.cluster);
    this.#reportChanges();
  }

  /** The same for an action that may be refused; then it reports the reason. */
  ask(action: (cluster: Cluster) => string): void {
    let answer = '';
    this.do((cluster) => (answer = action(cluster)));
    if (answer !== 'taken') this.report(answer);
  }

  /** Replaces the node's disk with an empty one. */
  wipe(id: NodeId): void {
    this.do((cluster) => cluster.wipe(id));
    this.#views.set(id, viewOf(this.cluster.node(id)));
    this.#disableTimeout(this.cluster.node(id));
  }

  tick(id: NodeId): void {
    this.do((cluster) => cluster.tick(id));
  }

  /**
   * The election timeout of this node ends after this number of ticks; nodes without one never
   * campaign.
   */
  timeout(id: NodeId, ticks: number): void {
    const state = this.#mutableState(this.cluster.node(id));
    state.electionTick = state.now + ticks;
  }

  /** Delivers the wanted messages in flight and, with `andMore`, all that they cause. */
  deliver(wanted: (message: Message) => boolean, { andMore = false, keep = false } = {}): void {
    const { cluster } = this;
    const queue = cluster.network.filter(wanted);
    for (let steps = 0; steps < DELIVERIES_MAX; steps += 1) {
      const message = andMore ? cluster.network.find(wanted) : queue.shift();
      if (message === undefined) return;
      const lost = this.#cut.has(`${message.from}>${message.to}`) || !cluster.node(message.to).up;
      this.report(`${lost ? '-x' : '->'} ${messageText(message)}`);
      this.do(() => cluster.deliver(cluster.network.indexOf(message), keep));
    }
    throw new Error('the network never settles');
  }

  read(id: NodeId, name: string, lease: boolean): string {
    const { cluster } = this;
    const node = cluster.node(id);
    const number = cluster.reads.size + 1;
    const taken = node.raft.readIndex(number, lease);
    if (taken !== 'taken') return taken;
    cluster.reads.set(number, { node: id, floor: cluster.committedMax, state: 'asked', index: 0 });
    this.reads.set(name, number);
    this.do(() => cluster.pump(node));
    return taken;
  }

  readState(name: string): string {
    const read = this.cluster.reads.get(this.reads.get(name) ?? 0);
    if (read === undefined) throw new Error(`there is no read ${name}`);
    return readText(name, read);
  }

  crash(id: NodeId, how: { readonly written: boolean; readonly stateLost: boolean }): void {
    this.do((cluster) => cluster.crash(id, how));
    this.#views.set(id, viewOf(this.cluster.node(id)));
  }

  restart(id: NodeId): void {
    const { cluster } = this;
    this.#disableTimeout(cluster.node(id));
    this.do(() => cluster.restart(id));
  }

  partition(groups: readonly (readonly NodeId[])[]): void {
    this.heal();
    const groupOf = (id: NodeId): number => groups.findIndex((group) => group.includes(id));
    for (const a of this.ids) for (const b of this.ids) if (groupOf(a) !== groupOf(b)) this.cut(a, b);
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}>${to}`);
    this.cluster.cut(from, to);
  }

  heal(): void {
    this.#cut.clear();
    this.cluster.heal();
  }

  #disableTimeout(node: Node): void {
    node.fixedRandom = NO_TIMEOUT;
    resetElectionTimer(this.#mutableState(node));
  }

  /** Scenarios have no randomness, so they set by hand what the core would draw. */
  #mutableState({ raft }: Node): RaftState {
    return raft.state;
  }

  #reportChanges(): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    for (const message of cluster.sent.slice(this.#sentReported)) {
      this.report(`${messageText(message)}${cluster.lose(message) ? ' (lost)' : ''}`);
    }
    this.#sentReported = cluster.sent.length;
    for (const node of cluster.nodes.values()) {
      const now = viewOf(node);
      const before = this.#views.get(node.id);
      if (before !== undefined) this.report(...changesText(node.id, before, now));
      this.#views.set(node.id, now);
    }
    for (const name of this.reads.keys()) {
      const state = this.readState(name);
      if (this.#readStates.get(name) !== state) this.report(state);
      this.#readStates.set(name, state);
    }
  }
}
