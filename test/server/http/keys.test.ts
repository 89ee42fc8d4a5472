import test from 'ava';
import { PATHS } from '../../../api/paths.js';
import { VALUE_BYTES_MAX, assertProblem, postJson, startNode } from './harness.js';
import { longTest } from '../../support/size.js';

test('set, get, delete', async (t) => {
  const { url, service } = await startNode(t);
  const set = await postJson(`${url}/set`, { key: 'a b', value: 'één' });
  t.is(set.status, 200);
  t.deepEqual(await set.json(), { success: true, key: 'a b', revision: '4' });
  t.is(set.headers.get('content-type'), 'application/json');
  t.is(set.headers.get('kv-revision'), '4');
  t.is(set.headers.get('kv-leader'), 'n1 127.0.0.1:8080');
  t.truthy(set.headers.get('kv-request-id'));

  const got = await fetch(`${url}/get?key=a+b`);
  t.deepEqual(await got.json(), { key: 'a b', value: 'één', revision: '4' });
  t.is(got.headers.get('etag'), '"4"');
  t.is(got.headers.get('kv-revision'), '4');
  const head = await fetch(`${url}/get?key=a%20b`, { method: 'HEAD' });
  t.is(head.headers.get('etag'), '"4"');
  t.is(await head.text(), '');

  const deleted = await fetch(`${url}/delete?key=a%20b`, { method: 'DELETE' });
  t.deepEqual(await deleted.json(), {
    success: true,
    key: 'a b',
    status: 'deleted',
    deleted: true,
    revision: '5',
  });
  const again = await fetch(`${url}/delete?key=a%20b`, { method: 'DELETE' });
  t.is(again.status, 200);
  t.like(await again.json(), { status: 'not-found', deleted: false, success: true });
  await assertProblem(t, await fetch(`${url}/get?key=a%20b`), 404, 'key-not-found');
  t.deepEqual(
    service.callsOf('read').map(([, consistency]) => consistency),
    ['linearizable', 'linearizable', 'linearizable'],
  );
});

test('a body is JSON whatever its Content-Type says', async (t) => {
  const { url } = await startNode(t);
  for (const type of ['application/x-www-form-urlencoded', 'text/plain', 'application/json; charset=utf-8']) {
    const headers = { 'Content-Type': type };
    t.is((await postJson(`${url}/set`, { key: 'k', value: '' }, { headers })).status, 200);
  }
});

test('values that are not UTF-8 are sent as base64', async (t) => {
  const { url } = await startNode(t);
  const valueBase64 = Buffer.from([0xff, 0x00, 0xfe]).toString('base64');
  t.is((await postJson(`${url}/set`, { key: 'k', valueBase64 })).status, 200);
  t.deepEqual(await (await fetch(`${url}/get?key=k`)).json(), { key: 'k', valueBase64, revision: '4' });
  await postJson(`${url}/set`, { key: 'k', valueBase64: Buffer.from('text').toString('base64') });
  t.like(await (await fetch(`${url}/get?key=k`)).json(), { value: 'text' });
});

test('a failed condition returns the revision that it was compared with, even if not applied yet', async (t) => {
  const { url, service } = await startNode(t);
  for (const value of ['1', '2']) await postJson(`${url}/set`, { key: 'k', value });
  service.revision = () => 4;
  const refused = await postJson(`${url}/set`, { key: 'k', value: '3', ifRevision: '4' });
  t.is((await assertProblem(t, refused, 412, 'revision-mismatch')).currentRevision, '5');
  t.is(refused.headers.get('kv-revision'), '5');
});

