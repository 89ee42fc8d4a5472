import test from 'ava';
import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../../../api/limits.js';
import { ServiceError } from '../../../api/service-error.js';
import { VALUE_BYTES_MAX, assertProblem, postJson, startNode } from './harness.js';
import { longTest } from '../../support/size.js';

test('a transaction is one command, and each operation has the result of a single request', async (t) => {
  const { url, service } = await startNode(t);
  const clientId = await service.openSession();
  await service.put('a', '1', 70);
  await service.put('d', Buffer.from([0xff]));
  const response = await postJson(
    `${url}/txn`,
    {
      checks: [
        { key: 'a', revision: '5' },
        { key: 'none', revision: null },
      ],
      ops: [
        { op: 'get', key: 'a' },
        { op: 'get', key: 'd' },
        { op: 'get', key: 'none' },
        { op: 'set', key: 'a', value: '2', ttlMs: 1000 },
        { op: 'set', key: 'b', valueBase64: '/w==' },
        { op: 'delete', key: 'd' },
        { op: 'delete', key: 'none' },
      ],
    },
    { headers: { 'KV-Session': `${clientId}/5/3` } },
  );
  t.is(response.status, 200);
  t.is(response.headers.get('kv-revision'), '7');
  t.deepEqual(await response.json(), {
    succeeded: true,
    revision: '7',
    results: [
      { key: 'a', value: '1', revision: '5', ttlMs: 70 },
      { key: 'd', valueBase64: '/w==', revision: '6' },
      null,
      { success: true, key: 'a', revision: '7' },
      { success: true, key: 'b', revision: '7' },
      { success: true, key: 'd', status: 'deleted', deleted: true, revision: '7' },
      { success: true, key: 'none', status: 'not-found', deleted: false, revision: '7' },
    ],
  });
  t.like(service.proposed[0], { op: 'txn', session: { clientId, seq: 5, lowestPending: 3 } });
  t.deepEqual([...(await service.entries()).keys()], ['a', 'b']);
});

test('a failed check is 409, and names the keys', async (t) => {
  const { url, service } = await startNode(t);
  const revision = String(await service.put('a', '1'));
  const response = await postJson(`${url}/txn`, {
    checks: [
      { key: 'a', revision },
      { key: 'a', revision: null },
      { key: 'b', revision: '9' },
    ],
    ops: [{ op: 'set', key: 'a', value: '2' }],
  });
  const problem = await assertProblem(t, response, 409, 'check-failed');
  t.like(problem, { succeeded: false, failed: ['a', 'b'], outcome: 'not-applied' });
});

test('compares, then and else are one command, with ranges, and their own form of results', async (t) => {
  const { url, service } = await startNode(t);
  const clientId = await service.openSession();
  await service.grantLease(70, 8);
  const value = Buffer.from([0xff]);
  await service.put('p/1', 'first');
  await service.update({ op: 'set', key: 'p/1', value, lease: 8 });
  await service.put('p/2', 'v', 70);
  await service.put('p/3', 'v');
  service.proposed.length = 0;
  const body = {
    compares: [
      { key: 'a', version: 0 },
      { prefix: 'p/', operator: '<', revision: '8' },
      { start: 'x', value: 'v', operator: '!=' },
      { key: 'a', createRevision: null },
      { key: 'a', lease: '8' },
    ],
    then: [
      { op: 'set', key: 'a', value: '1', lease: '8', previous: true },
      { op: 'delete', prefix: 'p/', end: 'p/5' },
    ],
    else: [{ op: 'get', prefix: 'p/', limit: 2 }],
  };
  const response = await postJson(`${url}/txn`, body, { headers: { 'KV-Session': `${clientId}/5/3` } });
  t.is(response.headers.get('kv-revision'), '10');
  t.deepEqual(await response.json(), {
    ...{ succeeded: false, revision: '10' },
    results: [
      {
        count: 3,
        entries: [
          {
            ...{ key: 'p/1', valueBase64: '/w==', revision: '7' },
            ...{ createRevision: '6', version: 2, lease: '8' },
          },
          { key: 'p/2', value: 'v', revision: '8', createRevision: '8', version: 1, ttlMs: 70 },
        ],
      },
    ],
  });
  t.deepEqual(service.proposed, [
    {
      op: 'compare-txn',
      compares: [
        { key: 'a', operator: '=', target: 'version', operand: 0 },
        { start: 'p/', end: 'p0', operator: '<', target: 'revision', operand: 8 },
        { start: 'x', operator: '!=', target: 'value', operand: Buffer.from('v') },
        { key: 'a', operator: '=', target: 'createRevision', operand: 0 },
        { key: 'a', operator: '=', target: 'lease', operand: 8 },
      ],
      then: [
        { op: 'set', key: 'a', value: Buffer.from('1'), lease: 8, previous: true },
        { op: 'delete', start: 'p/', end: 'p/5' },
      ],
      else: [{ op: 'get', start: 'p/', end: 'p0', limit: 2 }],
      session: { clientId, seq: 5, lowestPending: 3 },
    },
  ]);
});

