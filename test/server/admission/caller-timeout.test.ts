/** A node never holds a call for longer than its caller waits. */

import test from 'ava';
import { allowLongHold } from '../../../api/caller-timeout.js';
import { parseMetadata } from '../../../server/etcd/protocol/exchange.js';
import { longTest } from '../../support/size.js';
import { addNetwork, intercept, overdraw, REFUSED_CONNECTION, start } from './sdk-cluster.js';
import { codeOf, set } from './shared-cluster.js';

const LIMITED = { limits: { operationsPerSecond: 100 } };

const times = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)));

for (const failFast of [false, true])
  for (const [timeoutMs, networkMs] of [
    [1000, 0],
    [100, 0],
    [1000, 700],
  ] as const)
    longTest(
      `a limit only slows down a client with a time limit of ${timeoutMs} ms and a network of ${networkMs} ms (failFast: ${failFast})`,
      async (t) => {
        const { clientOf, time, run } = await start(t, LIMITED);
        const kv = clientOf('ann', { timeoutMs, failFast });
        addNetwork(kv, () => networkMs);
        await run(kv.set('session', 'is open', { timeoutMs: 5000 }));
        await run(overdraw(kv));
        const seconds = await time(async () => {
          await Promise.all([times(300, () => kv.increment('n')), times(20, (at) => kv.get(`k${at}`))]);
          for (let at = 0; at < 5; at += 1) await kv.increment('n');
        });
        t.is(await run(kv.get('n')), '305');
        t.true(seconds > 5, `the limit holds: ${seconds} s`);
      },
    );

longTest(
  'a client with a short time limit gets its turns beside one that keeps the limit used up',
  async (t) => {
    const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 10 } });
    const [patient, kv] = [clientOf('ann', { autoPipeline: false }), clientOf('ann', { timeoutMs: 200 })];
    addNetwork(kv);
    let isDone = false;
    const load = times(8, async (at) => {
      while (!isDone) await patient.set(`k${at}`, 'v');
    });
    const seconds = await time(async () => {
      for (let at = 0; at < 20; at += 1) await kv.increment('n');
    });
    isDone = true;
    await run(load);
    t.true(seconds < 15, `${seconds} s`);
  },
);

longTest('a call with a short time limit that begins during a pause waits for its end', async (t) => {
  const { clientOf, clock, run } = await start(t, LIMITED);
  const kv = clientOf('ann', { timeoutMs: 100 });
  addNetwork(kv);
  await run(overdraw(kv));
  const refused = kv.set('a', 'v');
  await clock.run(200);
  await t.notThrowsAsync(run(Promise.all([refused, kv.set('b', 'v')])));
});

longTest('a call with a short time limit is not held up by an earlier one that has more time', async (t) => {
  const { clientOf, clock, run } = await start(t, LIMITED);
  const kv = clientOf('ann', { timeoutMs: 100 });
  addNetwork(kv);
  await run(overdraw(kv));
  const patient = kv.set('a', 'first', { timeoutMs: '1m' });
  await clock.run(10);
  await t.notThrowsAsync(run(Promise.all([patient, kv.set('a', 'second')])));
});

longTest('a call that shares a request is answered within its own time limit', async (t) => {
  const { clientOf, run } = await start(t, { limits: { operationsPerSecond: 500 } });
  const kv = clientOf('ann');
  addNetwork(kv);
  await run(overdraw(kv).then(() => overdraw(kv)));
  await t.notThrowsAsync(run(Promise.all([kv.set('a', 'v'), kv.set('b', 'v', { timeoutMs: 300 })])));
});

longTest('a caller that will not wait at all is still held to the rate', async (t) => {
  const { connect, clock, run } = await start(t, { limits: { operationsPerSecond: 10 } });
  const connection = connect('ann');
  connection.timeoutMs = 0;
  const endMs = clock.nowMs() + 5000;
  let passed = 0;
  while (clock.nowMs() < endMs) {
    const codes = await run(times(10, () => codeOf(connection.request().update(set('k')))));
    passed += codes.filter((code) => code === 'done').length;
    await clock.run(100);
  }
  t.true(passed >= 60 && passed <= 72, `${passed} writes: two seconds' worth at once, and then the rate`);
});

