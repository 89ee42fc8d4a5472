/** Calls that share round trips. */

import test from 'ava';
import { AbortedError, ConflictError, TimeoutError, TooLargeError } from 'quorumkv-client';
import { waitFor } from '../support/wait-for.js';
import { longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf, held, SHORT_ATTEMPTS, LONG_TIMEOUTS } from './helpers.js';
import { opError, opsOf, PIPELINED, results, type Op } from './pipelines.js';
import { broken, cut, found, hung, ok, problem, scripted, written, type Step } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

const success = (op: Op) => ({ status: 200, result: { success: true, key: op.key, revision: '9' } });

test('a single call is a plain request', async (t) => {
  const node = await scripted(t, written(), found());
  const kv = clientOf(t, node.address, PIPELINED);
  await kv.set('k', 'v');
  await kv.get('k');
  t.deepEqual(
    node.seen.map(({ path }) => path),
    ['/set', '/get'],
  );
});

test('256 concurrent calls take one round trip, each with its own number and result', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address, PIPELINED);
  const set = await Promise.all(Array.from({ length: 256 }, (_, i) => kv.set(`k${i}`, String(i))));
  const stored = await store.entries();
  t.deepEqual(
    set,
    set.map((_, i) => ({ revision: String(stored.get(`k${i}`)!.revision) })),
  );
  t.is(node.seen.length, 1);
  const numbers = opsOf(node.seen[0]!).map(({ session }) => Number(session!.split('/')[1]));
  t.deepEqual(
    numbers,
    Array.from({ length: 256 }, (_, i) => i),
  );
  const got = await Promise.all(Array.from({ length: 256 }, (_, i) => kv.get(`k${i}`)));
  t.deepEqual(
    got,
    Array.from({ length: 256 }, (_, i) => String(i)),
  );
  t.is(node.seen.length, 2);
});

test('calls made while two requests are pending are sent together in the next one', async (t) => {
  const store = await startProxiedNode(t);
  const first = held(store.step);
  const second = held(store.step);
  const node = await store.serve(first.step, second.step, store.step);
  const kv = clientOf(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  const calls = [kv.set('a', '1')];
  await node.arrived(1);
  calls.push(kv.set('b', '1'));
  await node.arrived(2);
  calls.push(kv.set('c', '1'), kv.set('d', '1'));
  first.release();
  second.release();
  await Promise.all(calls);
  t.deepEqual(
    opsOf(node.seen[2]!).map(({ key }) => key),
    ['c', 'd'],
  );
});

test('calls on one key are applied in order, and none overtakes a pending one', async (t) => {
  const store = await startProxiedNode(t);
  const first = held(store.step);
  const node = await store.serve(first.step, store.step);
  const kv = clientOf(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  const calls: Promise<unknown>[] = [kv.set('k', '1')];
  await node.arrived(1);
  calls.push(kv.set('k', '2'), kv.get('k'), kv.delete('k'), kv.get('k'), kv.set('other', 'x'));
  await node.arrived(2);
  t.is(node.seen[1]!.path, '/set');
  first.release();
  const all = await Promise.all(calls);
  t.deepEqual(all.slice(2, 5), ['2', true, undefined]);
  // A write does not share the request of an earlier read of its key.
  t.deepEqual(
    node.seen.slice(2).map((seen) => opsOf(seen).map(({ op }) => op)),
    [
      ['set', 'get'],
      ['delete', 'get'],
    ],
  );
});

test('a retried write keeps its order on its key, and its number', async (t) => {
  const store = await startProxiedNode(t);
  let refused = false;
  const flaky: Step = (response, seen, socket) => {
    if (refused || seen.path !== '/pipeline') store.step(response, seen, socket);
    else {
      refused = true;
      // The server refuses the operations that follow a refused one on the same key.
      results((op) =>
        op.key === 'k' ? opError('no-leader', 503, { retryable: true, outcome: 'not-applied' }) : success(op),
      )(response, seen, socket);
    }
  };
  const node = await store.serve(flaky);
  const kv = clientOf(t, node.address, PIPELINED);
  const [, , value] = await Promise.all([kv.set('k', '1'), kv.set('k', '2'), kv.get('k'), kv.set('x', '1')]);
  t.is(value, '2');
  t.is((await store.entries()).get('k')!.value.toString(), '2');
  const sent = node.seen.flatMap((seen) =>
    seen.path === '/pipeline' ? opsOf(seen) : [{ ...(seen.body as Op), session: seen.session! }],
  );
  const first = sent.filter(({ key, value: written }) => key === 'k' && written === '1');
  t.is(first.length, 2);
  t.is(new Set(first.map(({ session }) => session!.split('/').slice(0, 2).join())).size, 1);
});

test('one call is refused: the others have their results, also a later one on its key', async (t) => {
  const refusal = opError('too-large', 413, { retryable: false, outcome: 'not-applied' });
  const node = await scripted(
    t,
    results((op) => (op.key === 'big' ? refusal : success(op))),
    found('mine'),
  );
  const kv = clientOf(t, node.address, PIPELINED);
  const big = errorOf(t, kv.set('big', 'v'));
  const [behind, other] = await Promise.all([kv.get('big'), kv.set('k', 'v')]);
  t.true((await big) instanceof TooLargeError);
  t.is((await big).outcome, 'not-applied');
  t.is(behind, 'mine');
  t.deepEqual(other, { revision: '9' });
});

test('a read that did not fit into the response is requested again', async (t) => {
  const tooMuch = opError('too-large', 413, { retryable: false, outcome: 'not-applied' });
  const node = await scripted(
    t,
    results((op) =>
      op.key === 'b' ? tooMuch : { status: 200, result: { key: 'a', value: '1', revision: '1' } },
    ),
    ok({ key: 'b', value: '2', revision: '2' }),
  );
  const kv = clientOf(t, node.address, { autoPipeline: true });
  t.deepEqual(await Promise.all([kv.get('a'), kv.get('b')]), ['1', '2']);
});

test('a failed condition only affects its own call', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, node.address, PIPELINED);
  const { revision } = await kv.set('k', 'v');
  const [conflict, fresh] = await Promise.all([
    errorOf(t, kv.set('k', 'w', { ifAbsent: true })),
    kv.set('l', 'w', { ifAbsent: true }),
  ]);
  t.true(conflict instanceof ConflictError && conflict.currentRevision === revision);
  t.truthy(fresh.revision);
});

