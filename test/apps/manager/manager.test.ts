import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { ClusterEvent, EventsResponse, ManagerLogResponse } from '../../../api/observability.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import type { EventRecord } from '../../../apps/manager/event-store.js';
import { LogTail } from '../../../apps/manager/log-tail.js';
import { startManager } from '../../../apps/manager/manager.js';
import { waitFor } from '../../support/wait-for.js';

const TOKEN = 'token-of-the-manager';

interface Node {
  readonly address: string;
  /** Records this many more events. */
  addEvents(count: number): void;
  /** The connection of each request for events. */
  readonly polledOver: Socket[];
  /** How it handles requests for events. */
  mode: 'answers' | 'is cut off' | 'loses its answer';
}

/** A fake node that serves events. */
async function nodeOf(t: ExecutionContext): Promise<Node> {
  const events: ClusterEvent[] = [];
  const server = createServer(({ url = '', socket }, response) => {
    const { pathname, searchParams } = new URL(url, 'http://node');
    const members = [{ id: 'n1', http: node.address, role: 'leader', voter: true }];
    if (node.mode === 'is cut off') response.destroy();
    else if (pathname !== '/events') send(response, { leaderId: 'n1', term: 3, members });
    else {
      node.polledOver.push(socket);
      const since = events.findIndex(({ id }) => id === searchParams.get('since'));
      const body = JSON.stringify({ events: events.slice(since + 1) });
      if (node.mode === 'answers') response.end(body);
      else
        response
          .writeHead(200, { 'content-length': body.length })
          .write(body.slice(1), () => response.destroy());
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => {
    server.close();
    server.closeAllConnections();
  });
  const node: Node = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    mode: 'answers',
    polledOver: [],
    addEvents(count) {
      for (let left = count; left > 0; left -= 1) {
        const number = events.length;
        const call = { type: 'AppendEntries', from: 'n1', to: 'c', durationMs: 1.5 } as const;
        const time = new Date(Date.now() + number).toISOString();
        const common = {
          id: `n1:${number}`,
          time,
          node: 'n1',
          level: 'info',
          message: `${number}`,
        } as const;
        const kinds = [{ type: 'election-won' }, call, { ...call, isHeartbeat: true }] as const;
        events.push({ ...common, ...(kinds[number % kinds.length] ?? call) });
      }
    },
  };
  return node;
}

const send = (response: ServerResponse, body: object): void => void response.end(JSON.stringify(body));

test('events of a node that is cut off arrive once, also across restarts of the manager', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-manager-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const node = await nodeOf(t);
  const start = async (): Promise<{ readonly url: string; readonly stop: () => Promise<void> }> => {
    const log = new LogTail();
    const stream = {
      write(line: string) {
        t.false(line.includes(TOKEN));
        log.write(line);
      },
    };
    const settings = {
      gateway: gatewaySettings(
        { listen: '127.0.0.1:0', endpoints: node.address },
        { KV_TOKEN: TOKEN },
        folder,
      ),
      dbPath: path.join(folder, 'events.db'),
      outputDir: path.join(folder, 'events_output'),
      retentionMs: 3_600_000,
    };
    const manager = await startManager(settings, pino({}, stream), log);
    t.teardown(() => manager.stop(0).catch(() => undefined));
    return { url: `http://127.0.0.1:${manager.port}`, stop: () => manager.stop(0) };
  };
  const own = { authorization: `Bearer ${TOKEN}` };
  const ask = async <T>(url: string): Promise<T> => (await (await fetch(url, { headers: own })).json()) as T;
  const idsAt = async (url: string): Promise<readonly string[]> =>
    (await ask<EventsResponse>(`${url}/cluster/events?limit=10000&heartbeats`)).events.map(({ id }) => id);
  const expectEvents = async (url: string, count: number): Promise<void> => {
    const ids = await waitFor('the events', async () => (await idsAt(url)).length >= count && idsAt(url));
    t.deepEqual(
      ids,
      Array.from({ length: count }, (_, number) => `n1:${number}`),
    );
  };

  const first = await start();
  node.addEvents(30);
  await expectEvents(first.url, 30);
  t.is(new Set(node.polledOver).size, node.polledOver.length, 'each poll resolves the name again');
  node.mode = 'is cut off';
  node.addEvents(570);
  const lines = (): Promise<ManagerLogResponse> => ask(`${first.url}/log`);
  const hasWarned = async (): Promise<boolean> =>
    (await lines()).lines.some(({ level }) => level === 'warning');
  await waitFor('a warning in its log', hasWarned);
  node.mode = 'loses its answer';
  t.is((await idsAt(first.url)).length, 30);
  await first.stop();
  const meanwhile = await start();
  const asked = async (headers: Record<string, string>): Promise<number> =>
    (await fetch(`${meanwhile.url}/events`, { headers })).status;
  t.is(await asked(own), 200);
  t.is(await asked({}), 503);
  await meanwhile.stop();
  node.mode = 'answers';
  node.addEvents(30);
  const { url, stop } = await start();
  await expectEvents(url, 630);

  const records = await ask<readonly EventRecord[]>(`${url}/events?limit=2`);
  t.deepEqual(
    records.map(({ Type, From, To, Duration }) => [Type, From, To, Duration]),
    [
      ['election-won', 'n1', '', 0],
      ['AppendEntries', 'n1', 'c', 1_500_000],
    ],
  );
  const elections = await ask<readonly EventRecord[]>(`${url}/events?limit=300&calls=false`);
  t.deepEqual([...new Set(elections.map(({ Type }) => Type))], ['election-won']);
  t.like(await ask(`${url}/events/stats`), { total_events: 420, avg_duration_ms: 1.5, error_count: 0 });
  t.like(await ask(`${url}/status`), { leader: 'n1', term: 3 });
  t.like(await ask(`${url}/nodes/n1`), { id: 'n1', answers: true });
  t.is((await fetch(`${url}/nodes/%zz`)).status, 404);
  t.is((await fetch(`${url}/events?limit=many`)).status, 400);
  await stop();
  const output = path.join(folder, 'events_output');
  const written = readdirSync(output).flatMap((name) =>
    readFileSync(path.join(output, name), 'utf8').trim().split('\n'),
  );
  t.is(written.length, 420, 'heartbeats are left out');
  t.is(new Set(written).size, 420);
});