const OP = { op: 'delete', key: 'k' };
const REFUSED: readonly [body: unknown, status: number, field: string][] = [
  [{}, 400, 'ops'],
  [{ ops: [] }, 400, 'ops'],
  [{ ops: {} }, 400, 'ops'],
  [{ ops: [OP], checks: 'x' }, 400, 'checks'],
  [{ ops: [OP], more: 1 }, 400, 'more'],
  [{ ops: [7] }, 400, 'ops.0'],
  [{ ops: [OP, null] }, 400, 'ops.1'],
  [{ ops: [{ op: 'set', key: 'k' }] }, 400, 'ops.0.value'],
  [{ ops: [{ op: 'set', key: 'k', value: 'v', ifAbsent: true, ifExists: true }] }, 400, 'ops.0.ifAbsent'],
  [{ ops: [{ op: 'set', key: 'k', value: 'v', ttlMs: 0 }] }, 400, 'ops.0.ttlMs'],
  [{ ops: [{ op: 'set', key: 'k', value: 'v'.repeat(VALUE_BYTES_MAX + 1) }] }, 413, 'ops.0.value'],
  [{ ops: [{ op: 'delete', key: '' }] }, 400, 'ops.0.key'],
  [{ ops: [{ op: 'delete', key: 'k', value: 'v' }] }, 400, 'ops.0.value'],
  [{ ops: [{ op: 'put', key: 'k' }] }, 400, 'ops.0.op'],
  [{ ops: [{ key: 'k' }] }, 400, 'ops.0.op'],
  [{ checks: [{ key: 'k' }] }, 400, 'checks.0.revision'],
  [{ checks: [{ key: 'k', revision: 5 }] }, 400, 'checks.0.revision'],
  [{ checks: [{ key: 'k', revision: '0' }] }, 400, 'checks.0.revision'],
  [{ checks: [{ key: 3, revision: null }] }, 400, 'checks.0.key'],
  [{ then: [OP], ops: [OP] }, 400, 'ops'],
  [{ then: [{ op: 'delete' }] }, 400, 'then.0.key'],
  [{ then: [{ op: 'delete', prefix: '' }] }, 400, 'then.0.prefix'],
  [{ then: [{ op: 'delete', start: '', end: '' }] }, 400, 'then.0.prefix'],
  [{ then: [{ op: 'get', key: 'a', prefix: 'a' }] }, 400, 'then.0.key'],
  [{ else: [{ op: 'set', prefix: 'a', value: 'v' }] }, 400, 'else.0.prefix'],
  [{ else: [{ op: 'get', start: '\ud800' }] }, 400, 'else.0.start'],
  [{ compares: [{ key: 'a' }] }, 400, 'compares.0.value'],
  [{ compares: [{ key: 'a', version: 1, revision: '1' }] }, 400, 'compares.0.value'],
  [{ compares: [{ key: 'a', version: -1 }] }, 400, 'compares.0.version'],
  [{ compares: [{ key: 'a', revision: '0' }] }, 400, 'compares.0.revision'],
  [{ compares: [{ key: 'a', version: 1, operator: '>=' }] }, 400, 'compares.0.operator'],
  [{ then: Array(TXN_OPS_MAX + 1).fill(OP) }, 400, 'then'],
  [{ ops: Array(TXN_OPS_MAX + 1).fill(OP) }, 400, 'ops'],
  [{ checks: Array(TXN_CHECKS_MAX + 1).fill({ key: 'k', revision: null }) }, 400, 'checks'],
];

