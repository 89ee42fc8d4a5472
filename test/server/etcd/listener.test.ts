/** One port for gRPC and JSON: authentication, refusals, and how they are reported. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { connect as connectTls } from 'node:tls';
import { type ChannelCredentials, credentials, Client, Metadata, type ServiceError } from '@grpc/grpc-js';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { loadConfig } from '../../../configs/load.js';
import { createEtcdListener } from '../../../server/etcd/listener.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { toJson } from '../../../server/etcd/protocol/gateway/json.js';
import { PREFACE, TYPE, encodeFrameHeader } from '../../../server/etcd/protocol/http2/fast/frames.js';
import type { MessageName } from '../../../api/etcd/messages.js';
import { ETCD_VERSION } from '../../../api/etcd/version.js';
import type { NodeTls } from '../../../server/common/credentials.js';
import { certificates } from '../../support/certificates.js';
import { longTest } from '../../support/size.js';
import { Authenticator } from '../../../server/access/authenticator.js';
import { encodeRecord } from '../../../server/access/records.js';
import { UserAdmin } from '../../../server/access/user-admin.js';
import { REQUIRED_SETTING } from '../../../server/access/users.js';
import { type MemoryNode, startMemoryNode } from '../memory-node.js';

const STATUS = '/etcdserverpb.Maintenance/Status';
const ALARM = '/etcdserverpb.Maintenance/Alarm';

async function listen(
  t: ExecutionContext,
  settings: object = {},
  tls?: NodeTls,
  node?: MemoryNode,
): Promise<string> {
  const service = node ?? (await startMemoryNode());
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-etcd-'));
  const file = path.join(directory, 'config.json');
  writeFileSync(file, JSON.stringify({ raft: { nodeID: 'n1' }, ...settings }));
  const config = loadConfig(file, {});
  rmSync(directory, { recursive: true });
  const { server, stop } = createEtcdListener({
    ...{ config, tls, service, logger: pino({ level: 'silent' }) },
    authenticator: new Authenticator(config, service.users),
    users: new UserAdmin({
      ...{ users: service.users, logger: pino({ level: 'silent' }) },
      ...{ hasPeerAuth: () => true, acceptsPasswords: true },
    }),
    metrics: { request: () => () => undefined },
    etcdMetrics: {
      startCall: () => () => undefined,
      space: () => undefined,
      contentType: 'text/plain',
      text: () => Promise.resolve('up 1'),
    },
    limits: config.http,
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => stop(0));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

interface Answer {
  readonly error?: ServiceError;
  readonly json?: object;
}

function call(
  t: ExecutionContext,
  address: string,
  method: string,
  [request, message, response]: readonly [MessageName, object, MessageName],
  { token, secure = credentials.createInsecure() }: { token?: string; secure?: ChannelCredentials } = {},
): Promise<Answer> {
  // Newer releases of Node.js refuse an IP address as the server name of TLS.
  const client = new Client(address, secure, { 'grpc.ssl_target_name_override': 'localhost' });
  t.teardown(() => client.close());
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('token', token);
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      method,
      (given: object) => Buffer.from(encode(request, given)),
      (bytes: Buffer) => toJson(response, decode(response, bytes)),
      message,
      metadata,
      (error, json) => resolve(error === null ? { ...(json !== undefined && { json }) } : { error }),
    );
  });
}

const status = ['Empty', {}, 'StatusResponse'] as const;
const alarms = ['AlarmRequest', {}, 'AlarmResponse'] as const;
const post = (address: string, route: string, body: string, headers = {}): Promise<Response> =>
  fetch(`http://${address}${route}`, { method: 'POST', body, headers });

test('the same answer by gRPC and as JSON', async (t) => {
  const address = await listen(t);
  const { json } = await call(t, address, STATUS, status);
  const answer = await post(address, '/v3/maintenance/status', '{}');
  t.is(answer.status, 200);
  t.deepEqual(await answer.json(), json);
  t.like(json, { version: ETCD_VERSION });
  t.like(await (await fetch(`http://${address}/version`)).json(), { etcdserver: ETCD_VERSION });
  t.deepEqual(await (await fetch(`http://${address}/health`)).json(), { health: 'true', reason: '' });
});

longTest('a call as JSON may wait for longer than a request may take', async (t) => {
  const service = await startMemoryNode();
  service.gate = new Promise((resolve) => setTimeout(resolve, 1500));
  const address = await listen(t, { http: { requestTimeout: 500 } }, undefined, service);
  t.is((await post(address, '/v3/kv/put', '{"key":"YQ=="}')).status, 200);
});

longTest('refusals have the codes and texts that clients know', async (t) => {
  const address = await listen(t);
  const member = ['MemberRequest', { ID: 1 }, 'MembersResponse'] as const;
  const refused = await call(t, address, '/etcdserverpb.Cluster/MemberRemove', member);
  t.like(refused.error, { code: 5, details: 'etcdserver: member not found' });
  const gateway = await post(address, '/v3/cluster/member/remove', '{"ID":"1"}');
  t.is(gateway.status, 404);
  const error = 'etcdserver: member not found';
  t.deepEqual(await gateway.json(), { error, message: error, code: 5 });

  t.like((await call(t, address, '/etcdserverpb.KV/None', status)).error, { code: 12 });
  t.like((await call(t, address, '/etcdserverpb.Maintenance/Downgrade', status)).error, { code: 12 });
  t.is((await post(address, '/v3/none', '{}')).status, 404);
  t.is((await fetch(`http://${address}/v3/kv/range`)).status, 501);
  t.is((await post(address, '/v3/maintenance/status', 'no JSON')).status, 400);
  t.is((await post(address, '/v3/maintenance/status', '{}', { Origin: 'http://evil.example' })).status, 403);
  const tooLong = ['AuthNameRequest', { name: 'x'.repeat(9 * 1024 * 1024) }, 'AlarmResponse'] as const;
  t.like((await call(t, address, ALARM, tooLong)).error, {
    code: 3,
    details: 'etcdserver: request is too large',
  });
});

test('a call without a token, or with too few rights, is refused', async (t) => {
  const sha256 = createHash('sha256').update('secret').digest('hex');
  const auth = { peerSecret: 'p'.repeat(32), clients: [{ name: 'reader', sha256, rights: 'read' }] };
  const address = await listen(t, { auth });
  const invalid = { code: 16, details: 'etcdserver: invalid auth token' };
  t.like((await call(t, address, ALARM, alarms)).error, {
    code: 3,
    details: 'etcdserver: user name is empty',
  });
  t.like((await call(t, address, ALARM, alarms, { token: 'wrong' })).error, invalid);
  const { json } = await call(t, address, ALARM, alarms, { token: 'secret' });
  t.like(json, { header: { raft_term: '2' }, alarms: undefined });
  const defragment = '/etcdserverpb.Maintenance/Defragment';
  const denied = await call(t, address, defragment, ['Empty', {}, 'OnlyHeader'], { token: 'secret' });
  t.like(denied.error, { code: 7, details: 'etcdserver: permission denied' });
  const login = (password: string) =>
    post(address, '/v3/auth/authenticate', JSON.stringify({ name: 'reader', password }));
  t.like(await (await login('secret')).json(), { token: 'secret' });
  t.is((await login('wrong')).status, 400);
  t.is((await fetch(`http://${address}/metrics`)).status, 401);
  t.is(
    (await fetch(`http://${address}/metrics`, { headers: { Authorization: 'Bearer secret' } })).status,
    200,
  );
  t.is((await post(address, '/v3/maintenance/alarm', '{}')).status, 400);
  t.is((await post(address, '/v3/maintenance/alarm', '{}', { Authorization: 'secret' })).status, 200);
});

test('a node that lags behind `auth enable` lets nobody change users without a token', async (t) => {
  const service = await startMemoryNode();
  const address = await listen(t, {}, undefined, service);
  const read = service.read.bind(service);
  const catchingUp: typeof read = async (...args) => {
    const record = encodeRecord({ value: true });
    await service.applyAuth({ kind: 'setting', name: REQUIRED_SETTING, record });
    return read(...args);
  };
  Object.assign(service, { read: catchingUp });
  t.is((await post(address, '/v3/auth/user/add', '{"name":"eve","password":"x"}')).status, 401);
  t.is(service.users.users.size, 0);
});

test('users log in with passwords, and may do what their roles allow', async (t) => {
  const address = await listen(t);
  const ask = async (route: string, body: object, token = ''): Promise<string> => {
    const headers = token === '' ? {} : { Authorization: token };
    const answer = await post(address, `/v3/${route}`, JSON.stringify(body), headers);
    const { error, token: given } = (await answer.json()) as { error?: string; token?: string };
    return error ?? given ?? 'ok';
  };
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const range = { key: base64('app/'), range_end: base64('app0') };
  const grant = (perm: object): Promise<string> => ask('auth/role/grant', { name: 'app', perm });

  t.is(await ask('auth/user/add', { name: 'root', password: 'secret' }), 'ok');
  t.is(await ask('auth/authenticate', { name: 'root' }), 'etcdserver: authentication is not enabled');
  t.is(await ask('auth/enable', {}), 'etcdserver: root user does not have root role');
  t.is(await ask('auth/user/grant', { user: 'root', role: 'root' }), 'ok');
  t.is(await ask('auth/role/add', { name: 'app' }), 'ok');
  t.regex(await ask('auth/role/add', { name: 'admin' }), /can't be named admin/);
  t.regex(await grant({ permType: 'WRITE', ...range }), /grant readwrite/);
  t.is(await grant({ permType: 'READWRITE', ...range }), 'ok');
  t.is(await ask('auth/user/add', { name: 'alice', password: 'pass' }), 'ok');
  t.is(await ask('auth/user/grant', { user: 'alice', role: 'app' }), 'ok');
  t.regex(await ask('auth/user/grant', { user: 'alice', role: 'admin' }), /role name not found/);
  t.is(await ask('auth/enable', {}), 'ok');

  const put = (key: string, token: string): Promise<string> => ask('kv/put', { key: base64(key) }, token);
  const failed = 'etcdserver: authentication failed, invalid user ID or password';
  t.is(await ask('auth/authenticate', { name: 'alice', password: 'secret' }), failed);
  t.is(await ask('auth/authenticate', { name: 'nobody', password: 'pass' }), failed);
  const alice = await ask('auth/authenticate', { name: 'alice', password: 'pass' });
  t.is(await put('app/1', alice), 'ok');
  t.is(await put('other', alice), 'etcdserver: permission denied');
  t.is(await ask('auth/user/list', {}, alice), 'etcdserver: permission denied');
  t.is(await ask('auth/user/get', { name: 'alice' }, alice), 'ok');
  t.is(await ask('auth/role/get', { role: 'app' }, alice), 'ok');
  t.is(await ask('auth/user/get', { name: 'root' }, alice), 'etcdserver: permission denied');
  t.is(await ask('auth/role/get', { role: 'root' }, alice), 'etcdserver: permission denied');
  t.is(await put('app/1', alice.replace('alice', 'root')), 'etcdserver: invalid auth token');
  const root = await ask('auth/authenticate', { name: 'root', password: 'secret' });
  t.is(await put('other', root), 'ok');

  // A range that she may read in part is served without the rest, but not in a transaction.
  const everything = { key: base64('\0'), range_end: base64('\0') };
  const listed = await post(address, '/v3/kv/range', JSON.stringify(everything), { Authorization: alice });
  t.like(await listed.json(), { count: '1', kvs: { length: 1, 0: { key: base64('app/1') } } });
  const denied = 'etcdserver: permission denied';
  t.is(await ask('kv/range', { key: base64('o'), range_end: base64('p') }, alice), denied);
  t.is(await ask('kv/txn', { success: [{ request_range: everything }] }, alice), denied);

  t.is(await ask('auth/user/changepw', { name: 'alice', password: 'new' }, root), 'ok');
  t.is(await put('app/1', alice), 'etcdserver: invalid auth token');
  t.is(await ask('auth/disable', {}, root), 'ok');
  t.is(await put('other', ''), 'ok');
});

test('permissions become rules for ranges, and those of an older state stay rules for prefixes', async (t) => {
  const service = await startMemoryNode();
  const address = await listen(t, {}, undefined, service);
  const ask = async (route: string, body: object): Promise<Record<string, unknown>> =>
    (await post(address, `/v3/auth/role/${route}`, JSON.stringify(body))).json() as Promise<
      Record<string, unknown>
    >;
  const stored = () => service.users.roles.get('app')?.record;
  const prefix = { permType: 'READWRITE', key: btoa('app/'), range_end: btoa('app0') };
  const key = { key: btoa('app/\xff') };
  const rules = [{ prefix: 'app/', right: 'write' }] as const;
  await service.applyAuth({ kind: 'role', name: 'app', record: Buffer.from(JSON.stringify({ rules })) });
  await ask('grant', { name: 'app', perm: key });
  t.deepEqual((await ask('get', { role: 'app' }))['perm'], [prefix, key]);
  await ask('revoke', { role: 'app', ...prefix });
  t.deepEqual((await ask('get', { role: 'app' }))['perm'], [key]);
  await ask('revoke', { role: 'app', ...key });
  t.deepEqual(stored(), { rules: [] });
});

test('both protocols work over TLS', async (t) => {
  const { ca, certFile, keyFile } = await certificates(t);
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: undefined };
  const secure = credentials.createSsl(Buffer.from(ca), null, null, { checkServerIdentity: () => undefined });
  for (const fastPath of [true, false]) {
    const address = await listen(t, { etcd: { fastPath } }, tls);
    t.like((await call(t, address, STATUS, status, { secure })).json, { version: ETCD_VERSION });
    // What curl and Prometheus offer; a gRPC client that does so is still served.
    const port = Number(address.split(':')[1]);
    const options = { ca, ALPNProtocols: ['h2', 'http/1.1'], checkServerIdentity: () => undefined };
    const socket = connectTls(port, '127.0.0.1', options);
    await once(socket, 'secureConnect');
    t.is(socket.alpnProtocol, 'http/1.1');
    socket.write(Buffer.concat([PREFACE, encodeFrameHeader(TYPE.SETTINGS, 0, 0, 0)]));
    const [answer] = (await once(socket, 'data')) as [Buffer];
    t.is(answer[3], TYPE.SETTINGS);
    socket.destroy();
  }
});

test('a connection whose first bytes arrive one by one, and a silent one', async (t) => {
  const [host = '', port = ''] = (await listen(t)).split(':');
  const slow = connect(Number(port), host).setNoDelay();
  for (const piece of ['P', 'U', 'T /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n']) {
    slow.write(piece);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const pieces = await slow.toArray();
  t.regex(Buffer.concat(pieces as Buffer[]).toString(), /^HTTP\/1\.1 200/);

  const [, hastyPort = ''] = (await listen(t, { http: { headersTimeout: 50 } })).split(':');
  const silent = connect(Number(hastyPort), host);
  await once(silent, 'close');
  t.is(silent.bytesRead, 0);
});
