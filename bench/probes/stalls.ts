/**
 * Sends large and awkward requests to a node in this process, and reports the longest time for
 * which each holds the event loop. Bodies are built beforehand, and answers are discarded.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, type IncomingMessage, request as httpRequest } from 'node:http';
import { connect } from 'node:http2';
import path from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { pino } from 'pino';
import { EVENTS_LIMIT_MAX, KEY_BYTES_MAX, LOG_LIMIT_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import { loadConfig } from '../../configs/load.js';
import { LEASE_KEYS_MAX, LEASES_MAX } from '../../kv/keys/leases.js';
import { QUOTAS_MAX } from '../../kv/keys/quotas.js';
import { ENTRIES_MAX } from '../../server/access/records.js';
import { encode, toJson } from '../../server/etcd/protocol/codec.js';
import { frame } from '../../server/etcd/protocol/frames.js';
import type { MessageName } from '../../server/etcd/protocol/messages.js';
import { startServer } from '../../server/startup/start.js';
import { benchCommand, listOf, oneOf } from '../load/options.js';
import { freeAddresses } from '../systems/loopback.js';

const HOLD_MS_MAX = 50;
/** Covers the work that follows an answer, such as writing the state. */
const SETTLE_MS = 300;

/** The bounds that docs/architecture.md gives for users and roles, and for watches. */
const RECORDS_MAX = 10_000;
const WATCHES_MAX = 1000;

const GROUPS = {
  keys: measureKeys,
  deletes: measureDeletes,
  etcd: measureEtcd,
  quotas: measureQuotas,
  watches: measureWatches,
  locks: measureLocks,
  sessions: measureSessions,
  cluster: measureCluster,
  leases: measureLeases,
  users: measureUsers,
};
type Group = keyof typeof GROUPS;
const names = Object.keys(GROUPS) as Group[];

const { dir, only } = benchCommand('bench -- stalls', 'The longest hold of the event loop by one request.')
  .option('--only <groups>', 'groups of requests, with commas', listOf(oneOf(names)), names)
  .parse()
  .opts<{ readonly dir: string; readonly only: readonly Group[] }>();
mkdirSync(dir, { recursive: true });
const folder = mkdtempSync(path.join(dir, 'quorumkv-stalls-'));
const [address = '', etcdAddress = ''] = await freeAddresses(2);
const file = path.join(folder, 'config.json');
const raft = { nodeID: 'n1', bindAddr: address, dataDir: path.join(folder, 'n1') };
writeFileSync(
  file,
  JSON.stringify({ rpcAddr: address, httpAddr: address, raft, etcd: { addr: etcdAddress } }),
);
const config = loadConfig(file, {});
const ignore = (): undefined => undefined;
const server = await startServer({
  ...{ config, version: '0.0.0', rejoin: false, logger: pino({ level: 'silent' }) },
  ...{ onOpened: ignore, onRemoved: ignore, onWrongCluster: ignore },
  signal: new AbortController().signal,
  fatal(error: unknown): never {
    throw error;
  },
});
const session = connect(`http://${etcdAddress}`);
const agent = new Agent({ keepAlive: true });

/** Resolves with the status of the answer. */
type Send = () => Promise<string>;

function http(method: string, url: string, json?: object, host = address): Send {
  const body = Buffer.from(json === undefined ? '' : JSON.stringify(json));
  return () =>
    new Promise((resolve, reject) => {
      httpRequest(`http://${host}${url}`, { method, agent }, (response) =>
        response.resume().on('end', () => resolve(String(response.statusCode))),
      )
        .on('error', reject)
        .end(body);
    });
}

/** @param method its package may be omitted if it is `etcdserverpb` */
function grpc(method: string, message: Uint8Array): Send {
  const body = frame(message);
  const headers = {
    ':method': 'POST',
    ':path': method.includes('.') ? `/${method}` : `/etcdserverpb.${method}`,
    'content-type': 'application/grpc',
  };
  return () =>
    new Promise((resolve, reject) => {
      const take = ({ 'grpc-status': status }: Readonly<Record<string, unknown>>): void => {
        if (typeof status === 'string') resolve(status);
      };
      session
        .request(headers)
        .on('response', take)
        .on('trailers', take)
        .on('error', reject)
        .resume()
        .end(body);
    });
}