longTest('a batch whose connection broke is sent again, and nothing is applied twice', async (t) => {
  const store = await startProxiedNode(t);
  let breaks = 3;
  const node = await store.serve((response, seen, socket) => {
    const isLost = seen.path === '/pipeline' && (breaks -= 1) >= 0;
    (isLost ? store.loseResponse : store.step)(response, seen, socket);
  });
  const kv = clientOf(t, node.address, PIPELINED);
  await Promise.all(Array.from({ length: 50 }, (_, i) => kv.set(`k${i}`, 'v')));
  t.is(await store.writes(), 50);
});

test('aborting one call, or its timeout, does not affect the others of its batch', async (t) => {
  const store = await startProxiedNode(t);
  const batch = held(store.step);
  const node = await store.serve(store.step, batch.step, store.step);
  const { kv, advance } = clientWithStoppedClock(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  await kv.set('session', 'is open');
  const stop = new AbortController();
  const aborted = errorOf(t, kv.set('a', '1', { signal: stop.signal }));
  const late = errorOf(t, kv.set('b', '1', { timeoutMs: 300 }));
  const read = errorOf(t, kv.get('c', { timeoutMs: 300 }));
  const good = kv.set('d', '1');
  await node.arrived(2);
  stop.abort();
  const abortion = await aborted;
  t.true(abortion instanceof AbortedError);
  t.is(abortion.outcome, 'unknown');
  advance(300);
  t.true((await late) instanceof TimeoutError);
  t.is((await late).outcome, 'unknown');
  t.is((await read).outcome, 'not-applied');
  batch.release();
  t.truthy((await good).revision);
  t.is(node.seen.length, 2);
});

test('each call of a batch has its own timeout, and the others are answered', async (t) => {
  const store = await startProxiedNode(t);
  const batch = held(store.step);
  const node = await store.serve(store.step, batch.step, store.step);
  const kv = clientOf(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  await kv.set('session', 'is open');
  const startedMs = performance.now();
  const stop = new AbortController();
  const calls = Array.from({ length: 90 }, (_, i) => {
    // Neither rising nor falling.
    const timeoutMs = 20 + ((i * 37) % 90);
    const options = [{ timeoutMs }, { signal: stop.signal }, {}][i % 3];
    const call = kv.set(`k${i}`, 'v', options).then(
      () => 'answered',
      (error: unknown) => {
        if (!(error instanceof TimeoutError))
          return error instanceof AbortedError ? 'aborted' : String(error);
        return performance.now() >= startedMs + timeoutMs ? 'timed out' : `early: ${timeoutMs} ms`;
      },
    );
    return { call, expected: ['timed out', 'aborted', 'answered'][i % 3] };
  });
  await node.arrived(2);
  stop.abort();
  await Promise.all(calls.filter((_, i) => i % 3 < 2).map(({ call }) => call));
  batch.release();
  t.deepEqual(
    await Promise.all(calls.map(({ call }) => call)),
    calls.map(({ expected }) => expected),
  );
});

test('a call aborted before it is sent was not applied, and is not sent', async (t) => {
  const first = held(written());
  const second = held(written());
  const node = await scripted(t, first.step, second.step, written());
  const kv = clientOf(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  const calls = [kv.set('a', '1')];
  await node.arrived(1);
  calls.push(kv.set('b', '1'));
  await node.arrived(2);
  const stop = new AbortController();
  const aborted = errorOf(t, kv.set('c', '1', { signal: stop.signal }));
  await Promise.resolve();
  stop.abort();
  t.is((await aborted).outcome, 'not-applied');
  first.release();
  second.release();
  await Promise.all(calls);
  await kv.set('d', '1');
  t.is(node.seen.length, 3);
});

longTest('close() ends the calls of a batch: unknown', async (t) => {
  const node = await scripted(t, hung);
  const kv = clientOf(t, node.address, PIPELINED);
  const errors = [kv.set('a', '1'), kv.get('b')].map((call) => errorOf(t, call));
  await node.arrived(1);
  await kv.close();
  const [write, read] = await Promise.all(errors);
  t.is(write!.code, 'closed');
  t.is(write!.outcome, 'unknown');
  t.is(read!.outcome, 'not-applied');
});

longTest('closing a namespace ends its own calls of a batch, and no others', async (t) => {
  const store = await startProxiedNode(t);
  const batch = held(store.step);
  const node = await store.serve(store.step, batch.step);
  const kv = clientOf(t, node.address, { ...PIPELINED, ...LONG_TIMEOUTS });
  await kv.set('session', 'is open');
  const inside = kv.namespace('in/');
  const closed = errorOf(t, inside.namespace('deeper/').set('a', '1'));
  const read = errorOf(t, inside.get('b'));
  const other = kv.set('c', '1');
  await node.arrived(2);
  await inside.close();
  t.deepEqual([(await closed).code, (await closed).outcome], ['closed', 'unknown']);
  t.deepEqual([(await read).code, (await read).outcome], ['closed', 'not-applied']);
  batch.release();
  t.truthy((await other).revision);
});

test('a call waits for the previous one on its key during its backoff; others do not', async (t) => {
  const store = await startProxiedNode(t);
  let refusals = 1;
  const node = await store.serve((response, seen, socket) => {
    const isRefused = (seen.body as Op | undefined)?.value === '1' && (refusals -= 1) >= 0;
    const step = isRefused ? problem('overloaded', { retryAfter: 1 }) : store.step;
    step(response, seen, socket);
  });
  const { kv, delaysMs, advance } = clientWithStoppedClock(t, node.address, PIPELINED);
  const first = kv.set('k', '1');
  await node.arrived(1);
  const behind = kv.set('k', '2');
  await waitFor('the backoff has begun', () => delaysMs.some((ms) => ms >= 1_000 && ms < 2_000));
  await kv.set('other', 'x');
  t.is((await store.entries()).has('k'), false);
  advance(2_000);
  await Promise.all([first, behind]);
  t.is((await store.entries()).get('k')!.value.toString(), '2');
});

test('a batch on a hanging node is sent to another one', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve(hung);
  const other = await store.serve();
  const { kv, advance } = clientWithStoppedClock(t, [node.address, other.address], {
    ...PIPELINED,
    retry: SHORT_ATTEMPTS,
  });
  const writes = Promise.all([kv.set('a', '1'), kv.set('b', '1')]);
  await node.arrived(1);
  advance(2_500);
  await writes;
  t.is(await store.writes(), 2);
  t.is(node.seen.length, 1);
});

longTest(
  'a batch whose calls time out before the attempt does: the next one avoids the hanging node',
  async (t) => {
    const store = await startProxiedNode(t);
    const other = await store.serve();
    const node = await store.serve(written(), hung);
    const kv = clientOf(t, [node.address, other.address], PIPELINED);
    await kv.set('session', 'is open');
    const late = ['a', 'b'].map((key) => errorOf(t, kv.set(key, '1', { timeoutMs: 300 })));
    for (const error of await Promise.all(late)) t.true(error instanceof TimeoutError);
    await Promise.all([kv.set('a', '2'), kv.set('b', '2')]);
    t.is(node.seen.length, 2);
    t.is(await store.writes(), 2);
  },
);

longTest('large values are not sent in one batch beyond its limit', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address, PIPELINED);
  const value = 'x'.repeat(100_000);
  await Promise.all(Array.from({ length: 10 }, (_, i) => kv.set(`k${i}`, value)));
  t.is(await store.writes(), 10);
  t.true(node.seen.every((seen) => seen.path === '/set' || opsOf(seen).length <= 2));
});

