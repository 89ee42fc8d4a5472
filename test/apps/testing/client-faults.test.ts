import { getEventListeners } from 'node:events';
import test from 'ava';
import type { KVClient } from 'quorumkv';
import { codecs } from 'quorumkv-client';
import { simulateCluster, type SimulationOptions } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

function setUp(options: Partial<SimulationOptions> = {}) {
  const cluster = simulateCluster({ seed: 1, nodes: 1, ...options });
  const [a, b] = [cluster.client(), cluster.client()];
  /** Leads, and records the time of each step of a loop that makes no calls. */
  const lead = (kv: KVClient) => {
    const stepsMs: number[] = [];
    const errors: unknown[] = [];
    void kv.election('leader').lead(
      'me',
      async ({ signal }) => {
        for (;;) {
          stepsMs.push(cluster.nowMs);
          await cluster.sleep(100, { signal });
        }
      },
      { ttlMs: '1s', onError: (error) => errors.push(error) },
    );
    return { stepsMs, errors };
  };
  return { cluster, a, b, lead };
}

longTest(
  'a paused leader does nothing, and then takes a step before it learns of its successor',
  async (t) => {
    const { cluster, a, b, lead } = setUp();
    const first = lead(a);
    await cluster.run('1s');
    const second = lead(b);
    const resumeMs = cluster.nowMs + 3000;
    first.stepsMs.length = 0;
    cluster.pause(a, '3s');
    await cluster.run(2999);
    t.deepEqual(first, { stepsMs: [], errors: [] });
    t.true(second.stepsMs.length > 10);
    await cluster.run('1s');
    t.deepEqual(first.stepsMs, [resumeMs]);
    t.regex(first.errors.join(), /is lost/);
  },
);

test('a paused client sends nothing, and gets no responses or events until it resumes', async (t) => {
  const { cluster, a, b } = setUp();
  const mirror = await cluster.until(() => a.mirror('flags/'));
  await cluster.until(() => a.set('session', 'open'));
  const answered: string[] = [];
  void a.set('sent', '1').then(() => answered.push('sent'));
  await cluster.run(0.05);
  cluster.pause(a, 500);
  void a.set('unsent', '1').then(() => answered.push('unsent'));
  await cluster.until(() => b.set('flags/dark', 'on'));
  await cluster.run(300);
  t.deepEqual(await cluster.until(() => b.getMany(['sent', 'unsent'])), ['1', undefined]);
  t.deepEqual([answered, mirror.size], [[], 0]);
  await cluster.run(300);
  t.deepEqual([answered, mirror.size], [['sent', 'unsent'], 1]);
});

longTest('the longest pause of a client counts, also in a skip, and heal ends it', async (t) => {
  const { cluster, a, lead } = setUp();
  const { stepsMs } = lead(a);
  await cluster.run('1s');
  const resumeMs = cluster.nowMs + 3_600_000;
  stepsMs.length = 0;
  for (const duration of ['1s', '1h', '2s']) cluster.pause(a, duration);
  await cluster.skip(3_600_001);
  t.is(stepsMs[0], resumeMs);
  cluster.pause(a, Infinity);
  const write = a.set('k', 'v');
  await t.throwsAsync(
    cluster.until(() => write, 500),
    { message: /of client1 \(paused\)$/ },
  );
  cluster.heal();
  await t.notThrowsAsync(cluster.until(() => write, 500));
});

longTest('a crashed client releases nothing, and none of its code runs again, even after heal', async (t) => {
  const { cluster, a, b } = setUp();
  const ran: string[] = [];
  const lock = await cluster.until(() => a.lock('job', { ttlMs: '2s' }));
  lock.signal.addEventListener('abort', () => ran.push('abort'));
  void a
    .watch({ prefix: '' })
    .next()
    .finally(() => ran.push('watch'));
  await cluster.run(100);
  cluster.crash(a);
  cluster.pause(a, 1);
  cluster.heal();
  void a.set('late', '1').finally(() => ran.push('set'));
  await cluster.run(1500);
  t.true(await cluster.until(() => b.has('job')));
  await cluster.until(() => b.lock('job'), '1s');
  await cluster.run('15s');
  t.deepEqual(ran, []);
  t.false(await cluster.until(() => b.has('late')));
  await t.throwsAsync(
    cluster.until(() => a.get('job'), 100),
    { message: /of client1 \(crashed\)$/ },
  );
});

longTest('a handler that sleeps dies with its client, and another worker takes over the job', async (t) => {
  const { cluster, a, b } = setUp();
  const log: string[] = [];
  const work = (kv: KVClient, name: string) =>
    kv.queue('mail').work(
      async () => {
        log.push(`${name} starts`);
        await cluster.sleep('1s');
        log.push(`${name} sends`);
      },
      { ttlMs: '1s' },
    );
  work(a, 'a');
  await cluster.until(() => b.queue('mail').enqueue('hello'));
  await cluster.run(500);
  cluster.crash(a);
  work(b, 'b');
  await cluster.run('6s');
  t.deepEqual(log, ['a starts', 'b starts', 'b sends']);
});

