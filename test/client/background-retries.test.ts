import test from 'ava';
import { createNamespace } from '../../apps/testing/client.js';
import { SimulatedCluster } from '../../apps/testing/cluster/cluster.js';
import { REAL_LIMITS } from '../../apps/testing/cluster/settings.js';
import { Random } from '../../apps/testing/random.js';
import { createError } from '../../client/errors.js';
import { BACKGROUND_TASKS_MAX, retryInBackground } from '../../client/operations/background-retries.js';
import { drainTicks } from '../robustness/simulation/swarm/simulated-globals.js';

test('a client keeps at most 10,000 background releases, and tries one at a time in an outage', async (t) => {
  const cluster = new SimulatedCluster(1, new Random(1), REAL_LIMITS);
  const namespace = createNamespace('client', cluster, new Random(2), {});
  const run = (ms: number) => cluster.run(cluster.world.nowMs + ms, undefined, drainTicks);
  let isDown = true;
  let failures = 0;
  const released = new Set<number>();
  const releaseLater = (id: number) =>
    retryInBackground(namespace, () => {
      if (!isDown) return Promise.resolve(released.add(id));
      failures += 1;
      return Promise.reject(createError({ code: 'unavailable', message: 'no node is up', retryable: true }));
    });
  for (let id = 0; id <= BACKGROUND_TASKS_MAX; id += 1) void releaseLater(id);
  await run(3000);
  t.true(failures >= 5 && failures <= 30, `${failures} attempts`);
  isDown = false;
  await run(1000);
  t.is(released.size, 10_000);
  t.false(released.has(BACKGROUND_TASKS_MAX));
  void releaseLater(-1);
  await run(1000);
  t.true(released.has(-1));
});
