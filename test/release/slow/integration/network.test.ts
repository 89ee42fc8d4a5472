/** A real cluster under slow clients, malformed calls, restarts and clock jumps. */

import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type Socket, connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { type Cluster, startCluster } from '../../../support/cluster.js';
import { shared } from '../../../support/shared-fixture.js';
import { rest } from '../../../support/wait-for.js';

const CALL_MS = 30_000;

interface Addresses {
  readonly http: string;
  readonly rpc: string;
  readonly raft: string;
}

/** Long timeouts, so that elections are caused by the test and not by the load of the machine. */
const LONG_TIMEOUTS = {
  electionTimeout: ['2s', '4s'],
  heartbeatInterval: '200ms',
  diskStallTimeout: '10s',
  loopStallTimeout: '10s',
};

/** They close no slow connection while a test runs. */
const stableNodes = shared((scope) =>
  startCluster(scope, {
    raft: LONG_TIMEOUTS,
    settings: { http: { requestTimeout: '5min', headersTimeout: '5min' } },
  }),
);

async function statusOf(url: string): Promise<{ term: number; addresses: Addresses }> {
  return (await (await fetch(`${url}/status`)).json()) as { term: number; addresses: Addresses };
}

async function openSocket(t: ExecutionContext, address: string, text: string): Promise<Socket> {
  const [host = '', port = ''] = address.split(':');
  const socket = connect({ host, port: Number(port) });
  socket.on('error', () => undefined);
  t.teardown(() => socket.destroy());
  await once(socket, 'connect');
  socket.write(text);
  // Only a socket that is read notices its end.
  return socket.resume();
}

