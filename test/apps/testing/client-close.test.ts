/** What `kv.close()` lets finish, and how long it waits for that. */

import { once } from 'node:events';
import test from 'ava';
import { simulateCluster } from '../../../apps/testing/index.js';
import { collectWarnings } from '../../client/warnings.js';
import { longTest, tableTest } from '../../support/size.js';

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const measureMs = async (work: () => Promise<unknown>) => {
    const startMs = cluster.nowMs;
    await cluster.until(work);
    return cluster.nowMs - startMs;
  };
  return { cluster, kv: cluster.client(), other: cluster.client(), measureMs };
}

longTest('close lets each kind of unawaited write finish', async (t) => {
  const { cluster, other } = setUp();
  const writes: ((kv: typeof other) => Promise<unknown>)[] = [
    (kv) => kv.set('k', '1'),
    (kv) => kv.increment('k'),
    (kv) => kv.update('k', () => '1'),
    (kv) => kv.transact(async (tx) => void tx.set('k', (await tx.get('k')) ?? '1')),
    (kv) => kv.atomic().set('k', '1').commit(),
    (kv) => kv.namespace('n/').queue('q').enqueue('job'),
  ];
  const stored = [];
  for (const write of writes) {
    const kv = cluster.client();
    await cluster.until(() => Promise.all([write(kv), kv.close()]));
    await t.throwsAsync(kv.get('k'), { code: 'closed' });
    stored.push(await cluster.until(() => other.getAndDelete('k')));
  }
  t.deepEqual(stored, ['1', '1', '1', '1', '1', undefined]);
  t.like(await cluster.until(() => other.namespace('n/').queue('q').stats()), { waiting: 1 });
});

test('close lets the close of a registration finish', async (t) => {
  const { cluster, kv, other } = setUp();
  const registration = await cluster.until(() => kv.register('k', 'me'));
  await cluster.until(() => Promise.all([registration.close(), kv.close()]));
  t.false(await cluster.until(() => other.has('k')));
});

for (const first of ['worker', 'client'])
  tableTest(`a running job finishes if the ${first} is the first of the two to close`, async (t) => {
    const { cluster, kv, other } = setUp();
    const gate = new AbortController();
    const worker = kv.queue('q').work(async () => {
      await once(gate.signal, 'abort');
      await kv.set('out', 'done');
    });
    const { id } = await cluster.until(() => other.queue('q').enqueue('job'));
    await cluster.run('1s');
    const closed = Promise.all((first === 'worker' ? [worker, kv] : [kv, worker]).map((one) => one.close()));
    await cluster.run('5s');
    gate.abort();
    await cluster.until(() => closed);
    const readBack = () => Promise.all([other.get('out'), other.queue('q').get(id)]);
    t.deepEqual(await cluster.until(readBack), ['done', undefined]);
  });

longTest.serial(
  "close waits for a closing worker only for the client's timeout, and then warns",
  async (t) => {
    const { cluster, kv, other, measureMs } = setUp();
    const warnings = collectWarnings(t, /await worker\.close\(\) first/);
    const worker = kv.queue('q').work(({ signal }) => once(signal, 'abort'));
    await cluster.until(() => other.queue('q').enqueue('job'));
    await cluster.run('1s');
    void worker.close();
    t.is(Math.floor((await measureMs(() => kv.close())) / 1000), 10);
    t.is((await warnings()).length, 1);
  },
);

test('in an outage, close gives writes 2 s, and no time if it has a cause', async (t) => {
  const { cluster, kv, other, measureMs } = setUp();
  await cluster.run('1s');
  cluster.crash('n1');
  const failures = [kv, other].map((one) => t.throwsAsync(one.set('k', 'v'), { code: 'closed' }));
  t.is(await measureMs(() => other.close(new Error('enough'))), 0);
  t.is(await measureMs(() => kv.namespace('idle/').close()), 0);
  t.is(Math.round(await measureMs(() => kv.close())), 2000);
  await Promise.all(failures);
});

test('close lets an unawaited getAndDelete or revert finish', async (t) => {
  const { cluster, other } = setUp();
  const stored = [];
  for (const method of ['getAndDelete', 'revert'] as const) {
    const kv = cluster.client();
    for (const value of ['old', 'new']) await cluster.until(() => other.set('k', value));
    await cluster.until(() => Promise.all([kv[method]('k'), kv.close()]));
    stored.push(await cluster.until(() => other.get('k')));
  }
  t.deepEqual(stored, [undefined, 'old']);
});

test('a close with a cause ends the wait of an earlier close, also of a namespace', async (t) => {
  const { cluster, kv, measureMs } = setUp();
  const inner = kv.namespace('n/');
  await cluster.run('1s');
  cluster.crash('n1');
  const cause = new Error('enough');
  const failure = t.throwsAsync(kv.set('k', 'v'), { code: 'closed' });
  void inner.transact(() => new Promise(() => undefined));
  const closed = [inner.close(), kv.close()];
  t.is(await measureMs(() => Promise.all([...closed, kv.close(cause)])), 0);
  t.is((await failure).cause, cause);
});
