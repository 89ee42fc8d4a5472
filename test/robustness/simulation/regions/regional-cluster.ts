/** A simulated cluster whose nodes stand in several regions, and have the product's settings. */

import type { Consistency } from '../../../../api/types.js';
import { loadEmbeddedConfig } from '../../../../configs/load.js';
import { raftOptions } from '../../../../server/node/raft-options.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { Random } from '../../../../apps/testing/random.js';
import { settle } from '../../../../apps/testing/world.js';
import { exchange } from '../workload/exchange.js';
import { type Layout, type Region, roundTripMs } from './layouts.js';

/** Keys under `raft`, as in a configuration file. */
export type RaftKeys = Readonly<Record<string, unknown>>;

export type Operation = 'write' | Consistency;

/**
 * `killed`: the processes end, and their connections close. `silent`: nothing answers and nothing
 * closes, as after a loss of power or of the network.
 */
export type Loss = 'killed' | 'silent';

const SYNC_MS = [0.5, 1.5] as const;
const CLIENT_TIMEOUT_MS = 5_000;
const WAIT_MS_MAX = 60_000;

export class RegionalCluster {
  readonly random: Random;
  /** Runs the promise callbacks of an event. */
  afterEvent = settle;
  readonly #cluster: SimulatedCluster;
  /** Of nodes by their id, and of clients, which are named after their region. */
  readonly #regions = new Map<string, Region>();
  #requests = 0;

  constructor({ voters, learners = [] }: Layout, seed: number, raft: RaftKeys = {}) {
    const config = loadEmbeddedConfig({ raft: { nodeID: 'n1', dataDir: 'unused', ...raft } }, {}, '/');
    // Each host replaces `isConnected` with its own view.
    const settings = raftOptions(config, '', () => true);
    const regions = [...voters, ...learners];
    this.random = new Random(seed);
    this.#cluster = new SimulatedCluster(regions.length, this.random.fork(), {
      settings,
      timeouts: { slowNodeTimeoutMs: config.raft.slowNodeTimeoutMs },
      learners: learners.length,
    });
    const { network, hostList } = this.#cluster;
    for (const [at, region] of regions.entries()) this.#regions.set(`n${at + 1}`, region).set(region, region);
    for (const { disk } of hostList) disk.quality = { delayMs: SYNC_MS };
    // Without jitter, a link keeps the order of its messages, as TCP does.
    network.quality = { ...network.quality, delayMs: [0, 0] };
    network.distanceMs = (from, to) => roundTripMs(this.#regionOf(from), this.#regionOf(to)) / 2;
  }

  get nowMs(): number {
    return this.#cluster.world.nowMs;
  }

  get term(): number {
    return Math.max(...this.#cluster.hostList.map(({ node }) => node?.state.term ?? 0));
  }

  #regionOf(name: string): Region {
    const region = this.#regions.get(name);
    if (region === undefined) throw new Error(`${name} is in no region`);
    return region;
  }

  #hostsIn(region: Region): readonly Host[] {
    return this.#cluster.hostList.filter(({ id }) => this.#regionOf(id) === region);
  }

  /** The node that a client in this region talks to. */
  #nodeOf(region: Region): Host {
    const [host] = this.#hostsIn(region);
    if (host === undefined) throw new Error(`${region} has no node`);
    return host;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#cluster.world.after(ms, resolve));
  }

  /** Runs the simulation until the task is done; a violated invariant rejects. */
  async until<T>(task: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = task.finally(() => (isSettled = true));
    settled.catch(() => undefined);
    if (
      await this.#cluster.run(
        this.nowMs + WAIT_MS_MAX,
        () => isSettled,
        () => this.afterEvent(),
      )
    )
      return settled;
    throw new Error(
      `not done within ${WAIT_MS_MAX} ms\n${this.#cluster.journal.lines().slice(-40).join('\n')}`,
    );
  }

  /** Resolves with whether the client got a result. */
  #call(region: Region, ask: (service: StoreService) => Promise<unknown>): Promise<boolean> {
    const { world, network } = this.#cluster;
    const pace = { requestTimeoutMs: CLIENT_TIMEOUT_MS };
    const parts = { world, network, random: this.random, name: region, pace, timeout: [1, 1] } as const;
    return new Promise((resolve) => {
      exchange(parts, this.#nodeOf(region), ask, ({ type }) => resolve(type === 'done'));
    });
  }

  /** One request of a client to the node in its region; resolves with whether it succeeded. */
  request(region: Region, operation: Operation): Promise<boolean> {
    // The checks of the simulator tell writes apart by their values.
    this.#requests += 1;
    const value = Buffer.from(String(this.#requests));
    return this.#call(region, (service) =>
      operation === 'write'
        ? service.update({ op: 'set', key: region, value })
        : service.read([region], operation),
    );
  }

  /** As `kv members transfer`; resolves once the new leader has committed a write. */
  async moveLeaderTo(region: Region): Promise<void> {
    const target = this.#nodeOf(region);
    do {
      await this.sleep(100);
      await this.#call(region, (service) => service.changeCluster({ type: 'transfer', to: target.id }));
    } while (!(await this.request(region, 'write')) || this.#cluster.leader() !== target);
  }

  /** The region's processes are paused, but their machines still accept connections. */
  pause(region: Region, ms: number): void {
    for (const host of this.#hostsIn(region)) host.pause(ms);
  }

  /** Nothing in the region answers for this time; what was sent to it arrives afterwards. */
  silence(region: Region, ms: number): void {
    this.pause(region, ms);
    for (const host of this.#hostsIn(region)) host.silentUntilMs = this.nowMs + ms;
  }

  isSilent(region: Region): boolean {
    return this.#nodeOf(region).isSilent;
  }

  setSyncTime(region: Region, delayMs: readonly [min: number, max: number]): void {
    for (const { disk } of this.#hostsIn(region)) disk.quality = { delayMs };
  }

  lose(region: Region, loss: Loss): void {
    if (loss === 'silent') this.silence(region, 2 * WAIT_MS_MAX);
    else for (const host of this.#hostsIn(region)) this.#cluster.crash(host);
  }
}
