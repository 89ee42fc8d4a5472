/** Users with different prefixes on a real node: their leases, and the end of their long calls. */

import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { type TenantsResponse, listLimitUses, sumOverNodes } from '../../../api/inspection/tenants.js';
import { encode } from '../../../api/etcd/codec.js';
import { frame } from '../../../server/etcd/protocol/frames.js';
import type { MessageName } from '../../../api/etcd/messages.js';
import { waitFor } from '../../support/wait-for.js';
import { testNodes } from '../startup/nodes.js';
import { destroySession } from '../../support/destroy-session.js';
import { longTest } from '../../support/size.js';

const ROOT = 'admin-0123456789';
/** Per node. */
const WATCHES_MAX = 1000;
const name = Buffer.from('app/l');
const WATCH = { create_request: { key: Buffer.from('app/k') } };
const base64 = (text: string): string => Buffer.from(text).toString('base64');

async function start(t: ExecutionContext) {
  const node = (await testNodes(t, 1))[0]!;
  const [etcd = ''] = await freeAddresses(1);
  const auth = { peerSecret: 'peers-0123456789', clients: [{ name: 'root', token: ROOT, rights: 'admin' }] };
  node.settings = { auth, etcd: { addr: etcd }, watch: { max: WATCHES_MAX } };
  node.start();
  await node.waitUntilReady();
  const ask = async (token: string, route: string, body?: object) => {
    const [method = '', path = ''] = route.split(' ');
    const response = await fetch(`http://${path.startsWith('/v3/') ? etcd : node.address}${path}`, {
      method,
      headers: { Authorization: `Bearer ${token}` },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    return { status: response.status, text: await response.text() };
  };
  const addUser = async (name: string): Promise<string> => {
    const role = { rules: [{ prefix: 'app/', right: 'write' }] };
    const isAdded = async () => (await ask(ROOT, `PUT /auth/roles/${name}`, role)).status === 200;
    await waitFor('the role', isAdded);
    await ask(ROOT, `PUT /auth/users/${name}`, { roles: [name] });
    return (JSON.parse((await ask(ROOT, `POST /auth/users/${name}/tokens`)).text) as { token: string }).token;
  };
  /** Opens a gRPC call on a connection of its own. */
  const open = (token: string, method: string, type: MessageName, message: object) => {
    const [host = '', port = ''] = etcd.split(':');
    const socket = connect(Number(port), host);
    const session = connectHttp2(`http://${etcd}`, { createConnection: () => socket });
    session.on('error', () => undefined);
    t.teardown(() => destroySession(session));
    const headers = { ':method': 'POST', ':path': `/${method}`, 'content-type': 'application/grpc', token };
    const stream = session.request(headers).on('error', () => undefined);
    const seen = { text: '', status: undefined as unknown };
    const onHeaders = (given: Record<string, unknown>): void => void (seen.status = given['grpc-status']);
    stream.on('response', onHeaders).on('trailers', onHeaders);
    stream.on('data', (chunk: Buffer) => (seen.text += chunk.toString('latin1')));
    stream.write(frame(encode(type, message)));
    return { socket, stream, seen };
  };
  const untilContenders = (count: number) =>
    waitFor(
      `${count} contenders`,
      async () => (await ask(ROOT, 'GET /kv?prefix=app/l/')).text.split('"key"').length === count + 1,
    );
  const logIn = async (name: string, password: string): Promise<string> => {
    await ask(ROOT, `PUT /auth/users/${name}`, { password });
    const { text } = await ask('', 'POST /v3/auth/authenticate', { name, password });
    return (JSON.parse(text) as { token: string }).token;
  };
  /** Opens a stream of each kind, which needs a holder of the lock and the lease 7. */
  const openStreams = async (token: string) => {
    const streams = [
      open(token, 'etcdserverpb.Watch/Watch', 'WatchRequest', WATCH),
      open(token, 'etcdserverpb.Lease/LeaseKeepAlive', 'LeaseRequest', { ID: 7 }),
      open(token, 'v3electionpb.Election/Observe', 'LeaderRequest', { name }),
    ];
    await waitFor('the first responses', () => streams.every(({ seen }) => seen.text !== ''));
    return streams;
  };
  return { etcd, ask, addUser, logIn, open, openStreams, untilContenders };
}

/** The gRPC status of each call, once all have ended. */
async function statusesOf(calls: readonly { seen: { status: unknown } }[]): Promise<unknown[]> {
  await waitFor('the end of all calls', () => calls.every(({ seen }) => seen.status !== undefined));
  return calls.map(({ seen }) => seen.status);
}

longTest('a lease with a foreign key can be neither used nor seen', async (t) => {
  const { ask, addUser } = await start(t);
  const alice = await addUser('alice');
  for (const id of ['7', '8', '9']) await ask(ROOT, 'POST /leases', { id, ttlMs: 600_000 });
  for (const key of ['secret/1', 'secret/2', 'secret/3'])
    await ask(ROOT, 'POST /set', { key, value: 'v', lease: '7' });
  for (const key of ['app/1', 'app/2', 'app/3', 'app/4'])
    t.is((await ask(alice, 'POST /set', { key, value: 'v', lease: '8' })).status, 200);
  const set = { key: 'app/k', value: 'v', lease: '7' };
  const put = { key: base64('app/k'), lease: '7' };
  for (const [route, body] of [
    ['POST /leases/7/keep-alive'],
    ['DELETE /leases/7'],
    ['GET /leases/7'],
    ['POST /set', set],
    ['POST /txn', { ops: [{ op: 'set', ...set }] }],
    ['POST /v3/kv/put', put],
    ['POST /v3/kv/txn', { success: [{ request_put: put }] }],
    ['POST /v3/lease/keepalive', { ID: '7' }],
    ['POST /v3/lease/revoke', { ID: '7' }],
    ['POST /v3/lease/timetolive', { ID: '7', keys: true }],
    ['POST /v3/lock/lock', { name: base64('app/l'), lease: '7' }],
    ['POST /v3/election/campaign', { name: base64('app/l'), lease: '7' }],
  ] as const) {
    const { status, text } = await ask(alice, route, body);
    t.is(status, 403, route);
    t.notRegex(text, /secret/, route);
  }
  t.regex((await ask(alice, 'POST /pipeline', { ops: [{ op: 'set', ...set }] })).text, /forbidden/);
  const { leases } = JSON.parse((await ask(alice, 'GET /leases')).text) as { leases: object[] };
  t.is(leases.length, 1);
  t.like(leases, [{ id: '8', keyCount: 4 }]);
  t.is((await ask(alice, 'POST /leases/8/keep-alive')).status, 200);
  t.is((await ask(alice, 'DELETE /leases/8')).status, 200);
});

longTest('long gRPC calls end with the rights of their client', async (t) => {
  const { ask, addUser, open, openStreams, untilContenders } = await start(t);
  await addUser('first');
  await ask(ROOT, 'POST /v3/lock/lock', { name: base64('app/l') });
  await ask(ROOT, 'POST /leases', { id: '7', ttlMs: 600_000 });
  for (const [route, body] of [
    ['DELETE /auth/users/alice'],
    ['PUT /auth/roles/alice', { rules: [] }],
  ] as const) {
    const alice = await addUser('alice');
    const streams = await openStreams(alice);
    const lock = open(alice, 'v3lockpb.Lock/Lock', 'LockRequest', { name });
    lock.stream.end();
    const latePut = open(alice, 'etcdserverpb.KV/Put', 'PutRequest', { key: Buffer.from('app/k') });
    await untilContenders(2);
    await ask(ROOT, route, body);
    await ask(ROOT, 'POST /set', { key: 'app/k', value: 'too late' });
    latePut.stream.end();
    const refused = body === undefined ? '16' : '7';
    t.deepEqual(await statusesOf([...streams, lock, latePut]), ['14', '14', '14', refused, refused]);
    t.notRegex(streams[0]!.seen.text, /too late/);
    await untilContenders(1);
  }
});

// Serial, since it sets the clock of the process.
longTest.serial('gRPC streams end with the token or password that opened them, and no others', async (t) => {
  const { ask, addUser, logIn, openStreams } = await start(t);
  const bystander = await addUser('alice');
  await ask(ROOT, 'POST /v3/lock/lock', { name: base64('app/l') });
  await ask(ROOT, 'POST /leases', { id: '7', ttlMs: 600_000 });
  const others = await openStreams(bystander);
  const assertEnd = async (token: string, cause: string, end: () => unknown): Promise<void> => {
    const streams = await openStreams(token);
    await end();
    await ask(ROOT, 'POST /set', { key: 'app/k', value: cause });
    t.deepEqual(await statusesOf(streams), ['14', '14', '14'], cause);
    t.false(streams[0]!.seen.text.includes(cause), cause);
    await waitFor('the event of the other watch', () => others[0]!.seen.text.includes(cause));
  };

  const created = await ask(ROOT, 'POST /auth/users/alice/tokens');
  const { id, token } = JSON.parse(created.text) as { id: string; token: string };
  await assertEnd(token, 'revoked token', () => ask(ROOT, `DELETE /auth/users/alice/tokens/${id}`));

  await assertEnd(await logIn('alice', 'first-password'), 'changed password', () =>
    ask(ROOT, 'PUT /auth/users/alice', { password: 'second-password' }),
  );

  const expiring = await logIn('alice', 'third-password');
  const expiresMs = Number(expiring.split('~')[1]);
  const { now } = Date;
  t.teardown(() => void (Date.now = now));
  Date.now = () => expiresMs - 20;
  const streams = await openStreams(expiring);
  Date.now = () => expiresMs;
  t.deepEqual(await statusesOf(streams), ['14', '14', '14'], 'expired token');
  t.true(others.every(({ seen }) => seen.status === undefined));
});

longTest('the watches of a closed gRPC connection are released', async (t) => {
  const { ask, addUser, open } = await start(t);
  const alice = await addUser('alice');
  // From a revision, which saves each watch a round of consensus.
  const watch = { create_request: { key: Buffer.from('app/k'), start_revision: 1 } };
  /** Opens as many watches as a node allows; undefined if it refuses one of them. */
  const fill = async () => {
    const { socket, stream, seen } = open(alice, 'etcdserverpb.Watch/Watch', 'WatchRequest', watch);
    for (let at = 1; at < WATCHES_MAX; at += 1) stream.write(frame(encode('WatchRequest', watch)));
    // Each watch repeats the only event of the key.
    const isFull = (): boolean => seen.text.split('the event').length === WATCHES_MAX + 1;
    await waitFor('all watches', () => isFull() || seen.status !== undefined);
    return isFull() ? socket : void socket.destroy();
  };
  await ask(ROOT, 'POST /set', { key: 'app/k', value: 'the event' });
  let socket = await fill();
  for (const close of ['end', 'resetAndDestroy'] as const) {
    t.regex((await ask(alice, 'GET /watch?key=app/k')).text, /overloaded/);
    socket?.[close]();
    socket = await waitFor(`room for all watches after ${close}`, fill);
  }
});

longTest('a waiter leaves the line when its connection is closed, by gRPC and as JSON', async (t) => {
  const { etcd, ask, addUser, open, untilContenders } = await start(t);
  const alice = await addUser('alice');
  const body = { name: base64('app/l') };
  t.is((await ask(ROOT, 'POST /v3/lock/lock', body)).status, 200);
  const { socket, stream } = open(alice, 'v3lockpb.Lock/Lock', 'LockRequest', { name });
  stream.end();
  await untilContenders(2);
  socket.end();
  await untilContenders(1);

  const [host = '', port = ''] = etcd.split(':');
  const plain = connect(Number(port), host).resume();
  const text = JSON.stringify(body);
  const head = `Host: ${etcd}\r\nAuthorization: ${alice}\r\nContent-Length: ${text.length}`;
  plain.write(`POST /v3/lock/lock HTTP/1.1\r\n${head}\r\n\r\n${text}`);
  await untilContenders(2);
  await once(plain.end(), 'finish');
  await untilContenders(1);
  plain.destroy();
});

longTest('the limit of a user holds for the etcd API too, and its calls are reported', async (t) => {
  const { ask, addUser, open } = await start(t);
  const [alice, bob] = [await addUser('alice'), await addUser('bob')];
  const limit = () => ask(ROOT, 'PUT /auth/users/alice', { operationsPerSecond: 0.001 });
  await waitFor('the limit', async () => (await limit()).status === 200);
  const put = async (token: string) => (await ask(token, 'POST /v3/kv/put', { key: base64('app/k') })).status;
  t.deepEqual([await put(alice), await put(alice), await put(bob), await put(bob)], [200, 429, 200, 200]);
  const range = open(alice, 'etcdserverpb.KV/Range', 'RangeRequest', { key: Buffer.from('app/k') });
  range.stream.end();
  t.deepEqual(await statusesOf([range]), ['8']);
  t.is((await ask(bob, 'GET /cluster/tenants')).status, 403);
  const { nodes } = JSON.parse((await ask(ROOT, 'GET /cluster/tenants')).text) as TenantsResponse;
  t.like(
    sumOverNodes(nodes).find((tenant) => tenant.name === 'alice'),
    { total: { operations: 1, refused: 2, requests: 3 } },
  );
});

test('the usage of a limit is that of the busiest node, and unknown without a report', (t) => {
  const createNode = (requests: number) => {
    const counts = { operations: 0, bytes: 0, waitedMs: 0, refused: 0, requests };
    return { id: `n${requests}`, count: 1, tenants: [{ name: 'ann', perSecond: counts, total: counts }] };
  };
  const findUsed = (...requests: number[]) =>
    listLimitUses(requests.map(createNode), 'ann', { requestsPerSecond: 10 })[0]?.used;
  t.deepEqual([findUsed(3, 7), findUsed()], [7, undefined]);
});
