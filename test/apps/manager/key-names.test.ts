/** The manager's files aren't encrypted, so they hold no names of deleted keys. */

import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { DatabaseSync } from '#sqlite';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import type { ClusterEvent } from '../../../api/observability.js';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { EventDatabase } from '../../../apps/manager/event-database.js';
import { INDEXES, TABLES } from '../../../apps/manager/event-schema.js';
import { EventStore, recordOf } from '../../../apps/manager/event-store.js';
import { hideStoredKeyNames } from '../../../apps/manager/hide-stored-key-names.js';
import { startManager } from '../../../apps/manager/manager.js';
import { waitFor } from '../../support/wait-for.js';
import { fakeNode } from '../gateway/fake-node.js';
import { longTest } from '../../support/size.js';

const ALL = { limit: 10_000, type: undefined, heartbeats: true, calls: true, since: '' };
const DAY_MS = 24 * 3_600_000;
const NOW_MS = Date.now();

/** Alternates between two days, and between a prefix and a range. */
const createDelete = (at: number): ClusterEvent => ({
  id: `n1:${at}`,
  time: new Date(NOW_MS - (at % 2) * DAY_MS).toISOString(),
  node: 'n1',
  type: 'prefix-deleted',
  level: 'info',
  message: `deleted 2 keys with the prefix "users/alice${at}/" at revision 7`,
  client: { name: 'admin', address: '10.0.0.9' },
  details: {
    ...(at % 2 === 0 ? { prefix: 'users/alice/' } : { start: 'alice', end: 'alicf' }),
    count: 2,
    revision: '7',
  },
});

