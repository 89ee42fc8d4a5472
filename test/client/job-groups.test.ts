/** Concurrent enqueues share one operation, but each call is retried and ends on its own. */

import { Random } from '../../apps/testing/random.js';
import type { KVClient } from '../../client/client.js';
import type { KVError } from '../../client/errors.js';
import { longTest } from '../support/size.js';
import { type FaultyNetwork, startFaultyNetwork } from './faulty-network.js';

const readOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'applied',
    (error: unknown) => (error as KVError).outcome,
  );

async function listValues(kv: KVClient, name: string): Promise<string[]> {
  const values: string[] = [];
  for await (const { value } of kv.queue(name).jobs('waiting')) values.push(value);
  return values;
}

/** The first request fails. Only the first call is awake when the quota refuses the retry. */
async function refuseDuringBackoff(firstValue: string) {
  const backoffs: number[] = [];
  const retry = { backoffBaseMs: 1000, backoffMaxMs: 1000 };
  const random = () => backoffs.shift() ?? 0;
  const { network, kv } = await startFaultyNetwork({ retry }, { random }, { servesUsers: true });
  await network.run(kv.auth.setQuota('queues/', { bytesMax: 5000 }));
  network.connectErrors.set(network.leader, new Error('refused'));
  backoffs.push(0, 0.99);
  const first = readOutcome(kv.queue('q').enqueue(firstValue));
  const second = readOutcome(kv.queue('q').enqueue('b'.repeat(6000)));
  await network.run(first);
  network.connectErrors.clear();
  await network.run(kv.auth.setQuota('queues/', { bytesMax: 100_000 }));
  const { value: outcomes } = await network.run(Promise.all([first, second]));
  const { value: values } = await network.run(listValues(kv, 'q'));
  return { outcomes, stored: values.map((value) => value[0]) };
}

longTest('a job that a quota has refused is not resent by another call of its group', async (t) => {
  t.deepEqual(await refuseDuringBackoff('a'.repeat(6000)), {
    outcomes: ['not-applied', 'applied'],
    stored: ['b'],
  });
});

longTest('a job that passes a quota alone does not fail the other calls of its group', async (t) => {
  t.deepEqual(await refuseDuringBackoff('a'), { outcomes: ['applied', 'applied'], stored: ['a', 'b'] });
});

longTest('a group stays together if a limit has refused a second copy of its retry', async (t) => {
  const backoffs: number[] = [];
  const retry = { backoffBaseMs: 1000, backoffMaxMs: 1000 };
  const { network, kv } = await startFaultyNetwork({ retry }, { random: () => backoffs.shift() ?? 0 });
  const queue = kv.queue('q');
  const aborter = new AbortController();
  const error = {
    code: 'rate-limited',
    field: 'limits.operationsPerSecond',
    retryable: true,
  };
  const body = Buffer.from(JSON.stringify({ ...error, outcome: 'not-applied' }));
  network.replaceAnswer = ({ url }) =>
    url.endsWith('/enqueue')
      ? { kind: 'response', status: 429, headers: { 'retry-after': '1' }, body }
      : undefined;
  network.connectErrors.set(network.leader, new Error('refused'));
  backoffs.push(0, 0.99, 0.99);
  const calls = [{}, { signal: aborter.signal }, {}].map((limits, index) =>
    readOutcome(queue.enqueue(String(index), limits)),
  );
  await network.idle(100);
  network.replaceAnswer = () => undefined;
  network.connectErrors.clear();
  aborter.abort();
  t.deepEqual((await network.run(Promise.all(calls))).value, ['applied', 'unknown', 'applied']);
  t.deepEqual((await network.run(listValues(kv, 'q'))).value, ['0', '1', '2']);
});

longTest("a call that wakes during its group's retry still gets a new session", async (t) => {
  const backoffs: number[] = [];
  const retry = { backoffBaseMs: 100, backoffMaxMs: 100 };
  const { network, kv } = await startFaultyNetwork({ retry }, { random: () => backoffs.shift() ?? 0 });
  // The session expires meanwhile.
  await network.idle(11 * 60_000);
  network.connectErrors.set(network.leader, new Error('refused'));
  network.delayMs = () => 50;
  backoffs.push(0, 0.2);
  const calls = ['a', 'b'].map((value) => readOutcome(kv.queue('q').enqueue(value)));
  t.deepEqual((await network.run(Promise.all(calls))).value, ['applied', 'applied']);
  t.deepEqual((await network.run(listValues(kv, 'q'))).value, ['a', 'b']);
});

/** Makes concurrent calls under random faults. Resolves with the outcome for each value. */
async function enqueueWithFaults(network: FaultyNetwork, kv: KVClient, admin: KVClient, random: Random) {
  const calls = Array.from({ length: random.integer(2, 6) }, async (_, index) => {
    const value = String(index).repeat(random.pick([1, 1, 6000]));
    const aborter = new AbortController();
    if (random.chance(0.4)) network.platform.clock.after(random.between(0, 100), () => aborter.abort());
    // A write of another key makes the request a pipeline.
    if (random.chance(0.1)) void readOutcome(kv.set('k', 'v'));
    const limits = { signal: aborter.signal, timeoutMs: random.pick([40, 90, 2000, 2000]) };
    return [value, await readOutcome(kv.queue('q').enqueue(value, limits))] as const;
  });
  for (let step = 0; step < 3; step += 1) {
    const refusing = step === 0 || random.chance(0.2) ? network.endpoints : [];
    for (const origin of refusing) network.connectErrors.set(origin, new Error('refused'));
    const delayMs = random.pick([0, 0, 0, 20, Infinity]);
    network.delayMs = () => delayMs;
    await network.idle(random.between(1, step === 0 ? 5 : 40));
    network.connectErrors.clear();
    network.delayMs = () => 0;
    await network.run(admin.auth.setQuota('queues/', { bytesMax: random.pick([5000, 100_000]) }));
  }
  return (await network.run(Promise.all(calls))).value;
}

longTest('under random faults, no job is stored twice and every outcome is true', async (t) => {
  const copies: Record<string, number[]> = { applied: [1], 'not-applied': [0], unknown: [0, 1] };
  const wrong: string[] = [];
  const random = new Random(1);
  const { network, kv } = await startFaultyNetwork(
    { retry: { backoffBaseMs: 100, backoffMaxMs: 100, attemptTimeoutMs: 100 } },
    { random: () => random.pick([0.1, 0.3, 0.99]) },
    { servesUsers: true },
  );
  const admin = network.connect({});
  for (let round = 1; round <= 100; round += 1) {
    await network.run(admin.queue('q').delete());
    const outcomes = await enqueueWithFaults(network, kv, admin, random);
    const { value: stored } = await network.run(listValues(admin, 'q'));
    for (const [value, outcome] of outcomes) {
      const count = stored.filter((other) => other === value).length;
      if (copies[outcome]?.includes(count) !== true)
        wrong.push(`round ${round}: job ${value[0]} is ${outcome}, but is stored ${count} times`);
    }
  }
  t.deepEqual(wrong, []);
});
