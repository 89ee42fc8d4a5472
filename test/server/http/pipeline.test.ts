import test from 'ava';
import { PIPELINE_OPS_MAX } from '../../../api/limits.js';
import type { PipelineResponse } from '../../../api/types.js';
import { bySize, longTest } from '../../support/size.js';
import { VALUE_BYTES_MAX, assertProblem, postJson, startNode } from './harness.js';

async function results(response: Response): Promise<PipelineResponse['results']> {
  if (response.status !== 200) throw new Error(await response.text());
  return ((await response.json()) as PipelineResponse).results;
}

test('each operation has the same result as a single request, in order', async (t) => {
  const { url, service } = await startNode(t);
  const clientId = await service.openSession();
  await service.put('a', '1', 9);
  const answer = await results(
    await postJson(`${url}/pipeline?consistency=lease`, {
      ops: [
        { op: 'get', key: 'a' },
        { op: 'get', key: 'none' },
        { op: 'set', key: 'b', value: '2', ttlMs: 1000, session: `${clientId}/5/3` },
        { op: 'set', key: 'b', valueBase64: '/w==', ifAbsent: true },
        { op: 'delete', key: 'a', ifRevision: '5', session: `${clientId}/6/3` },
        { op: 'delete', key: 'none' },
        { op: 'set', key: 'refused', value: 'v', session: '99/1/1' },
      ],
    }),
  );
  t.deepEqual(answer.slice(2, 3), [{ status: 200, result: { success: true, key: 'b', revision: '6' } }]);
  t.like(answer, [
    { status: 200, result: { key: 'a', value: '1', revision: '5', ttlMs: 9 } },
    { status: 404, error: { code: 'key-not-found' } },
    { status: 200 },
    { status: 412, error: { code: 'revision-mismatch', currentRevision: '6' } },
    { status: 200, result: { status: 'deleted', deleted: true } },
    { status: 200, result: { status: 'not-found', deleted: false } },
    { status: 409, error: { code: 'session-expired', retryable: false, outcome: 'unknown' } },
  ]);
  t.is(answer.length, 7);
  const [ops, consistency] = service.callsOf('pipeline')[0] ?? [];
  t.like(ops?.[2], { ttlMs: 1000, session: { clientId, seq: 5, lowestPending: 3 } });
  t.like(ops?.[4], { ifRevision: 5, session: { clientId, seq: 6, lowestPending: 3 } });
  t.is(consistency, 'lease');
});

longTest('a large answer, which is encoded in several turns, has the same result', async (t) => {
  const { url, service } = await startNode(t);
  const value = '\u0000"'.repeat(bySize({ short: 64, long: 512 }) * 1024);
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`);
  const revisions: string[] = [];
  for (const key of keys) revisions.push(String(await service.put(key, value)));
  t.deepEqual(
    await results(await postJson(`${url}/pipeline`, { ops: keys.map((key) => ({ op: 'get', key })) })),
    keys.map((key, at) => ({ status: 200, result: { key, value, revision: revisions[at] } })),
  );
});

test('an invalid operation fails, with later ones on its key; the others are executed', async (t) => {
  const { url, service } = await startNode(t);
  const answer = await results(
    await postJson(`${url}/pipeline`, {
      ops: [
        { op: 'set', key: 'a', value: 'v'.repeat(VALUE_BYTES_MAX + 1) },
        { op: 'set', key: 'b', value: 'v' },
        { op: 'set', key: 'a', value: 'v' },
        { op: 'get', key: 'a' },
        { op: 'set', key: 'c', value: 'v', session: 'x' },
        { op: 'put', key: 'd' },
        { op: 'get', key: '' },
        { op: 'get', key: 'b', session: '1/1/1' },
        5,
        { op: 'set', key: 'e', value: 'v', ifRevision: '1', ifAbsent: true },
        { op: 'get', key: 'f' },
      ],
    }),
  );
  t.deepEqual(
    answer.map(({ status }) => status),
    [413, 200, 413, 413, 400, 400, 400, 400, 400, 400, 404],
  );
  const fields = answer.map((one) => ('error' in one ? one.error.field : undefined));
  t.deepEqual(fields, [
    'ops.0.value',
    undefined,
    'ops.2.key',
    'ops.3.key',
    'ops.4.session',
    'ops.5.op',
    'ops.6.key',
    'ops.7.session',
    'ops.8',
    'ops.9.ifRevision',
    'key',
  ]);
  t.deepEqual(
    service
      .callsOf('pipeline')
      .flatMap(([ops]) => ops)
      .map((op) => 'key' in op && op.key),
    ['b', 'f'],
  );
});

test('an invalid pipeline is refused as a whole', async (t) => {
  const { url, service } = await startNode(t);
  const get = { op: 'get', key: 'k' };
  for (const [body, field] of [
    [{}, 'ops'],
    [{ ops: {} }, 'ops'],
    [{ ops: [get], consistency: 'stale' }, 'consistency'],
    [{ ops: Array(PIPELINE_OPS_MAX + 1).fill(get) }, 'ops'],
  ] as const)
    await assertProblem(t, await postJson(`${url}/pipeline`, body), 400, 'bad-request', field);
  for (const [name, value] of [
    ['KV-Session', '1/1/1'],
    ['If-None-Match', '*'],
  ] as const) {
    const tagged = await postJson(`${url}/pipeline`, { ops: [get] }, { headers: { [name]: value } });
    await assertProblem(t, tagged, 400, 'bad-request', name);
  }
  const unknown = await postJson(`${url}/pipeline?consistency=x`, { ops: [get] });
  await assertProblem(t, unknown, 400, 'bad-request', 'consistency');
  const versioned = await postJson(`${url}/pipeline?version=2`, { ops: [get] });
  await assertProblem(t, versioned, 400, 'bad-request', 'version');
  t.deepEqual(service.callsOf('pipeline'), []);
  t.deepEqual(await results(await postJson(`${url}/pipeline`, { ops: [] })), []);
});

test('stale reads are answered by the requested node, also if writes are redirected', async (t) => {
  const { url, service } = await startNode(t, { http: { onFollower: 'redirect' } });
  service.leading = false;
  service.leaderHint = undefined;
  const read = { op: 'get', key: 'a' };
  const ask = (ops: object[]): Promise<Response> => postJson(`${url}/pipeline?consistency=stale`, { ops });
  t.like(await results(await ask([read])), [{ status: 404, error: { code: 'key-not-found' } }]);
  await assertProblem(t, await ask([read, { op: 'set', key: 'a', value: 'v' }]), 503, 'no-leader');
  t.deepEqual(service.proposed, []);
});

test('a pipeline is redirected like any write', async (t) => {
  const { url, service } = await startNode(t);
  service.leading = false;
  for (const path of ['/pipeline', '/txn']) {
    const response = await postJson(`${url}${path}?redirect=true`, { ops: [] }, { redirect: 'manual' });
    t.is(response.status, 307);
    t.is(response.headers.get('location'), `http://127.0.0.1:8080${path}?redirect=true`);
  }
});

