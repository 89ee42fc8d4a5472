import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { DatabaseSync } from '#sqlite';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { ClusterEvent } from '../../../api/observability.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { EventStore } from '../../../apps/manager/event-store.js';
import { startManager } from '../../../apps/manager/manager.js';
import { fakeNode } from '../gateway/fake-node.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';

const ALL = { limit: 10_000, type: undefined, heartbeats: true, calls: true, since: '' };
const PAGE_BYTES = 4096;
/** The first byte of a leaf in a table without row ids. */
const LEAF_PAGE = 0x0a;
const NOW_MS = Date.now();

function createFolder(t: ExecutionContext): { readonly folder: string; readonly file: string } {
  const folder = mkdtempSync(path.join(tmpdir(), 'manager-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  return { folder, file: path.join(folder, 'events.db') };
}

function createEvents(first: number, count: number): readonly ClusterEvent[] {
  return Array.from({ length: count }, (_, offset) => ({
    id: `n1:${first + offset}`,
    time: new Date(NOW_MS + first + offset).toISOString(),
    node: 'n1',
    type: 'election-won',
    level: 'info',
    message: 'won',
  }));
}

async function writeEvents(file: string, events: readonly ClusterEvent[]): Promise<void> {
  const store = await EventStore.open(file, path.dirname(file));
  await store.add('n1', events);
  store.close();
}

for (const [journalMode, suffix] of [
  ['DELETE', '-journal'],
  ['WAL', '-wal'],
] as const)
  test(`a manager that was killed in a commit finds its earlier events (${suffix})`, async (t) => {
    const source = createFolder(t);
    const events = createEvents(0, 500);
    await writeEvents(source.file, events);
    // With a small cache, SQLite writes pages before the commit. A copy is what a kill leaves.
    const writer = new DatabaseSync(source.file);
    writer.exec(`PRAGMA journal_mode = ${journalMode}; PRAGMA cache_size = 4; BEGIN`);
    writer.exec(`UPDATE rpc_events SET Event = Event || Event, Timestamp = Timestamp || ' '`);
    const { folder, file } = createFolder(t);
    for (const ending of ['', suffix]) copyFileSync(source.file + ending, file + ending);
    writer.close();
    mkdirSync(`${file}.lock`);
    utimesSync(`${file}.lock`, 0, 0);

    const store = await EventStore.open(file, folder);
    t.deepEqual(store.find(ALL), events);
    await store.add('n1', createEvents(500, 1));
    t.is(store.lastIdOf('n1'), 'n1:500');
    store.close();
    t.deepEqual(
      readdirSync(folder).filter((name) => name.startsWith('events.db')),
      ['events.db'],
    );
  });

test('a reader of the SQLite file sees one state while the manager writes', async (t) => {
  const { folder, file } = createFolder(t);
  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  await store.add('n1', createEvents(0, 500));
  const reader = new DatabaseSync(file, { readOnly: true });
  t.teardown(() => reader.close());
  const count = reader.prepare('SELECT count(Event) AS total FROM rpc_events');
  reader.exec('BEGIN; SELECT * FROM cursors');
  await store.removeBefore(new Date(NOW_MS + 400));
  await store.add('n1', createEvents(500, 100));
  t.like(count.get(), { total: 500 });
  reader.exec('COMMIT');
  t.like(count.get(), { total: 200 });
});

longTest(
  'kv-manager refuses a file that is no database, leaves it alone, and names the remedy',
  async (t) => {
    const node = await fakeNode(t, (_, response) => response.end('{"events":[],"members":[]}'));
    const { folder, file } = createFolder(t);
    const content = 'x'.repeat(PAGE_BYTES);
    writeFileSync(file, content);
    const args = [
      '--endpoints',
      node.address,
      '--listen',
      '127.0.0.1:0',
      '--db',
      file,
      '--output-dir',
      folder,
    ];
    const manager = spawn(process.execPath, ['bin/kv-manager.js', ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    t.teardown(() => void manager.kill());
    const [message] = await Promise.all([text(manager.stderr), once(manager, 'exit')]);
    t.regex(message, /events\.db: file is not a database; stop kv-manager and move .* to another directory/);
    t.is(manager.exitCode, 1);
    t.is(readFileSync(file, 'utf8'), content);
    t.false(existsSync(`${file}-wal`));
  },
);

test('damage that a running manager finds is reported with its remedy, and not blamed on a node', async (t) => {
  const { folder, file } = createFolder(t);
  await writeEvents(file, createEvents(0, 500));
  // The first page holds the schema, which is all that a start reads.
  writeFileSync(file, readFileSync(file).fill(0xff, PAGE_BYTES));
  const node = await fakeNode(t, (_, response) =>
    response.end(JSON.stringify({ events: [], members: [{ id: 'n1', http: node.address }] })),
  );
  const gateway = gatewaySettings({ listen: '127.0.0.1:0', endpoints: node.address }, {}, folder);
  const settings = { gateway, dbPath: file, outputDir: folder, retentionMs: 3_600_000 };
  const manager = await startManager(settings, pino({ enabled: false }));
  t.teardown(() => manager.stop(0));
  const get = async (route: string): Promise<{ readonly detail?: string }> =>
    (await (await fetch(`http://127.0.0.1:${manager.port}${route}`)).json()) as { detail?: string };
  const remedy = /database disk image is malformed; stop kv-manager and move /;
  t.regex((await get('/events')).detail ?? '', remedy);
  await waitFor('the remedy in /status', async () => remedy.test((await get('/status')).detail ?? ''));
  t.like(await get('/nodes/n1'), { answers: true });
});

function createCalls(first: number, count: number, more: Partial<ClusterEvent> = {}): ClusterEvent[] {
  const call = { type: 'AppendEntries', from: 'n1', to: 'n2', durationMs: 2, ...more };
  return createEvents(first, count).map((event) => ({ ...event, ...call }));
}

test('lists and statistics read no events that they leave out', async (t) => {
  const { folder, file } = createFolder(t);
  const elections = createEvents(1000, 1);
  const calls = [...createCalls(1100, 300), ...createCalls(1400, 300, { isHeartbeat: true })];
  // The pages in the middle of both runs are destroyed, so a query that passes over them fails.
  const marked = calls.map((call, at) =>
    at % 300 >= 100 && at % 300 < 200 ? { ...call, message: 'unread' } : call,
  );
  await writeEvents(file, [...elections, ...marked]);
  const bytes = readFileSync(file);
  for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
    const page = bytes.subarray(at, at + PAGE_BYTES);
    if (page[0] === LEAF_PAGE && page.includes('unread') && !page.includes('"won"')) page.fill(0);
  }
  writeFileSync(file, bytes);

  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  t.throws(() => store.find(ALL), { message: /malformed/ });
  for (const type of [undefined, 'AppendEntries']) {
    t.deepEqual(store.find({ ...ALL, type, limit: 5 }), calls.slice(-5));
    t.deepEqual(store.find({ ...ALL, type, limit: 5, heartbeats: false }), calls.slice(295, 300));
    for (const heartbeats of [true, false])
      t.deepEqual(
        store.find({ ...ALL, type, heartbeats, calls: false }),
        type === undefined ? elections : [],
      );
  }
  t.like(store.stats(), { total_events: 301, avg_duration_ms: 2 });
});

test('the statistics follow every change of the events, also in a file that had no sums', async (t) => {
  const { folder, file } = createFolder(t);
  const failed = createCalls(4, 2, { durationMs: 8, error: 'lost' });
  await writeEvents(file, [...createEvents(0, 2), ...createCalls(2, 2, { isHeartbeat: true }), ...failed]);
  const runElsewhere = (sql: string): void => {
    const other = new DatabaseSync(file);
    other.exec(sql);
    other.close();
  };
  runElsewhere('DROP TABLE event_totals');
  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  await store.add('n1', [...failed, ...createCalls(6, 2), ...createCalls(8, 2, { isHeartbeat: true })]);
  t.like(store.stats(), { total_events: 6, avg_duration_ms: 5, error_count: 2 });
  await store.removeBefore(new Date(NOW_MS + 5));
  runElsewhere(`UPDATE rpc_events SET Type = 'RequestVote' WHERE EventId = 'n1:7'`);
  t.deepEqual(store.stats(), {
    total_events: 3,
    avg_duration_ms: 4,
    error_count: 1,
    event_types: { AppendEntries: 2, RequestVote: 1 },
  });
});

test('many old events are removed in steps, between which the manager can stop', async (t) => {
  const { folder, file } = createFolder(t);
  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  await store.add('n1', createEvents(0, 2_101));
  const stopping = new AbortController();
  setImmediate(() => stopping.abort());
  await store.removeBefore(new Date(NOW_MS + 2_100), stopping.signal);
  t.like(store.stats(), { total_events: 1_101 });
  await store.removeBefore(new Date(NOW_MS + 2_100));
  t.deepEqual(store.find(ALL), createEvents(2_100, 1));
});

longTest('kv-manager serves a file without room for its indexes, and builds them later', async (t) => {
  const { folder, file } = createFolder(t);
  const events = [
    ...createEvents(0, 3000),
    ...createCalls(3000, 2),
    ...createCalls(3002, 2, { isHeartbeat: true }),
  ];
  await writeEvents(file, events);
  const listAdditions = (): { type: string; name: string }[] => {
    const reader = new DatabaseSync(file, { readOnly: true });
    const sql = `SELECT type, name FROM sqlite_schema WHERE name GLOB '*_no_*' OR name GLOB 'event_totals*' ORDER BY name`;
    const rows = reader.prepare(sql).all() as { type: string; name: string }[];
    reader.close();
    return rows;
  };
  const additions = listAdditions();
  const older = new DatabaseSync(file);
  for (const { type, name } of additions) older.exec(`DROP ${type} IF EXISTS ${name}`);
  older.exec('VACUUM');
  older.close();
  const { size } = statSync(file);

  const added = createEvents(4000, 1);
  const node = await fakeNode(t, (_, response) =>
    response.end(JSON.stringify({ events: added, members: [] })),
  );
  const args = ['--endpoints', node.address, '--listen', '127.0.0.1:0', '--db', file, '--output-dir', folder];
  // No file can grow beyond 128 KiB, which is enough for new events but not for an index.
  const limited = ['-c', 'ulimit -f 256 && exec "$@"', 'sh', process.execPath, 'bin/kv-manager.js', ...args];
  const manager = spawn('sh', limited);
  const exited = once(manager, 'close');
  t.teardown(() => void manager.kill());
  let output = '';
  for (const stream of [manager.stdout, manager.stderr])
    stream.on('data', (chunk) => (output += String(chunk)));
  await waitFor('the start', () => output.includes('listening') || manager.exitCode !== null);
  t.regex(output, /indexes could not be built[^]*listening/);
  const get = async (route: string): Promise<string> =>
    (await fetch(`http://${/"http":"(.*?)"/.exec(output)![1]!}${route}`)).text();
  await waitFor('the new event', async () => (await get('/cluster/events?limit=1')).includes('n1:4000'));
  t.deepEqual((await get('/cluster/events?type=AppendEntries')).match(/n1:\d+/g), ['n1:3000', 'n1:3001']);
  const stats: unknown = JSON.parse(await get('/events/stats'));
  t.is(statSync(file).size, size);
  manager.kill();
  await exited;

  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  t.deepEqual(listAdditions(), additions);
  t.deepEqual(stats, store.stats());
  t.deepEqual(store.find(ALL), [...events, ...added]);
});
