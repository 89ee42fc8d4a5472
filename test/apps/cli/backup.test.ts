/** `kv backup` with nodes that hang or vanish. test/real/slow backs up a real cluster. */

import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { backup } from '../../../apps/cli/files/backup.js';
import { systemClock } from '../../../client/clock.js';
import { hung, ok, problem, scripted, type Step } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { directory, kv } from './kv.js';

const CONTENT = Buffer.from('qkvsnap\nall that there is');
const SNAPSHOT = Buffer.concat([CONTENT, createHash('sha256').update(CONTENT).digest()]);

/** A node that is alive, and handles the request for a backup with `step`. */
const liveNode =
  (step: Step): Step =>
  (response, seen, socket) =>
    (seen.path === '/livez' ? ok({ status: 'alive' }) : step)(response, seen, socket);

const whole: Step = (response) => {
  response.writeHead(200, { 'content-length': SNAPSHOT.length, 'kv-revision': '7' }).end(SNAPSHOT);
};

/** Sends a part, and then nothing more. */
const stalled: Step = (response) => {
  response.writeHead(200, { 'content-length': SNAPSHOT.length }).write(CONTENT);
};

/** The same, and the connection breaks. */
const cutOff: Step = (response, _seen, socket) => {
  response.writeHead(200, { 'content-length': SNAPSHOT.length }).write(CONTENT, () => void socket.destroy());
};

/** Runs the backup in this process, so that the test can mock its timers. */
function backUp(file: string, ...endpoints: string[]): Promise<void> {
  return backup(
    {
      endpoints,
      access: { auth: undefined, tls: undefined, fastPath: true },
      format: 'plain',
      consistency: undefined,
      isPrompt: false,
      timeoutMs: 10_000,
      signal: new AbortController().signal,
    },
    file,
  );
}

longTest.serial('without a leader, the message explains how to back up a single node', async (t) => {
  const node = await scripted(t, liveNode(problem('no-leader', { body: { detail: 'nobody leads' } })));
  const { code, stderr } = await kv(t, node.address, ['backup', join(await directory(t), 'all.snap')]);
  t.is(code, 1);
  const reason = `no node could provide a backup: ${node.address}: 503 nobody leads`;
  t.is(stderr, `kv: ${reason}; --consistency stale backs up the state of one node\n`);
});

longTest.serial('a backup to a pipe, and a restore from one', async (t) => {
  const node = await scripted(t, liveNode(whole));
  const folder = await directory(t);
  const { code, stdout, stderr } = await kv(t, node.address, ['backup', '-', '--consistency', 'stale']);
  t.is(code, 0);
  t.deepEqual(stdout, SNAPSHOT);
  t.is(stderr, `backed up revision 7 to -, ${SNAPSHOT.length} bytes\n`);
  t.is(node.seen.at(-1)!.query.get('consistency'), 'stale');
  const folders = ['n1', 'n2'].map((name) => join(folder, name));
  const restored = await kv(t, 'localhost:1', ['restore', '-', '--data-dir', ...folders], stdout);
  t.is(restored.code, 0, restored.stderr);
  for (const dataDir of folders) {
    const file = join(dataDir, 'restore.snap');
    t.deepEqual(readFileSync(file), SNAPSHOT);
    t.deepEqual(
      [dataDir, file].map((one) => statSync(one).mode & 0o777),
      [0o700, 0o600],
    );
  }
});

longTest.serial('a backup through a proxy that sends no Content-Length', async (t) => {
  const chunked: Step = (response) => void response.writeHead(200, { 'kv-revision': '7' }).end(SNAPSHOT);
  const node = await scripted(t, liveNode(chunked));
  const { stdout, stderr } = await kv(t, node.address, ['backup', '-']);
  t.is(stderr, `backed up revision 7 to -, ${SNAPSHOT.length} bytes\n`);
  t.deepEqual(stdout, SNAPSHOT);
});

function mockTimers(t: ExecutionContext): void {
  mock.timers.enable({ apis: ['setTimeout'] });
  // The SDK's clock ignores fake timers, and `kv` sends its requests with it.
  const after = mock.method(systemClock, 'after', (ms: number, task: () => void) => {
    const timer = setTimeout(task, ms);
    return () => clearTimeout(timer);
  });
  t.teardown(() => {
    after.mock.restore();
    mock.timers.reset();
  });
}

