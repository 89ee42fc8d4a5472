/** A cluster with a server's timeouts, and the check that it makes progress. */

import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { REAL_LIMITS } from '../../../../apps/testing/cluster/settings.js';
import type { SnapshotSettings } from '../../../../apps/testing/memory/snapshots.js';
import type { Random } from '../../../../apps/testing/random.js';
import type { StepLimits } from '../../../../apps/testing/world.js';
import { DEFAULTS } from '../../../../configs/config.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { exchange } from '../workload/exchange.js';

/** The time for one write: the fixed timeouts, and about ten elections of six syncs each. */
const BOUND_MS = 30_000;
const BOUND_SYNCS = 60;
/** More than one, since a leader may commit a write and then give up. */
const WRITES = 3;
const RETRY_MS = 100;

export interface SceneOptions {
  readonly nodes: number;
  /** The longest that a working disk takes for one sync. */
  readonly syncMsMax: number;
  readonly thrifty?: boolean;
  readonly slowNodeTimeoutMs?: number | 'auto';
  readonly limits?: StepLimits;
  readonly snapshots?: SnapshotSettings | undefined;
}

export function setSyncTime({ disk }: Host, minMs: number, maxMs = minMs): void {
  disk.quality = { delayMs: [minMs, maxMs], syncsWatermark: true };
}

export class Scene {
  readonly cluster: SimulatedCluster;
  readonly random: Random;
  readonly syncMsMax: number;
  /** Long enough for a write that waits behind another one. */
  readonly requestTimeoutMs: number;
  operations = 0;
  acknowledged = 0;

  constructor(random: Random, options: SceneOptions) {
    const { nodes, syncMsMax, thrifty = true, slowNodeTimeoutMs = 'auto', limits, snapshots } = options;
    this.random = random;
    this.syncMsMax = syncMsMax;
    this.requestTimeoutMs = 2000 + 5 * syncMsMax;
    this.cluster = new SimulatedCluster(nodes, random.fork(), {
      settings: { ...REAL_LIMITS.settings, thrifty },
      timeouts: { ...DEFAULTS.raft, slowNodeTimeoutMs, requestTimeoutMs: this.requestTimeoutMs },
      ...(limits && { limits }),
      ...(snapshots && { snapshots }),
    });
  }

  /** Runs until all processes are up, which is before the first election. */
  async start(): Promise<void> {
    await this.cluster.run(Infinity, () => this.cluster.hostList.every(({ isUp }) => isUp));
  }

  /**
   * Requires consecutive writes and linearizable reads to succeed through any node of the core. Not
   * every node has to serve, since a leader outside of the core may reach only some of them.
   */
  async requireProgress(core: readonly Host[]): Promise<void> {
    for (let write = 1; write <= WRITES; write += 1) {
      await this.#requireAnswer(core, `write ${write}`, (service, attempt) =>
        service.update({ op: 'set', key: 'progress', value: Buffer.from(`attempt ${attempt}`) }),
      );
      await this.#requireAnswer(core, `read ${write}`, (service) =>
        service.read(['progress'], 'linearizable'),
      );
    }
  }

  async #requireAnswer(
    core: readonly Host[],
    what: string,
    ask: (service: StoreService, attempt: number) => Promise<unknown>,
  ): Promise<void> {
    const { cluster, random } = this;
    const { world, network } = cluster;
    const parts = { world, network, random, name: 'caller', pace: this, timeout: [1, 1] } as const;
    let isAnswered = false;
    const call = (host: Host): void => {
      if (isAnswered) return;
      this.operations += 1;
      const attempt = this.operations;
      exchange(
        parts,
        host,
        (service) => ask(service, attempt),
        ({ type }) => {
          if (type === 'done') isAnswered = true;
          else world.after(RETRY_MS, () => call(host));
        },
      );
    };
    for (const host of core) call(host);
    const boundMs = BOUND_MS + BOUND_SYNCS * this.syncMsMax;
    if (!(await cluster.run(world.nowMs + boundMs, () => isAnswered))) {
      const roles = core.map(({ id, node }) =>
        node === undefined ? `${id} starting` : `${id} ${node.state.current.role} in term ${node.state.term}`,
      );
      throw new Error(`no progress: ${what} has not succeeded within ${boundMs} ms (${roles.join(', ')})`);
    }
    this.acknowledged += 1;
  }
}
