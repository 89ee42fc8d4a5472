/** A simulated cluster with a server's timeouts, under a light and steady load. */

import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { Random } from '../../../../apps/testing/random.js';
import { identityCodec } from '../../../../apps/testing/memory/identity-codec.js';
import { TIMING } from '../../../../backup/archiver/parts.js';
import type { Target } from '../../../../backup/targets/target.js';
import { Scene, setSyncTime, type SceneOptions } from '../liveness/scene.js';
import { leaderOf, pass } from '../scripted-run.js';

export interface LoadedCluster {
  readonly cluster: SimulatedCluster;
  readonly leader: Host;
  readonly followers: readonly Host[];
}

export interface LoadOptions extends Pick<SceneOptions, 'snapshots'> {
  readonly nodes?: number;
  readonly seed?: number;
  /** The time between two writes. */
  readonly everyMs?: number;
  readonly slowNodeTimeoutMs?: number;
  readonly isEmbedded?: boolean;
  readonly openBackupTarget?: (host: Host) => Target;
}

export async function startLoadedCluster(options: LoadOptions = {}): Promise<LoadedCluster> {
  const { nodes = 3, seed = 1, everyMs = 100, slowNodeTimeoutMs = 'auto', isEmbedded = false } = options;
  const { snapshots } = options;
  const scene = new Scene(new Random(seed), { nodes, syncMsMax: 1, slowNodeTimeoutMs, snapshots });
  const { cluster } = scene;
  for (const host of cluster.hostList) {
    host.isEmbedded = isEmbedded;
    const archive = { timing: TIMING, segmentCodec: identityCodec(queueMicrotask) };
    host.backups = { target: options.openBackupTarget?.(host), tuning: { archive } };
  }
  await scene.start();
  for (const host of cluster.hostList) setSyncTime(host, 1);
  await scene.requireProgress(cluster.hostList);
  let writes = 0;
  const write = (): void => {
    cluster.leader()?.arrive(({ service }) => {
      writes += 1;
      service
        .update({ op: 'set', key: 'load', value: Buffer.from(`write ${writes}`) })
        .catch(() => undefined);
    });
    cluster.world.after(everyMs, write);
  };
  write();
  await pass(cluster, 200);
  const leader = leaderOf(cluster);
  return { cluster, leader, followers: cluster.hostList.filter((host) => host !== leader) };
}

/** Keeps the node's event loop busy, with tasks of `taskMs`, for `durationMs` or until it stops. */
export function overload(host: Host, taskMs: number, durationMs = Infinity): void {
  const endMs = host.clock.nowMs() + durationMs;
  const work = (): void => {
    host.processor.work(taskMs);
    if (host.clock.nowMs() < endMs) host.clock.soon(work);
  };
  host.clock.soon(work);
}
