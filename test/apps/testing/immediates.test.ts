import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import Fastify from 'fastify';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

async function injectRequests(): Promise<unknown[]> {
  const cluster = simulateCluster({ seed: 1, faults: ['crash-leader'] });
  const kv = cluster.client();
  const app = Fastify().post('/hits', async () => ({ hits: await kv.increment('hits') }));
  const bodies = await cluster.until(async () => {
    const inject = async () => (await app.inject({ method: 'POST', url: '/hits', body: {} })).body;
    return [await inject(), await inject()];
  });
  return [bodies, cluster.nowMs, cluster.log()];
}

longTest.serial(
  "Fastify's inject works in a task, and a seed gives the same run beside others",
  async (t) => {
    const alone = await injectRequests();
    t.deepEqual(alone[0], ['{"hits":1}', '{"hits":2}']);
    t.deepEqual(await Promise.all([injectRequests(), injectRequests()]), [alone, alone]);
  },
);

test.serial('setImmediate takes no simulated time, and polling with it does not stop time', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  await cluster.until(async () => {
    for (let turn = 0; turn < 10; turn += 1) await setImmediate();
    t.is(cluster.nowMs, 0);
    while (cluster.nowMs < 5) await setImmediate();
  });
});

longTest('a simulated client takes every option but those of the connection', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const options = { failFast: true, discovery: false, followReplacement: false, fastPath: true };
  const kv = cluster.client({ ...options, literalPrefixes: true });
  await cluster.run('2s');
  await cluster.until(() => kv.set('certs/*.example', 'v'));
  t.is(await cluster.until(() => kv.count({ prefix: 'certs/*' })), 1);
});
