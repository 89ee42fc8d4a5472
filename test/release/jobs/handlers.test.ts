/**
 * Generated handlers on real nodes, whose timing no simulator has. `HANDLERS` sets their number.
 */

import { setTimeout } from 'node:timers/promises';
import test from 'ava';
import { KVClient } from 'quorumkv';
import { startCluster } from '../../support/cluster.js';
import { JOBS_PER_TRIAL, Trial } from '../../apps/testing/handlers/trial.js';

const TRIALS = Number(process.env['HANDLERS'] ?? 40) / JOBS_PER_TRIAL;
/** Beyond it, a job counts as stranded. */
const TRIAL_SECONDS_MAX = 300;

test('generated handlers keep their ways and limits on real nodes', async (t) => {
  t.timeout(2000 * TRIAL_SECONDS_MAX);
  const cluster = await startCluster(t);
  const connect = () => new KVClient(cluster.urls, { timeoutMs: 60_000 });
  let next = 0;
  // Most of the time of a trial is a hold of a minute.
  const lanes = Array.from({ length: 20 }, async () => {
    for (let seed = next++; seed < TRIALS; seed = next++) {
      const trial = new Trial(seed, seed % 2 === 0 ? 'plain' : 'declared', {
        connect,
        sleep: setTimeout,
        ttlMs: 5000,
        idleMs: 200,
      });
      await trial.start();
      for (let waited = 0; waited < TRIAL_SECONDS_MAX && !(await trial.isOver()); waited += 1)
        await setTimeout(1000);
      t.deepEqual(await trial.finish(), []);
    }
  });
  await Promise.all(lanes);
});
