/** When a write is retried, and which outcome its error reports. */

import test from 'ava';
import {
  ConflictError,
  InternalError,
  NoLeaderError,
  RateLimitedError,
  TimeoutError,
  TooLargeError,
  UnavailableError,
} from 'quorumkv-client';
import { clientOf, errorOf, SHORT_ATTEMPTS, QUICK, sessions } from './helpers.js';
import {
  broken,
  cut,
  granted,
  hung,
  ok,
  problem,
  raw,
  redirect,
  refusing,
  scripted,
  written,
  type Step,
} from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

test('a refused connection: the next node is used', async (t) => {
  const node = await scripted(t, written('9'));
  const kv = clientOf(t, [await refusing(), node.address]);
  t.deepEqual(await kv.set('k', 'v'), { revision: '9' });
  t.is(node.seen.length, 1);
  t.deepEqual(node.seen[0]!.body, { key: 'k', value: 'v' });
});

test('only refused connections: unavailable, not applied, with the cause', async (t) => {
  const kv = clientOf(t, [await refusing(), await refusing()], { retry: { ...QUICK, attemptsMax: 4 } });
  const error = await errorOf(t, kv.set('k', 'v'));
  t.true(error instanceof UnavailableError);
  t.is(error.code, 'unavailable');
  t.is(error.outcome, 'not-applied');
  t.true(error.retryable);
  t.regex(
    error.message,
    /cannot connect to http:\/\/127\.0\.0\.1:\d+: .*ECONNREFUSED.*, after 4 attempts in \d+ ms$/,
  );
  t.is((error.cause as NodeJS.ErrnoException).code, 'ECONNREFUSED');
});

test('the last connection is refused: the earlier error of a node is reported, too', async (t) => {
  const node = await scripted(t, problem('no-leader', { body: { detail: 'it waits for n2' } }));
  const kv = clientOf(t, [node.address, await refusing()], { retry: { ...QUICK, attemptsMax: 2 } });
  // Whichever of the two is asked last.
  for (let calls = 0; calls < 2; calls += 1) {
    const error = await errorOf(t, kv.get('k'));
    t.regex(error.message, /^it waits for n2/);
    t.true(error instanceof NoLeaderError, error.name);
  }
});

test('the leader named by a node is unreachable: that is not a missing leader', async (t) => {
  const node = await scripted(t, redirect(await refusing()));
  const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 2 } });
  t.true((await errorOf(t, kv.get('k'))) instanceof UnavailableError);
});

test('an unknown host name: not applied', async (t) => {
  const kv = clientOf(t, 'no-such-host.invalid:1', { retry: { ...QUICK, attemptsMax: 2 } });
  const error = await errorOf(t, kv.set('k', 'v'));
  t.true(error instanceof UnavailableError);
  t.is(error.outcome, 'not-applied');
});

for (const [name, step] of [
  ['breaks after the request', broken],
  ['breaks in the middle of the answer', cut],
] as const) {
  test(`a connection that ${name}: retried on another node, as the same write`, async (t) => {
    const node = await scripted(t, step);
    const other = await scripted(t, written('12'));
    const kv = clientOf(t, [node.address, other.address]);
    t.deepEqual(await kv.set('k', 'v'), { revision: '12' });
    t.deepEqual([node.seen.length, other.seen.length], [1, 1]);
    t.truthy(node.seen[0]!.session);
    t.is(other.seen[0]!.session, node.seen[0]!.session);
    t.deepEqual(other.seen[0]!.body, node.seen[0]!.body);
  });

  test(`a connection that ${name}, without a second attempt: unknown`, async (t) => {
    const node = await scripted(t, step, written());
    const kv = clientOf(t, node.address, { retry: { attemptsMax: 1 } });
    const error = await errorOf(t, kv.set('k', 'v'));
    t.true(error instanceof UnavailableError);
    t.is(error.outcome, 'unknown');
    t.true(error.retryable);
    t.regex(error.message, /unknown whether the write was applied/);
    t.is(node.seen.length, 1);
  });
}

test('an idle connection that turns out to be broken: retried', async (t) => {
  const node = await scripted(t, written(), broken, written('8'));
  const kv = clientOf(t, node.address);
  await kv.set('k', '1');
  t.deepEqual(await kv.set('k', '2'), { revision: '8' });
  t.is(node.connections(), 2);
  t.deepEqual(
    node.seen.map(({ body }) => (body as { value: string }).value),
    ['1', '2', '2'],
  );
  t.is(node.seen[2]!.session, node.seen[1]!.session);
  t.not(node.seen[1]!.session, node.seen[0]!.session);
});

test('a hanging node is left for another one, and avoided by the next write', async (t) => {
  const node = await scripted(t, hung, written('6'));
  const other = await scripted(t, written('5'));
  const { kv, advance } = clientWithStoppedClock(t, [node.address, other.address], { retry: SHORT_ATTEMPTS });
  const first = kv.set('k', 'v');
  await node.arrived(1);
  advance(SHORT_ATTEMPTS.attemptTimeoutMs);
  t.deepEqual(await first, { revision: '5' });
  t.is(other.seen[0]!.session, node.seen[0]!.session);
  t.deepEqual(await kv.set('k', 'w'), { revision: '5' });
  t.deepEqual([node.seen.length, other.seen.length], [1, 2]);
});

