/** Tokens, rights and rate limits. */

import test from 'ava';
import { pino } from 'pino';
import { createHash } from 'node:crypto';
import { Authenticator } from '../../../server/access/authenticator.js';
import { RateLimit, accessCheck } from '../../../server/access/access-check.js';
import { CONFIG, type Node, assertProblem, exchange, problemOf, startNode } from './harness.js';
import { startMemoryNode } from '../memory-node.js';
import { longTest } from '../../support/size.js';

const TOKENS = { read: 'reader-0123456789', write: 'writer-0123456789', admin: 'admin-0123456789' } as const;
const PEER = 'peers-0123456789';
const clients = (['read', 'write', 'admin'] as const).map((rights) => ({
  name: rights,
  sha256: createHash('sha256').update(TOKENS[rights]).digest('hex'),
  rights,
}));
const auth = { clients, peerSecret: PEER };

interface TestRequest {
  readonly method?: string;
  readonly path: string;
  readonly body?: object;
}

function ask({ url }: Node, { method = 'GET', path, body }: TestRequest, token?: string): Promise<Response> {
  return fetch(`${url}${path}`, {
    method,
    headers: token === undefined ? {} : { Authorization: `Bearer ${token}` },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
}

const READS: readonly TestRequest[] = [
  { path: '/get?key=a' },
  { path: '/kv' },
  { path: '/kv/a' },
  { path: '/status' },
  { path: '/cluster/status' },
  { path: '/cluster/members' },
  { path: '/cluster/log' },
  { method: 'POST', path: '/pipeline', body: { ops: [{ op: 'get', key: 'a' }] } },
  { method: 'POST', path: '/txn', body: { ops: [{ op: 'get', key: 'a' }] } },
];
const WRITES: readonly TestRequest[] = [
  { method: 'POST', path: '/set', body: { key: 'w', value: 'v' } },
  { method: 'PUT', path: '/kv/w', body: { value: 'v' } },
  { method: 'POST', path: '/kv/w', body: { value: 'v' } },
  { method: 'PUT', path: '/kv/put', body: { key: 'w', value: 'v' } },
  { method: 'POST', path: '/kv/del', body: { key: 'w' } },
  { method: 'DELETE', path: '/delete?key=w' },
  { method: 'DELETE', path: '/kv/w' },
  { method: 'DELETE', path: '/kv?prefix=w' },
  { method: 'POST', path: '/txn', body: { ops: [{ op: 'delete', key: 'w' }] } },
  { method: 'POST', path: '/sessions' },
];
const CHANGES: readonly TestRequest[] = [
  { path: '/snapshot' },
  { method: 'POST', path: '/snapshot' },
  { method: 'POST', path: '/cluster/members', body: { id: 'n9', raft: 'h:1', rpc: 'h:2', http: 'h:3' } },
  { method: 'DELETE', path: '/cluster/members/n9' },
  { method: 'PATCH', path: '/cluster/members/n9', body: { raft: 'h:9' } },
  { method: 'POST', path: '/cluster/members/n9/promote' },
  { method: 'POST', path: '/cluster/transfer', body: {} },
];

test('each token permits what its rights include, and nothing else; refused requests propose nothing', async (t) => {
  const node = await startNode(t, { auth });
  const { service } = node;
  await service.put('a', 'v');
  let changes = 0;
  // A single node could make none of these changes.
  service.changeCluster = () => Promise.resolve({ status: 'done' as const }).finally(() => (changes += 1));
  const levels = [READS, WRITES, CHANGES];
  for (const [level, rights] of (['read', 'write', 'admin'] as const).entries()) {
    for (const [needed, asks] of levels.entries()) {
      for (const one of asks) {
        const before = service.proposed.length + changes;
        const response = await ask(node, one, TOKENS[rights]);
        const what = `${rights}: ${one.method ?? 'GET'} ${one.path}`;
        if (needed <= level) t.true(response.status < 300, `${what}: ${await response.text()}`);
        else {
          await assertProblem(t, response, 403, 'forbidden', 'Authorization');
          const scope = ['read', 'write', 'admin'][needed] ?? '';
          const challenge = `Bearer realm="quorumkv", error="insufficient_scope", scope="${scope}"`;
          t.is(response.headers.get('www-authenticate'), challenge, 'RFC 6750 §3.1');
          t.is(service.proposed.length + changes, before, what);
        }
      }
    }
  }
});

longTest('without a valid token: 401 with an explanation, and nothing is executed', async (t) => {
  const node = await startNode(t, { auth });
  for (const one of [...READS, ...WRITES, ...CHANGES]) {
    for (const token of [undefined, 'nobody-0123456789', '', `${TOKENS.admin}x`]) {
      const response = await ask(node, one, token);
      const error = token === undefined || token === '' ? '' : ', error="invalid_token"';
      t.is(response.headers.get('www-authenticate'), `Bearer realm="quorumkv"${error}`);
      const problem = await assertProblem(t, response, 401, 'unauthenticated', 'Authorization');
      t.is(problem.outcome, 'not-applied');
      t.false(problem.retryable);
    }
  }
  const basic = await fetch(`${node.url}/status`, { headers: { Authorization: `Basic ${TOKENS.admin}` } });
  const { detail } = await assertProblem(t, basic, 401, 'unauthenticated', 'Authorization');
  t.regex(detail, /Authorization: Bearer <token>/);
  t.deepEqual(node.service.proposed, []);
  t.deepEqual(node.service.callsOf('changeCluster'), []);
  t.is((await ask(node, { path: '/nowhere' })).status, 401, 'unknown routes are not revealed either');
});

test('no form of the URL bypasses the rights of its route', async (t) => {
  const node = await startNode(t, { auth });
  const asks = [
    ['GET', '/snapshot'],
    ['POST', '/cluster/transfer'],
    ['DELETE', '/cluster/members/n1'],
  ] as const;
  for (const [method, path] of asks) {
    for (const before of ['x://h', 'x:', 'http://h', 'HTTPS://h:1', '//h', '.', '*']) {
      const head = `${method} ${before}${path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 2`;
      const answer = await exchange(
        t,
        node.port,
        `${head}\r\nAuthorization: Bearer ${TOKENS.write}\r\n\r\n{}`,
      );
      t.regex(answer, /^HTTP\/1\.1 (400|403|404|405) /, `${method} ${before}${path}`);
    }
  }
  t.deepEqual(node.service.callsOf('changeCluster'), []);
});

longTest('probes and the OpenAPI document need no token', async (t) => {
  const node = await startNode(t, { auth, requestsPerSecond: 1 });
  for (let round = 0; round < 3; round += 1)
    for (const path of ['/health', '/livez', '/readyz', '/openapi.json'])
      t.is((await ask(node, { path })).status, 200, path);
});

test('another node may read, and is not rate-limited', async (t) => {
  const node = await startNode(t, { auth, requestsPerSecond: 1 });
  for (let round = 0; round < 3; round += 1) t.is((await ask(node, { path: '/status' }, PEER)).status, 200);
  t.is((await ask(node, { method: 'POST', path: '/set', body: { key: 'a', value: 'v' } }, PEER)).status, 403);
});

test('with a read-only token, a pipeline executes only its reads', async (t) => {
  const node = await startNode(t, { auth });
  await node.service.put('a', 'v');
  const ops = [
    { op: 'get', key: 'a' },
    { op: 'set', key: 'b', value: 'w' },
    { op: 'get', key: 'b' },
    { op: 'delete', key: 'a' },
  ];
  const pipeline = { method: 'POST', path: '/pipeline', body: { ops } };
  const response = await ask(node, pipeline, TOKENS.read);
  const { results } = (await response.json()) as { results: { status: number; error?: { code: string } }[] };
  t.deepEqual(
    results.map(({ status, error }) => error?.code ?? status),
    [200, 'forbidden', 'forbidden', 'forbidden'],
  );
  t.deepEqual([...(await node.service.entries()).keys()], ['a']);
  const written = (await (await ask(node, pipeline, TOKENS.write)).json()) as typeof results & {
    results: { status: number }[];
  };
  t.deepEqual(
    written.results.map(({ status }) => status),
    [200, 200, 200, 200],
  );
});

test('refused clients are logged once, by name and address, without the token', async (t) => {
  const node = await startNode(t, { auth });
  const set = { method: 'POST', path: '/set', body: { key: 'a', value: 'v' } };
  const ops = { method: 'POST', path: '/pipeline', body: { ops: [{ op: 'delete', key: 'a' }] } };
  for (let time = 0; time < 3; time += 1) {
    await ask(node, set);
    await ask(node, set, 'nobody-0123456789');
    await ask(node, set, TOKENS.read);
    await ask(node, ops, TOKENS.read);
    await ask(node, { path: '/snapshot' }, TOKENS.write);
  }
  const lines = node.logged.filter((line) => line.includes('refused'));
  t.false(lines.some((line) => /0123456789/.test(line)));
  t.deepEqual(
    lines.map((line) => {
      const { remote, client, rights, needs } = JSON.parse(line) as Record<string, string>;
      return [remote, client, rights, needs];
    }),
    [
      ['127.0.0.1', undefined, undefined, undefined],
      ['127.0.0.1', undefined, undefined, undefined],
      ['127.0.0.1', 'read', 'read', 'write'],
      ['127.0.0.1', 'write', 'write', 'admin'],
    ],
  );
});

test('the rate limit counts by address or by token, and answers 429 with Retry-After', async (t) => {
  const node = await startNode(t, { requestsPerSecond: 0.01 });
  t.is((await ask(node, { path: '/status' })).status, 200);
  const refused = await ask(node, { method: 'POST', path: '/set', body: { key: 'a', value: 'v' } });
  const seconds = Number(refused.headers.get('retry-after'));
  t.true(seconds >= 90 && seconds <= 100, String(seconds));
  const problem = await assertProblem(t, refused, 429, 'rate-limited');
  t.is(problem.outcome, 'not-applied');
  t.true(problem.retryable);
  t.deepEqual(node.service.proposed, []);

  const known = await startNode(t, { auth, requestsPerSecond: 0.01 });
  for (const token of [TOKENS.read, TOKENS.write]) {
    t.is((await ask(known, { path: '/status' }, token)).status, 200);
    t.is((await ask(known, { path: '/status' }, token)).status, 429);
  }
  t.is((await ask(known, { path: '/status' }, 'guess-0123456789')).status, 401);
  t.is((await problemOf(await ask(known, { path: '/status' }, 'guess-9876543210'))).code, 'rate-limited');
});

test('a malformed write counts against the rate', async (t) => {
  const node = await startNode(t, { requestsPerSecond: 0.01 });
  const write = async (body: object) => (await ask(node, { method: 'POST', path: '/set', body })).status;
  t.deepEqual([await write({}), await write({}), await write({ key: 'a', value: 'v' })], [400, 429, 429]);
});

test('the rate: the requests of one second at once, then one per interval', (t) => {
  const rate = new RateLimit();
  for (let request = 0; request < 10; request += 1) t.is(rate.take('a', 1000, 10), 0, String(request));
  t.true(Math.abs(rate.take('a', 1000, 10) - 100) < 1e-6);
  t.is(rate.take('b', 1000, 10), 0, 'another client');
  t.is(rate.take('a', 1100, 10), 0);
  t.true(rate.take('a', 1150, 10) > 0, 'a refused request is not counted, and none comes early');
  t.is(rate.take('a', 1200, 10), 0);
  for (let request = 0; request < 10; request += 1) t.is(rate.take('a', 9000, 10), 0, 'after a pause');
  t.true(rate.take('a', 9000, 10) > 0);
});

test('of ten thousand clients, the least recently seen is dropped', (t) => {
  const rate = new RateLimit();
  for (let client = 0; client < 10_001; client += 1) rate.take(String(client), 0, 1);
  t.true(rate.take('10000', 0, 1) > 0);
  t.true(rate.take('1', 0, 1) > 0);
  t.is(rate.take('0', 0, 1), 0);
});

test('without settings, nothing is checked', async (t) => {
  const service = await startMemoryNode();
  const authenticator = new Authenticator(CONFIG, service.users);
  const admit = accessCheck(service, CONFIG, pino({ level: 'silent' }), authenticator);
  const permit = await admit({ headers: {}, socket: { remoteAddress: '127.0.0.1' } }, 'admin');
  t.is(permit.principal, undefined);
  t.is(permit.current(), undefined);
});