test('conditions of /set and /delete', async (t) => {
  const { url } = await startNode(t);
  t.is((await postJson(`${url}/set`, { key: 'k', value: '1', ifAbsent: true })).status, 200);
  const present = await postJson(`${url}/set`, { key: 'k', value: '2', ifAbsent: true });
  t.like(await assertProblem(t, present, 412, 'revision-mismatch'), {
    currentRevision: '4',
    detail:
      'the key already exists (revision 4); ignore this conflict to keep its value, or write without the condition',
  });
  t.is(
    (await postJson(`${url}/set`, { key: 'k', value: '3', ifRevision: '4', ifAbsent: false })).status,
    200,
  );
  const stale = await postJson(`${url}/set`, { key: 'k', value: '4', ifRevision: '4' });
  const mismatch = await assertProblem(t, stale, 412, 'revision-mismatch');
  t.is(mismatch.currentRevision, '6');
  t.is(mismatch.outcome, 'not-applied');
  t.is(mismatch.retryable, false);
  const missing = await postJson(`${url}/set`, { key: 'other', value: '5', ifRevision: '6' });
  t.is((await assertProblem(t, missing, 412, 'revision-mismatch')).currentRevision, null);

  const kept = await fetch(`${url}/delete?key=k&ifRevision=5`, { method: 'DELETE' });
  await assertProblem(t, kept, 412, 'revision-mismatch');
  t.is((await fetch(`${url}/delete?key=k&ifRevision=6`, { method: 'DELETE' })).status, 200);
});

test('the REST form: PUT, POST, GET, HEAD, DELETE with keys of every kind', async (t) => {
  const { url, service } = await startNode(t);
  const keys = [
    'plain',
    'a/b/c',
    'put',
    'del',
    'get',
    '...',
    '%',
    'a%2Fb',
    'é ✓ 😀',
    '?#&=+',
    '\u0000\n',
    '__proto__',
    '/',
  ];
  for (const key of keys) {
    const at = url + keyPath(key);
    t.is((await fetch(at, { method: 'PUT', body: JSON.stringify({ value: key }) })).status, 200, key);
    t.is((await service.entries()).get(key)?.value.toString(), key);
    t.like(await (await fetch(at)).json(), { key, value: key });
    t.is((await fetch(at, { method: 'HEAD' })).status, 200);
    t.is((await fetch(at, { method: 'POST', body: JSON.stringify({ value: 'again' }) })).status, 200);
    t.like(await (await fetch(at, { method: 'DELETE' })).json(), { key, deleted: true });
    await assertProblem(t, await fetch(at), 404, 'key-not-found');
  }
  t.is((await service.entries()).size, 0);
});

test('If-Match and If-None-Match are the conditions of a write', async (t) => {
  const { url } = await startNode(t);
  const put = (headers: Record<string, string>, path = '/kv/k'): Promise<Response> =>
    fetch(url + path, { method: 'PUT', body: '{"value":"v"}', headers });
  t.is((await put({ 'If-None-Match': '*' })).status, 200);
  await assertProblem(t, await put({ 'If-None-Match': '*' }), 412, 'revision-mismatch');
  t.is((await put({ 'If-Match': '"4"' })).status, 200);
  await assertProblem(t, await put({ 'If-Match': '"4"' }), 412, 'revision-mismatch');
  const kept = await fetch(`${url}/kv/k`, { method: 'DELETE', headers: { 'If-Match': '"4"' } });
  await assertProblem(t, kept, 412, 'revision-mismatch');
  const set = await postJson(`${url}/set`, { key: 'k', value: 'x' }, { headers: { 'If-Match': '"4"' } });
  await assertProblem(t, set, 412, 'revision-mismatch');
  t.is((await fetch(`${url}/kv/k`, { method: 'DELETE', headers: { 'If-Match': '"6"' } })).status, 200);
});

test('If-Match: * requires an existing key (RFC 9110 §13.1.1)', async (t) => {
  const { url } = await startNode(t);
  const headers = { 'If-Match': '*' };
  const put = (): Promise<Response> =>
    fetch(`${url}/kv/k`, { method: 'PUT', body: '{"value":"v"}', headers });
  const remove = (): Promise<Response> => fetch(`${url}/kv/k`, { method: 'DELETE', headers });
  for (const missing of [put, remove]) {
    const problem = await assertProblem(t, await missing(), 412, 'revision-mismatch');
    t.is(problem.currentRevision, null);
  }
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  t.is((await put()).status, 200);
  t.is((await remove()).status, 200);
  await assertProblem(t, await remove(), 412, 'revision-mismatch');
});

test('a GET whose ETag is current is answered 304', async (t) => {
  const { url, service } = await startNode(t);
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  for (const tags of ['"4"', 'W/"4"', '"9", "4"', '*']) {
    const same = await fetch(`${url}/kv/k`, { headers: { 'If-None-Match': tags } });
    t.is(same.status, 304);
    t.is(same.headers.get('etag'), '"4"');
    t.is(same.headers.get('kv-revision'), String(service.revision()));
    t.is(await same.text(), '');
  }
  t.is((await fetch(`${url}/kv/k`, { headers: { 'If-None-Match': '"1"' } })).status, 200);
});

