/**
 * `quorumkv/testing`: a whole cluster inside a test process, with a simulated clock, network and
 * disk. A seed gives the same run on every machine, so that failures can be reproduced; thousands
 * of faults take about a second.
 */

// Imported from this package, since users of it may not have installed `quorumkv-client`.
import type { Codec, KVClient, KVClientOptions } from 'quorumkv';
import { readDurationMs } from '../../api/units.js';
import type { ClientContext } from '../../client/calls/context.js';
import { KVClient as Client } from '../../client/client.js';
import { invalidArgument } from '../../client/errors.js';
import { INTERNALS, type Internals } from '../../client/internals.js';
import { checkKnownOptions, CLIENT_OPTIONS } from '../../client/settings.js';
import { REAL_LIMITS } from './cluster/settings.js';
import { FAULT_KINDS, type FaultKind } from './faults/fault-kinds.js';
import { inject, type Fault } from './faults/faults.js';
import { SimulatedCluster as Cluster } from './cluster/cluster.js';
import type { Host } from './cluster/host.js';
import { Random } from './random.js';
import { createNamespaceOn, createPlatform } from './client.js';
import { ClientProcess } from './client-process.js';
import { RealWaits } from './real-waits.js';
import { runCallbacks } from './run-callbacks.js';
import { skipTime } from './skip.js';
import { sleep } from './sleep.js';

export { FAULT_KINDS };
export type { FaultKind };

/**
 * The most common methods of a client, as a type for code that needs no others.
 */
export type SimulatedKV = Pick<
  KVClient,
  | 'get'
  | 'getEntry'
  | 'getMany'
  | 'has'
  | 'set'
  | 'delete'
  | 'deletePrefix'
  | 'atomic'
  | 'increment'
  | 'watch'
  | 'mirror'
  | 'compact'
>;

export interface SimulationOptions {
  /** A non-negative integer. The same seed produces the same run. */
  readonly seed: number;
  /** The number of nodes, from 1 to `NODES_MAX`. Their ids are n1, n2, …. Default: 3. */
  readonly nodes?: number;
  /** Faults to inject at random until `heal()`. `FAULT_KINDS` lists them all. Default: none. */
  readonly faults?: readonly FaultKind[];
  /** Average simulated time between two faults; default: 300. */
  readonly faultsEveryMs?: number;
  /** The initial date and time, in any form that `new Date` accepts. Default: 0 (1970). */
  readonly now?: Date | number | string;
}

/** All client options but those of the connection, which the simulation provides. */
export type SimulatedClientOptions<V = string> = Omit<
  KVClientOptions<V>,
  'endpoints' | 'auth' | 'tls' | 'connect'
>;

/** A node's id, or a client from `cluster.client()`, or any namespace of such a client. */
export type NodeOrClient = string | Pick<KVClient, 'cluster' | 'close'>;

