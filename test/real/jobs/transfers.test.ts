/**
 * Jobs move money between keys, while workers and leaders are killed and paused. `JOBS` sets the
 * least number of jobs; the faults go on until that many have been enqueued.
 */

import test from 'ava';
import { codecs, KVClient, KVError } from 'quorumkv-client';
import { startCluster } from '../../support/cluster.js';
import { rest, WAIT_MS, waitFor } from '../../support/wait-for.js';
import { isFullMatrix } from '../matrix.js';
import { startWorker } from './start-worker.js';
import type { Transfer } from './transfer-worker.js';

const JOBS = Number(process.env['JOBS'] ?? (isFullMatrix ? 5000 : 2000));
const ACCOUNTS = 1000;
const WORKERS = 3;
/** Further jobs are enqueued while fewer are waiting. */
const BACKLOG = 500;
const ROUNDS_MIN = isFullMatrix ? 2 : 1;

const createTransfer = (index: number): Transfer => ({
  from: `accounts/${index % ACCOUNTS}`,
  to: `accounts/${(index + 1 + ((index * 7919) % (ACCOUNTS - 1))) % ACCOUNTS}`,
  amount: 1 + (index % 97),
  isFlaky: index % 50 === 0,
});

/** Every tenth job is enqueued by a transaction. An id makes it safe to repeat after any error. */
function startProducer(kv: KVClient) {
  const queue = kv.queue('transfers', { codec: codecs.json<Transfer>(), backoffMs: 50, maxAttempts: 100 });
  const enqueue = (index: number): Promise<unknown> => {
    const [transfer, options] = [createTransfer(index), { id: String(index) }];
    const call =
      index % 10 === 0
        ? kv.atomic().enqueue(queue, transfer, options).commit()
        : queue.enqueue(transfer, options);
    return call.catch((error: unknown) => {
      if (error instanceof KVError && (error.retryable || error.outcome === 'unknown')) return enqueue(index);
      throw error;
    });
  };
  const producer = { count: 0, isStopped: false };
  const produce = async (): Promise<void> => {
    while (!producer.isStopped) {
      if ((await queue.stats()).waiting < BACKLOG) {
        await Promise.all(Array.from({ length: BACKLOG }, (_, at) => enqueue(producer.count + at)));
        producer.count += BACKLOG;
      }
      await rest();
    }
  };
  return Object.assign(producer, { queue, ended: produce() });
}

async function readNumbers(kv: KVClient, prefix: string): Promise<Map<string, number>> {
  const numbers = new Map<string, number>();
  for await (const { key, value } of kv.list({ prefix })) numbers.set(key, Number(value));
  return numbers;
}

test('every job takes effect exactly once, while workers and leaders are killed and paused', async (t) => {
  t.timeout(5 * WAIT_MS + 30 * JOBS);
  const cluster = await startCluster(t);
  const kv = new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  const workers = Array.from({ length: WORKERS }, () => startWorker(t, 'transfer-worker.js', cluster));
  const producer = startProducer(kv);
  const waitForProgress = async (): Promise<void> => {
    const before = producer.count;
    await waitFor('further jobs are done', () => producer.count >= before + 2 * BACKLOG);
  };
  const waitForEffect = (id: string) => waitFor(`job ${id} is taken over`, () => kv.has(`effects/${id}`));

  let rounds = 0;
  for (; rounds < ROUNDS_MIN || producer.count < JOBS; rounds += 1) {
    // A worker dies, and the leader with it, before that worker's claims have ended.
    const orphan = await workers.shift()!.raise('SIGKILL');
    workers.push(startWorker(t, 'transfer-worker.js', cluster));
    const killed = await cluster.leader();
    await cluster.kill9(killed);
    await waitForEffect(orphan);
    await cluster.restart(killed);

    // A worker sleeps through the end of its claims, and commits when it wakes up.
    const sleeper = workers[0]!;
    const lost = await sleeper.raise('SIGSTOP');
    await waitForEffect(lost);
    sleeper.process.signal('SIGCONT');
    await waitFor('its commit is refused', () => sleeper.lines.includes(`refused ${lost}`));

    const paused = await cluster.leader();
    cluster.pause(paused);
    await waitForProgress();
    cluster.resume(paused);
    await waitForProgress();
  }
  producer.isStopped = true;
  await producer.ended;
  await waitFor('no job is left', async () => {
    const { waiting, delayed, active, dead } = await producer.queue.stats();
    return waiting + delayed + active + dead === 0;
  });
  for (const worker of workers) worker.process.child.stdin!.end();
  for (const worker of workers) t.is((await worker.process.ended).code, 0, worker.process.lastLines());
  t.log(`${producer.count} jobs; ${rounds} workers and ${rounds} leaders were killed, and as many paused`);

  const effects = await readNumbers(kv, 'effects/');
  t.is(effects.size, producer.count);
  t.deepEqual(
    [...effects].filter(([, count]) => count !== 1),
    [],
  );
  const balances = new Map<string, number>();
  for (let index = 0; index < producer.count; index += 1) {
    const { from, to, amount } = createTransfer(index);
    balances.set(from, (balances.get(from) ?? 0) - amount).set(to, (balances.get(to) ?? 0) + amount);
  }
  t.deepEqual(Object.fromEntries(await readNumbers(kv, 'accounts/')), Object.fromEntries(balances));
});
