/** Requests as the HTTP clients of Python and Go send them, and their authors' first mistakes. */

import test from 'ava';
import { ROUTES } from '../../../server/http/routes/index.js';
import { assertProblem, exchange, postJson, problemOf, startNode } from './harness.js';
import { longTest } from '../../support/size.js';

const SET = { key: 'k', value: 'v' };

longTest('on every route, a field in the wrong place is told where it belongs', async (t) => {
  const { url, service } = await startNode(t);
  for (const { method, path, query, body } of ROUTES.filter(({ caseOf }) => caseOf === undefined)) {
    const target = url + path.replaceAll(/\{\w+\}/g, '1');
    const [inQuery, inBody] = [Object.keys(query.shape), Object.keys(body?.shape ?? {})];
    const expect = async (response: Promise<Response>, start: string): Promise<void> => {
      const { detail } = await problemOf(await response);
      t.true(detail.startsWith(start), `${method} ${path}: ${detail}`);
    };
    for (const [, name] of path.matchAll(/\{(\w+)\}/g))
      await expect(fetch(`${target}?${name}=1`, { method }), `${name} belongs in the path`);
    for (const name of inBody.filter((one) => !inQuery.includes(one)))
      await expect(fetch(`${target}?${name}=1`, { method }), `${name} belongs in the JSON body`);
    if (body === undefined) continue;
    const required = path === '/watch/stream' ? `?${inQuery[0]}=1` : '';
    for (const name of inQuery.filter((one) => !inBody.includes(one)))
      await expect(postJson(target + required, { [name]: '1' }, { method }), `${name} belongs in the query`);
  }
  t.deepEqual(service.proposed, []);
});

test('a field that belongs in a header, a list or the query of a route without a body', async (t) => {
  const { url, port } = await startNode(t);
  const detail = async (method: string, path: string, body: object) =>
    (await problemOf(await postJson(url + path, body, { method }))).detail;
  t.regex(await detail('PUT', '/kv/k', { value: 'v', ifAbsent: true }), /If-None-Match: \*$/);
  t.regex(await detail('POST', '/queue/enqueue', { key: 'queues/a/', value: 'v' }), /belongs within jobs/);
  t.regex(await detail('DELETE', '/delete', { key: 'k' }), /in the query, as in \/delete\?key=/);
  t.regex(
    await detail('POST', '/set', { ...SET, colour: 1 }),
    /^colour is unknown here; the valid fields are: key/,
  );
  const get = 'GET /get HTTP/1.0\r\nContent-Length: 11\r\n\r\n{"key":"k"}';
  t.regex(await exchange(t, port, get), /in the query, as in \/get\?key=/);
});

longTest('every route that reads no body refuses one', async (t) => {
  const { port, service } = await startNode(t);
  const send = (line: string) =>
    exchange(t, port, `${line} HTTP/1.0\r\nContent-Length: 15\r\n\r\n{"prefix":"a/"}`);
  t.regex(await send('GET /kv'), /body is not read by this route; use the query/);
  for (const { method, path } of ROUTES.filter(({ body }) => body === undefined))
    t.regex(await send(`${method} ${path.replaceAll(/\{\w+\}/g, '1')}`), /^HTTP\/1\.1 400 /, path);
  t.deepEqual(service.proposed, []);
});

test('a promotion with an empty chunked body is answered', async (t) => {
  const { port } = await startNode(t);
  const send = (rest: string) =>
    exchange(
      t,
      port,
      `POST /cluster/members/n9/promote HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n${rest}`,
    );
  const [chunked, plain] = [await send('Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n'), await send('\r\n')];
  t.notRegex(plain, /^HTTP\/1\.1 400 /);
  t.is(chunked.split('\r')[0], plain.split('\r')[0]);
});

test('an expiry date of 0 is refused on every route, and other past dates are not', async (t) => {
  const { url, service } = await startNode(t);
  const zero = { ...SET, expiresAt: 0 };
  const raw = { method: 'PUT', headers: { 'Content-Type': 'application/octet-stream' }, body: 'v' };
  const answers = await Promise.all([
    postJson(`${url}/set`, zero),
    postJson(`${url}/kv/k`, { value: 'v', expiresAt: 0 }, { method: 'PUT' }),
    fetch(`${url}/kv/k?expiresAt=0`, raw),
    postJson(`${url}/increment`, { key: 'k', expiresAt: 0 }),
    postJson(`${url}/expire`, { key: 'k', expiresAt: 0 }),
    postJson(`${url}/txn`, { ops: [{ op: 'set', ...zero }] }),
    postJson(`${url}/txn`, { then: [{ op: 'set', ...zero }] }),
    postJson(`${url}/pipeline`, { ops: [{ op: 'set', ...zero }] }),
  ]);
  for (const answer of answers) t.regex(await answer.text(), /expiresAt must not be 0; omit it/, answer.url);
  t.deepEqual(service.proposed, []);
  t.is((await postJson(`${url}/set`, { ...SET, expiresAt: 1 })).status, 200);
});

