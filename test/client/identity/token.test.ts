/** Where a client's token may go. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { kv as runKv } from '../../apps/cli/kv.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { longTest, tableTest } from '../../support/size.js';
import { CLIENTS } from './clients.js';
import { startNamed, startProxy } from './proxy.js';

const TOKEN = 'secret-0123456789';

/** A node whose advertised address leads to another program, which records the credentials. */
async function startBesideStranger(t: ExecutionContext) {
  const received: (string | undefined)[] = [];
  const stranger = createServer((request, response) => {
    received.push(request.headers.authorization);
    response.setHeader('content-type', 'application/json').end('{}');
  }).listen(0, '127.0.0.1');
  await once(stranger, 'listening');
  t.teardown(() => stranger.close().closeAllConnections());
  const node = await startNamed(t, 'production', `127.0.0.1:${(stranger.address() as AddressInfo).port}`);
  return { node, received };
}

for (const [name, connect] of CLIENTS)
  tableTest(`${name} sends no token to a stranger at an advertised address`, async (t) => {
    const { node, received } = await startBesideStranger(t);
    const kv = await connect(t, node.url, { auth: { token: TOKEN } });
    await kv.set('k', 'v');
    await waitFor('the probe of the advertised address', () => received.length > 0);
    await kv.set('k', 'w');
    t.deepEqual([...new Set(received)], [undefined]);
  });

longTest('kv sends no token to a stranger at an advertised address', async (t) => {
  const { node, received } = await startBesideStranger(t);
  await runKv(t, node.url, ['--timeout', `${WAIT_MS}ms`, '--token', TOKEN, 'health', 'check']);
  t.deepEqual([...new Set(received)], [undefined]);
});

longTest('kv export --to-etcd sends no token to a stranger at an advertised etcd address', async (t) => {
  const received: unknown[] = [];
  const stranger = createHttp2Server((request, response) => {
    received.push(request.headers['token']);
    response.end();
  }).listen(0, '127.0.0.1');
  await once(stranger, 'listening');
  t.teardown(() => void stranger.close());
  const etcd = `127.0.0.1:${(stranger.address() as AddressInfo).port}`;
  const { service, url } = await startNamed(t, 'production', etcd);
  const status = service.clusterStatus();
  const members = status.members.map((member) => ({ ...member, http: new URL(url).host, etcd }));
  service.clusterStatus = () => ({ ...status, members });
  service.leaderMembers = () => Promise.resolve({ members, waitingFor: null });
  service.leaderHint = undefined;
  const { code } = await runKv(t, url, ['--token', TOKEN, 'export', '--to-etcd', `http://${etcd}`]);
  t.deepEqual([code, received], [1, [undefined]]);
});

test('a client with a token uses an advertised address that names its cluster', async (t) => {
  const advertised = await startProxy(t, '');
  const node = await startNamed(t, 'production', advertised.host);
  advertised.pointTo(node.url);
  const endpoint = await startProxy(t, node.url);
  const kv = await CLIENTS[0]![1](t, endpoint.url, { auth: { token: TOKEN } });
  await kv.set('k', 'v');
  endpoint.pointTo(undefined);
  t.is(await kv.get('k'), 'v');
  t.is(advertised.paths[0], '/livez');
});

test('TLS options are refused with an http:// endpoint', (t) => {
  t.throws(() => new KVClient('http://localhost:8080', { tls: {}, auth: { token: TOKEN } }), {
    code: 'invalid-argument',
    message: /use https when TLS is configured/,
  });
});
