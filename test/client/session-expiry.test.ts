/** Sessions that expire during writes: which writes are retried, and which never are. */

import test from 'ava';
import { SessionExpiredError } from 'quorumkv-client';
import { SESSION_WINDOW } from '../../api/limits.js';
import { longTest } from '../support/size.js';
import { byValue, clientOf, errorOf, held, LONG_TIMEOUTS, sessions } from './helpers.js';
import { opError, opsOf, PIPELINED, results } from './pipelines.js';
import { broken, granted, problem, raw, scripted, written, type Step } from './scripted-server.js';

const expired = problem('session-expired');

/**
 * Applies writes like a node on which session 41 has expired: its writes fail, and do not block
 * others.
 */
function without41(): { readonly step: Step; readonly applied: string[] } {
  const applied: string[] = [];
  const apply = (session: string | undefined, value: unknown): boolean => {
    if (session!.startsWith('41/')) return false;
    applied.push(String(value));
    return true;
  };
  const pipeline = results(({ key, session, value }) =>
    apply(session, value)
      ? { status: 200, result: { success: true, key, revision: '9' } }
      : opError('session-expired', 409, { retryable: false, outcome: 'unknown' }),
  );
  const step: Step = (response, seen, socket) => {
    const answer = () => (apply(seen.session, (seen.body as { value: string }).value) ? written() : expired);
    (seen.path === '/pipeline' ? pipeline : answer())(response, seen, socket);
  };
  return { step, applied };
}

test('an expired session, no uncertain attempt: the write is sent again in a new one', async (t) => {
  const node = await scripted(t, written(), problem('no-leader'), expired, written('8'));
  node.scriptSessions(granted('41'), granted('42'));
  const kv = clientOf(t, node.address);
  await kv.set('k', 'v');
  t.deepEqual(await kv.set('k', 'v'), { revision: '8' });
  await kv.set('k', 'v');
  t.deepEqual(sessions(node), ['41/0/0', '41/1/1', '41/1/1', '42/0/0', '42/1/1']);
  t.is(node.openings.length, 2);
});

test('an expired session does not count for attemptsMax', async (t) => {
  const node = await scripted(t, expired, written('8'));
  node.scriptSessions(granted('41'), granted('42'));
  const kv = clientOf(t, node.address, { retry: { attemptsMax: 1 } });
  t.deepEqual(await kv.set('k', 'v'), { revision: '8' });
  t.deepEqual(sessions(node), ['41/0/0', '42/0/0']);
});

for (const [name, step] of [
  ['broke', broken],
  ['timed out', problem('timeout')],
] as const) {
  test(`an expired session after an attempt that ${name}: rejected as unknown, never sent again`, async (t) => {
    const node = await scripted(t, step, expired, written('8'));
    const kv = clientOf(t, node.address);
    const error = await errorOf(t, kv.set('k', 'v'));
    t.true(error instanceof SessionExpiredError);
    t.is(error.code, 'session-expired');
    t.is(error.outcome, 'unknown');
    t.false(error.retryable);
    t.is(node.seen.length, 2);
    t.is(node.openings.length, 1);
    // The next write is not held up by it.
    t.deepEqual(await kv.set('k', 'w'), { revision: '8' });
    t.is(node.openings.length, 2);
  });
}

test('concurrent writes in an expired session are handled separately; the new session is opened once', async (t) => {
  const doubtful = held(broken);
  const sure = Array.from({ length: 8 }, (_, i) => `sure ${i}`);
  const holds = sure.map(() => held(expired));
  const node = await scripted(
    t,
    byValue({
      doubtful: doubtful.step,
      ...Object.fromEntries(sure.map((value, i) => [value, holds[i]!.step])),
    }),
  );
  node.scriptSessions(granted('41'), granted('42'));
  const kv = clientOf(t, node.address);
  const failing = errorOf(t, kv.set('k', 'doubtful'));
  const going = sure.map((value) => kv.set('k', value));
  await node.arrived(9);
  // From now on the first session is gone.
  node.script((response, seen, socket) =>
    (seen.session!.startsWith('41/') ? expired : written())(response, seen, socket),
  );
  for (const { release } of holds) release();
  await Promise.all(going);
  doubtful.release();
  const error = await failing;
  t.true(error instanceof SessionExpiredError);
  t.is(error.outcome, 'unknown');
  t.is(node.openings.length, 2);
  t.is(node.seen.length, 9 + 8 + 1);
  const values = node.seen.slice(9).map(({ session, body }) => [session!.slice(0, 3), body]);
  t.deepEqual(values.at(-1), ['41/', { key: 'k', value: 'doubtful' }]);
  for (const [session] of values.slice(0, -1)) t.is(session, '42/');
});

