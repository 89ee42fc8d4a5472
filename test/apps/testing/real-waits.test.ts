import { readFile } from 'node:fs/promises';
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { SimulatedCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';
import { setUp } from './simulated-queue.js';

async function collectWarnings(step: (cluster: SimulatedCluster) => unknown): Promise<string> {
  const warnings: string[] = [];
  const collect = (warning: Error) => void warnings.push(String(warning));
  process.on('warning', collect);
  const { cluster, enqueue, work } = setUp(1);
  work((job) => job.step('step', () => Promise.resolve(step(cluster)).then(() => null)));
  await enqueue('a');
  await cluster.skip('1m');
  await setImmediate();
  process.off('warning', collect);
  return warnings.join('\n');
}

longTest.serial('a step that awaits a file or a real timer is explained, once', async (t) => {
  for (const step of [() => readFile('package.json'), () => setTimeout(1)])
    t.regex(await collectWarnings(step), /^SimulationWarning: a job in queues\/jobs\/ .* real I\/O .*$/);
});

longTest.serial(
  'a step that waits in simulated time, or does not await its I/O, gets no warning',
  async (t) => {
    t.is(await collectWarnings((cluster) => cluster.sleep('1h')), '');
    t.is(await collectWarnings(() => void readFile('package.json')), '');
  },
);