function setUp(t: ExecutionContext) {
  const folder = mkdtempSync(path.join(tmpdir(), 'manager-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const findLeaks = () =>
    readdirSync(folder).filter((name) => readFileSync(path.join(folder, name)).includes('alic'));
  return { folder, file: path.join(folder, 'events.db'), findLeaks };
}

test('a delete is stored with its client, count and revision, but without its keys', async (t) => {
  const { folder, file, findLeaks } = setUp(t);
  const store = await EventStore.open(file, folder);
  await store.add('n1', [createDelete(1), createDelete(2)]);
  t.like(store.find(ALL), [
    { message: 'deleted 2 keys at revision 7', details: { start: '********', end: '********' } },
    { client: { name: 'admin' }, details: { prefix: '********', count: 2, revision: '7' } },
  ]);
  store.close();
  t.deepEqual(findLeaks(), []);
});

longTest('a manager hides the key names that 0.14.0 has stored, and keeps every event', async (t) => {
  const { folder, file, findLeaks } = setUp(t);
  (await EventStore.open(file, folder)).close();
  const election = { ...createDelete(0), type: 'election-won', message: 'won', details: {} };
  const events = [election, ...Array.from({ length: 1100 }, (_, at) => createDelete(at + 1))];
  const dayFiles = new Set<string>();
  const database = new DatabaseSync(file);
  const insert = database.prepare("INSERT INTO rpc_events VALUES (?, ?, 'n1', '', ?, 0, ?, 0, '', ?)");
  database.exec('BEGIN');
  for (const event of events) {
    const record = recordOf(event);
    insert.run(event.id, event.time, event.type, record.Details, JSON.stringify(event));
    const dayFile = path.join(folder, `events_${event.time.slice(0, 10)}.log`);
    dayFiles.add(dayFile);
    appendFileSync(dayFile, `${JSON.stringify(record)}\n`);
  }
  database.exec('COMMIT');
  database.close();
  for (const dayFile of dayFiles) appendFileSync(dayFile, '{"Type":"prefix-deleted","Details":"alic');

  const node = await fakeNode(t, (_, response) => response.writeHead(503).end());
  const gateway = gatewaySettings({ endpoints: node.address, listen: '127.0.0.1:0' }, {}, folder);
  const settings = { gateway, dbPath: file, outputDir: folder, retentionMs: 9 * DAY_MS };
  const manager = await startManager(settings, pino({ enabled: false }));
  try {
    await waitFor('the first poll', () => node.requests.length > 0);
  } finally {
    await manager.stop(0);
  }
  t.deepEqual(findLeaks(), []);
  const lines = [...dayFiles].flatMap((dayFile) => readFileSync(dayFile, 'utf8').trimEnd().split('\n'));
  const store = await EventStore.open(file, folder);
  t.teardown(() => store.close());
  t.is(lines.length, events.length);
  t.deepEqual(
    store
      .find(ALL)
      .map((event) => JSON.stringify(recordOf(event)))
      .sort(),
    lines.sort(),
  );
});

/** One delete as 0.14.0 has stored it, in the database and in its day's file. */
function storeOldDelete(t: ExecutionContext) {
  const { folder, file } = setUp(t);
  const event = createDelete(0);
  const record = recordOf(event);
  const dayFile = path.join(folder, 'day.log');
  appendFileSync(dayFile, `${JSON.stringify(record)}\n`);
  const database = new EventDatabase(file, TABLES, INDEXES);
  t.teardown(() => database.close());
  database.use((connection) =>
    connection
      .prepare("INSERT INTO rpc_events VALUES (?, ?, 'n1', '', ?, 0, ?, 0, '', ?)")
      .run(event.id, event.time, event.type, record.Details, JSON.stringify(event)),
  );
  const hide = () => hideStoredKeyNames(database, () => dayFile, new AbortController().signal);
  return { folder, file, dayFile, database, hide };
}

test.serial("a day's file stays as it is if its copy can't be synced, and the copy is removed", async (t) => {
  const { folder, dayFile, hide } = storeOldDelete(t);
  const before = { names: readdirSync(folder), text: readFileSync(dayFile, 'utf8') };
  const handle = await open(dayFile);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle) as FileHandle;
  const sync: unknown = Reflect.get(prototype, 'sync');
  Object.assign(prototype, { sync: () => Promise.reject(new Error('no space')) });
  await t.throwsAsync(hide, { message: 'no space' }).finally(() => Object.assign(prototype, { sync }));
  t.deepEqual({ names: readdirSync(folder), text: readFileSync(dayFile, 'utf8') }, before);
  await hide();
  t.regex(readFileSync(dayFile, 'utf8'), /deleted 2 keys at revision 7/);
});

test('a rebuild of the database that fails gives back the space of its write-ahead log', async (t) => {
  const { file, database, hide } = storeOldDelete(t);
  const use = database.use.bind(database);
  database.use = (work) =>
    use((connection) => {
      const exec = (sql: string): void => {
        if (sql.startsWith('VACUUM')) throw new Error('disk is full');
        connection.exec(sql);
      };
      const prepare = (sql: string) => connection.prepare(sql);
      return work({ exec, prepare } as typeof connection);
    });
  await t.throwsAsync(hide, { message: 'disk is full' });
  t.is(statSync(`${file}-wal`).size, 0);
});

test('after a failed rebuild, which no restart repeats, the log says how to run it', async (t) => {
  const { folder, file, database } = storeOldDelete(t);
  // The manager lacks this function, so it can't rebuild the index.
  database.use((connection) => {
    connection.function('custom', { deterministic: true, varargs: true }, () => 0);
    connection.exec('CREATE TABLE notes (text); CREATE INDEX notes_by_text ON notes (custom(text))');
  });
  database.close();
  const node = await fakeNode(t, (_, response) => response.writeHead(503).end());
  const gateway = gatewaySettings({ endpoints: node.address, listen: '127.0.0.1:0' }, {}, folder);
  const settings = { gateway, dbPath: file, outputDir: folder, retentionMs: 9 * DAY_MS };
  const lines: string[] = [];
  const manager = await startManager(settings, pino({}, { write: (line) => void lines.push(line) }));
  await waitFor('the first poll', () => node.requests.length > 0).finally(() => manager.stop(0));
  t.regex(lines.join(''), /custom.*sqlite3 FILE VACUUM/);
});
