/** The waits between attempts. */

import test from 'ava';
import { clientOf, LONG_TIMEOUTS } from './helpers.js';
import { clientWithClock } from './manual-clock.js';
import { broken, hung, problem, redirect, scripted, written } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';
import { waitFor } from '../support/wait-for.js';
import { startNode } from '../server/http/harness.js';

/** So long that a call could not wait for it. */
const LONG_MS = 3_600_000;

test.serial('waits have full jitter, from zero to their limit', async (t) => {
  const { random } = Math;
  t.teardown(() => (Math.random = random));
  const retry = { backoffBaseMs: LONG_MS, backoffMaxMs: LONG_MS };
  const refused = problem('no-leader');

  Math.random = () => 0;
  const node = await scripted(t, refused, refused, written());
  const lucky = clientOf(t, node.address, { retry });
  await lucky.set('k', 'v');

  Math.random = () => 0.5;
  const other = await scripted(t, refused, written());
  // Half an hour is more than the call has, so it ends although no time passes.
  const error = await t.throwsAsync(clientWithStoppedClock(t, other.address, { retry }).kv.set('k', 'v'));
  t.regex(error.message, /no-leader/);
});

test('no wait is negative, since Node.js 24 warns about that', async (t) => {
  const leader = await scripted(t, written());
  const follower = await scripted(t, redirect(leader.address));
  // After a redirect, the next attempt is due at once.
  const { kv, clock } = clientWithClock(t, follower.address);
  await kv.set('k', 'v');
  t.is(leader.seen.length, 1);
  t.true(clock.waitsMs.includes(0));
  t.deepEqual(
    clock.waitsMs.filter((ms) => ms < 0),
    [],
  );
});

test('if the deadline ends the last attempt, the error says why the one before it failed', async (t) => {
  const node = await scripted(t, broken, hung);
  const { kv, advance } = clientWithStoppedClock(t, node.address, {
    timeoutMs: 500,
    retry: { backoffBaseMs: 1 },
  });
  const failure = t.throwsAsync(kv.get('k'));
  await node.arrived(2);
  advance(500);
  const error = await failure;
  t.regex(
    error.message,
    /timed out after \d+ ms, after 2 attempts in \d+ ms; before that: .*: socket hang up; .* leader$/,
  );
  t.regex(String(error.cause), /socket hang up/);
});

test('a call that a node has held names the likely causes, whichever attempt was the last', async (t) => {
  const node = await scripted(t, hung, broken);
  const { kv, advance } = clientWithStoppedClock(t, node.address, {
    retry: { attemptTimeoutMs: 500, attemptsMax: 2, backoffBaseMs: 1 },
  });
  const failure = t.throwsAsync(kv.get('k'), { code: 'unavailable' });
  await node.arrived(1);
  advance(500);
  t.regex((await failure).message, /; http:\S+ may be frozen, overloaded, or waiting for a leader/);
});

test('a refusal for too many requests counts as an attempt', async (t) => {
  const { port } = await startNode(t, { requestsPerSecond: 0.001 });
  const kv = clientOf(t, `127.0.0.1:${port}`, { retry: { ...LONG_TIMEOUTS.retry, attemptsMax: 1 } });
  await t.throwsAsync(async () => [await kv.get('a'), await kv.get('a')], { code: 'rate-limited' });
});

test('a client with too many requests is asked to wait, and waits', async (t) => {
  const { port, service } = await startNode(t, { requestsPerSecond: 1, isClockStopped: true });
  await service.put('a', 'v');
  // Without the wait, the second attempt would be refused too.
  const retry = { attemptsMax: 2, attemptTimeoutMs: LONG_MS };
  const { kv, advance } = clientWithStoppedClock(t, `127.0.0.1:${port}`, { retry, timeoutMs: LONG_MS });
  t.is(await kv.get('a'), 'v');
  let answer: unknown;
  void kv
    .get('a')
    .catch((error: unknown) => error)
    .then((outcome) => (answer = outcome));
  let waitedMs = 0;
  await waitFor('the second read ends', async () => {
    if (answer !== undefined) return true;
    await service.pass(250);
    advance(250);
    waitedMs += 250;
    return false;
  });
  t.is(answer, 'v');
  t.true(waitedMs >= 1000, `${waitedMs} ms`);
});
