import test from 'ava';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { tableTest } from '../../../support/size.js';
import { setSyncTime } from '../liveness/scene.js';
import { pass } from '../scripted-run.js';
import { overload, startLoadedCluster, type LoadedCluster } from './loaded-cluster.js';

const CAUSES = ['notRunning', 'disk', 'majority'] as const;
const MEASURED_MS = 1000;

interface Case {
  /** Returns the node to measure. */
  readonly inject: (scene: LoadedCluster, follower: Host) => Host;
  /** The range of each cause's share of the time. Other causes must have none. */
  readonly shares: Partial<Record<(typeof CAUSES)[number], readonly [min: number, max: number]>>;
}

const CASES: Record<string, Case> = {
  'a follower that runs for a tenth of the time': {
    inject: (_, follower) => (follower.processor.dutyCycle(10, 90), follower),
    shares: { notRunning: [0.7, 0.9] },
  },
  'a leader that swaps': {
    inject: ({ leader }) => (leader.processor.dutyCycle(100, 700), leader),
    shares: { notRunning: [0.65, 0.7] },
  },
  'a follower with a slow disk': {
    inject: (_, follower) => (setSyncTime(follower, 300), follower),
    shares: { disk: [0.7, 1] },
  },
  'a leader whose link becomes slow': {
    inject: ({ cluster, leader }) => (cluster.network.degradeLink(leader.id, { delayMs: 100 }), leader),
    shares: { majority: [0.8, 1] },
  },
  'a healthy leader': { inject: ({ leader }) => leader, shares: {} },
  'a leader that is merely busy': { inject: ({ leader }) => (overload(leader, 60), leader), shares: {} },
};

for (const [name, { inject, shares }] of Object.entries(CASES))
  tableTest(`the stall meter measures ${name}`, async (t) => {
    const scene = await startLoadedCluster();
    const { totalMs } = inject(scene, scene.followers[0]!).node!.stalls;
    const before = { ...totalMs };
    await pass(scene.cluster, MEASURED_MS);
    for (const cause of CAUSES) {
      const share = (totalMs[cause] - before[cause]) / MEASURED_MS;
      const [min, max] = shares[cause] ?? [0, 0.01];
      t.true(share >= min && share <= max, `${cause}: ${share}`);
    }
  });

test('the stall meter counts a pause, but not as a wait for the disk or a majority', async (t) => {
  const { cluster, leader } = await startLoadedCluster();
  setSyncTime(leader, 5);
  await cluster.run(Infinity, () => leader.node!.state.pendingAppend !== undefined);
  leader.pause(500);
  await pass(cluster, 600);
  const { notRunning, disk, majority } = leader.node!.stalls.totalMs;
  t.true(notRunning >= 450 && notRunning <= 500, `${notRunning} ms`);
  t.true(disk + majority <= 10, `${disk} and ${majority} ms`);
});
