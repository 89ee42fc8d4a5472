import type { simulateCluster } from '../../../../apps/testing/index.js';
import type { Mode } from './program.js';
import { Trial } from './trial.js';

const MODES: readonly Mode[] = ['plain', 'hidden', 'declared'];

/** Resolves with the faults of one trial on a simulated node. */
export async function simulateTrial(simulate: typeof simulateCluster, seed: number): Promise<string[]> {
  const cluster = simulate({ seed, nodes: 1 });
  const around = {
    connect: () => cluster.client(),
    sleep: (ms: number) => cluster.sleep(ms),
    ttlMs: 120_000,
    idleMs: 200,
  };
  const trial = new Trial(seed, MODES[seed % MODES.length] ?? 'plain', around);
  await cluster.until(() => trial.start());
  // A job whose workers vanish twice during the same hidden work returns only after an hour.
  for (let round = 0; round < 60 && !(await cluster.until(() => trial.isOver())); round += 1)
    await cluster.skip(round < 2 ? 500 : round < 50 ? '31s' : '3h');
  return cluster.until(() => trial.finish());
}