export interface SleepOptions {
  /** Ends the sleep with an `AbortError`, whose `cause` is the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

const SIMULATED_OPTIONS = CLIENT_OPTIONS.filter(
  (name) => !['endpoints', 'auth', 'tls', 'connect'].includes(name),
);

export const NODES_MAX = 9;
const FAULTS_EVERY_MS = 300;
const FAULT_MS = 200;
const UNTIL_MS_MAX = 60_000;

/**
 * Creates a simulated cluster. Its time passes only during `run`, `skip` and `until`.
 *
 * @throws {RangeError} an option is invalid; the message names it.
 */
export function simulateCluster(options: SimulationOptions): SimulatedCluster {
  const { seed, nodes = 3, faults = [], faultsEveryMs = FAULTS_EVERY_MS } = options;
  check('seed', Number.isSafeInteger(seed) && seed >= 0, 'a non-negative integer');
  check(
    'nodes',
    Number.isSafeInteger(nodes) && nodes >= 1 && nodes <= NODES_MAX,
    `a whole number from 1 to ${NODES_MAX}`,
  );
  check('faultsEveryMs', faultsEveryMs > 0, 'greater than 0');
  for (const kind of faults)
    check('faults', FAULT_KINDS.includes(kind), `a subset of ${FAULT_KINDS.join(', ')}`);
  const epochMs = new Date(options.now ?? 0).getTime();
  check('now', epochMs >= 0, 'a date in 1970 or later');
  return new Simulation({ seed, nodes, faults, faultsEveryMs, now: epochMs });
}

function toMs(method: string, duration: number | string): number {
  if (typeof duration === 'number' && !Number.isNaN(duration)) return duration;
  const read = readDurationMs(duration, 'ms', { min: 0, max: Number.MAX_SAFE_INTEGER });
  if (read.ok) return read.value;
  throw new RangeError(`${method}: ${duration} ${read.problem}`);
}

function check(option: string, holds: boolean, expected: string): void {
  if (!holds) throw new RangeError(`simulateCluster: ${option} must be ${expected}`);
}

function checkSleepOptions(options: SleepOptions): void {
  checkKnownOptions(options, ['signal'], '');
  const isSignal = (value: unknown): boolean => 'addEventListener' in Object(value);
  if (isSignal(options) || (options.signal !== undefined && !isSignal(options.signal)))
    throw invalidArgument('signal', 'pass an AbortSignal as an option, as in sleep(ms, { signal })');
}

// `Omit` drops the private members of the class, which a test double could not have.
/** What `simulateCluster` returns. */
export type SimulatedCluster = Omit<Simulation, never>;

class Simulation {
  readonly #cluster: Cluster;
  readonly #random: Random;
  readonly #realWaits: RealWaits;
  #faults: readonly FaultKind[];
  /** Kept: a client that is garbage-collected stops its timers, which would change the run. */
  readonly #clients: unknown[] = [];
  /** By the state that all namespaces of a client share. */
  readonly #processes = new Map<ClientContext | undefined, ClientProcess>();
  /** The process that the current event has woken. All promise callbacks of the event run in it. */
  #awake: ClientProcess | undefined;
  #running = false;

  constructor({ seed, nodes, faults, faultsEveryMs, now }: Required<SimulationOptions>) {
    this.#random = new Random(seed);
    this.#cluster = new Cluster(nodes, this.#random.fork(), REAL_LIMITS);
    this.#cluster.world.epochMs = Number(now);
    this.#realWaits = new RealWaits(this.#cluster);
    this.#faults = faults;
    if (faults.length > 0) this.#scheduleFaults(faultsEveryMs, this.#random.fork());
  }

  /** The ids of all nodes. */
  get nodes(): readonly string[] {
    return this.#cluster.hostList.map(({ id }) => id);
  }

  /** Simulated milliseconds since the start. */
  get nowMs(): number {
    return this.#cluster.world.nowMs;
  }