test('a write requires one of several ETags, or none of them (RFC 9110 §13.1)', async (t) => {
  const { url, service } = await startNode(t);
  const write = (headers: Record<string, string>, method = 'PUT'): Promise<Response> =>
    fetch(`${url}/kv/k`, { method, headers, body: method === 'PUT' ? '{"value":"v"}' : null });
  const refused = async (headers: Record<string, string>, method?: string): Promise<void> => {
    await assertProblem(t, await write(headers, method), 412, 'revision-mismatch');
  };
  await refused({ 'If-Match': '"1", "4"' });
  t.is((await write({ 'If-None-Match': '"1", "4"' })).status, 200, 'there is no such key');
  const now = async (): Promise<number> => (await service.entries()).get('k')?.revision ?? 0;
  await refused({ 'If-Match': `W/"${await now()}"` });
  await refused({ 'If-Match': '"someone-elses", "0"' });
  await refused({ 'If-Match': '"99", "98"' });
  await refused({ 'If-None-Match': `"99", W/"${await now()}"` });
  await refused({ 'If-None-Match': `"${await now()}"` }, 'DELETE');
  const before = service.proposed.length;
  t.is((await write({ 'If-Match': `"99" , "a,b",, "${await now()}"` })).status, 200);
  t.is(service.proposed.length, before + 1);
  t.is((await write({ 'If-None-Match': '"someone-elses"' })).status, 200);
  t.is((await write({ 'If-Match': `"99", "${await now()}"` }, 'DELETE')).status, 200);
  await refused({ 'If-Match': '"99", "98"' }, 'DELETE');
  t.like(await (await write({ 'If-None-Match': '"99"' }, 'DELETE')).json(), { deleted: false });
});

longTest('a write with several ETags is evaluated again when another write intervenes', async (t) => {
  const { url, service } = await startNode(t);
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  const read = service.read.bind(service);
  service.read = async (keys, consistency) => {
    const result = await read(keys, consistency);
    await service.update({ op: 'set', key: 'k', value: Buffer.from('between') });
    return result;
  };
  const put = (revisions: string): Promise<Response> =>
    fetch(`${url}/kv/k`, { method: 'PUT', body: '{"value":"w"}', headers: { 'If-Match': revisions } });
  await assertProblem(t, await put('"4", "99"'), 412, 'revision-mismatch');
  t.is((await service.entries()).get('k')?.value.toString(), 'between');
  const revision = (await service.entries()).get('k')?.revision ?? 0;
  const next = Array.from({ length: 5 }, (_, at) => `"${revision + at}"`);
  t.is((await put(next.join(', '))).status, 200);
  t.is((await service.entries()).get('k')?.value.toString(), 'w');
});

longTest('a GET supports If-Match, too', async (t) => {
  const { url } = await startNode(t);
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  for (const path of ['/kv/k', '/get?key=k']) {
    const get = (headers: Record<string, string>): Promise<Response> => fetch(url + path, { headers });
    for (const tags of ['"4"', '"1", "4"', '*']) t.is((await get({ 'If-Match': tags })).status, 200);
    for (const tags of ['"1"', 'W/"4"', '"x"'])
      await assertProblem(t, await get({ 'If-Match': tags }), 412, 'revision-mismatch');
    t.is((await get({ 'If-Match': '"4"', 'If-None-Match': '"4"' })).status, 304);
  }
  t.is((await fetch(`${url}/kv/none`, { headers: { 'If-Match': '"1"' } })).status, 404);
});

