import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { EVENTS_LIMIT_MAX } from '../../../api/limits.js';
import {
  EventLog,
  eventNumberOf,
  recordLogLine,
  type EventLogOptions,
} from '../../../server/observability/event-log.js';
import { longTest } from '../../support/size.js';

interface TestOptions extends EventLogOptions {
  readonly directory: string;
}

function options(t: ExecutionContext, nowMs = () => Date.UTC(2026, 0, 1)): TestOptions {
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-events-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return { node: 'n1', directory, now: nowMs, onError: (error) => t.fail(String(error)) };
}

async function openLog(given: TestOptions): Promise<EventLog> {
  const log = new EventLog(given);
  await log.open(given.directory);
  return log;
}

const event = (type: string) => ({ type, level: 'info', message: `${type} happened` }) as const;
const HEARTBEAT = { ...event('AppendEntries'), from: 'n1', to: 'n2', isHeartbeat: true } as const;
const ALL = { limit: Infinity, heartbeats: true };

test('events are found by type, number and time, and heartbeats on request', async (t) => {
  let now = Date.UTC(2026, 0, 1);
  const log = await openLog(options(t, () => now));
  log.record(event('election-won'));
  now += 1_000;
  log.record({ ...event('AppendEntries'), isHeartbeat: true });
  log.record(event('member-added'));
  const types = (query: Parameters<EventLog['find']>[0]) => log.find(query).map(({ type }) => type);
  t.deepEqual(types({ limit: 10 }), ['election-won', 'member-added']);
  t.deepEqual(types({ limit: 10, heartbeats: true }), ['election-won', 'AppendEntries', 'member-added']);
  t.deepEqual(types({ limit: 1 }), ['member-added']);
  t.deepEqual(types({ limit: 10, type: 'election-won' }), ['election-won']);
  t.deepEqual(types({ limit: 10, since: { timeMs: now } }), ['member-added']);
  const [first] = log.find({ limit: 10 });
  t.deepEqual(types({ limit: 10, since: { number: eventNumberOf(first?.id ?? '') ?? 0 } }), ['member-added']);
  await log.flush();
});

test('the history survives a restart, an incomplete line and a clock that was set back', async (t) => {
  let now = Date.UTC(2026, 0, 2);
  const given = options(t, () => now);
  const before = await openLog(given);
  before.record(event('started'));
  await before.flush();
  const [file = ''] = readdirSync(given.directory);
  appendFileSync(path.join(given.directory, file), '{"id":"n1:99999999999999');
  now = Date.UTC(2026, 0, 1);
  const after = await openLog(given);
  after.record(event('restarted'));
  const events = after.find({ limit: 10 });
  t.deepEqual(
    events.map(({ type }) => type),
    ['started', 'restarted'],
  );
  const [a = 0, b = 0] = events.map(({ id }) => eventNumberOf(id));
  t.true(b > a, 'numbers grow though the clock went back');
  await after.flush();
});

test('restarts add no files, and lose no events', async (t) => {
  const given = options(t);
  for (let start = 0; start < 10; start += 1) {
    const log = await openLog(given);
    log.record(event('started'));
    await log.flush();
    const [file = ''] = readdirSync(given.directory);
    if (start === 5) appendFileSync(path.join(given.directory, file), '{"id":"n1:9');
  }
  t.is(readdirSync(given.directory).length, 1);
  t.is((await openLog(given)).find({ limit: 100 }).length, 10);
});

test('a node that restarts within its process has each event once', async (t) => {
  const given = options(t);
  const log = await openLog(given);
  log.record(event('started'));
  await log.flush();
  await log.open(given.directory);
  await log.flush();
  t.is(log.find({ limit: 10 }).length, 1);
  t.is((await openLog(given)).find({ limit: 10 }).length, 1);
});

longTest('calls displace no other event, in memory or in the files', async (t) => {
  const given = options(t);
  const log = await openLog(given);
  const types = ['access-changed', ...Array<string>(3_999).fill('election-won')];
  for (const type of types) log.record(event(type));
  // Each round fills a file.
  for (let round = 0; round < 5; round += 1) {
    for (let at = 0; at < 2_000; at += 1) log.record({ ...HEARTBEAT, message: 'x'.repeat(1_000) });
    await log.flush();
  }
  for (const one of [log, await openLog(given)]) {
    const others = one.find({ ...ALL, calls: false });
    t.is(others[0]?.type, 'access-changed');
    t.is(others.length, types.length);
    const { length } = one.find(ALL);
    t.true(length >= 9_000 && length <= EVENTS_LIMIT_MAX, `one request returns all ${length}`);
  }
  t.is(readdirSync(given.directory).length, 4);
});

