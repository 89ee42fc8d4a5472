/** One run of the workload `lifecycle`: a cluster with `backups.restore` lives through episodes. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Journal } from '../../../../apps/testing/cluster/journal.js';
import { Network } from '../../../../apps/testing/cluster/network.js';
import { RARE_SNAPSHOTS } from '../../../../apps/testing/memory/snapshots.js';
import { Random } from '../../../../apps/testing/random.js';
import { World, type StepLimits } from '../../../../apps/testing/world.js';
import type { RunReport } from '../run.js';
import type { Bucket } from './bucket.js';
import { Deployment, type Layout } from './deployment.js';
import { EPISODES, moveOutdatedSnapshot } from './episodes.js';
import { Ledger } from './ledger.js';
import type { Environment } from './machine.js';
import { restoreBackups } from './restores.js';

/** They take turns, so that the first seeds have every one, whatever changes in the product. */
const LAYOUTS: readonly Layout[] = [
  { size: 5, kind: 'peers' },
  { size: 1, kind: 'peers' },
  { size: 3, kind: 'grown' },
  { size: 3, kind: 'peers' },
  { size: 3, kind: 'pods' },
  { size: 1, kind: 'pods' },
  { size: 2, kind: 'peers' },
];

/** The log keeps only what the archive lacks. */
const SHORT_LOG = {
  ...RARE_SNAPSHOTS,
  creator: { intervalMs: 1500, thresholdBytes: 1, filesMax: 2, trailingLogBytes: 0 },
};

/** @param toFailure makes the error to throw, from a violation and the log of the run */
export async function simulateLifecycle(
  seed: number,
  limits: StepLimits,
  toFailure: (error: unknown, log: readonly string[]) => Error,
): Promise<RunReport> {
  const random = new Random(seed);
  const world = new World(limits);
  const journal = new Journal(() => world.nowMs);
  const bucket: Bucket = new Map();
  const ledger = new Ledger(bucket);
  const outcome: { isOver: boolean; errors: unknown[] } = { isOver: false, errors: [] };
  const environment: Environment = {
    ...{ world, journal, random, bucket, ledger, listeners: new Map() },
    network: new Network(world, random.fork()),
    snapshots: random.pick([RARE_SNAPSHOTS, SHORT_LOG]),
    fail: (error) => void outcome.errors.push(error),
  };
  const layout = LAYOUTS[seed % LAYOUTS.length]!;
  journal.note(`seed ${seed}: ${layout.size} nodes, ${layout.kind}`);
  play(new Deployment(environment, layout)).then(() => (outcome.isOver = true), environment.fail);
  try {
    while (!outcome.isOver) {
      // A whole turn, since the stream of a full backup goes on in `process.nextTick`.
      await nextTurn();
      if (outcome.errors.length > 0) throw outcome.errors[0];
      world.step(Infinity);
    }
  } catch (error) {
    throw toFailure(error, journal.lines());
  }
  return {
    ...{ seed, steps: world.steps, simulatedMs: world.nowMs, faults: journal.faults, digest: journal.digest },
    ...{ operations: ledger.sent, acknowledged: ledger.acknowledged.length, cases: ledger.cases },
  };
}

async function play(deployment: Deployment): Promise<void> {
  const { random, journal } = deployment.environment;
  deployment.keepWriting();
  await deployment.recover();
  for (const [name, episode] of random.shuffled(Object.entries(EPISODES))) {
    await deployment.sleep(random.between(0, 400));
    journal.fault(name, 'begins');
    await episode(deployment);
    await deployment.recover();
  }
  await moveOutdatedSnapshot(deployment);
  await restoreBackups(deployment);
}