  /** The simulated time of day. */
  get now(): Date {
    return new Date(this.#cluster.world.wallMs);
  }

  /** The id of the leader, if any node knows one. */
  get leader(): string | undefined {
    return this.#cluster.leader()?.id;
  }

  /**
   * Creates a real `KVClient` that connects to all nodes, using the simulated clock and network.
   * You don't need to close it. Each client stands for one process of your application, which
   * `pause`, `partition` and `crash` accept.
   *
   * @throws {InvalidArgumentError} an option is invalid; `field` names it.
   */
  client(options?: SimulatedClientOptions): KVClient;
  client<V>(options: SimulatedClientOptions<V> & { readonly codec: Codec<V> }): KVClient<V>;
  client(options: SimulatedClientOptions<unknown> = {}): unknown {
    checkKnownOptions(options, SIMULATED_OPTIONS, '');
    const name = `client${this.#clients.length + 1}`;
    const process = new ClientProcess(name, this.#cluster.world, () => {
      if (this.#running) this.#awake = process;
    });
    const platform = process.wrap(createPlatform(name, this.#cluster, this.#random.fork()));
    const namespace = createNamespaceOn(platform, this.#cluster, options);
    const client = new Client(namespace);
    this.#processes.set(namespace.context, process);
    this.#clients.push(client);
    return client;
  }

  /**
   * Resolves after this simulated time, while the simulation runs.
   *
   * A sleep is paused or crashed with the client that woke the calling code: by answering a call,
   * by running a handler, or by ending another of its sleeps. If there is no such client, or it is
   * already paused or crashed, the sleep belongs to the test and ends on time.
   */
  async sleep(ms: number | string, options: SleepOptions = {}): Promise<void> {
    checkSleepOptions(options);
    const owner = this.#awake?.state === 'running' ? this.#awake : undefined;
    await sleep(this.#cluster.world, owner, toMs('sleep', ms), options.signal);
  }

  /**
   * Advances the simulated time. Rejects if the cluster violates an invariant. Must not be called
   * while the simulation runs.
   */
  async run(ms: number | string): Promise<void> {
    await this.#run(this.nowMs + toMs('run', ms), () => false);
  }

  /**
   * Like `run`, but jumps from one deadline to the next, so `skip('30d')` finishes quickly. Keys
   * still expire, and delayed jobs and schedules still run, at the right simulated times.
   */
  async skip(ms: number | string): Promise<void> {
    const skippedMs = toMs('skip', ms);
    if (!Number.isFinite(skippedMs)) throw new RangeError("skip: pass a finite duration, such as '30d'");
    await skipTime(this.#cluster, skippedMs, (stepMs) => this.run(stepMs));
  }

  /**
   * Runs the simulation until `task` has settled, and returns its result. `task` may wait for its
   * clients, `sleep` and `setImmediate`, but not for real timers, files or sockets. Rejects after
   * `maxMs` of simulated time (default: 60,000).
   */
  async until<T>(task: () => Promise<T>, maxMs: number | string = UNTIL_MS_MAX): Promise<T> {
    const limitMs = toMs('until', maxMs);
    let isSettled = false;
    const settled = task().finally(() => (isSettled = true));
    // Awaited below, but not if the simulation fails first.
    settled.catch(() => undefined);
    if (await this.#run(this.nowMs + limitMs, () => isSettled)) return settled;
    const stopped = [...this.#processes.values()]
      .filter(({ state }) => state !== 'running')
      .map(({ name, state }) => `${name} (${state})`);
    throw new Error(
      `the task did not finish within ${limitMs} simulated ms; if it waits for a later time, call skip() ` +
        'first or raise maxMs; it must not wait for real I/O or timers' +
        (stopped.length > 0 ? `, or for the calls and sleeps of ${stopped.join(', ')}` : ''),
    );
  }

  async #run(untilMs: number, done: () => boolean): Promise<boolean> {
    if (this.#running)
      throw new Error(
        'the simulation is already running; await each run() or until() before starting the next',
      );
    this.#running = true;
    const finishEvent = async (): Promise<void> => {
      await runCallbacks();
      this.#awake = undefined;
    };
    try {
      await finishEvent();
      return await this.#realWaits.watch(() => this.#cluster.run(untilMs, done, finishEvent));
    } finally {
      this.#awake = undefined;
      this.#running = false;
    }
  }

  /**
   * Kills the process. A node may lose unsynced data. A client releases nothing, and its calls and
   * sleeps never finish; a request that it has already sent may still take effect.
   */
  crash(target: NodeOrClient): void {
    if (typeof target !== 'string') {
      const process = this.#process(target);
      this.#cluster.journal.note(`${process.name} crashed`);
      process.crash();
      return;
    }
    const host = this.#host(target);
    this.#cluster.crash(host);
    // `cluster.crash` skips a node that is still starting.
    if (host.isStarting) host.crash();
  }

  /** Restarts a crashed node. To restart your application, run it again with a new `client()`. */
  restart(node: string): void {
    if (typeof node !== 'string')
      throw new TypeError("restart takes a node's id; to restart an application, run it with a new client()");
    this.#cluster.restart(this.#host(node));
  }

  /**
   * Suspends the process for this time. A client sends nothing, and its timers, responses and
   * sleeps wait. Afterwards, the sleeps that are due end first, so your code continues before the
   * client can notice that it has lost a lock.
   */
  pause(target: NodeOrClient, ms: number | string): void {
    const durationMs = toMs('pause', ms);
    if (typeof target === 'string') {
      this.#host(target).pause(durationMs);
      return;
    }
    const process = this.#process(target);
    this.#cluster.journal.note(`${process.name} is paused for ${durationMs} ms`);
    process.pause(durationMs);
  }

  /**
   * Cuts the connections between different groups. Nodes in no group are isolated, unless the
   * groups contain only clients: `partition([kv])` cuts off that client and nothing else.
   *
   * A client in a group keeps running, but only that group's nodes answer it; its requests to the
   * others time out. A client in no group still reaches every node.
   */
  partition(...groups: readonly (readonly NodeOrClient[])[]): void {
    if (!groups.every((group) => Array.isArray(group)))
      throw new TypeError(
        "partition takes an array for each group, as in partition(['n1', kv], ['n2', 'n3'])",
      );
    const { network, journal } = this.#cluster;
    const named = groups.map((group) =>
      group.map((one) => (typeof one === 'string' ? this.#host(one).id : this.#process(one).name)),
    );
    const findUnreachable = (from: string): string[] =>
      this.nodes.filter(
        (to) => to !== from && !named.some((group) => group.includes(from) && group.includes(to)),
      );
    const members = named.flat();
    const clients = members.filter((name) => !this.nodes.includes(name));
    for (const client of clients)
      for (const node of findUnreachable(client)) {
        journal.note(`${client} is cut off from ${node}`);
        network.silence(client, node);
      }
    if (clients.length > 0 && clients.length === members.length) return;
    for (const from of this.nodes) for (const to of findUnreachable(from)) network.cut(from, to);
  }

  /** Injects a fault of this kind on a random node; it ends after `durationMs` (default: 200). */
  inject(kind: FaultKind, durationMs: number | string = FAULT_MS): void {
    this.#inject(kind, toMs('inject', durationMs), this.#random);
  }

  /**
   * Ends all faults, restarts stopped nodes, and disables random faults. A paused client resumes,
   * but a crashed client stays down.
   */
  heal(): void {
    this.#faults = [];
    this.#cluster.heal();
    for (const process of this.#processes.values()) process.resume();
  }

  /** The log of the simulation, one event per line; at most the last 4,000. */
  log(): readonly string[] {
    return this.#cluster.journal.lines();
  }

  #scheduleFaults(everyMs: number, random: Random): void {
    this.#cluster.world.after(random.between(0.2, 1.8) * everyMs, () => {
      if (this.#faults.length === 0) return;
      this.#inject(random.pick(this.#faults), random.between(0.2, 2) * everyMs, random);
      this.#scheduleFaults(everyMs, random);
    });
  }

  #inject(kind: FaultKind, durationMs: number, random: Random): void {
    const { nowMs: atMs } = this;
    const fault: Fault = { atMs, kind, durationMs, roll: random.integer(0, 2 ** 30) };
    inject(this.#cluster, fault, new Random(fault.roll));
  }

  #process(client: unknown): ClientProcess {
    const internals = Reflect.get(Object(client) as object, INTERNALS) as Internals | undefined;
    const process = this.#processes.get(internals?.namespace.context);
    if (process === undefined)
      throw new RangeError(
        `pass a client from this simulation's client(), or a node; the nodes are ${this.nodes.join(', ')}`,
      );
    return process;
  }

  #host(id: string): Host {
    const host = this.#cluster.hostList.find((one) => one.id === id);
    if (host === undefined)
      throw new RangeError(`there is no node ${id}; the nodes are ${this.nodes.join(', ')}`);
    return host;
  }
}