longTest.serial('a node that accepts connections but does not answer is skipped', async (t) => {
  const silent = await scripted(t, hung);
  const node = await scripted(t, liveNode(whole));
  const file = join(await directory(t), 'all.snap');
  const endpoints = `${silent.address},${node.address}`;
  const { code, stderr } = await kv(t, endpoints, ['backup', file, '--timeout', '4s']);
  t.is(stderr, '');
  t.is(code, 0);
  t.deepEqual(readFileSync(file), SNAPSHOT);
  // One probe compares the endpoints' clusters, and one precedes the download.
  t.deepEqual(
    silent.seen.map(({ path }) => path),
    ['/livez', '/livez'],
  );
});

longTest.serial(
  'if no node answers, it ends within --timeout and names the node and the remedy',
  async (t) => {
    const node = await scripted(t, hung);
    const file = join(await directory(t), 'all.snap');
    const { code, stderr } = await kv(t, node.address, ['backup', file, '--timeout', '300ms']);
    t.is(code, 1);
    t.true(
      stderr.includes(`${node.address}: no response within 300 ms; are these nodes running? Use --endpoints`),
    );
  },
);

test.serial('a node that hangs while creating the snapshot is skipped, too', async (t) => {
  const stuck = await scripted(t, liveNode(hung));
  const other = await scripted(t, liveNode(problem('forbidden')));
  const file = join(await directory(t), 'all.snap');
  mockTimers(t);
  const failure = t.throwsAsync(backUp(file, stuck.address, other.address));
  await stuck.arrived(2);
  // A node may take this long.
  mock.timers.tick(600_000);
  t.is(other.seen.length, 0);
  mock.timers.tick(60_000);
  const { message } = await failure;
  t.true(
    message.includes(`${stuck.address}: its snapshot made no progress for 660 s; ${other.address}: 403`),
    message,
  );
});

longTest.serial('a backup waits while the snapshot grows, and fails once it no longer does', async (t) => {
  const growingMs = 700_000;
  let nowMs = 0;
  const growing: Step = (response, seen, socket) => {
    const snapshot = { phase: 'making', bytes: Math.min(nowMs, growingMs) };
    (seen.path === '/status' ? ok({ id: 'n1', snapshot }) : hung)(response, seen, socket);
  };
  const node = await scripted(t, liveNode(growing));
  const folder = await directory(t);
  mockTimers(t);
  const over = new AbortController();
  const failure = t.throwsAsync(backUp(join(folder, 'all.snap'), node.address)).finally(() => over.abort());
  await node.arrived(2);
  // A request over loopback takes a few turns of the event loop, however busy the machine is.
  for (; !over.signal.aborted; nowMs += 500) {
    mock.timers.tick(500);
    await new Promise(setImmediate);
  }
  t.true(nowMs > growingMs);
  t.regex((await failure).message, /no progress for 660 s; check that node's log and disk/);
  t.deepEqual(readdirSync(folder), []);
});

test.serial('a node that disappears during the transfer: an error after a minute, and no file', async (t) => {
  // Before the timers are mocked, since ava's timeout is one of them.
  t.timeout(20_000, 'it waits for ever');
  const node = await scripted(t, liveNode(stalled));
  const folder = await directory(t);
  mockTimers(t);
  const over = new AbortController();
  const failure = t.throwsAsync(backUp(join(folder, 'all.snap'), node.address)).finally(() => over.abort());
  const written = () => readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
  while (written() < CONTENT.length) await new Promise(setImmediate);
  while (!over.signal.aborted) {
    mock.timers.tick(60_000);
    await new Promise(setImmediate);
  }
  const { message } = await failure;
  t.true(
    message.startsWith(
      `the connection to ${node.address} broke during the backup: nothing received for 60 s`,
    ),
  );
  t.regex(message, /try again/);
  t.deepEqual(readdirSync(folder), []);
});

longTest.serial('a connection that breaks during the transfer is reported likewise', async (t) => {
  const node = await scripted(t, liveNode(cutOff));
  const folder = await directory(t);
  const { code, stderr } = await kv(t, node.address, ['backup', join(folder, 'all.snap')]);
  t.is(code, 1);
  t.true(stderr.startsWith(`kv: the connection to ${node.address} broke during the backup: `), stderr);
  t.deepEqual(readdirSync(folder), []);
});

longTest.serial(
  'a backup is restored into the root of a new volume, but not into a directory in use',
  async (t) => {
    const folder = await directory(t);
    const file = join(folder, 'all.snap');
    writeFileSync(file, SNAPSHOT);
    const volume = join(folder, 'volume');
    mkdirSync(join(volume, 'lost+found'), { recursive: true });
    const restore = () => kv(t, 'localhost:1', ['restore', file, '--data-dir', volume]);
    const { code, stderr } = await restore();
    t.is(code, 0, stderr);
    mkdirSync(join(volume, 'log'));
    const refused = await restore();
    t.is(refused.code, 1);
    t.regex(refused.stderr, /volume contains log: /);
  },
);
