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
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { DatabaseSync } from '#sqlite';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { ClusterEvent } from '../../api/observability.js';
import { gatewaySettings } from '../../apps/gateway/settings.js';
import { EventStore } from '../../apps/manager/event-store.js';
import { startManager } from '../../apps/manager/manager.js';
import { fakeNode } from '../gateway/fake-node.js';
import { waitFor } from '../integration/wait-for.js';
import { longTest } from '../size.js';

const ALL = { limit: 10_000, type: undefined, heartbeats: true, calls: true, since: '' };
const PAGE_BYTES = 4096;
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
    t.regex(
      message,
      /events\.db: file is not a database; with kv-manager stopped, move .* to another directory/,
    );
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
  const remedy = /database disk image is malformed; with kv-manager stopped, move /;
  t.regex((await get('/events')).detail ?? '', remedy);
  await waitFor('the remedy in /status', async () => remedy.test((await get('/status')).detail ?? ''));
  t.like(await get('/nodes/n1'), { answers: true });
});