test('only hanging nodes: the call takes its whole time, then is unknown', async (t) => {
  const node = await scripted(t, written(), hung);
  const kv = clientOf(t, node.address);
  await kv.set('k', 'v');
  const started = Date.now();
  const error = await errorOf(t, kv.set('k', 'v', { timeoutMs: 1_000 }));
  t.true(error instanceof TimeoutError);
  t.is(error.code, 'timeout');
  t.is(error.outcome, 'unknown');
  t.true(Date.now() - started >= 990);
  t.is(node.seen.length, 2);
});

for (const code of ['no-leader', 'no-quorum', 'shutting-down'] as const) {
  test(`503 ${code}: another node is used at once, despite Retry-After`, async (t) => {
    const node = await scripted(t, problem(code, { retryAfter: 60 }));
    const other = await scripted(t, written('8'));
    t.deepEqual(await clientOf(t, [node.address, other.address]).set('k', 'v'), { revision: '8' });
    t.is(node.seen.length, 1);
  });
}

test('503 from the only node: waits for Retry-After', async (t) => {
  const node = await scripted(t, problem('no-leader', { retryAfter: 1 }), written());
  await clientOf(t, node.address).set('k', 'v');
  t.true(node.seen[1]!.at - node.seen[0]!.at >= 990);
});

test('429: Retry-After applies to every node, since all forward to the same leader', async (t) => {
  const node = await scripted(t, problem('overloaded', { retryAfter: 1 }), written());
  const other = await scripted(t, written());
  await clientOf(t, [node.address, other.address]).set('k', 'v');
  const second = [...node.seen.slice(1), ...other.seen];
  t.is(second.length, 1);
  t.true(second[0]!.at - node.seen[0]!.at >= 990);
});

test('a Retry-After longer than the call: its error at once', async (t) => {
  const node = await scripted(t, problem('overloaded', { retryAfter: 60 }));
  const error = await errorOf(t, clientWithStoppedClock(t, node.address).kv.set('k', 'v'));
  t.true(error instanceof RateLimitedError);
  t.is(error.outcome, 'not-applied');
  t.is(error.requestId, 'r-1');
});

for (const [code, type] of [
  ['timeout', TimeoutError],
  ['leadership-lost', UnavailableError],
] as const) {
  test(`504 ${code}: retried as the same write`, async (t) => {
    const node = await scripted(t, problem(code), written('8'));
    t.deepEqual(await clientOf(t, node.address).set('k', 'v'), { revision: '8' });
    t.is(node.seen.length, 2);
    t.is(node.seen[1]!.session, node.seen[0]!.session);
  });

  test(`504 ${code} to the end: unknown`, async (t) => {
    const node = await scripted(t, problem(code));
    const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 3 } });
    const error = await errorOf(t, kv.set('k', 'v'));
    t.is(error.code, code);
    t.true(error instanceof type);
    t.is(error.outcome, 'unknown');
    t.is(node.seen.length, 3);
  });
}

test('a 503 with unknown outcome from a forwarding node leaves the call unknown', async (t) => {
  const steps = [problem('no-leader', { outcome: 'unknown' }), problem('no-leader')];
  const node = await scripted(t, ...steps);
  const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 4 } });
  const error = await errorOf(t, kv.set('k', 'v'));
  t.true(error instanceof NoLeaderError);
  t.is(error.outcome, 'unknown');
  t.is(node.seen.length, 4);
  node.script(...steps, written('8'));
  t.deepEqual(await kv.set('k', 'v'), { revision: '8' });
});

test('refusals are final: no retry', async (t) => {
  const codes = ['revision-mismatch', 'too-large', 'bad-request', 'disk-full', 'internal'] as const;
  for (const code of codes) {
    const node = await scripted(t, problem(code), written());
    const error = await errorOf(t, clientOf(t, node.address).set('k', 'v'));
    t.is(error.code, code);
    t.is(error.outcome, code === 'internal' ? 'unknown' : 'not-applied');
    t.false(error.retryable);
    t.is(node.seen.length, 1);
  }
});

test('a failed condition returns the current revision', async (t) => {
  const node = await scripted(t, problem('revision-mismatch', { body: { currentRevision: '42' } }));
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v', { ifRevision: '3' }));
  t.true(error instanceof ConflictError && error.currentRevision === '42');
  t.deepEqual(node.seen[0]!.body, { key: 'k', value: 'v', ifRevision: '3' });
});

test('errors of another protocol leave the outcome of a write unknown', async (t) => {
  for (const [status, type, attempts] of [
    [502, UnavailableError, 2],
    [400, InternalError, 1],
    [200, InternalError, 1],
    [201, InternalError, 1],
    [409, InternalError, 1],
    [413, TooLargeError, 1],
  ] as const) {
    const node = await scripted(t, raw(status, '<h1>proxy</h1>'));
    const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 2 } });
    const error = await errorOf(t, kv.set('k', 'v'));
    t.true(error instanceof type, String(status));
    t.is(error.outcome, 'unknown');
    t.is(node.seen.length, attempts);
  }
});

