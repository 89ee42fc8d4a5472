/** Users and roles of a cluster of real nodes, changed under load. */

import { readdirSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { ForbiddenError, KVClient, type KVClientOptions, UnauthorizedError } from 'quorumkv-client';
import type { AuthResponse, TokenResponse } from '../../../../api/types.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { addAdmin } from '../../../../server/startup/data/add-admin.js';
import { kv as runKv } from '../../../apps/cli/kv.js';
import { clientOf } from '../../../client/helpers.js';
import { certificates } from '../../../support/certificates.js';
import { type TestNode, peersOf, testNodes } from '../../../server/startup/nodes.js';

/** On a busy machine; `test/server/users.test.ts` has the guaranteed bound. */
const REVOKED_MS = 20_000;

interface Ask {
  readonly method?: string;
  readonly body?: object;
  readonly token?: string;
}

function ask(
  { address }: TestNode,
  path: string,
  { method = 'GET', body, token }: Ask = {},
): Promise<Response> {
  return fetch(`http://${address}${path}`, {
    method,
    headers: token === undefined ? {} : { Authorization: `Bearer ${token}` },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
}

async function change(node: TestNode, path: string, asked: Ask): Promise<unknown> {
  const response = await ask(node, path, asked);
  const text = await response.text();
  if (!response.ok) throw new Error(`${asked.method} ${path}: ${response.status} ${text}`);
  return JSON.parse(text);
}

/** Resolves with the time until a watch ends, for whatever reason. */
async function timeUntilEnd(watch: Response): Promise<number> {
  const startMs = performance.now();
  try {
    await watch.arrayBuffer();
  } catch {
    // The connection was cut.
  }
  return performance.now() - startMs;
}

test('a revoked token is refused by every node, its watches end, and nobody else notices', async (t) => {
  const nodes = await testNodes(t, 3);
  for (const node of nodes) {
    node.settings = { auth: { peerSecret: 'peers-0123456789' } };
    node.start(peersOf(nodes));
  }
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const [first, second, third] = nodes as readonly [TestNode, TestNode, TestNode];

  // On the command line, while the node is running.
  const { token: root, isActive } = await addAdmin(first.dataDir, 'root');
  t.true(isActive);
  t.false(readdirSync(first.dataDir).includes('new-admin.json'));
  const put = (path: string, body: object): Promise<unknown> =>
    change(second, path, { method: 'PUT', body, token: root });
  await put('/auth/roles/app', { rules: [{ prefix: 'app/', right: 'write' }] });
  const tokenOf = async (user: string): Promise<TokenResponse> => {
    await put(`/auth/users/${user}`, { roles: ['app'] });
    const path = `/auth/users/${user}/tokens`;
    return (await change(third, path, { method: 'POST', token: root })) as TokenResponse;
  };
  const [alice, bob] = [await tokenOf('alice'), await tokenOf('bob')];
  t.is((await ask(first, '/kv/other')).status, 404, 'nobody is asked for credentials yet');
  await change(first, '/auth', { method: 'PATCH', body: { required: true }, token: root });
  const isAsked = async (node: TestNode): Promise<boolean> => (await ask(node, '/kv/other')).status === 401;
  while (!(await Promise.all(nodes.map(isAsked))).every(Boolean)) await delay(10);

  const statuses = new Map<number, number>();
  let isOver = false;
  const load = nodes.map(async (node) => {
    for (let at = 0; !isOver; at += 1) {
      const { status, body } = await ask(node, '/kv/app/k', {
        method: 'PUT',
        body: { value: String(at) },
        token: bob.token,
      });
      await body?.cancel();
      statuses.set(status, (statuses.get(status) ?? 0) + 1);
    }
  });
  const open = { token: alice.token };
  const watches = await Promise.all(nodes.map((node) => ask(node, '/watch?prefix=app/', open)));
  const others = await ask(second, '/watch?prefix=app/', { token: bob.token });
  let hasEnded = false;
  const othersEnd = timeUntilEnd(others).then(() => (hasEnded = true));
  t.deepEqual(
    watches.map(({ status }) => status),
    [200, 200, 200],
  );
  for (let at = 0; at < 20; at += 1)
    await put('/auth/roles/other', { grant: [{ prefix: `other/${at}`, right: 'read' }] });

  const ends = watches.map(timeUntilEnd);
  const startMs = performance.now();
  await change(first, `/auth/users/alice/tokens/${alice.id}`, { method: 'DELETE', token: root });
  for (const node of nodes) {
    while ((await ask(node, '/get?key=app/k&consistency=stale', open)).status !== 401) await delay(5);
    const tookMs = performance.now() - startMs;
    t.true(tookMs < REVOKED_MS, `${node.id}: ${tookMs} ms`);
  }
  for (const endedMs of await Promise.all(ends)) t.true(endedMs < REVOKED_MS, `a watch: ${endedMs} ms`);
  t.false(hasEnded, 'the watch of somebody else goes on');
  isOver = true;
  await Promise.all(load);
  t.deepEqual([...statuses.keys()], [200]);

  // Users and roles survive a restart.
  await third.restart(peersOf(nodes));
  await third.waitUntilReady();
  t.is((await ask(third, '/get?key=app/k', { token: bob.token })).status, 200);
  t.is((await ask(third, '/get?key=app/k', open)).status, 401);
  const { users } = (await change(third, '/auth', { token: root })) as AuthResponse;
  t.deepEqual(
    users.map(({ name, tokens }) => [name, tokens.length]),
    [
      ['alice', 0],
      ['bob', 1],
      ['root', 1],
    ],
  );
  const audit = nodes.flatMap(({ log }) => log.filter((line) => line.includes('"access-changed"')));
  t.true(
    audit.some((line) => line.includes(`"revokedToken":"${alice.id}"`) && line.includes('"name":"root"')),
  );
  t.false(audit.some((line) => [root, alice.token, bob.token].some((token) => line.includes(token))));
  await Promise.all(nodes.map((node) => node.stop()));
  await othersEnd;
});

test('a client certificate authenticates the user of its name, with the rights of its roles', async (t) => {
  const [node] = (await testNodes(t, 1)) as readonly [TestNode];
  const [httpAddr = ''] = await freeAddresses(1);
  const [{ ca, certFile, keyFile }, clients, strangers] = await Promise.all([
    certificates(t),
    certificates(t),
    certificates(t),
  ]);
  node.settings = {
    httpAddr,
    auth: { peerSecret: 'peers-0123456789' },
    tls: { certFile, keyFile, clientCaFile: clients.caFile },
  };
  node.start();
  const { token } = await addAdmin(node.dataDir, 'root');
  while (readdirSync(node.dataDir).includes('new-admin.json')) await delay(20);
  const clientWith = (shown: Partial<KVClientOptions>): KVClient => {
    const client = new KVClient({ endpoints: httpAddr, timeoutMs: 30_000, tls: { ca }, ...shown });
    t.teardown(() => client.close());
    return client;
  };
  const as = async (name: string, { issue } = clients): Promise<KVClient> =>
    clientWith({ tls: { ca, ...(await issue(name)) } });

  const root = clientWith({ auth: { token } });
  await root.auth.setRole('app', { rules: [{ prefix: 'app/', right: 'write' }] });
  await root.auth.setUser('alice', { roles: ['app'] });
  await root.auth.setUser('operator', { roles: ['admin'] });
  await root.auth.require(true);

  const alice = await as('alice');
  await alice.set('app/k', 'v');
  t.is(await alice.get('app/k'), 'v');
  await t.throwsAsync(alice.set('other', 'v'), { instanceOf: ForbiddenError });
  await t.throwsAsync(alice.auth.status(), { instanceOf: ForbiddenError });
  t.is((await (await as('operator')).auth.status()).users.length, 3);
  for (const unknown of [await as('bob'), await as('alice', strangers), clientWith({})])
    await t.throwsAsync(unknown.get('app/k'), { instanceOf: UnauthorizedError });

  await root.auth.setUser('alice', { roles: [] });
  await t.throwsAsync(alice.get('app/k'), { instanceOf: ForbiddenError });
  await root.auth.deleteUser('alice');
  await t.throwsAsync(alice.get('app/k'), { instanceOf: UnauthorizedError });
});

test('kv top and kv auth users show the limits of a user and of the settings', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  node.settings = { limits: { operationsPerSecond: 900 } };
  node.start();
  await node.waitUntilReady();
  const client = clientOf(t, node.address);
  await client.auth.setUser('shop', { bytesPerSecond: 1024 * 1024, requestsPerSecond: 50 });
  await client.set('k', 'v');
  const { stdout } = await runKv(t, node.address, ['--output', 'table'], 'auth users\ntop');
  t.regex(stdout.toString(), /│ shop .*│ 0 of 900 ops, 0 B of 1 MiB, 0 of 50 requests/);
  t.regex(stdout.toString(), /│ \(127\.0\.0\.1\) .*│ \d+ of 900 ops /);
});