longTest(
  'reads of one pipeline have the same consistency, and stale ones are spread over the nodes',
  async (t) => {
    const store = await startProxiedNode(t);
    const nodes = await Promise.all([store.serve(), store.serve()]);
    const kv = clientOf(
      t,
      nodes.map(({ address }) => address),
      PIPELINED,
    );
    const lease = { consistency: 'lease' } as const;
    await kv.set('session', 'is open');
    await Promise.all([kv.get('a'), kv.get('b'), kv.get('c', lease), kv.get('d', lease), kv.set('e', '1')]);
    const seen = nodes.flatMap((node) => node.seen);
    t.deepEqual(
      seen
        .slice(1)
        .map(({ query }) => query.get('consistency'))
        .toSorted(),
      ['lease', null],
    );
    const stale = { consistency: 'stale' } as const;
    for (let i = 0; i < 4; i += 1) await Promise.all([kv.get('a', stale), kv.get('b', stale)]);
    for (const node of nodes) {
      t.is(node.seen.filter(({ query }) => query.get('consistency') === 'stale').length, 2);
    }
  },
);

test('getMany takes one round trip, regardless of autoPipeline', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  await kv.set('a', '1');
  await kv.set('b', '2');
  t.deepEqual(await kv.getMany(['b', 'missing', 'a', 'b']), ['2', undefined, '1', '2']);
  t.is(node.seen.length, 3);
  t.deepEqual(await kv.getMany([]), []);
  node.script(problem('internal'));
  t.is((await errorOf(t, kv.getMany(['a', 'b']))).code, 'internal');
});

