import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import type { AlarmsResponse, ClusterEvent, EventsResponse } from '../../../api/observability.js';
import { createMetrics } from '../../../server/metrics/metrics.js';
import { startMemoryNode } from '../memory-node.js';
import { assertProblem, startNode } from './harness.js';
import { testObserver } from './observer.js';

test('events are filtered by type, position and number', async (t) => {
  const { observer, events } = testObserver(await startMemoryNode());
  const node = await startNode(t, { observer });
  events.record({ type: 'election-won', level: 'info', message: 'leads term 2' });
  events.record({ type: 'AppendEntries', level: 'info', message: 'a heartbeat', isHeartbeat: true });
  const ask = async (query: string): Promise<readonly ClusterEvent[]> =>
    ((await (await fetch(`${node.url}/events${query}`)).json()) as EventsResponse).events;
  const types = async (query: string): Promise<string[]> => (await ask(query)).map(({ type }) => type);
  t.deepEqual(await types(''), ['RequestVote', 'election-won']);
  t.deepEqual(await types('?type=election-won'), ['election-won']);
  t.deepEqual(await types('?limit=1&heartbeats'), ['AppendEntries']);
  t.deepEqual(await types('?calls=false'), ['election-won']);
  const [first] = await ask('');
  t.deepEqual(await types(`?since=${first?.id ?? ''}`), ['election-won']);
  t.deepEqual(await types('?since=2100-01-01T00:00:00Z'), []);
  await assertProblem(t, await fetch(`${node.url}/events?since=yesterday`), 400, 'bad-request', 'since');
  await assertProblem(t, await fetch(`${node.url}/events?limit=0`), 400, 'bad-request', 'limit');
});

test('a stream continues with new events', async (t) => {
  const { observer, events } = testObserver(await startMemoryNode());
  const node = await startNode(t, { observer });
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const { body } = await fetch(`${node.url}/events?type=member-added`, {
    headers: { Accept: 'text/event-stream' },
    signal: stop.signal,
  });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  events.record({ type: 'other', level: 'info', message: 'not asked for' });
  events.record({ type: 'member-added', level: 'info', message: 'n4 is a member' });
  let text = '';
  while (!text.includes('data: ')) text += (await reader?.read())?.value ?? '';
  t.regex(text, /\n\nid: n1:\d+\ndata: \{.*n4 is a member.*\}\n\n$/);
});

test('a quiet stream outlives the timeout of requests', async (t) => {
  const { observer, events } = testObserver(await startMemoryNode());
  const requestTimeoutMs = 50;
  const node = await startNode(t, { observer, limits: { requestTimeoutMs } });
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const open = () =>
    fetch(`${node.url}/events?type=member-added`, {
      headers: { Accept: 'text/event-stream' },
      signal: stop.signal,
    });
  let response = await open();
  // The same timeout bounds the arrival of the request, which a busy machine may miss.
  while (response.status === 408) response = await open();
  t.is(response.status, 200);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  await reader?.read();
  // Long enough for the timeout to strike: idle sockets are closed after two request timeouts.
  await delay(5 * requestTimeoutMs);
  events.record({ type: 'member-added', level: 'info', message: 'n4 is a member' });
  t.regex((await reader?.read())?.value ?? '', /n4 is a member/);
});

test('the console only serves its own files, and needs no token', async (t) => {
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-console-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  mkdirSync(path.join(directory, 'assets'));
  writeFileSync(path.join(directory, 'index.html'), '<title>quorumkv</title>');
  writeFileSync(path.join(directory, 'assets/a.js'), '1');
  const clients = [{ name: 'app', sha256: '0'.repeat(64), rights: 'admin' }] as const;
  const node = await startNode(t, { consoleDirectory: directory, auth: { clients } });
  const page = await fetch(`${node.url}/ui`);
  t.is(page.url, `${node.url}/ui/`);
  t.is((await fetch(node.url)).url, `${node.url}/ui/`);
  t.is(await page.text(), '<title>quorumkv</title>');
  t.regex(page.headers.get('content-security-policy') ?? '', /default-src 'self'/);
  const script = await fetch(`${node.url}/ui/assets/a.js`);
  t.is(script.headers.get('content-type'), 'text/javascript; charset=utf-8');
  for (const other of ['package.json', '..%2fpackage.json', 'assets', 'assets/%2e%2e/%2e%2e/package.json'])
    t.is((await fetch(`${node.url}/ui/${other}`)).ok, false, other);
});

test('the alarms name the nodes whose own alarms are unknown', async (t) => {
  const { observer } = testObserver(await startMemoryNode());
  const node = await startNode(t, { observer });
  t.like(await (await fetch(`${node.url}/cluster/alarms`)).json(), { unreachable: ['n2'] });
});

test('alarms are in /readyz?verbose and /metrics, too', async (t) => {
  const { observer } = testObserver(await startMemoryNode());
  const metrics = createMetrics({
    node: () => undefined,
    snapshots: () => [],
    engine: () => [],
    log: () => ({ files: 0, bytes: 0 }),
    space: () => undefined,
  });
  metrics.setAlarmSource(() => observer.alarms());
  const node = await startNode(t, { observer, metrics });
  const { alarms } = (await (await fetch(`${node.url}/readyz?verbose`)).json()) as AlarmsResponse;
  t.deepEqual(
    alarms.map(({ type }) => type),
    ['no-leader'],
  );
  const text = await (await fetch(`${node.url}/metrics`)).text();
  t.true(text.includes('kv_alarm{type="no-leader",level="critical",node=""} 1'), text.slice(0, 200));
});