async function measure(what: string, send: Send): Promise<void> {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  // The monitor measures from its first tick on.
  await delay(20);
  const status = await send();
  await delay(SETTLE_MS);
  delays.disable();
  const holdMs = Math.round(delays.max / 1e6);
  if (holdMs > HOLD_MS_MAX) process.exitCode = 1;
  console.log(`${String(holdMs).padStart(6)} ms  ${status.padStart(3)}  ${what}`);
}

/** Measures a call of the `KV` service as gRPC and as JSON. */
async function measureKv(method: string, what: string, message: object): Promise<void> {
  const name = `${method}Request` as MessageName;
  const url = `/v3/kv/${method.toLowerCase()}`;
  await measure(`gRPC ${method}: ${what}`, grpc(`KV/${method}`, encode(name, message)));
  await measure(`POST ${url}: ${what}`, http('POST', url, toJson(name, message), etcdAddress));
}

/** Sends requests that are not measured; all must succeed. */
async function prepare(count: number, make: (at: number) => Send, concurrency = 100): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) {
      const status = await make(next++)();
      if (!/^(0|20\d)$/.test(status)) throw new Error(`a preparing request has the status ${status}`);
    }
  };
  await Promise.all(times(concurrency, work));
}

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
/** Keys that differ only at their end are the slowest to compare. */
const longKey = (prefix: string, at: number): string =>
  prefix.padEnd(KEY_BYTES_MAX - 4, 'k') + String(at + 1000);
const bytesOf = (text: string): Buffer => Buffer.from(text);
const sets = (prefix: string, count: number): object[] =>
  times(count, (at) => ({ op: 'set', key: longKey(prefix, at), value: 'v'.repeat(4000) }));

async function measureKeys(): Promise<void> {
  const escaped = '\0'.repeat(config.limits.valueBytes);
  await measure('POST /set: the longest value, escaped', http('POST', '/set', { key: 'k', value: escaped }));
  await measure('GET /kv/k: that value', http('GET', '/kv/k'));
  await measure(
    'POST /pipeline: 1,000 long sets',
    http('POST', '/pipeline', { ops: sets('p', TXN_OPS_MAX) }),
  );
  const gets = times(TXN_OPS_MAX, (at) => ({ op: 'get', key: longKey('p', at) }));
  await measure('POST /pipeline: 1,000 long gets', http('POST', '/pipeline', { ops: gets }));
  await measure('POST /txn: 1,000 long sets', http('POST', '/txn', { ops: sets('t', TXN_OPS_MAX) }));
  const then = [...sets('m', 500), ...times(500, () => ({ op: 'get', prefix: 'm', limit: 0 }))];
  await measure('POST /txn: 500 long sets, 500 prefix gets', http('POST', '/txn', { compares: [], then }));
  await measure('GET /kv: a full page', http('GET', '/kv?prefix=p&limit=1000'));
  await measure('DELETE /kv: 1,000 long keys', http('DELETE', '/kv?prefix=p'));
}

async function measureDeletes(): Promise<void> {
  const value = 'v'.repeat(100);
  const fill = (prefix: string, count: number): Promise<void> => {
    const ops = (batch: number): object[] =>
      times(TXN_OPS_MAX, (at) => ({ op: 'set', key: `${prefix}${batch}/${at}`, value }));
    return prepare(count / TXN_OPS_MAX, (batch) => http('POST', '/txn', { ops: ops(batch) }), 2);
  };
  await fill('D', 100_000);
  await measure('DELETE /kv: 100,000 keys', http('DELETE', '/kv?prefix=D'));
  await fill('E', 300_000);
  const range = encode('DeleteRangeRequest', { key: bytesOf('E'), range_end: bytesOf('G') });
  await measure('gRPC DeleteRange: 300,000 keys', grpc('KV/DeleteRange', range));
}