longTest('large writes in turn are all served within their own time limits', async (t) => {
  const { clientOf, time } = await start(t, { limits: { bytesPerSecond: 100_000 } });
  const kv = clientOf('ann');
  addNetwork(kv);
  const seconds = await time(async () => {
    for (let at = 0; at < 15; at += 1) await kv.set('k', 'x'.repeat(70_000), { timeoutMs: 1000 });
  });
  t.true(seconds > 8, `the limit holds: ${seconds} s`);
});

longTest(
  'callers that never ask again are all served if their turns come within their deadlines',
  async (t) => {
    const { connect, run } = await start(t, { limits: { operationsPerSecond: 10 } });
    const codes = new Set<string>();
    const call = async (): Promise<void> => {
      const connection = Object.assign(connect('ann'), { timeoutMs: allowLongHold(1000) });
      for (let at = 0; at < 20; at += 1) codes.add(await codeOf(connection.request().update(set('k'))));
    };
    await run(times(7, call));
    t.deepEqual([...codes], ['done']);
  },
);

test('a limit holds a call for half of its stated time at most', async (t) => {
  const { connect, time } = await start(t, { limits: { operationsPerSecond: 10 } });
  const connection = Object.assign(connect('ann'), { timeoutMs: 1000 });
  const seconds = await time(() => times(30, () => codeOf(connection.request().update(set('k')))));
  t.true(seconds >= 0.5 && seconds < 0.6, `${seconds} s`);
});

longTest("a limit leaves half of the client's time limit for a network whose delay varies", async (t) => {
  const { clientOf, run } = await start(t, { limits: { bytesPerSecond: 100_000 } });
  const kv = clientOf('ann', { timeoutMs: 1000 });
  let requests = 0;
  addNetwork(kv, () => ((requests += 1) % 3 === 0 ? 300 : 0));
  for (let at = 0; at < 15; at += 1) await t.notThrowsAsync(run(kv.set('k', 'x'.repeat(110_000))));
});

test("the deadline of a call of etcd's API is its time limit", (t) => {
  t.like(parseMetadata({ 'grpc-timeout': '500m' }), { timeoutMs: 500 });
  t.is(parseMetadata({}).timeoutMs, undefined);
});

test('a write that waits for its turn is dropped if its caller has stated a time, and has left', async (t) => {
  const { connect, leader, clock, run } = await start(t);
  const [stating, silent] = [connect('ann'), connect('ann')];
  stating.timeoutMs = 100;
  const { writes } = leader.service.admission();
  let finish = (): void => undefined;
  const long = () => new Promise<void>((resolve) => (finish = resolve));
  void writes.run({ flow: {}, connection: {}, cost: 1e6, start: long, refuse: long });
  // A small write would take no turn.
  const large = Buffer.alloc(100_000);
  const codes = [stating, silent].map((one, at) => codeOf(one.request().update(set(`k${at}`, large))));
  stating.isClosed = silent.isClosed = true;
  await clock.run(500);
  finish();
  t.deepEqual(await run(Promise.all(codes)), ['timeout', 'done']);
});

longTest('a call whose retry meets the pause after a refusal outlasts that pause', async (t) => {
  const { clientOf, clock, run } = await start(t, LIMITED);
  const kv = clientOf('ann', { timeoutMs: 200, autoPipeline: false });
  await run(overdraw(kv));
  let hasFailed = false;
  intercept(kv, async (request, send) => {
    if (hasFailed || !request.url.includes('retried')) return send(request);
    hasFailed = true;
    await new Promise<void>((resolve) => clock.after(120, resolve));
    return REFUSED_CONNECTION;
  });
  t.deepEqual(await run(Promise.all([kv.get('retried'), kv.get('refused')])), [undefined, undefined]);
});
