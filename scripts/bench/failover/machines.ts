/** Starts a cluster in which each node has its own network namespace and disk. */

import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { startProduct, type NodeAddresses, type Product } from '../../launcher/cluster.js';
import { createNetwork } from './network.js';
import { SLOW_DISK, startTool } from './tools.js';

/** The caller of `startMachines` must run under `unshare` with these flags. */
export const UNSHARE_FLAGS = ['--net', '--pid', '--mount-proc', '--kill-child'];

/** The data is kept in memory, so that a sync takes only the time that the trial has set. */
const FOLDER = '/dev/shm';
export const HEALTHY_SYNC_MS = 2;

export async function startMachines(product: Product, size: number, signal?: AbortSignal) {
  for (const folder of [FOLDER, '/run/netns']) {
    mkdirSync(folder, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', folder]);
  }
  const nodes = createNetwork(size);
  const disks = new Map<string, (line: string) => void>();
  const setSyncMs = ({ id }: NodeAddresses, ms: number): void => disks.get(id)?.(String(ms));
  for (const node of nodes) {
    const folders = [`${node.id}-source`, node.id].map((name) => path.join(FOLDER, name));
    for (const folder of folders) mkdirSync(folder);
    disks.set(node.id, await startTool([SLOW_DISK, ...folders]));
    setSyncMs(node, HEALTHY_SYNC_MS);
  }
  const command: Product['command'] = (self, peers) =>
    ['ip', 'netns', 'exec', self.id, 'env', 'KV_AUTH_OPEN=true'].concat(
      product.command(self, peers, path.join(FOLDER, self.id)),
    );
  return { cluster: await startProduct({ ...product, command }, nodes, FOLDER, signal), setSyncMs };
}
