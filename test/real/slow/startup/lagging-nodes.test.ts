/** Nobody gets in through a real node that is new, or behind, by any way in. */

import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import type { AuthResponse, TokenResponse } from '../../../../api/types.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { rest, waitFor } from '../../../support/wait-for.js';
import { type TestNode, peersOf, testNodes } from '../../../server/startup/nodes.js';

type Request = readonly [route: string, body?: object];

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const RANGE = { key: base64('secret') };

/** Each has an effect, or returns something, for an administrator. `/v3/` is on `etcd.addr`. */
const NEED_A_LEADER: readonly Request[] = [
  ['POST /auth/users/root/tokens'],
  ['PATCH /auth', { required: false }],
  ['GET /auth'],
  ['GET /get?key=secret'],
  ['GET /kv?prefix='],
  ['GET /leases'],
  ['POST /set', { key: 'stolen', value: 'v' }],
  ['PUT /kv/stolen', { value: 'v' }],
  ['POST /pipeline', { ops: [{ op: 'get', key: 'secret' }] }],
  ['POST /pipeline', { ops: [{ op: 'set', key: 'stolen', value: 'v' }] }],
  ['POST /txn', { ops: [{ op: 'get', key: 'secret' }] }],
  ['POST /sessions'],
  ['POST /leases', { ttlMs: 60_000 }],
  ['POST /cluster/transfer'],
  ['DELETE /cluster/members/n2'],
  ['POST /v3/kv/range', RANGE],
  ['POST /v3/kv/txn', { success: [{ request_range: RANGE }] }],
  ['POST /v3/kv/put', { key: base64('stolen') }],
  ['POST /v3/lease/leases', {}],
  ['POST /v3/auth/user/changepw', { name: 'root', password: 'stolen' }],
];

const ANSWERED_LOCALLY: readonly Request[] = [
  ['GET /get?key=secret&consistency=stale'],
  ['GET /status'],
  ['GET /cluster/status'],
  ['GET /events'],
  ['GET /metrics'],
  ['GET /whoami'],
  ['GET /debug/settings'],
  ['POST /v3/kv/range', { ...RANGE, serializable: true }],
  ['POST /v3/cluster/member/list', {}],
  ['POST /v3/auth/authenticate', { name: 'root', password: 'wrong' }],
];

async function startSecured(t: ExecutionContext, count: number) {
  t.timeout(240_000);
  const nodes = await testNodes(t, count);
  const others = await freeAddresses(2 * count);
  const portsOf = (node: TestNode) => others.slice(2 * nodes.indexOf(node));
  const start = (node: TestNode): void => node.start(count === 1 ? {} : peersOf(nodes));
  for (const node of nodes) {
    const [addr, pprofAddr] = portsOf(node);
    node.settings = { auth: { peerSecret: 'peers-0123456789' }, etcd: { addr }, pprofAddr };
    start(node);
  }
  await Promise.all(nodes.map((node) => node.waitUntilReady()));

  /** The status is 0 while the node does not listen. */
  const ask = async (node: TestNode, token: string | undefined, ...[route, body]: Request) => {
    const [method = '', path = ''] = route.split(' ');
    const [etcd, debug] = portsOf(node);
    const address = path.startsWith('/v3/') ? etcd : path.startsWith('/debug/') ? debug : node.address;
    try {
      const response = await fetch(`http://${address}${path}`, {
        method,
        headers: token === undefined ? {} : { Authorization: `Bearer ${token}` },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      });
      return { status: response.status, text: await response.text() };
    } catch {
      return { status: 0, text: '' };
    }
  };
  const [first] = nodes as [TestNode];
  const succeed = (token: string | undefined, ...request: Request): Promise<string> =>
    waitFor(request[0], async () => {
      const { status, text } = await ask(first, token, ...request);
      if (status === 0 || status >= 300) throw new Error(`${status} ${text}`);
      return text;
    });
  const addAdmin = async (name: string, by?: string): Promise<string> => {
    await succeed(by, `PUT /auth/users/${name}`, { roles: ['admin'] });
    return (JSON.parse(await succeed(by, `POST /auth/users/${name}/tokens`)) as TokenResponse).token;
  };
  const root = await addAdmin('root');
  await succeed(root, 'POST /set', { key: 'secret', value: 'old' });
  await succeed(root, 'PATCH /auth', { required: true });

  /** Repeats the request while the node can't answer it, and checks that it is then refused. */
  const assertRefused = async (node: TestNode, token: string | undefined, request: Request) => {
    for (;;) {
      const { status, text } = await ask(node, token, ...request);
      const isUnavailable = status === 0 || status === 503 || /"status":503/.test(text);
      await rest();
      if (isUnavailable) continue;
      t.true(
        status === 401 || /user name is empty|authentication failed/.test(text),
        `${request[0]}: ${text}`,
      );
      return;
    }
  };
  const rights = async () => JSON.parse(await succeed(root, 'GET /auth')) as AuthResponse;
  const before = await rights();
  const assertUntouched = async (): Promise<void> => {
    t.deepEqual(await rights(), before);
    t.notRegex(await succeed(root, 'GET /kv?prefix='), /stolen/);
  };
  return { nodes, root, start, ask, succeed, addAdmin, assertRefused, assertUntouched };
}