async function measureEtcd(): Promise<void> {
  const put = (key: string): object => ({ request_put: { key: bytesOf(key) } });
  const remove = (at: number): object => ({
    request_delete_range: { key: bytesOf(longKey('d', at)), range_end: bytesOf(longKey('d', at + 1)) },
  });
  await measureKv('Put', 'the longest value', {
    key: bytesOf('k'),
    value: Buffer.alloc(config.limits.valueBytes),
  });
  const success = [...times(500, (at) => put(longKey('e', at))), ...times(500, remove)];
  await measureKv('Txn', '500 long puts, 500 range deletes', { success });
  await measureKv('Txn', '20,000 puts, refused', { success: times(20_000, (at) => put(String(at))) });
  const compares = Buffer.alloc(8_000_000, Buffer.from([0x0a, 0]));
  await measure('gRPC Txn: 4,000,000 compares, refused', grpc('KV/Txn', compares));
  const inner = { request_txn: { compare: times(1000, () => ({})) } };
  const nested = encode('TxnRequest', { success: times(1000, () => inner) });
  await measure('gRPC Txn: 1,000,000 nested compares, refused', grpc('KV/Txn', nested));
  const end = Buffer.concat([Buffer.alloc(500_000, 'z'), Buffer.alloc(500_000, 0xff)]);
  await measureKv('Range', 'a long end that is not UTF-8', { key: bytesOf('z'), range_end: end });
}

async function measureQuotas(): Promise<void> {
  // The first quota covers the keys; the others make the record of quotas as long as possible.
  const quota = (at: number, keysMax: number): Send =>
    http('PUT', '/auth/quotas', { prefix: at === 0 ? 'q' : longKey('Q', at), keysMax });
  const write = http('POST', '/txn', { ops: sets('q', TXN_OPS_MAX) });
  await prepare(1, () => write);
  await measure('PUT /auth/quotas: over 1,000 long keys', quota(0, 1_000_000));
  await prepare(QUOTAS_MAX, (at) => quota(at, 1_000_000), 1);
  await measure('GET /auth/quotas: 100 long prefixes', http('GET', '/auth/quotas'));
  const ops = times(TXN_OPS_MAX, (at) => ({ op: 'set', key: `q${at}`, value: 'v' }));
  await measure('POST /txn: 1,000 short sets under those quotas', http('POST', '/txn', { ops }));
  await prepare(QUOTAS_MAX, (at) => quota(at, 0), 1);
}

async function measureWatches(): Promise<void> {
  const streams = await Promise.all(
    times(
      WATCHES_MAX,
      () =>
        new Promise<IncomingMessage>((resolve, reject) => {
          httpRequest(`http://${address}/watch?prefix=w`, { agent: false }, resolve)
            .on('error', reject)
            .end();
        }),
    ),
  );
  for (const stream of streams) {
    if (stream.statusCode !== 200) throw new Error(`a watch has the status ${stream.statusCode}`);
    stream.resume();
  }
  const value = 'v'.repeat(64 * 1024);
  await measure('POST /set: 64 KiB, for 1,000 watches', http('POST', '/set', { key: 'w', value }));
  const ops = times(TXN_OPS_MAX, (at) => ({ op: 'set', key: `w${at}`, value: 'v' }));
  await measure('POST /txn: 1,000 short sets, for 1,000 watches', http('POST', '/txn', { ops }));
  for (const stream of streams) stream.destroy();
}

const grant = (ID: number): Send => grpc('Lease/LeaseGrant', encode('LeaseGrantRequest', { ID, TTL: 3600 }));
const revoke = (ID: number): Send => grpc('Lease/LeaseRevoke', encode('LeaseRequest', { ID }));

/** Attaches the most keys to a new lease; together they have nearly 4 MiB. */
async function fillLease(lease: number, prefix: string): Promise<void> {
  await prepare(1, () => grant(lease));
  const set = (at: number): object => ({
    op: 'set',
    key: prefix + String(at).padStart(400, '0'),
    value: '',
    lease: String(lease),
  });
  await prepare(
    LEASE_KEYS_MAX / TXN_OPS_MAX,
    (batch) => http('POST', '/txn', { ops: times(TXN_OPS_MAX, (at) => set(batch * TXN_OPS_MAX + at)) }),
    1,
  );
}