test('each representation has its own ETag, and each identifies the revision in a write', async (t) => {
  const { url, service } = await startNode(t);
  const accept = { Accept: 'application/octet-stream' };
  const tagOf = (response: Response): string => response.headers.get('etag') ?? '';
  const tags: string[] = [];
  const steps = [() => service.put('k', 'v'), () => service.put('k', 'v', 60_000), () => service.pass(50)];
  for (const step of steps) {
    await step();
    tags.push(tagOf(await fetch(`${url}/kv/k`)));
    t.is(tagOf(await fetch(`${url}/get?key=k`)), tags.at(-1) ?? '');
  }
  tags.push(tagOf(await fetch(`${url}/kv/k`, { headers: accept })));
  t.is(new Set(tags).size, 4, tags.join());
  const known = (tag: string | undefined, headers = {}): Promise<Response> =>
    fetch(`${url}/kv/k`, { headers: { ...headers, 'If-None-Match': tag ?? '' } });
  t.is((await known(tags[2])).status, 304);
  t.is((await known(tags[1])).status, 200, 'what is left of its time has changed');
  t.is((await known(tags[2], accept)).status, 200, 'that was JSON');
  t.is((await known(tags[3], accept)).status, 304);
  for (const [ttlMs, headers] of [
    [undefined, {}],
    [60_000, {}],
    [60_000, accept],
  ] as const) {
    await service.put('k', 'v', ttlMs);
    const tag = tagOf(await fetch(`${url}/kv/k`, { headers }));
    const put = await fetch(`${url}/kv/k`, {
      method: 'PUT',
      body: '{"value":"w"}',
      headers: { 'If-Match': tag },
    });
    t.is(put.status, 200, tag);
  }
});

test('no answer may be cached', async (t) => {
  const { url } = await startNode(t);
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  for (const path of ['/get?key=k', '/kv/k', '/kv', '/status', '/get?key=none', '/nowhere', '/metrics'])
    t.is((await fetch(url + path)).headers.get('cache-control'), 'no-store', path);
  const same = await fetch(`${url}/kv/k`, { headers: { 'If-None-Match': '"4"' } });
  t.is(same.headers.get('cache-control'), 'no-store');
});

test('octet-stream transfers raw bytes in both directions', async (t) => {
  const { url } = await startNode(t);
  const bytes = Buffer.from([0, 0xff, 0x7b, 0x0a]);
  const headers = { 'Content-Type': 'application/octet-stream' };
  for (const key of ['bin', 'put']) {
    t.is((await fetch(`${url}/kv/${key}`, { method: 'PUT', body: bytes, headers })).status, 200);
    const raw = await fetch(`${url}/kv/${key}`, { headers: { Accept: 'application/octet-stream' } });
    t.is(raw.headers.get('content-type'), 'application/octet-stream');
    t.is(raw.headers.get('x-content-type-options'), 'nosniff');
    t.deepEqual(Buffer.from(await raw.arrayBuffer()), bytes);
  }
  for (const accept of [
    '*/*',
    'application/json',
    'text/html',
    'application/json, application/octet-stream;q=0.5',
  ]) {
    const json = await fetch(`${url}/kv/bin`, { headers: { Accept: accept } });
    t.like(await json.json(), { valueBase64: bytes.toString('base64') });
  }
  t.is((await fetch(`${url}/kv/empty`, { method: 'PUT', headers })).status, 200);
  t.like(await (await fetch(`${url}/get?key=empty`)).json(), { value: '' });
  const wrong = await postJson(`${url}/set`, { key: 'k', value: 'v' }, { headers });
  await assertProblem(t, wrong, 415, 'unsupported-media-type', 'Content-Type');
  const long = Buffer.alloc(VALUE_BYTES_MAX + 1);
  const tooLong = await fetch(`${url}/kv/bin`, { method: 'PUT', body: long, headers });
  await assertProblem(t, tooLong, 413, 'too-large');
});

test('/get returns raw bytes as /kv/K does, and the refusal of ?raw says how', async (t) => {
  const { url } = await startNode(t);
  const bytes = Buffer.from('<script>\xff', 'latin1');
  await postJson(`${url}/set`, { key: 'k', valueBase64: bytes.toString('base64') });
  const headers = { Accept: 'application/octet-stream' };
  for (const target of ['/get?key=k&', '/kv/get?key=k&', '/kv/k?']) {
    const raw = await fetch(url + target, { headers });
    t.deepEqual(Buffer.from(await raw.arrayBuffer()), bytes, target);
    t.like(Object.fromEntries(raw.headers), {
      'content-type': 'application/octet-stream',
      'x-content-type-options': 'nosniff',
      etag: '"4-bytes"',
    });
    const same = await fetch(url + target, { headers: { ...headers, 'If-None-Match': '"4-bytes"' } });
    t.is(same.status, 304);
    const json = await fetch(url + target);
    t.like(await json.json(), { key: 'k' });
    for (const response of [raw, same, json]) t.is(response.headers.get('vary'), 'Accept', target);
    for (const flag of ['raw', 'raw=true'])
      t.like(await (await fetch(url + target + flag)).json(), {
        status: 400,
        detail:
          'raw is unknown here; to get the bare value, send the header Accept: application/octet-stream',
      });
  }
});