// Serial: a thousand requests at once would make the node of a concurrent test look hung.
longTest.serial('writes that wait for a number in a session that ends use the next one', async (t) => {
  const blocking = held(expired);
  const node = await scripted(t, byValue({ blocking: blocking.step }));
  node.scriptSessions(granted('41'), granted('42'));
  const kv = clientOf(t, node.address, LONG_TIMEOUTS);
  const first = kv.set('k', 'blocking');
  await node.arrived(1);
  for (let sent = 1; sent < SESSION_WINDOW; sent += 1) kv.set('k', 'v').catch(() => undefined);
  await node.arrived(SESSION_WINDOW);
  const waiting = kv.set('k', 'waiting');
  node.script(written());
  blocking.release();
  await Promise.all([first, waiting]);
  const values = node.seen.slice(SESSION_WINDOW).map(({ session, body }) => [session!.slice(0, 3), body]);
  t.deepEqual(new Set(values.map(([session]) => session)), new Set(['42/']));
  t.is(values.length, 2);
});

test('a server whose sessions always expire: gives up after a few attempts, not applied', async (t) => {
  const node = await scripted(t, expired);
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v'));
  t.true(error instanceof SessionExpiredError);
  t.is(error.outcome, 'not-applied');
  t.is(node.openings.length, 4);
  t.is(node.seen.length, 4);
});

test('a proxy’s 409 without session error is not an expiry', async (t) => {
  const node = await scripted(t, raw(409, 'session-expired'), written());
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v'));
  t.is(error.code, 'bad-response');
  t.is(error.outcome, 'unknown');
  t.is(node.openings.length, 1);
});

test('a conflict of numbers: rejected as unknown; later writes use another session', async (t) => {
  const node = await scripted(t, problem('session-conflict'), written());
  const kv = clientOf(t, node.address);
  const error = await errorOf(t, kv.set('k', 'v'));
  t.true(error instanceof SessionExpiredError);
  t.is(error.code, 'session-conflict');
  t.is(error.outcome, 'unknown');
  t.is(node.seen.length, 1);
  await kv.set('k', 'v');
  t.is(node.openings.length, 2);
});

test('writes on one key that meet an expired session are applied in the order of the calls', async (t) => {
  const { step, applied } = without41();
  const first = held(step);
  const node = await scripted(t, written(), first.step, step);
  const opening = held(granted('42'));
  node.scriptSessions(granted('41'), opening.step);
  const kv = clientOf(t, node.address, PIPELINED);
  await kv.set('k', 'before');
  const calls = [kv.set('k', '0')];
  await node.arrived(2);
  calls.push(kv.set('k', '1'));
  first.release();
  await node.arrived(2, 'openings');
  calls.push(kv.set('k', '2'));
  opening.release();
  await Promise.all(calls);
  t.deepEqual(applied, ['0', '1', '2']);
});

longTest(
  'a session expires during more writes on a few keys than it has numbers: all complete, in order',
  async (t) => {
    const { step, applied } = without41();
    const node = await scripted(t, written(), step);
    node.scriptSessions(granted('41'), granted('42'));
    const kv = clientOf(t, node.address, PIPELINED);
    await kv.set('k', 'before');
    const values = Array.from({ length: 4 * SESSION_WINDOW }, (_, i) => `${i % 3} ${i}`);
    await Promise.all(values.map((value) => kv.set(value.slice(0, 1), value)));
    const onKey = (all: readonly string[], key: string) => all.filter((value) => value.startsWith(key));
    for (const key of ['0', '1', '2']) t.deepEqual(onKey(applied, key), onKey(values, key));
    t.is(node.openings.length, 2);
    for (const seen of node.seen.filter(({ path }) => path === '/pipeline')) {
      for (const { session } of opsOf(seen)) {
        const [, number, lowest] = session!.split('/').map(Number);
        t.true(number! < lowest! + SESSION_WINDOW);
      }
    }
  },
);
