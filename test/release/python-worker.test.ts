import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { KVClient } from 'quorumkv-client';
import { startCluster } from '../support/cluster.js';
import { WAIT_MS, waitFor } from '../support/wait-for.js';
import { needs, program } from '../support/needs.js';

/** Its factors take longer than any test. */
const PRIME = String(2n ** 127n - 1n);

needs(program('python3'))('the worker in Python runs jobs of the SDK, through a failover', async (t) => {
  const cluster = await startCluster(t);
  const kv = new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  const queue = kv.queue('factors', { keepResultMs: '1h', backoffMs: '1h' });
  const leader = await cluster.leader();
  const env = { ...process.env, KV_ENDPOINTS: [cluster.addresses(leader).http, ...cluster.urls].join() };
  const worker = spawn('python3', ['-B', 'examples/worker.py'], {
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const closed = once(worker, 'close');
  t.teardown(() => (worker.kill('SIGKILL'), closed));

  t.deepEqual(await queue.result((await queue.enqueue('84')).id), [2, 2, 3, 7]);
  await cluster.kill9(leader);
  await queue.enqueue('seven', { id: 'bad' });
  const stack = await waitFor('the job fails', async () => (await queue.get('bad'))?.failures.at(-1)?.stack);
  t.regex(stack, /^Traceback[^]*ValueError: .*'seven'\n$/);

  await queue.enqueue(PRIME, { id: 'long' });
  let leftMs = Infinity;
  await waitFor('the claim is extended', async () => {
    const beforeMs = leftMs;
    leftMs = (await queue.get('long'))?.ttlMs ?? Infinity;
    return leftMs > beforeMs + 1000;
  });
  worker.kill('SIGTERM');
  t.deepEqual(await closed, [0, null]);
  t.like(await queue.get('long'), { state: 'waiting', attempt: 0 });
});