async function measureLocks(): Promise<void> {
  const name = bytesOf('n'.repeat(KEY_BYTES_MAX - 20));
  const value = Buffer.alloc(config.limits.valueBytes);
  await prepare(1, () => grant(1));
  await measure(
    'gRPC Lock: the longest name',
    grpc('v3lockpb.Lock/Lock', encode('LockRequest', { name, lease: 1 })),
  );
  await measure(
    'gRPC Campaign: the longest value',
    grpc(
      'v3electionpb.Election/Campaign',
      encode('CampaignRequest', { name: bytesOf('c'), lease: 1, value }),
    ),
  );
  await fillLease(2, 'crowd/');
  await measure(
    'gRPC Leader: 10,000 contenders',
    grpc('v3electionpb.Election/Leader', encode('LeaderRequest', { name: bytesOf('crowd') })),
  );
  await prepare(2, (at) => revoke(at + 1));
}

async function measureSessions(): Promise<void> {
  await prepare(config.sessions.max - 1, () => http('POST', '/sessions'));
  await measure('POST /sessions: the last one allowed', http('POST', '/sessions'));
}

async function measureCluster(): Promise<void> {
  await prepare(1, () => http('POST', '/pipeline', { ops: sets('c', TXN_OPS_MAX) }));
  const urls = [`/cluster/log?limit=${LOG_LIMIT_MAX}`, `/cluster/events?limit=${EVENTS_LIMIT_MAX}`];
  for (const url of [
    ...urls,
    '/cluster/members',
    '/cluster/vitals',
    '/metrics',
    '/openapi.json',
    '/snapshot',
  ])
    await measure(`GET ${url}`, http('GET', url));
  const addresses = Buffer.alloc(8_000_000, Buffer.from([0x0a, 0]));
  await measure('gRPC MemberAdd: 4,000,000 addresses, refused', grpc('Cluster/MemberAdd', addresses));
}

async function measureLeases(): Promise<void> {
  await fillLease(3, 'l');
  await measure('GET /leases/3: 10,000 keys', http('GET', '/leases/3'));
  const keys = encode('LeaseTimeToLiveRequest', { ID: 3, keys: true });
  await measure('gRPC LeaseTimeToLive: 10,000 keys', grpc('Lease/LeaseTimeToLive', keys));
  await measure('POST /leases/3/keep-alive: 10,000 keys', http('POST', '/leases/3/keep-alive'));
  await measure('DELETE /leases/3: 10,000 keys', http('DELETE', '/leases/3'));
  await prepare(LEASES_MAX, (at) => grant(at + 1));
  await measure('GET /leases: 100,000', http('GET', '/leases'));
  await measure('gRPC LeaseLeases: 100,000', grpc('Lease/LeaseLeases', Buffer.alloc(0)));
  await measure('POST /v3/lease/leases: 100,000', http('POST', '/v3/lease/leases', {}, etcdAddress));
}

async function measureUsers(): Promise<void> {
  // A record has at most 64 KiB.
  const rules = times(ENTRIES_MAX, (at) => ({ prefix: String(at).padStart(600, 'r'), right: 'write' }));
  const roles = times(ENTRIES_MAX, (at) => `r${at}`);
  const role = (at: number): Send => http('PUT', `/auth/roles/r${at}`, { rules });
  await prepare(ENTRIES_MAX, role, 1);
  await prepare(RECORDS_MAX - ENTRIES_MAX - 1, (at) => http('PUT', `/auth/users/u${at}`, { roles: ['r0'] }));
  await measure('PUT /auth/users/last: 100 roles of 100 rules', http('PUT', '/auth/users/last', { roles }));
  await measure(
    'PUT /auth/roles/r0: a role of 9,900 users',
    http('PUT', '/auth/roles/r0', { rules: rules.slice(1) }),
  );
  await measure('GET /auth: 10,000 users and roles', http('GET', '/auth'));
  await measure('gRPC UserList: 9,900 users', grpc('Auth/UserList', Buffer.alloc(0)));
}

try {
  // Until the node leads, and has upgraded its state.
  while ((await http('POST', '/txn', { compares: [], then: [{ op: 'get', key: 'k' }] })()).startsWith('5'))
    await delay(50);
  for (const name of names) if (only.includes(name)) await GROUPS[name]();
} finally {
  session.destroy();
  agent.destroy();
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
}