test.serial('thousands of slow and idle connections on every port do not affect consensus', async (t) => {
  const cluster = await stableNodes();
  const leader = await cluster.leader();
  const { term, addresses } = await statusOf(cluster.url(leader));
  const texts = [
    '',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\n\r\n{',
    'GET /get?key=a HTTP/1.1\r\nHo',
  ];
  const slow: Socket[] = [];
  for (let i = 0; i < 2400; i += 120) {
    const some = Array.from({ length: 120 }, (_, at) =>
      openSocket(t, Object.values(addresses)[at % 3] as string, texts[(i + at) % texts.length] ?? ''),
    );
    slow.push(...(await Promise.all(some)));
  }
  t.is(slow.filter(({ destroyed }) => destroyed).length, 0, 'all are accepted');
  for (let i = 0; i < 100; i += 1)
    t.is((await cluster.http.set(cluster.url(leader), `k${i}`, 'v')).status, 200);
  t.is(slow.filter(({ destroyed }) => destroyed).length, 0, 'a hundred writes while they are open');
  t.is((await statusOf(cluster.url(leader))).term, term, 'no election');
  for (const socket of slow) socket.destroy();
});

test.serial('malformed JSON-RPC: the codes of its specification, and the term does not change', async (t) => {
  const cluster = await stableNodes();
  const url = cluster.url(await cluster.leader());
  const { term, addresses } = await statusOf(url);
  const post = async (address: string, body: unknown): Promise<unknown> => {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    return (await fetch(`http://${address}/rpc`, { method: 'POST', body: text })).json();
  };
  const codeOf = (answer: unknown): unknown => (answer as { error?: { code?: number } }).error?.code;
  for (const address of [addresses.raft, addresses.rpc]) {
    t.is(codeOf(await post(address, '{"jsonrpc"')), -32700);
    t.is(codeOf(await post(address, { jsonrpc: '2.0', method: 1, id: 1 })), -32600);
    t.is(codeOf(await post(address, { jsonrpc: '2.0', method: 'nope', id: 1 })), -32601);
    const batch = Array.from({ length: 10_000 }, (_, id) => ({ jsonrpc: '2.0', method: 'nope', id }));
    t.is(codeOf(await post(address, batch)), -32600, 'a batch of 10,000');
  }
  const { clusterId, id } = (await (await fetch(`${url}/status`)).json()) as {
    clusterId: string;
    id: string;
  };
  for (const wrong of [2 ** 53, -1, 1.5, '1', null, true, [], {}]) {
    for (const method of ['raft.requestVote', 'raft.preVote', 'raft.appendEntries', 'raft.timeoutNow']) {
      const params = {
        cluster: 'test',
        clusterId,
        from: { id: 'x', incarnation: 'x' },
        to: { id, incarnation: 'x' },
        term: wrong,
      };
      const code = Number(codeOf(await post(addresses.raft, { jsonrpc: '2.0', method, params, id: 1 })));
      t.true(code <= -32000, `${method} with the term ${JSON.stringify(wrong)}`);
    }
  }
  t.is((await statusOf(url)).term, term);
});

test.serial('SIGTERM of each node in turn, under load: no errors for the client', async (t) => {
  const cluster = await startCluster(t);
  const kv = new KVClient({ endpoints: cluster.urls, timeoutMs: CALL_MS });
  t.teardown(() => kv.close());
  let stopping = false;
  // Otherwise a failed test would collect errors until it runs out of memory.
  t.teardown(() => (stopping = true));
  let done = 0;
  const errors: unknown[] = [];
  const load = Array.from({ length: 16 }, async (_, worker) => {
    for (let i = 0; !stopping; i += 1) {
      try {
        await kv.set(`w${worker}`, String(i));
        if ((await kv.get(`w${worker}`)) !== String(i)) errors.push(`w${worker} is not ${i}`);
        done += 1;
        await rest();
      } catch (error) {
        errors.push(error);
      }
    }
  });
  for (const id of cluster.ids) {
    const before = done;
    await cluster.waitFor('the load goes on', () => done > before + 100);
    const leader = await cluster.leader();
    t.is(await cluster.stop(leader, 5_000), 0, `${leader} in the round of ${id}`);
    await cluster.restart(leader);
  }
  stopping = true;
  await Promise.all(load);
  t.deepEqual(errors, []);
});

async function clusterWithClock(
  t: ExecutionContext,
): Promise<{ cluster: Cluster; readonly setClock: (ms: number) => Promise<void> }> {
  const preload = pathToFileURL(path.resolve('dist/test/support/clock-jump.js')).href;
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-clock-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const file = path.join(folder, 'clock');
  const env = () => ({ NODE_OPTIONS: `--import=${preload}`, KV_TEST_CLOCK: file });
  return {
    cluster: await startCluster(t, { raft: LONG_TIMEOUTS, env }),
    async setClock(ms) {
      writeFileSync(file, String(ms));
      // Until every process has checked its clock again, which is not observable from outside.
      await delay(100);
    },
  };
}

test.serial(
  'the wall clock jumps by an hour, either way: no election, no early or late expiry',
  async (t) => {
    const { cluster, setClock } = await clusterWithClock(t);
    const leader = await cluster.leader();
    const url = cluster.url(leader);
    const { term } = await statusOf(url);
    const get = (key: string): Promise<number> => fetch(`${url}/get?key=${key}`).then(({ status }) => status);
    const set = async (key: string, ttlMs: number): Promise<void> => {
      const body = JSON.stringify({ key, value: 'v', ttlMs });
      t.is((await fetch(`${url}/set`, { method: 'POST', body })).status, 200);
    };
    for (const hours of [1, -1]) {
      await set('long', 600_000);
      const setMs = performance.now();
      await set('short', 3000);
      await setClock(hours * 3_600_000);
      t.is(await get('long'), 200);
      const status = await get('short');
      if (performance.now() - setMs < 2900) t.is(status, 200, 'not early');
      await cluster.waitFor('the short one expires', async () => (await get('short')) === 404);
      t.true(performance.now() - setMs >= 2900, 'not early');
      t.is(await get('long'), 200);
      const { ttlMs } = (await (await fetch(`${url}/get?key=long`)).json()) as { ttlMs: number };
      t.true(ttlMs > 500_000 && ttlMs <= 600_000, `${ttlMs} ms are left`);
      // A reload is logged, with the time of the node's clock.
      cluster.reload(leader, (file) => file);
      const hasJumped = (line: string): boolean =>
        Math.round((Number(/"time":(\d+)/.exec(line)?.[1]) - Date.now()) / 3_600_000) === hours;
      await cluster.waitFor('the clock has jumped', () => cluster.logs(leader).some(hasJumped));
    }
    t.is((await statusOf(url)).term, term, 'no election');
    t.is(await cluster.leader(), leader);
  },
);
