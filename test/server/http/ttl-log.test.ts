import test from 'ava';
import { LOG_LIMIT } from '../../../api/limits.js';
import { assertProblem, postJson, startNode } from './harness.js';

test('every form of a set accepts a ttl, and every form of a read returns the remaining time', async (t) => {
  const { url, service } = await startNode(t);
  const octets = { 'Content-Type': 'application/octet-stream' };
  const put = (path: string, init: RequestInit): Promise<Response> =>
    fetch(`${url}${path}`, { method: 'PUT', ...init });
  await postJson(`${url}/set`, { key: 'a', value: 'v', ttlMs: 1 });
  await put('/kv/b', { body: '{"value":"v","ttlMs":2}' });
  await put('/kv/c?ttlMs=3', { body: 'v', headers: octets });
  await put('/kv/put', { body: '{"key":"d","value":"v","ttlMs":4}' });
  await put('/kv/e', { body: '{"value":"v"}' });
  t.deepEqual(
    service.proposed.map((write) => (write.op === 'set' ? write.ttlMs : write)),
    [1, 2, 3, 4, undefined],
  );
  const get = async (path: string): Promise<unknown> => (await fetch(`${url}${path}`)).json();
  const a = (await get('/get?key=a')) as { expiresAt: number };
  t.deepEqual(a as object, { key: 'a', value: 'v', revision: '4', ttlMs: 1, expiresAt: a.expiresAt });
  t.like(await get('/kv/b'), { ttlMs: 2 });
  t.like(await get('/kv?prefix=c'), { entries: [{ key: 'c', value: 'v', ttlMs: 3 }] });
  t.deepEqual(await get('/kv?prefix=d&keysOnly'), {
    entries: [{ key: 'd', revision: '7', ttlMs: 4, expiresAt: a.expiresAt + 3 }],
    cursor: null,
    revision: '8',
  });
  t.deepEqual(await get('/kv/e'), { key: 'e', value: 'v', revision: '8' });
});

test('a ttl in the query is for raw bytes only, and must be valid', async (t) => {
  const { url, service } = await startNode(t);
  const octets = { 'Content-Type': 'application/octet-stream' };
  for (const [path, headers] of [
    ['/kv/a?ttlMs=5', {}],
    ['/kv/a?ttlMs=0', octets],
    ['/kv/a?ttlMs=', octets],
    ['/kv/a?ttlMs=1e3', octets],
    ['/kv/a?ttlMs=3153600000001', octets],
  ] as const) {
    const response = await fetch(`${url}${path}`, { method: 'PUT', body: '{"value":"v"}', headers });
    await assertProblem(t, response, 400, 'bad-request', 'ttlMs');
  }
  t.deepEqual(service.proposed, []);
});

test('GET /cluster/log returns the newest entries', async (t) => {
  const { url, service } = await startNode(t);
  await service.put('a', 'v');
  const get = (query: string): Promise<Response> => fetch(`${url}/cluster/log${query}`);
  t.like(await (await get('?limit=2')).json(), {
    entries: [
      { index: 4, term: 2, type: 'set', key: 'a' },
      { index: 3, term: 2, type: 'upgrade', key: null },
    ],
  });
  t.is(((await (await get('?limit=1')).json()) as { entries: object[] }).entries.length, 1);
  for (let more = 0; more < LOG_LIMIT; more += 1) await service.put('a', 'v');
  t.is(((await (await get('')).json()) as { entries: object[] }).entries.length, LOG_LIMIT);
  for (const limit of ['0', '-1', '1001', 'x', ''])
    await assertProblem(t, await get(`?limit=${limit}`), 400, 'bad-request', 'limit');
});
