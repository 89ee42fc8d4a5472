import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { kv as run } from '../apps/cli/kv.js';
import { assertProblem, postJson, startNode } from '../server/http/harness.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

test('expire moves or removes the end of a key, and never creates one', async (t) => {
  const node = await startProxiedNode(t);
  const client = new KVClient((await node.serve()).address);
  t.teardown(() => client.close());
  const kv = client.namespace('app/');
  await kv.set('shorter', 'a', { ttlMs: '1h' });
  await kv.set('longer', 'b', { ttlMs: 1000 });
  await kv.set('kept', 'c', { ttlMs: 1000 });
  const calls = [kv.expire('shorter', '1s'), kv.expire('longer', '1h'), kv.expire('kept', null)];
  t.deepEqual(await Promise.all([...calls, kv.expire('none', '1s')]), [true, true, true, false]);
  await node.pass(5000);
  t.false(await kv.expire('shorter', '1h'));
  const left = [...(await node.entries()).values()];
  t.deepEqual(
    left.map(({ key, value, ttlMs }) => [key, String(value), ttlMs !== undefined]),
    [
      ['app/kept', 'c', false],
      ['app/longer', 'b', true],
    ],
  );
  for (const ttl of [undefined, 60, '60', '0s', '-1s', 'soon']) {
    const refusal = { code: 'invalid-argument', message: /^ttl/ };
    await t.throwsAsync(kv.expire('longer', ttl as string), refusal);
    t.throws(() => kv.atomic().expire('longer', ttl as string), refusal);
  }
  // @ts-expect-error A number has no unit.
  await t.throwsAsync(kv.expire('longer', 60), { message: /with a unit, such as '60s'/ });
});

test('POST /expire takes only a time to live or null, so that no mistake removes an expiry', async (t) => {
  const { url, service } = await startNode(t);
  await service.put('a', 'v', 1000);
  for (const ttlMs of [undefined, 0, '1000', false]) {
    const response = await postJson(`${url}/expire`, { key: 'a', ttlMs });
    const { detail } = await assertProblem(t, response, 400, 'bad-request', 'ttlMs');
    t.regex(detail, ttlMs === undefined ? /use null/ : /whole number of milliseconds/);
  }
  t.deepEqual(service.proposed, []);
});

test('the SDK and HTTP refuse a date in microseconds, and take the dates on both sides', async (t) => {
  const { url, service } = await startNode(t);
  const kv = clientOf(t, url);
  const raw = { method: 'PUT', headers: { 'content-type': 'application/octet-stream' }, body: 'v' };
  for (const expiresAt of [1e15, 1_799_524_615_413_007, 4e15 - 1]) {
    const refusal = { code: 'invalid-argument', message: /^\w+ looks like microseconds .*divide it by 1000/ };
    await t.throwsAsync(kv.set('a', '', { expiresAt }), refusal);
    await t.throwsAsync(kv.increment('a', 1, { expiresAt }), refusal);
    await t.throwsAsync(kv.expire('a', new Date(expiresAt)), refusal);
    await t.throwsAsync(kv.queue('q').enqueue('', { runAt: expiresAt }), refusal);
    for (const response of [
      await postJson(`${url}/set`, { key: 'a', value: '', expiresAt }),
      await postJson(`${url}/expire`, { key: 'a', expiresAt }),
      await fetch(`${url}/kv/a?expiresAt=${expiresAt}`, raw),
    ])
      t.regex((await assertProblem(t, response, 400, 'bad-request', 'expiresAt')).detail, /microseconds/);
  }
  t.is((await service.entries()).size, 0);
  for (const expiresAt of [1e15 - 1, 4e15, 8.64e15]) {
    await kv.set('a', '', { expiresAt });
    t.like(await kv.getEntry('a'), { expiresAt });
  }
});

test('concurrent heartbeats with pauseTtl share a request and a log entry', async (t) => {
  const server = await (await startProxiedNode(t)).serve();
  const kv = new KVClient(server.address);
  t.teardown(() => kv.close());
  const beat = (device: number) => kv.set(`devices/${device}`, '', { ttlMs: '30s', pauseTtl: true });
  await beat(0);
  const written = await Promise.all(Array.from({ length: 50 }, (_, at) => beat(at)));
  t.is(new Set(written.map(({ revision }) => revision)).size, 1);
  t.is(server.seen.length, 2);
});

test('HTTP takes pauseTtl with a time to live in a body or a query, and refuses it without one', async (t) => {
  const { url } = await startNode(t);
  const raw = { method: 'PUT', headers: { 'content-type': 'application/octet-stream' }, body: 'v' };
  t.true((await fetch(`${url}/kv/a?ttlMs=9000&pauseTtl`, raw)).ok);
  const read = await postJson(`${url}/txn`, { ops: [{ op: 'get', key: 'a' }] });
  t.like(await read.json(), { results: [{ pauseTtl: true }] });
  const refused = [
    fetch(`${url}/kv/a?pauseTtl=true`, raw),
    postJson(`${url}/set`, { key: 'a', value: '', pauseTtl: true }),
    postJson(`${url}/set`, { key: 'a', value: '', pauseTtl: true, ttlMs: null }),
    postJson(`${url}/expire`, { key: 'a', pauseTtl: true, ttlMs: null }),
    postJson(`${url}/expire`, { key: 'a', pauseTtl: true, expiresAt: 2e12 }),
  ];
  for (const response of refused) await assertProblem(t, await response, 400, 'bad-request', 'pauseTtl');
});

longTest('kv expire sets and removes an expiry, and exits with 2 for a missing key', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  await node.put('a', 'v');
  const ttlMs = async () => (await node.entries()).get('a')?.ttlMs;
  const { stdout } = await run(t, address, ['expire', 'a', '2h', '--json']);
  t.deepEqual(JSON.parse(String(stdout)), { success: true, key: 'a', ttlMs: 7_200_000 });
  t.true((await ttlMs())! > 7_000_000);
  t.is((await run(t, address, ['expire', 'a', 'never'])).code, 0);
  t.is(await ttlMs(), undefined);
  t.is((await run(t, address, ['expire', 'b', '2h'])).code, 2);
});
