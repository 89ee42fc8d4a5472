/**
 * What `raft.thrifty` costs where each node has a machine of its own: the same runs with the
 * setting off and on. All times are simulated, and CPU time counts as nothing.
 */

import { settleAll } from '../scripted-run.js';
import { CONTINENT, FIVE_IN_ZONES, type Layout, type Region, regionsOf, ZONES } from './layouts.js';
import type { Loss, Operation, RegionalCluster } from './regional-cluster.js';
import { inCluster, measureOutage } from './runs.js';
import { formatTable, mapInTurn } from './tables.js';

/** Until the nodes have forgotten the clients that have moved the leader. */
const QUIET_MS = 1800;

export interface Scenario {
  readonly name: string;
  readonly layout: Layout;
  /** Called before each request. */
  readonly disturb?: (cluster: RegionalCluster) => void;
}

const FOLLOWERS: readonly Region[] = ['Zone 2', 'Zone 3'];

export const SCENARIOS: readonly Scenario[] = [
  { name: 'three nodes', layout: ZONES },
  {
    name: 'one disk takes 4 to 8 ms',
    layout: ZONES,
    disturb: (cluster) => cluster.setSyncTime('Zone 2', [4, 8]),
  },
  {
    name: 'both followers take 0.5 to 9 ms',
    layout: ZONES,
    disturb: (cluster) => FOLLOWERS.forEach((zone) => cluster.setSyncTime(zone, [0.5, 9])),
  },
  {
    name: 'a follower freezes for 40 ms, before 1 call in 20',
    layout: ZONES,
    disturb(cluster) {
      const { random } = cluster;
      const isFrozen = FOLLOWERS.some((zone) => cluster.isSilent(zone));
      if (!isFrozen && random.chance(0.05)) cluster.silence(random.pick(FOLLOWERS), 40);
    },
  },
  { name: 'five nodes', layout: FIVE_IN_ZONES },
  { name: 'three regions', layout: CONTINENT },
];

function run<T>(
  { layout }: Scenario,
  thrifty: boolean,
  seed: number,
  task: (cluster: RegionalCluster, leader: Region) => Promise<T>,
): Promise<T> {
  const [leader = 'Zone 1'] = regionsOf(layout);
  return inCluster({ layout, leader, raft: { thrifty } }, seed, async (cluster) => {
    await cluster.sleep(QUIET_MS);
    cluster.afterEvent = settleAll;
    return task(cluster, leader);
  });
}

/** One caller on the leader, with pauses of up to 10 ms. Resolves with the latency. */
async function call(cluster: RegionalCluster, scenario: Scenario, leader: Region, operation: Operation) {
  await cluster.sleep(cluster.random.between(0, 10));
  scenario.disturb?.(cluster);
  const startMs = cluster.nowMs;
  if (!(await cluster.request(leader, operation))) throw new Error(`${operation} failed: ${scenario.name}`);
  return cluster.nowMs - startMs;
}

/** The median and the 99th percentile. */
export function measureCalls(scenario: Scenario, thrifty: boolean, operation: Operation, calls: number) {
  return run(scenario, thrifty, 1, async (cluster, leader) => {
    const latencies: number[] = [];
    while (latencies.length < calls) latencies.push(await call(cluster, scenario, leader, operation));
    latencies.sort((a, b) => a - b);
    const at = (share: number): number => latencies[Math.floor(share * calls)] ?? Number.NaN;
    return { p50: at(0.5), p99: at(0.99) };
  });
}

/** The mean time without writes, if the leader's zone or region is lost right after a write. */
export async function measureFailover(scenario: Scenario, thrifty: boolean, loss: Loss, runs: number) {
  const seeds = Array.from({ length: runs }, (_, at) => at + 1);
  const outages = await mapInTurn(seeds, (seed) =>
    run(scenario, thrifty, seed, async (cluster, leader) => {
      for (let left = cluster.random.integer(5, 15); left > 0; left -= 1)
        await call(cluster, scenario, leader, 'write');
      const client = cluster.random.pick(regionsOf(scenario.layout).slice(1));
      return measureOutage(cluster, { lost: leader, loss, client }, 0);
    }),
  );
  return outages.reduce((sum, ms) => sum + ms) / runs;
}

const CALLS = 500;

/** Prints two tables. Each cell has the figure with the setting off, and then with it on. */
export async function compareThrifty(print: (text: string) => void, runs = 30): Promise<void> {
  const calls = await mapInTurn(SCENARIOS, async (scenario) => {
    const cells = await mapInTurn(['write', 'linearizable'] as const, async (operation) => {
      const both = await mapInTurn([false, true], (on) => measureCalls(scenario, on, operation, CALLS));
      return (['p50', 'p99'] as const).map((figure) => both.map((one) => one[figure].toFixed(1)).join(' / '));
    });
    return [scenario.name, ...cells.flat()];
  });
  print(formatTable([['ms, off / on', 'write, p50', 'write, p99', 'read, p50', 'read, p99'], ...calls]));
  const undisturbed = SCENARIOS.filter(({ disturb }) => disturb === undefined);
  const failovers = await mapInTurn(undisturbed, async (scenario) => {
    const cells = await mapInTurn(['killed', 'silent'] as const, async (loss) => {
      const both = await mapInTurn([false, true], (on) => measureFailover(scenario, on, loss, runs));
      return both.map((ms) => ms.toFixed(0)).join(' / ');
    });
    return [scenario.name, ...cells];
  });
  print(formatTable([['mean failover in ms, off / on', 'leader killed', 'leader silent'], ...failovers]));
}