longTest('deletes displace no other event, and calls displace no delete', async (t) => {
  const given = options(t);
  const log = await openLog(given);
  log.record(event('access-changed'));
  log.record(event('snapshot-made'));
  for (let at = 0; at < EVENTS_LIMIT_MAX; at += 1) log.record(event('prefix-deleted'));
  await log.flush();
  for (const one of [log, await openLog(given)])
    t.like(one.find(ALL), [
      { type: 'access-changed' },
      { type: 'snapshot-made' },
      { type: 'prefix-deleted' },
    ]);
  t.true(statSync(path.join(given.directory, 'events-00000001.jsonl')).size < 1_000);
  for (let at = 0; at < EVENTS_LIMIT_MAX; at += 1) log.record(HEARTBEAT);
  await log.flush();
  t.is(log.find({ ...ALL, type: 'prefix-deleted' }).length, 1_000);
});

test('frequent deletes fill only a quarter of an overview, and other queries get all', (t) => {
  const log = new EventLog(options(t));
  log.record(event('election-won'));
  for (let at = 0; at < 20; at += 1) log.record({ ...event('prefix-deleted'), message: String(at) });
  const overview = { limit: 8, calls: false };
  t.deepEqual(
    log.find(overview).map(({ message }) => message),
    ['election-won happened', '18', '19'],
  );
  for (const other of [{ type: 'prefix-deleted' }, { since: { number: 0 } }, { calls: true }])
    t.is(log.find({ ...overview, ...other }).length, 8);
});

longTest('snapshots and compactions do not displace a change of rights', async (t) => {
  const given = options(t);
  const log = await openLog(given);
  log.record(event('access-changed'));
  for (let at = 0; at < EVENTS_LIMIT_MAX / 2; at += 1) {
    log.record(event('snapshot-made'));
    log.record(event('log-compacted'));
  }
  await log.flush();
  for (const one of [log, await openLog(given)]) {
    const found = one.find({ ...ALL, calls: false });
    t.deepEqual([found[0]?.type, found.at(-1)?.type], ['access-changed', 'log-compacted']);
  }
  t.true(statSync(path.join(given.directory, 'events-00000001.jsonl')).size < 1_000);
});

test('a restart keeps the order of calls and other events, also from a file that has both', async (t) => {
  const given = options(t);
  const mixed = [HEARTBEAT, event('access-changed'), HEARTBEAT];
  const stored = mixed.map((one, at) => ({ id: `n1:${at + 9}`, time: '2025-01-01', node: 'n1', ...one }));
  const lines = stored.map((one) => `${JSON.stringify(one)}\n`);
  writeFileSync(path.join(given.directory, 'events-00000007.jsonl'), lines.join(''));
  const log = await openLog(given);
  t.deepEqual(log.find(ALL), stored);
  for (const one of mixed) log.record(one);
  await log.flush();
  t.deepEqual((await openLog(given)).find(ALL), log.find(ALL));
});

longTest('memory and files are bounded', async (t) => {
  const given = options(t);
  const log = await openLog(given);
  const details = { text: 'x'.repeat(900) };
  for (let round = 0; round < 20; round += 1) {
    for (let at = 0; at < 1_000; at += 1) log.record({ ...event('busy'), details });
    await log.flush();
  }
  t.true(log.find({ limit: 100_000 }).length <= 12_500);
  await log.flush();
  const sizes = readdirSync(given.directory).map((name) => statSync(path.join(given.directory, name)).size);
  t.true(sizes.length <= 4, String(sizes.length));
  t.true(sizes.reduce((sum, size) => sum + size, 0) < 16 * 1024 * 1024);
});

test('the event of a refused request has the name and the address of its client', async (t) => {
  const log = await openLog(options(t));
  const line = { level: 40, msg: 'refused', remote: '127.0.0.1', client: 'alice' };
  recordLogLine(log, JSON.stringify(line));
  t.deepEqual(log.find({ limit: 1 })[0]?.client, { name: 'alice', address: '127.0.0.1' });
  await log.flush();
});

test('long details are omitted, and with a failed disk events are kept in memory', async (t) => {
  const errors: unknown[] = [];
  const given = { ...options(t), onError: (error: unknown) => errors.push(error) };
  const log = await openLog(given);
  rmSync(given.directory, { recursive: true });
  writeFileSync(given.directory, 'no directory any more');
  log.record({ ...event('big'), details: { text: 'x'.repeat(10_000) } });
  await log.flush();
  log.record(event('small'));
  await log.flush();
  t.is(errors.length, 1);
  t.deepEqual(
    log.find({ limit: 10 }).map((one) => [one.type, one.details]),
    [
      ['big', undefined],
      ['small', undefined],
    ],
  );
});
