/** The bundled servers have enumerable fields. Nothing that they show may include those fields. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import type * as Embedded from '../../../../server/embedded/index.js';
import { temporaryDirectory } from '../../../server/process.js';
import { startCluster } from '../../../support/cluster.js';

const TOKEN = 'the-secret-token-of-an-admin';
const PEER_SECRET = 'the-secret-of-the-peers';
const VALUE = 'the-secret-value';
const AUTH = {
  peerSecret: PEER_SECRET,
  clients: [{ name: 'admin', token: TOKEN, rights: 'admin' }],
} as const;

const REPORTS = ['/status', '/health', '/metrics', '/settings', '/events'].concat(
  ['status', 'events', 'vitals', 'alarms', 'watches', 'tenants', 'members'].map((name) => `/cluster/${name}`),
);

function assertHidden(t: ExecutionContext, shown: string): void {
  for (const secret of [TOKEN, PEER_SECRET, VALUE]) t.false(shown.includes(secret), secret);
  t.deepEqual(shown.match(/.{0,80}\w\$[\da-f]{6}['"]?:.{0,80}/g), null);
}

/** Makes calls that succeed and calls that fail, and returns the errors and the node's reports. */
async function provoke(address: string): Promise<string[]> {
  const call = async (target: string, body?: object, token = TOKEN): Promise<string> => {
    const headers = { authorization: `Bearer ${token}` };
    const sent = body && { method: 'POST', body: JSON.stringify(body) };
    return (await fetch(`http://${address}${target}`, { headers, ...sent })).text();
  };
  return Promise.all([
    call('/set', { key: 'k', value: VALUE }),
    call('/set', { key: 'k', value: VALUE, ifRevision: '1' }),
    call('/set', { key: 'k', value: VALUE, unknown: true }),
    call('/set', { key: 'k', value: VALUE }, 'a-token-that-is-unknown'),
    ...REPORTS.map((report) => call(report)),
  ]);
}

test('nodes and a gateway show no field, secret or value, also while the leader is lost', async (t) => {
  const cluster = await startCluster(t, { settings: { auth: AUTH }, raft: { logLevel: 'debug' } });
  const endpoints = cluster.ids.map((id) => cluster.addresses(id).http);
  const [address = ''] = await freeAddresses(1);
  const logFile = path.join(temporaryDirectory(t), 'gateway.log');
  const gateway = new Subprocess(
    [process.execPath, path.join(ROOT, 'bin/kv-gateway.js'), '--listen', address],
    { logFile, env: { KV_ENDPOINTS: endpoints.join(',') } },
  );
  t.teardown(() => gateway.kill());
  const kv = new KVClient({
    endpoints: address,
    discovery: false,
    auth: { token: TOKEN },
    timeoutMs: 60_000,
  });
  t.teardown(() => kv.close());
  await kv.set('k', VALUE);
  const shown = (await Promise.all([address, ...endpoints].map(provoke))).flat();
  const headers = { authorization: `Bearer ${TOKEN}` };
  const { leaderId } = (await (await fetch(`http://${address}/status`, { headers })).json()) as {
    leaderId: string;
  };
  await cluster.kill9(leaderId);
  await kv.set('k', VALUE);
  shown.push(...(await provoke(address)));
  const logs = cluster.ids.flatMap((id) => cluster.logs(id)).join('\n');
  t.true(logs.includes('a consensus call failed') || logs.includes('peer-lost'));
  assertHidden(t, [...shown, logs, readFileSync(logFile, 'utf8')].join('\n'));
});

test('an embedded node hands no field, secret or value to its application', async (t) => {
  // By a variable, since the types of the package are made by the build that compiles this file.
  const entry = 'quorumkv/node';
  const { startNode } = (await import(entry)) as typeof Embedded;
  const handed: unknown[] = [];
  const log = (...line: unknown[]): void => void handed.push(line);
  const logger = { debug: log, info: log, warn: log, error: log };
  const [httpAddr = ''] = await freeAddresses(1);
  const node = await startNode(
    { httpAddr, auth: AUTH, raft: { nodeID: 'n1', logLevel: 'debug' } },
    { logger, temporary: true },
  );
  t.teardown(() => node.stop());
  await node.kv.set('k', VALUE);
  handed.push(
    node,
    await t.throwsAsync(node.kv.set('k', VALUE, { ifAbsent: true })),
    await provoke(httpAddr),
  );
  await node.stop();
  t.true(handed.length > 3);
  assertHidden(t, inspect(handed, { depth: 12, maxArrayLength: null, maxStringLength: null }));
});
