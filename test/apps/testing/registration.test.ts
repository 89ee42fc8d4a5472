import test from 'ava';
import { codecs, type KVError, type Registration } from 'quorumkv-client';
import { simulateCluster } from '../../../apps/testing/index.js';
import { collectWarnings } from '../../client/warnings.js';
import { longTest } from '../../support/size.js';

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const register = async (value: string, client = kv, key = 'web/1') => {
    const registration = await cluster.until(() => client.register(key, value));
    return { registration, changes: recordChanges(registration) };
  };
  const readHistory = () =>
    cluster.until(async () => {
      const values = [];
      for await (const version of other.history('web/1'))
        values.unshift(version.type === 'put' ? version.value : 'deleted');
      return values;
    });
  return { cluster, kv, other, register, readHistory };
}

function recordChanges(registration: Registration): string[] {
  const changes: string[] = [];
  registration.onChange((isRegistered) => changes.push(isRegistered ? 'back' : registration.error!.message));
  return changes;
}

for (const outage of ['12s', '1h'])
  longTest(`a registered key is not deleted by an outage of ${outage}`, async (t) => {
    const { cluster, register, readHistory } = setUp();
    const { registration, changes } = await register('a');
    cluster.crash('n1');
    await cluster.skip(outage);
    t.false(registration.isRegistered);
    cluster.heal();
    await cluster.run('3s');
    t.like(registration, { isRegistered: true, error: undefined });
    await cluster.run('12s');
    t.regex(changes.join(), /^the lease \d+ is lost: it could not be renewed in time,back$/);
    t.deepEqual(await readHistory(), ['a']);
  });

longTest('a registration of 5 s outlasts outages that begin at any time between its renewals', async (t) => {
  const { cluster, kv, readHistory } = setUp();
  const registration = await cluster.until(() => kv.register('web/1', 'a', { ttlMs: '5s' }));
  recordChanges(registration);
  for (let round = 0; round < 10; round += 1) {
    cluster.crash('n1');
    await cluster.skip(3000 + round * 2700);
    cluster.heal();
    await cluster.run(6000 + round * 170);
    t.true(registration.isRegistered);
  }
  t.deepEqual(await readHistory(), ['a']);
});

test('a registered key returns after it is deleted, and after its lease has ended', async (t) => {
  const { cluster, kv, other, readHistory } = setUp();
  const changes = recordChanges(await cluster.until(() => kv.register('web/1', 'a', { ttlMs: '1h' })));
  await cluster.until(() => other.delete('web/1'));
  await cluster.run(3100);
  await cluster.until(async () => other.leases.revoke((await other.leases.list())[0]!.id));
  await cluster.run(3100);
  t.deepEqual(await readHistory(), ['a', 'deleted', 'a', 'deleted', 'a']);
  t.deepEqual(changes, ['the key was deleted', 'back', 'the key was deleted', 'back']);
});

longTest('a restarted process takes over its key, which then outlives the old lease', async (t) => {
  const { cluster, kv, other, register, readHistory } = setUp();
  await register('old');
  await cluster.until(() => kv.close());
  await register('new', other);
  await cluster.run('12s');
  t.deepEqual(await readHistory(), ['old', 'new']);
});

longTest('of two live processes, the later one keeps the key until it closes', async (t) => {
  const { cluster, other, register, readHistory } = setUp();
  const first = await register('first');
  const second = await register('second', other);
  await cluster.run('12s');
  await t.throwsAsync(
    cluster.until(() => first.registration.update('third')),
    { name: 'ConflictError' },
  );
  await cluster.until(() => second.registration.close());
  await cluster.run(3100);
  t.deepEqual(await readHistory(), ['first', 'second', 'deleted', 'first']);
  t.deepEqual([first.changes, second.changes], [['another client has taken over the key', 'back'], []]);
});

test('closing a registration leaves the key of its successor alone', async (t) => {
  const { cluster, register, readHistory } = setUp();
  const { registration } = await register('first');
  await register('second');
  await cluster.until(() => registration.close());
  t.deepEqual(await readHistory(), ['first', 'second']);
  await t.throwsAsync(registration.update('third'), { name: 'ClosedError' });
});

longTest('an update and a close that meet an outage take effect afterwards', async (t) => {
  const { cluster, register, readHistory } = setUp();
  const { registration } = await register('a');
  for (const call of [() => t.throwsAsync(registration.update('b')), () => registration.close()]) {
    cluster.crash('n1');
    await cluster.until<unknown>(call);
    cluster.heal();
    await cluster.run('3s');
  }
  t.deepEqual(await readHistory(), ['a', 'b', 'deleted']);
});