test('an increment is checked like its route, and its refusal skips nothing on its key', async (t) => {
  const { url } = await startNode(t);
  const increment = { op: 'increment', key: 'n' };
  const ops = [
    { ...increment, by: 5 },
    { ...increment, max: 5 },
    { op: 'get', key: 'n' },
    { ...increment, by: -1 },
    { op: 'increment', key: 'a', min: 2, max: 1 },
    { op: 'increment', key: 'b', value: '1' },
    { op: 'increment', key: 'c', session: 7 },
    { op: 'decrement', key: 'd' },
    null,
  ];
  t.like(await results(await postJson(`${url}/pipeline`, { ops })), [
    { status: 200, result: { key: 'n', counter: 5 } },
    { status: 409, error: { code: 'out-of-bounds', outcome: 'not-applied' } },
    { status: 200, result: { value: '5' } },
    { status: 200, result: { counter: 4 } },
    ...['4.max', '5.value', '6.session', '7.op', '8'].map((field) => ({
      status: 400,
      error: { field: `ops.${field}` },
    })),
  ]);
});

test('transactions and prefixes keep their places among the reads and writes of their keys', async (t) => {
  const { url } = await startNode(t);
  const [increment, get] = [
    { op: 'increment', key: 'k/b' },
    { op: 'get', key: 'k/b' },
  ];
  const ops = [
    get,
    { op: 'txn', ops: [{ op: 'set', key: 'k/a', value: '' }, increment] },
    { op: 'txn', checks: [{ key: 'k/a', revision: null }], ops: [increment] },
    get,
    { op: 'txn', then: [increment, get] },
    get,
    { op: 'deletePrefix', prefix: 'k/' },
    get,
  ];
  t.like(await results(await postJson(`${url}/pipeline`, { ops })), [
    { status: 404 },
    { result: { results: [{ key: 'k/a' }, { counter: 1 }] } },
    { error: { code: 'check-failed', failed: ['k/a'] } },
    { result: { value: '1' } },
    { result: { results: [{ count: 1 }, { entries: [{ value: '2' }] }] } },
    { result: { value: '2' } },
    { result: { deleted: 2 } },
    { status: 404 },
  ]);
});

test('a transaction that is skipped passes that on to all its keys', async (t) => {
  const set = (key: string) => ({ op: 'set', key, value: '' });
  // One fails before it is proposed, and one when it is applied.
  for (const fault of [{ ttlMs: -1 }, { lease: '7' }]) {
    const { url, service } = await startNode(t);
    const ops = [
      { op: 'txn', ops: [{ ...set('a'), ...fault }] },
      { op: 'get', key: 'a' },
      { op: 'txn', ops: [set('b'), set('a')] },
      set('b'),
      set('c'),
      { op: 'deletePrefix', prefix: 'c' },
    ];
    const answer = await results(await postJson(`${url}/pipeline`, { ops }));
    t.deepEqual(
      answer.map(({ status }) => status === 200),
      [false, false, false, false, true, false],
    );
    t.deepEqual([...(await service.entries()).keys()], ['c']);
  }
});

longTest('the values that transactions return count toward the limit of a pipeline', async (t) => {
  const { url, service } = await startNode(t);
  await service.put('k', 'v'.repeat(1024 * 1024));
  const ops = Array.from({ length: 10 }, (_, at) => ({
    op: 'txn',
    [at % 2 === 0 ? 'ops' : 'then']: [{ op: 'get', key: 'k' }],
  }));
  const answer = await results(await postJson(`${url}/pipeline`, { ops }));
  t.deepEqual(
    answer.slice(7).map(({ status }) => status),
    [200, 413, 413],
  );
});