test('every answer of a text type names its charset, and JSON keeps its type', async (t) => {
  const { url } = await startNode(t);
  for (const path of ['/watch?key=k', '/events', '/metrics']) {
    const { headers, body } = await fetch(url + path, { headers: { Accept: 'text/event-stream' } });
    t.regex(headers.get('content-type')!, /^text\/.*; charset=utf-8$/, path);
    await body!.cancel();
  }
  t.is((await fetch(`${url}/status`)).headers.get('content-type'), 'application/json');
});

test('a flag may be True or False', async (t) => {
  const { url } = await startNode(t);
  await postJson(`${url}/set`, SET);
  t.like(await (await fetch(`${url}/kv?keysOnly=True`)).json(), {
    entries: [{ key: 'k', value: undefined }],
  });
  t.like(await (await fetch(`${url}/kv?keysOnly=False`)).json(), { entries: [SET] });
  await assertProblem(t, await fetch(`${url}/kv?keysOnly=None`), 400, 'bad-request', 'keysOnly');
});

longTest('null as an option gives the command that its absence gives', async (t) => {
  const { url, service } = await startNode(t);
  const set = { ...SET, valueBase64: null, ttlMs: null, expiresAt: null, lease: null, keepTtl: null };
  for (const [path, body] of [
    ['/set', set],
    ['/set', { ...set, value: null, valueBase64: 'AA==', ttlMs: 60_000 }],
    ['/increment', { key: 'n', ttlMs: null }],
    ['/txn', { compares: [], then: [{ op: 'set', ...set, previous: null }], else: null }],
    ['/txn', { ops: [{ op: 'set', ...SET }], then: null, else: null }],
    ['/txn', { ops: null, then: [{ op: 'set', ...SET }] }],
    ['/queue/enqueue', { key: 'queues/a/', jobs: [{ value: 'v', id: null, delayMs: null, dedupe: null }] }],
    ['/queue/claim', { key: 'queues/a/', limit: null, ttlMs: null, worker: null }],
  ] as const) {
    const without: unknown = JSON.parse(JSON.stringify(body, (_, value: unknown) => value ?? undefined));
    const before = service.proposed.length;
    for (const sent of [body, without]) t.is((await postJson(url + path, sent)).status, 200, path);
    t.is(service.proposed.length, before + 2, path);
    t.deepEqual(service.proposed.at(-2), service.proposed.at(-1), path);
  }
  const piped = await postJson(`${url}/pipeline`, { ops: [{ op: 'set', ...set, session: null }] });
  t.like(await piped.json(), { results: [{ status: 200 }] });
});

test('null as a condition, a value or a bound is refused, and nothing is written', async (t) => {
  const { url, service } = await startNode(t);
  const ops = [{ op: 'set', ...SET }];
  for (const [path, body, field] of [
    ['/set', { ...SET, ttlMs: null, ifRevision: null }, 'ifRevision'],
    ['/set', { ...SET, ifAbsent: null }, 'ifAbsent'],
    ['/set', { ...SET, ifExists: null }, 'ifExists'],
    ['/set', { key: 'k', value: null, valueBase64: null }, 'value'],
    ['/increment', { key: 'n', by: null }, 'by'],
    ['/increment', { key: 'n', min: null }, 'min'],
    ['/txn', { checks: null, ops }, 'checks'],
    ['/txn', { checks: [null], ops }, 'checks.0'],
    ['/txn', { compares: null, then: ops }, 'compares'],
    ['/txn', { ops: [{ op: 'delete', start: 'a', end: null }] }, 'ops.0.end'],
    ['/queue/send', { key: 'queues/a/', id: '1', name: 'paid', value: null }, 'value'],
  ] as const) {
    const { detail } = await assertProblem(t, await postJson(url + path, body), 400, 'bad-request', field);
    t.regex(detail, /null is not treated as an omitted field here$/);
  }
  t.deepEqual(service.proposed, []);
});

test('a transaction that mixes its two forms is told so', async (t) => {
  const { url, service } = await startNode(t);
  const ops = [{ op: 'set', ...SET }];
  for (const other of [{ then: ops }, { compares: null, then: null }]) {
    const response = await postJson(`${url}/txn`, { ops, ...other });
    t.regex((await assertProblem(t, response, 400, 'bad-request', 'ops')).detail, /can't be combined with/);
  }
  t.deepEqual(service.proposed, []);
});
