/**
 * Sends large and awkward requests to a node in this process, and reports the longest time for
 * which each holds the event loop. Bodies are built beforehand, and answers are discarded.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import { connect } from 'node:http2';
import path from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { pino } from 'pino';
import { KEY_BYTES_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import { loadConfig } from '../../configs/load.js';
import { encode, toJson } from '../../server/etcd/protocol/codec.js';
import { frame } from '../../server/etcd/protocol/frames.js';
import type { MessageName } from '../../server/etcd/protocol/messages.js';
import { startServer } from '../../server/startup/start.js';
import { benchCommand } from '../load/options.js';
import { freeAddresses } from '../systems/loopback.js';

const HOLD_MS_MAX = 50;
/** Covers the work that follows an answer, such as writing the state. */
const SETTLE_MS = 300;

const { dir } = benchCommand('bench -- stalls', 'The longest hold of the event loop by one request.')
  .parse()
  .opts<{ readonly dir: string }>();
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

/** Resolves with the status of the answer. */
type Send = () => Promise<string>;

function http(method: string, url: string, json?: object, host = address): Send {
  const body = Buffer.from(json === undefined ? '' : JSON.stringify(json));
  return () =>
    new Promise((resolve, reject) => {
      httpRequest(`http://${host}${url}`, { method, agent: false }, (response) =>
        response.resume().on('end', () => resolve(String(response.statusCode))),
      )
        .on('error', reject)
        .end(body);
    });
}

function grpc(method: string, message: Uint8Array): Send {
  const body = frame(message);
  const headers = {
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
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

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
/** Keys that differ only at their end are the slowest to compare. */
const longKey = (prefix: string, at: number): string =>
  prefix.padEnd(KEY_BYTES_MAX - 4, 'k') + String(at + 1000);
const bytesOf = (text: string): Buffer => Buffer.from(text);
const sets = (prefix: string, count: number): object[] =>
  times(count, (at) => ({ op: 'set', key: longKey(prefix, at), value: 'v'.repeat(4000) }));

async function measureHttp(): Promise<void> {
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
  const end = Buffer.concat([Buffer.alloc(500_000, 'z'), Buffer.alloc(500_000, 0xff)]);
  await measureKv('Range', 'a long end that is not UTF-8', { key: bytesOf('z'), range_end: end });
}

try {
  // Until the node leads, and has upgraded its state.
  while ((await http('POST', '/txn', { compares: [], then: [{ op: 'get', key: 'k' }] })()).startsWith('5'))
    await delay(50);
  await measureHttp();
  await measureEtcd();
} finally {
  session.destroy();
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
}