test("a test's own sleeps end on time, even after it has used the client that it stops", async (t) => {
  const { cluster, a, b } = setUp();
  await cluster.until(() => a.set('k', 'v'));
  const outside = cluster.sleep(100);
  cluster.pause(a, '1h');
  await t.notThrowsAsync(cluster.until(() => outside, 101));
  const task = async () => {
    await b.get('k');
    cluster.crash(b);
    await cluster.sleep(100);
    await cluster.sleep(100);
  };
  await t.notThrowsAsync(cluster.until(task, '1s'));
});

longTest(
  'a client that is cut off keeps running and gives up its lead, while the cluster serves others',
  async (t) => {
    const { cluster, a, b, lead } = setUp({ nodes: 3 });
    const first = lead(a);
    await cluster.run('1s');
    const second = lead(b);
    const cutMs = cluster.nowMs;
    cluster.partition([a]);
    // The end of another network fault must not reconnect the client.
    cluster.inject('slow-network', 10);
    await cluster.run('3s');
    t.true(first.stepsMs.at(-1)! > cutMs + 300);
    t.true(first.stepsMs.at(-1)! < second.stepsMs[0]!);
    t.regex(first.errors.join(), /could not be renewed in time/);
    await t.throwsAsync(
      cluster.until(() => a.get('leader', { timeoutMs: 500 })),
      { code: 'timeout' },
    );
    cluster.heal();
    t.is(await cluster.until(() => a.get('leader')), 'me');
  },
);

longTest('a client in a group reaches only the nodes of that group', async (t) => {
  const { cluster, a, b } = setUp({ nodes: 3 });
  await cluster.until(() => b.set('k', 'old'));
  await cluster.run(200);
  const [minority, ...majority] = cluster.nodes.toSorted((id) => (id === cluster.leader ? 1 : -1));
  cluster.partition([a, minority!], [b, ...majority]);
  await cluster.until(() => b.set('k', 'new'));
  t.is(await cluster.until(() => a.get('k', { consistency: 'stale' })), 'old');
  await t.throwsAsync(cluster.until(() => a.set('k', 'lost')));
  t.is(await cluster.until(() => b.get('k')), 'new');
});

test('a fault takes a client with any codec, or its namespace, and refuses anything else', async (t) => {
  const { cluster, a, b } = setUp();
  const foreign = setUp().a;
  const message = /pass a client from this simulation's client\(\), or a node; the nodes are n1/;
  t.throws(() => cluster.crash(foreign), { message });
  t.throws(() => cluster.pause(undefined as never, 1), { message });
  t.throws(() => cluster.partition([b], [foreign]), { message });
  t.throws(() => cluster.partition(b as never), { message: /an array for each group/ });
  t.throws(() => cluster.restart(b as never), { message: /with a new client\(\)/ });
  cluster.crash(a.namespace('app/'));
  cluster.pause(cluster.client({ codec: codecs.json<{ count: number }>() }), '1h');
  await cluster.until(() => b.set('k', 'v'));
  await t.throwsAsync(
    cluster.until(() => a.get('k'), 100),
    { message: /client1 \(crashed\), client3 \(paused\)/ },
  );
});

test('sleep rejects like setTimeout of Node.js when its signal aborts, and leaves no listener', async (t) => {
  const { cluster } = setUp();
  const stop = new AbortController();
  const { signal } = stop;
  await cluster.until(() => cluster.sleep(10, { signal }));
  t.is(getEventListeners(signal, 'abort').length, 0);
  const sleeping = cluster.sleep('1h', { signal });
  stop.abort('why');
  for (const aborted of [sleeping, cluster.sleep('1h', { signal })])
    t.like(await t.throwsAsync(aborted), { name: 'AbortError', code: 'ABORT_ERR', cause: 'why' });
  t.is(getEventListeners(signal, 'abort').length, 0);
  for (const options of [signal, { signal: stop }])
    await t.throwsAsync(cluster.sleep(1, options as never), { message: /sleep\(ms, \{ signal \}\)/ });
});

test('a signal wakes the sleep of a paused client only after the pause', async (t) => {
  const { cluster, a } = setUp();
  const stop = new AbortController();
  const woken = a
    .get('k')
    .then(() => cluster.sleep('1h', { signal: stop.signal }))
    .catch(() => cluster.nowMs);
  await cluster.run('1s');
  cluster.pause(a, 500);
  stop.abort();
  t.is(await cluster.until(() => woken), 1500);
});

longTest('the same seed gives the same run with faults of clients', async (t) => {
  const play = async (seed: number) => {
    const { cluster, a, b, lead } = setUp({ seed, nodes: 3, faults: ['crash-leader'], faultsEveryMs: 900 });
    const leaders = [lead(a), lead(b)];
    for (const fault of [
      () => cluster.pause(a, '2s'),
      () => cluster.partition([b]),
      () => cluster.crash(a),
    ]) {
      await cluster.run(1200);
      fault();
    }
    await cluster.run(500);
    return [cluster.log(), leaders.map(({ stepsMs }) => stepsMs)];
  };
  const first = await play(1);
  t.deepEqual(await play(1), first);
  t.notDeepEqual(await play(2), first);
});