test('a node with an empty disk answers only probes until it knows the rights of its cluster', async (t) => {
  const { nodes, start, ask, assertRefused, assertUntouched } = await startSecured(t, 3);
  const [first, second, wiped] = nodes as [TestNode, TestNode, TestNode];
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(wiped.dataDir, { recursive: true });
  start(wiped);
  await wiped.waitForResponse('/livez', ({ status }) => status === 200);
  t.is((await ask(wiped, undefined, 'GET /readyz')).status, 503);
  const all = [...NEED_A_LEADER, ...ANSWERED_LOCALLY];
  for (const request of all) t.is((await ask(wiped, undefined, ...request)).status, 503, request[0]);

  for (const node of [first, second]) start(node);
  await Promise.all(all.map((request) => assertRefused(wiped, undefined, request)));
  await assertUntouched();
});

test('a node that was down refuses the waiting requests of an administrator who was deleted', async (t) => {
  const cluster = await startSecured(t, 3);
  const { nodes, root, start, ask, succeed, addAdmin } = cluster;
  const [first, second, behind] = nodes as [TestNode, TestNode, TestNode];
  const eve = await addAdmin('eve', root);
  await waitFor('the node knows eve', async () => (await ask(behind, eve, 'GET /auth')).status === 200);
  await behind.stop();
  await succeed(root, 'DELETE /auth/users/eve');
  await succeed(root, 'POST /set', { key: 'secret', value: 'new' });
  const newcomer = await addAdmin('newcomer', root);
  await Promise.all([first.stop(), second.stop()]);

  start(behind);
  await waitFor('the node serves', async () => (await ask(behind, root, 'GET /whoami')).status === 200);
  const refusals = NEED_A_LEADER.map((request) => cluster.assertRefused(behind, eve, request));
  const welcome = waitFor('an answer for the new user', async () => {
    const { status } = await ask(behind, newcomer, 'GET /get?key=secret');
    return status !== 503 && status;
  });
  for (const node of [first, second]) start(node);
  await Promise.all(refusals);
  t.is(await welcome, 200);
  await succeed(root, 'DELETE /auth/users/newcomer');
  await cluster.assertUntouched();
});

test('a request whose body arrives after its user was deleted has no effect', async (t) => {
  const { nodes, root, succeed, addAdmin, assertUntouched } = await startSecured(t, 1);
  const eve = await addAdmin('eve', root);
  const withBody = NEED_A_LEADER.filter(([route, body]) => body !== undefined && !route.includes('/v3/'));
  const begun = await Promise.all(
    withBody.map(async ([route, body]) => {
      const [method, path = ''] = route.split(' ');
      const headers = { Authorization: `Bearer ${eve}`, Expect: '100-continue' };
      const request = httpRequest(`http://${nodes[0]!.address}${path}`, { method, headers, agent: false });
      const response = once(request, 'response') as Promise<[IncomingMessage]>;
      request.flushHeaders();
      await once(request, 'continue');
      return { route, body, request, response };
    }),
  );
  await succeed(root, 'DELETE /auth/users/eve');
  for (const { route, body, request, response } of begun) {
    request.end(JSON.stringify(body));
    t.is((await response)[0].resume().statusCode, 401, route);
  }
  await assertUntouched();
});

test("etcd's MemberList needs credentials, but no role", async (t) => {
  const { nodes, root, ask, succeed } = await startSecured(t, 1);
  const list = (token?: string) => ask(nodes[0]!, token, 'POST /v3/cluster/member/list', {});
  t.regex((await list()).text, /user name is empty/);
  await succeed(root, 'PUT /auth/users/alice', { roles: [] });
  const { token } = JSON.parse(await succeed(root, 'POST /auth/users/alice/tokens')) as TokenResponse;
  t.regex((await list(token)).text, /"name":"n1"/);
});
