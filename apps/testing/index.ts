/**
 * `quorumkv/testing`: a whole cluster inside a test process, with a simulated clock, network and
 * disk. A seed gives the same run on every machine, so that failures can be reproduced; thousands
 * of faults take about a second.
 */

// Imported from this package, since users of it may not have installed `quorumkv-client`.
import type { Codec, KVClient, KVClientOptions } from 'quorumkv';
import { readDurationMs } from '../../api/units.js';
import { KVClient as Client } from '../../client/client.js';
import { systemClock } from '../../client/clock.js';
import { checkKnownOptions } from '../../client/settings.js';
import { REAL_LIMITS } from './cluster/settings.js';
import { FAULT_KINDS, type FaultKind } from './faults/fault-kinds.js';
import { inject, type Fault } from './faults/faults.js';
import { SimulatedCluster as Cluster } from './cluster/cluster.js';
import type { Host } from './cluster/host.js';
import { Random } from './random.js';
import { createNamespace } from './client.js';
import { RealWaits } from './real-waits.js';
import { skipTime } from './skip.js';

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

/** The client options that apply in a simulation. */
export type SimulatedClientOptions<V = string> = Pick<
  KVClientOptions<V>,
  'codec' | 'timeoutMs' | 'retry' | 'consistency' | 'autoPipeline'
>;

const CLIENT_OPTIONS = ['codec', 'timeoutMs', 'retry', 'consistency', 'autoPipeline'];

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

/** All of them, so that no time passes in a chain of promises, however long an application's is. */
function runMicrotasks(): Promise<void> {
  return new Promise((resolve) => systemClock.afterMicrotasks(resolve));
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
   * You don't need to close it.
   *
   * @throws {InvalidArgumentError} an option is invalid; `field` names it.
   */
  client(options?: SimulatedClientOptions): KVClient;
  client<V>(options: SimulatedClientOptions<V> & { readonly codec: Codec<V> }): KVClient<V>;
  client(options: SimulatedClientOptions<unknown> = {}): unknown {
    checkKnownOptions(options, CLIENT_OPTIONS, '');
    const name = `client${this.#clients.length + 1}`;
    const client = new Client(createNamespace(name, this.#cluster, this.#random.fork(), options));
    this.#clients.push(client);
    return client;
  }

  /** Resolves after this simulated time, while the simulation runs. */
  sleep(ms: number | string): Promise<void> {
    return new Promise((resolve) => void this.#cluster.world.after(toMs('sleep', ms), resolve));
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
   * clients and for `sleep`, but not for real timers, files or sockets. Rejects after `maxMs` of
   * simulated time (default: 60,000).
   */
  async until<T>(task: () => Promise<T>, maxMs: number | string = UNTIL_MS_MAX): Promise<T> {
    const limitMs = toMs('until', maxMs);
    let isSettled = false;
    const settled = task().finally(() => (isSettled = true));
    // Awaited below, but not if the simulation fails first.
    settled.catch(() => undefined);
    if (await this.#run(this.nowMs + limitMs, () => isSettled)) return settled;
    throw new Error(
      `the task did not finish within ${limitMs} simulated ms; if it waits for a later time, call skip() ` +
        'first or raise maxMs; it must not wait for real I/O or timers',
    );
  }

  async #run(untilMs: number, done: () => boolean): Promise<boolean> {
    if (this.#running)
      throw new Error(
        'the simulation is already running; await each run() or until() before starting the next',
      );
    this.#running = true;
    try {
      await runMicrotasks();
      return await this.#realWaits.watch(() => this.#cluster.run(untilMs, done, runMicrotasks));
    } finally {
      this.#running = false;
    }
  }

  /** Kills the process; unsynced data may be lost. */
  crash(node: string): void {
    const host = this.#host(node);
    this.#cluster.crash(host);
    // `cluster.crash` skips a node that is still starting.
    if (host.isStarting) host.crash();
  }

  /** Restarts a crashed node. */
  restart(node: string): void {
    this.#cluster.restart(this.#host(node));
  }

  /** Suspends the process for this time. */
  pause(node: string, ms: number | string): void {
    this.#host(node).pause(toMs('pause', ms));
  }

  /**
   * Cuts the connections between nodes of different groups; nodes in no group are isolated. Clients
   * still reach every node.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    for (const id of groups.flat()) this.#host(id);
    const isTogether = (a: string, b: string): boolean =>
      groups.some((group) => group.includes(a) && group.includes(b));
    for (const a of this.nodes)
      for (const b of this.nodes) if (a !== b && !isTogether(a, b)) this.#cluster.network.cut(a, b);
  }

  /** Injects a fault of this kind on a random node; it ends after `durationMs` (default: 200). */
  inject(kind: FaultKind, durationMs: number | string = FAULT_MS): void {
    this.#inject(kind, toMs('inject', durationMs), this.#random);
  }

  /** Ends all faults, restarts stopped nodes, and disables random faults. */
  heal(): void {
    this.#faults = [];
    this.#cluster.heal();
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

  #host(id: string): Host {
    const host = this.#cluster.hostList.find((one) => one.id === id);
    if (host === undefined)
      throw new RangeError(`there is no node ${id}; the nodes are ${this.nodes.join(', ')}`);
    return host;
  }
}