test('/kv/get, /kv/put and /kv/del are recognised by their parameters, and the keys put, del, get stay usable', async (t) => {
  const { url, service } = await startNode(t);
  const put = await fetch(`${url}/kv/put`, { method: 'PUT', body: '{"key":"k","value":"v"}' });
  t.like(await put.json(), { success: true, key: 'k' });
  t.like(await (await fetch(`${url}/kv/get?key=k&consistency=stale`)).json(), { key: 'k', value: 'v' });
  t.like(await (await postJson(`${url}/kv/del`, { key: 'k' })).json(), { key: 'k', deleted: true });
  t.is((await service.entries()).size, 0);

  for (const key of ['put', 'del', 'get']) {
    t.is((await fetch(`${url}/kv/${key}`, { method: 'PUT', body: '{"value":"own"}' })).status, 200);
    t.is((await fetch(`${url}/kv/${key}`, { method: 'POST', body: '{"value":"own"}' })).status, 200);
    t.like(await (await fetch(`${url}/kv/${key}`)).json(), { key, value: 'own' });
  }
  await assertProblem(t, await fetch(`${url}/kv/put?key=k`), 400, 'bad-request', 'key');
  await assertProblem(
    t,
    await postJson(`${url}/kv/put`, { key: 'k', value: 'v' }),
    400,
    'bad-request',
    'key',
  );
  await assertProblem(
    t,
    await postJson(`${url}/kv/del`, { key: 'k', value: 'v' }),
    400,
    'bad-request',
    'value',
  );
});

test('consistency is passed to the service', async (t) => {
  const { url, service } = await startNode(t);
  await postJson(`${url}/set`, { key: 'k', value: 'v' });
  for (const consistency of ['linearizable', 'lease', 'stale']) {
    await fetch(`${url}/get?key=k&consistency=${consistency}`);
    await fetch(`${url}/kv/k?consistency=${consistency}`);
    await fetch(`${url}/kv?consistency=${consistency}`);
  }
  const consistencies = (name: 'read' | 'list') =>
    service.callsOf(name).map(([, consistency]) => consistency);
  t.deepEqual(
    consistencies('read'),
    ['linearizable', 'lease', 'stale'].flatMap((one) => [one, one]),
  );
  t.deepEqual(consistencies('list'), ['linearizable', 'lease', 'stale']);
  await assertProblem(
    t,
    await fetch(`${url}/get?key=k&consistency=strong`),
    400,
    'bad-request',
    'consistency',
  );
});

/**
 * The path of a key. Everything but the unreserved characters of RFC 3986 and slashes is
 * percent-encoded.
 */
function keyPath(key: string): string {
  return `${PATHS.list}/${key.split('/').map(encodeURIComponent).join('/')}`;
}

test('the 404 of a read shows the decoded key, but not in its message or headers', async (t) => {
  const { url } = await startNode(t);
  for (const [path, expected] of [
    ['/get?key=s3cret+b', 's3cret b'],
    ['/kv/s3cret+b', 's3cret+b'],
  ]) {
    const response = await fetch(`${url}${path}`);
    const { key, ...rest } = await assertProblem(t, response, 404, 'key-not-found');
    t.is(key, expected);
    t.notRegex(JSON.stringify([rest, ...response.headers]), /s3cret/);
  }
});

test('a bare value in a PUT is answered with both ways to send it', async (t) => {
  const { url } = await startNode(t);
  for (const body of ['hello', '42', '', Buffer.of(0xff)]) {
    const { detail } = await assertProblem(
      t,
      await fetch(`${url}/kv/a`, { method: 'PUT', body }),
      400,
      'bad-json',
    );
    t.regex(detail, /\{"value": .*application\/octet-stream/);
  }
});