test('201 is not a successful write', async (t) => {
  const node = await scripted(t, granted('5'));
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v'));
  t.is(error.code, 'bad-response');
  t.is(error.outcome, 'unknown');
});

test('retried after every kind of uncertainty, and successful in the end', async (t) => {
  const node = await scripted(t, broken, problem('timeout'), problem('leadership-lost'), cut, written('12'));
  t.deepEqual(await clientOf(t, node.address).set('k', 'v', { ifRevision: '3' }), { revision: '12' });
  t.is(node.seen.length, 5);
  t.is(new Set(node.seen.map(({ session }) => session)).size, 1);
});

test('the outcome is unknown if that of any attempt was', async (t) => {
  const node = await scripted(t, broken, problem('too-large'));
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v'));
  t.true(error instanceof TooLargeError);
  t.is(error.outcome, 'unknown');
  t.is(node.seen.length, 2);
});

test('a failed condition is the result of the write, whichever attempt had it: not applied', async (t) => {
  const node = await scripted(t, broken, problem('revision-mismatch', { body: { currentRevision: '42' } }));
  const error = await errorOf(t, clientOf(t, node.address).set('k', 'v', { ifRevision: '3' }));
  t.true(error instanceof ConflictError && error.currentRevision === '42');
  t.is(error.outcome, 'not-applied');
  t.notRegex(error.message, /unknown/);
  t.is(node.seen.length, 2);
});

test('attemptsMax: 1 disables retries', async (t) => {
  const node = await scripted(t, problem('no-leader'), written());
  const kv = clientOf(t, node.address, { retry: { attemptsMax: 1 } });
  t.true((await errorOf(t, kv.set('k', 'v'))) instanceof NoLeaderError);
  t.is(node.seen.length, 1);
});

test('a delete is a write: retried as the same one', async (t) => {
  const node = await scripted(t, problem('no-leader'), broken, ok({ status: 'deleted' }));
  t.true(await clientOf(t, node.address).delete('k', { ifRevision: '3' }));
  t.is(node.seen.length, 3);
  t.is(node.seen[0]!.query.get('ifRevision'), '3');
  t.truthy(node.seen[0]!.session);
  t.is(new Set(node.seen.map(({ session }) => session)).size, 1);
});

test('a delete without a confirmed attempt: unknown', async (t) => {
  const node = await scripted(t, broken);
  const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 2 } });
  t.is((await errorOf(t, kv.delete('k'))).outcome, 'unknown');
  t.is(node.seen.length, 2);
});

test('a lease whose revocation was not confirmed: revoked, if the retry finds no lease', async (t) => {
  const node = await scripted(t, broken, problem('lease-not-found'));
  t.is(await clientOf(t, node.address).leases.revoke('7'), 0);
  const [first, second] = sessions(node);
  t.truthy(first);
  t.is(second, first);
});

test('a resignation that is retried because its response was lost', async (t) => {
  const revocations = [broken, problem('lease-not-found')];
  const steps: Readonly<Record<string, Step | undefined>> = {
    'GET /get': problem('key-not-found'),
    'POST /leases': ok({ id: '7', ttlMs: 10_000 }, { status: 201 }),
    'POST /set': written(),
    'GET /watch': hung,
  };
  const node = await scripted(t, (response, seen, socket) => {
    const step = steps[`${seen.method} ${seen.path}`] ?? revocations.shift();
    step?.(response, seen, socket);
  });
  // In real time, a renewal could take one of the answers.
  const { kv } = clientWithStoppedClock(t, node.address);
  const leadership = await kv.election('leader').campaign('me');
  await t.notThrowsAsync(leadership.resign());
  t.is(revocations.length, 0);
});

test('a transaction without sets and deletes is a read', async (t) => {
  const node = await scripted(t, broken, ok({ succeeded: true, revision: '7', results: [] }));
  const kv = clientOf(t, node.address);
  const get = { op: 'get', key: 'k' } as const;
  await kv.transaction({ compares: [{ key: 'k', version: 1 }], then: [get], else: [get] });
  await kv.transaction({ then: [get], else: [{ op: 'delete', key: 'k' }] });
  const [first, again, write] = sessions(node);
  t.deepEqual([first, again], [undefined, undefined]);
  t.truthy(write);
});

test('a long membership change returns what it waits for, however short an attempt may be', async (t) => {
  const slow: Step = (response) => {
    advance(600);
    setImmediate(() => response.writeHead(202).end('{"waitingFor":"n4"}'));
  };
  const node = await scripted(t, slow);
  const { kv, advance } = clientWithStoppedClock(t, node.address, {
    retry: { ...QUICK, attemptTimeoutMs: 100 },
  });
  t.deepEqual(await kv.cluster.removeMember('n4'), { done: false, waitingFor: 'n4' });
  t.is(node.seen.length, 1);
});