test('getMany reports an invalid key, and leaves no other failure unhandled', async (t) => {
  const node = await scripted(t, problem('internal'));
  const kv = clientOf(t, node.address);
  t.is((await errorOf(t, kv.getMany(['a', '']))).code, 'invalid-argument');
  t.is((await errorOf(t, kv.get('b'))).code, 'internal');
  // Node.js reports unhandled rejections after the microtasks.
  await new Promise(setImmediate);
});

longTest('a response that is not a pipeline response leaves its writes unknown', async (t) => {
  for (const step of [ok({}), ok({ results: [] }), ok({ results: [{ status: 200 }, 'x'] })]) {
    const node = await scripted(t, step);
    const kv = clientOf(t, node.address, PIPELINED);
    const errors = await Promise.all([errorOf(t, kv.set('a', '1')), errorOf(t, kv.get('b'))]);
    t.deepEqual(
      errors.map(({ code, outcome }) => [code, outcome]),
      [
        ['bad-response', 'unknown'],
        ['bad-response', 'not-applied'],
      ],
    );
  }
  for (const step of [broken, cut]) {
    const node = await scripted(t, step);
    const kv = clientOf(t, node.address, { ...PIPELINED, retry: { ...LONG_TIMEOUTS.retry, attemptsMax: 1 } });
    const errors = await Promise.all([errorOf(t, kv.set('a', '1')), errorOf(t, kv.get('b'))]);
    t.deepEqual(
      errors.map(({ code, outcome }) => [code, outcome]),
      [
        ['unavailable', 'unknown'],
        ['unavailable', 'not-applied'],
      ],
    );
  }
});

test('an error for the whole batch applies to each of its calls', async (t) => {
  const node = await scripted(t, problem('disk-full'));
  const kv = clientOf(t, node.address, PIPELINED);
  for (const failure of await Promise.all([errorOf(t, kv.set('a', '1')), errorOf(t, kv.set('b', '1'))])) {
    t.is(failure.code, 'disk-full');
    t.is(failure.outcome, 'not-applied');
  }
});