test('a registration uses the prefix and the codec of its namespace', async (t) => {
  const { cluster, kv, readHistory } = setUp();
  const web = kv.namespace('web/', { codec: codecs.json<{ port: number }>() });
  await cluster.until(async () => {
    await using registration = await web.register('1', { port: 80 });
    await Promise.all([registration.update({ port: 81 }), registration.update({ port: 82 })]);
    // @ts-expect-error the value is missing
    await t.throwsAsync(registration.update(undefined), { name: 'InvalidArgumentError' });
  });
  t.deepEqual(await readHistory(), ['{"port":80}', '{"port":82}', 'deleted']);
});

test('register rejects while the cluster is down, and writes nothing later', async (t) => {
  const { cluster, register, readHistory } = setUp();
  await cluster.run('1s');
  cluster.crash('n1');
  await t.throwsAsync(register('a'), { code: 'unavailable' });
  cluster.heal();
  await cluster.run('5s');
  t.deepEqual(await readHistory(), []);
});

longTest('clients that have lost their registrations together return at different times', async (t) => {
  const { cluster, register } = setUp();
  const timesMs: number[] = [];
  for (let at = 0; at < 30; at += 1) {
    const { registration } = await register('a', cluster.client(), `web/${at}`);
    registration.onChange((isRegistered) => isRegistered && timesMs.push(cluster.nowMs));
  }
  cluster.crash('n1');
  await cluster.run('12s');
  cluster.heal();
  await cluster.run('3s');
  t.is(timesMs.length, 30);
  const countNear = (ms: number) => timesMs.filter((other) => other >= ms && other < ms + 50).length;
  t.true(Math.max(...timesMs.map(countNear)) <= 10, timesMs.join());
});

const TOO_LARGE = 'x'.repeat(2 ** 21);

longTest('a refused update leaves the old value registered, and undoes no other update', async (t) => {
  const { cluster, other, register, readHistory } = setUp();
  const { registration, changes } = await register('a');
  const update = (value: string) =>
    registration.update(value).then(
      () => 'ok',
      (error: unknown) => (error as KVError).code,
    );
  await cluster.until(async () => {
    t.is(await update(TOO_LARGE), 'too-large');
    t.deepEqual(await Promise.all([update('b'), update(TOO_LARGE)]), ['ok', 'too-large']);
    const refused = update(TOO_LARGE);
    await other.get('web/1');
    await Promise.all([refused, registration.update('c')]);
  });
  await cluster.run('12s');
  t.deepEqual(changes, []);
  await cluster.until(() => other.delete('web/1'));
  await cluster.run(3100);
  t.deepEqual(await readHistory(), ['a', 'b', 'c', 'deleted', 'c']);
});

longTest('an update that fails in an outage has an unknown outcome, and is written afterwards', async (t) => {
  const { cluster, register, readHistory } = setUp();
  const { registration } = await register('a');
  cluster.crash('n1');
  t.like(await cluster.until(() => t.throwsAsync(registration.update('b'))), { outcome: 'unknown' });
  cluster.heal();
  await cluster.run('8s');
  t.is((await readHistory()).at(-1), 'b');
});

longTest('an update that is refused after an outage emits a warning', async (t) => {
  const { cluster, register } = setUp();
  const readWarnings = collectWarnings(t, /keeps its previous value/);
  const { registration } = await register('a');
  cluster.pause('n1', '1s');
  await cluster.until(() => t.throwsAsync(registration.update(TOO_LARGE, { timeoutMs: 100 })), 200);
  await cluster.run('5s');
  t.is((await readWarnings()).length, 1);
  t.true(registration.isRegistered);
});

test('a registration ends when its signal aborts, even if its client is closed at once', async (t) => {
  const { cluster, kv, readHistory } = setUp();
  const stop = new AbortController();
  const registration = await cluster.until(() => kv.register('web/1', 'a', { signal: stop.signal }));
  stop.abort();
  t.false(registration.isRegistered);
  await cluster.until(() => kv.close());
  t.deepEqual(await readHistory(), ['a', 'deleted']);
});

test('closing a registration in an outage takes no longer than its timeoutMs', async (t) => {
  const { cluster, register, readHistory } = setUp();
  const { registration } = await register('a');
  cluster.crash('n1');
  await cluster.until(() => registration.close({ timeoutMs: 500 }), 600);
  cluster.heal();
  await cluster.run('3s');
  t.deepEqual(await readHistory(), ['a', 'deleted']);
});

longTest('a client holds 3,000 registrations, and refuses more until one is closed', async (t) => {
  const { cluster, kv } = setUp();
  const register = (at: number) => kv.namespace('web/').register(String(at), 'a');
  const held = await cluster.until(() => Promise.all(Array.from({ length: 3000 }, (_, at) => register(at))));
  await t.throwsAsync(
    cluster.until(() => register(3000)),
    { code: 'overloaded', message: /3000 registrations.*kv\.lease/ },
  );
  await cluster.run('12s');
  t.true(held.every(({ isRegistered }) => isRegistered));
  await cluster.until(() => held[0]!.close().then(() => register(3000)));
});