longTest('errors in a transaction are named, and nothing is proposed', async (t) => {
  const { url, service } = await startNode(t);
  for (const [body, status, field] of REFUSED) {
    const code = status === 413 ? 'too-large' : 'bad-request';
    await assertProblem(t, await postJson(`${url}/txn`, body), status, code, field);
  }
  const ops = { ops: [OP] };
  await assertProblem(t, await postJson(`${url}/txn?x=1`, ops), 400, 'bad-request', 'x');
  const conditional = await postJson(`${url}/txn`, ops, { headers: { 'If-Match': '"1"' } });
  await assertProblem(t, conditional, 400, 'bad-request', 'If-Match');
  const raw = await postJson(`${url}/txn`, ops, { headers: { 'Content-Type': 'application/octet-stream' } });
  await assertProblem(t, raw, 415, 'unsupported-media-type');
  const got = await fetch(`${url}/txn`);
  await assertProblem(t, got, 405, 'method-not-allowed');
  t.is(got.headers.get('allow'), 'POST');
  t.deepEqual(service.proposed, []);
});

test('DELETE /kv requires a prefix, which must not be empty', async (t) => {
  const { url, service } = await startNode(t);
  const clientId = await service.openSession();
  for (const key of ['p/1', 'p/2', 'q']) await service.put(key, 'v');
  const remove = (query: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`${url}/kv${query}`, { method: 'DELETE', ...init });
  await assertProblem(t, await remove(''), 400, 'bad-request', 'prefix');
  await assertProblem(t, await remove('?prefix='), 400, 'bad-request', 'prefix');
  await assertProblem(t, await remove('?prefix=p&limit=3'), 400, 'bad-request', 'limit');
  await assertProblem(
    t,
    await remove('?prefix=p', { headers: { 'If-Match': '"1"' } }),
    400,
    'bad-request',
    'If-Match',
  );
  await assertProblem(t, await remove('?prefix=p', { body: '{}' }), 400, 'bad-request', 'body');
  t.deepEqual(service.proposed, []);
  const response = await remove('?prefix=p%2F', { headers: { 'KV-Session': `${clientId}/5/3` } });
  t.deepEqual(await response.json(), { deleted: 2, revision: '8' });
  t.like(service.proposed[0], { op: 'delete-prefix', prefix: 'p/', session: { clientId } });
  t.deepEqual([...(await service.entries()).keys()], ['q']);
  service.failure = new ServiceError('too-large', 'too many keys begin with it');
  const refused = await assertProblem(t, await remove('?prefix=q'), 413, 'too-large');
  t.is(refused.outcome, 'not-applied');
});

test('only a read-only transaction accepts a weaker consistency', async (t) => {
  const { url, service } = await startNode(t);
  const send = (op: object) =>
    fetch(`${url}/txn?consistency=stale`, { method: 'POST', body: JSON.stringify({ ops: [op] }) });
  t.like(await (await send({ op: 'get', key: 'a' })).json(), { results: [null] });
  t.like(await (await send({ op: 'set', key: 'a', value: '1' })).json(), {
    status: 400,
    field: 'consistency',
  });
  t.is((await service.entries()).size, 0);
});
