import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { EventsResponse } from '../../../api/observability.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { LogTail } from '../../../apps/manager/log-tail.js';
import { type Manager, startManager } from '../../../apps/manager/manager.js';
import { fakeNode } from '../gateway/fake-node.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';

async function managerOf(t: ExecutionContext, endpoints: string, log: LogTail): Promise<Manager> {
  const folder = mkdtempSync(path.join(tmpdir(), 'manager-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const manager = await startManager(
    {
      gateway: gatewaySettings({ listen: '127.0.0.1:0', endpoints }, {}, folder),
      dbPath: path.join(folder, 'events.db'),
      outputDir: folder,
      retentionMs: 3_600_000,
    },
    pino({}, log),
    log,
  );
  t.teardown(() => manager.stop(0));
  return manager;
}

test('the log of a manager without the token that nodes require says what to set', async (t) => {
  const node = await fakeNode(t, (_, response) => response.writeHead(401).end('{}'));
  const log = new LogTail();
  await managerOf(t, node.address, log);
  const warned = () => log.last(10).find(({ level }) => level === 'warning');
  const line = await waitFor('a warning', warned);
  t.regex(line.message, /rejected the credentials; set KV_TOKEN/);
});

longTest('kv-manager collects events with a KV_TOKEN that ends with a line break', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end('{"events":[],"members":[]}'));
  const folder = mkdtempSync(path.join(tmpdir(), 'manager-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const args = ['--endpoints', node.address, '--listen', '127.0.0.1:0'];
  const files = ['--db', path.join(folder, 'events.db'), '--output-dir', folder];
  const manager = spawn(process.execPath, ['bin/kv-manager.js', ...args, ...files], {
    env: { ...process.env, KV_TOKEN: 'secret\n' },
    stdio: 'ignore',
  });
  const exited = once(manager, 'exit');
  t.teardown(async () => {
    manager.kill('SIGKILL');
    await exited;
  });
  const { headers } = await waitFor('a request for events', () => node.requests[0]);
  t.is(headers.authorization, 'Bearer secret');
});

test('a manager whose token the nodes refuse says so to clients that they accept', async (t) => {
  const node = await fakeNode(t, ({ headers }, response) => {
    if (headers.authorization === 'Bearer right') response.end('{"events":[]}');
    else response.writeHead(401).end('{}');
  });
  const manager = await managerOf(t, node.address, new LogTail());
  const ask = async (route: string): Promise<{ status: number; body: Record<string, unknown> }> => {
    const headers = { authorization: 'Bearer right' };
    const answer = await fetch(`http://127.0.0.1:${manager.port}${route}`, { headers });
    return { status: answer.status, body: (await answer.json()) as Record<string, unknown> };
  };
  const warning = new RegExp(`${node.address} rejected its credentials; set KV_TOKEN to a token`);
  const warned = async () => JSON.stringify((await ask('/cluster/events')).body['warning']);
  t.regex(await waitFor('the warning', warned), warning);
  const { status, body } = await ask('/status');
  t.is(status, 503);
  t.regex(JSON.stringify(body['detail']), warning);
});

longTest('the manager works while all nodes are down, for the holders of its own token', async (t) => {
  const node = await fakeNode(t, ({ url, headers }, response) => {
    if (headers.authorization === 'Bearer wrong') response.writeHead(401).end('{}');
    else if (url.startsWith('/cluster/status')) response.end('{"members":[{"id":"n1","http":"h:1"}]}');
    else response.end('{"events":[]}');
  });
  const manager = await managerOf(t, node.address, new LogTail());
  const status = async (route: string, token?: string): Promise<number> => {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    return (await fetch(`http://127.0.0.1:${manager.port}${route}`, { headers })).status;
  };
  await waitFor('the members are known', async () => (await status('/nodes/n1')) === 200);
  t.is(await status('/nodes/%'), 404);
  t.is(await status('/events', 'wrong'), 401);
  t.is(await status('/events', 'user'), 200);
  t.is(await status('/events?since=yesterday'), 400);
  node.close();
  await waitFor('the node is down', async () => (await status('/events', 'unknown')) === 503);
  t.is(await status('/events', 'user'), 503, 'the user may have been deleted');
  t.is(await status('/events'), 200);
  await waitFor('nodes that are missing', async () => {
    const answer = await fetch(`http://127.0.0.1:${manager.port}/cluster/events`);
    const { unreachable = [] } = (await answer.json()) as EventsResponse;
    return unreachable.includes(node.address);
  });
  // Its last known leader is out of date.
  t.is(await status('/status'), 503);
});

test('the manager accepts only credentials that a node with a leader accepts now', async (t) => {
  let state: 'open' | 'cut off' | 'closed' = 'open';
  const node = await fakeNode(t, ({ url }, response) => {
    if (state === 'closed') response.writeHead(401).end('{}');
    else if (!url.startsWith('/get')) response.end('{"events":[],"members":[]}');
    else response.writeHead(state === 'open' ? 404 : 503).end('{}');
  });
  const manager = await managerOf(t, node.address, new LogTail());
  const status = async (headers: Record<string, string> = { authorization: 'Bearer user' }) =>
    (await fetch(`http://127.0.0.1:${manager.port}/events`, { headers })).status;
  t.is(await status(), 200);
  state = 'cut off';
  t.is(await status(), 503);
  state = 'closed';
  t.is(await status(), 401);
  t.is(await status({}), 401);
  node.close();
  t.is(await status({}), 503, 'its own credentials were refused last');
});
