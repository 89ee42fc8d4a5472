/** `examples/shard-leader.mjs`, while its leader fails. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import type { KVClient } from 'quorumkv';
import { simulateCluster, type SimulatedCluster } from '../../../apps/testing/index.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { readPage } from '../../docs/blocks.js';
import { bySize, longTest } from '../../support/size.js';

const SOURCE = readPage('examples/shard-leader.mjs');
const FENCE = 'tx.check(leadership);';
const SEEDS = Array.from({ length: bySize({ short: 1, long: 10 }) }, (_, at) => at + 1);
/** Longer than the leadership and the registrations last. */
const FAULT_MS = 15_000;

interface Example {
  readonly runShardLeader: (
    kv: KVClient,
    name: string,
    options: Pick<SimulatedCluster, 'sleep'>,
  ) => Promise<void>;
}

type Fault = (cluster: SimulatedCluster, leader: KVClient) => void;

const FAULTS = {
  suspended: (cluster, leader) => cluster.pause(leader, FAULT_MS),
  crashed: (cluster, leader) => cluster.crash(leader),
  partitioned: (cluster, leader) => cluster.partition([leader]),
} satisfies Record<string, Fault>;

async function load(t: ExecutionContext, source: string): Promise<Example> {
  // Within the package, so that the example finds it by its name.
  const directory = mkdtempSync(path.join(ROOT, 'dist', 'example-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const file = path.join(directory, 'shard-leader.mjs');
  writeFileSync(file, source);
  return (await import(pathToFileURL(file).href)) as Example;
}

/** Replaces the worker while the first leader has the fault. Returns every owner of a shard. */
async function listOwners({ runShardLeader }: Example, seed: number, fault: Fault): Promise<string[]> {
  const cluster = simulateCluster({ seed });
  const [a, b, kv] = [cluster.client(), cluster.client(), cluster.client()];
  const options: Pick<SimulatedCluster, 'sleep'> = { sleep: (ms, given) => cluster.sleep(ms, given) };
  const owners: string[] = [];
  const shards = await cluster.until(() => kv.mirror('shards/'));
  shards.onChange(() => owners.push([...new Set(shards.values())].join()));
  const old = await cluster.until(() => kv.register('services/web/old', ''));
  void runShardLeader(a, 'a', options);
  await cluster.run(500);
  void runShardLeader(b, 'b', options);
  fault(cluster, a);
  await cluster.until(() => Promise.all([old.close(), kv.register('services/web/new', '')]));
  await cluster.run(FAULT_MS);
  cluster.heal();
  await cluster.run('2s');
  return owners;
}

for (const [name, fault] of Object.entries(FAULTS))
  longTest(`a ${name} shard leader doesn't overwrite its successor's assignments`, async (t) => {
    const example = await load(t, SOURCE);
    for (const seed of SEEDS)
      t.deepEqual(await listOwners(example, seed, fault), ['old', 'new'], `seed ${seed}`);
  });

longTest("without its fence, a suspended shard leader overwrites its successor's assignments", async (t) => {
  const example = await load(t, SOURCE.replace(FENCE, ''));
  for (const seed of SEEDS)
    t.deepEqual(
      await listOwners(example, seed, FAULTS.suspended),
      ['old', 'new', 'old', 'new'],
      `seed ${seed}`,
    );
});
