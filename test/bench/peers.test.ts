/** Peers that are called over their own protocols. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { startProduct } from '../../bench/systems/cluster.js';
import { loadTool, preload, runLoad } from '../../bench/load/load.js';
import { hasNats } from '../../bench/systems/nats.js';
import { getSystem } from '../../bench/systems/systems.js';
import { hasZookeeper } from '../../bench/systems/zookeeper.js';
import { needs } from '../needs.js';

const never = new AbortController().signal;
const peers = [
  { name: 'zookeeper', isMet: hasZookeeper, nodes: 1 },
  // Its bucket has three replicas.
  { name: 'nats', isMet: hasNats, nodes: 3 },
] as const;

for (const { name, isMet, nodes } of peers) {
  needs({ name, isMet })(`${name}: puts and reads are counted and checked`, async (t) => {
    const dir = mkdtempSync(path.join(tmpdir(), 'quorumkv-bench-'));
    t.teardown(() => rmSync(dir, { recursive: true, force: true }));
    const system = getSystem(name);
    const cluster = await startProduct(system.product, nodes, dir);
    t.teardown(() => cluster.stop());
    const leader = await cluster.leader();
    const load = {
      system,
      data: { keys: 20, value: 'v'.repeat(300) },
      targets: [leader],
      connections: 4,
      seconds: 1,
    };
    await preload(system, leader, load.data, never);
    for (const workload of ['put', 'stale'] as const) {
      const { requests, errors } = await runLoad(loadTool(name), { ...load, workload }, never);
      t.true(requests > 4, workload);
      t.is(errors, 0);
    }
  });
}
