/** A call that is refused because of others in its batch does not use up an attempt. */

import test, { type ExecutionContext } from 'ava';
import { TooLargeError } from 'quorumkv-client';
import { longTest } from '../support/size.js';
import { clientOf, errorOf, QUICK } from './helpers.js';
import { opError, opsOf, PIPELINED, results, type Op } from './pipelines.js';
import { startProxiedNode } from './proxied-node.js';
import { ok, problem, raw, refusing, scripted, written, type Seen, type Step } from './scripted-server.js';

/** Nothing is tried twice. */
const ONCE = { retry: { ...QUICK, attemptsMax: 1 } };

const tooLarge = opError('too-large', 413, { retryable: false, outcome: 'not-applied' });

test('a write after a permanently refused one gets its own result, without a retry', async (t) => {
  const isLarge = (op: Op) => op.value?.startsWith('large') === true;
  const node = await scripted(t, (response, seen, socket) => {
    let isRefused = false;
    // Like a node, refuses the operations that follow a refused one on the same key.
    const answer = (op: Op) => {
      isRefused ||= isLarge(op);
      return isRefused ? tooLarge : { status: 200, result: { revision: '9' } };
    };
    const alone = isLarge(seen.body as Op) ? problem('too-large') : written('9');
    (seen.path === '/pipeline' ? results(answer) : alone)(response, seen, socket);
  });
  // The other endpoint is down: the temporarily refused call must not be sent there.
  const kv = clientOf(t, [node.address, await refusing()], { ...PIPELINED, ...ONCE });
  const refused = ['large', 'larger'].map((value) => errorOf(t, kv.set('k', value)));
  const fine = kv.set('k', 'ok');
  for (const error of await Promise.all(refused)) t.true(error instanceof TooLargeError);
  t.deepEqual(await fine, { revision: '9' });
});

test('values that do not fit into one response are requested again, without a retry', async (t) => {
  const found = (key: string) => ({ key, value: key, revision: '1' });
  // The first value always fits; the others do not.
  const first: Step = (response, seen, socket) => {
    const fitting = opsOf(seen)[0]?.key;
    const answer = ({ key }: Op) => (key === fitting ? { status: 200, result: found(key) } : tooLarge);
    results(answer)(response, seen, socket);
  };
  const node = await scripted(t, (response, seen, socket) =>
    (seen.path === '/pipeline' ? first : ok(found(seen.query.get('key') ?? '')))(response, seen, socket),
  );
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  const kv = clientOf(t, node.address, { ...PIPELINED, ...ONCE });
  t.deepEqual(await Promise.all(keys.map((key) => kv.get(key))), keys);
});

test('a batch error about the cluster counts as an attempt of every call', async (t) => {
  const leaderless = opError('no-leader', 503, { retryable: true, outcome: 'not-applied' });
  const node = await scripted(
    t,
    results(() => leaderless),
    written(),
  );
  const kv = clientOf(t, node.address, { ...PIPELINED, ...ONCE });
  const errors = await Promise.all(['1', '2'].map((value) => errorOf(t, kv.set('k', value))));
  t.deepEqual(
    errors.map(({ code }) => code),
    ['no-leader', 'no-leader'],
  );
  t.is(node.seen.length, 1);
});

/** A node behind a proxy that accepts bodies of up to 100 kB. */
async function startBehindBodyLimit(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const isTooLarge = ({ bytes }: Seen): boolean => bytes.length > 100_000;
  const refuse: Step = (response, seen, socket) => {
    response.removeHeader('kv-cluster');
    raw(413, 'Request Entity Too Large')(response, seen, socket);
  };
  const proxy = await node.serve((response, seen, socket) =>
    (isTooLarge(seen) ? refuse : node.step)(response, seen, socket),
  );
  const kv = clientOf(t, proxy.address, { ...PIPELINED, ...ONCE });
  return { node, kv, countRefusals: () => proxy.seen.filter(isTooLarge).length };
}

const padded = (n: number): string => String(n).padEnd(2000);
const NUMBERS = Array.from({ length: 100 }, (_, n) => n);

longTest('a batch that a proxy finds too large is split, in order and without a double write', async (t) => {
  const { node, kv, countRefusals } = await startBehindBodyLimit(t);
  const writeAll = () => Promise.all(NUMBERS.map((n) => kv.set(`k${n % 4}`, padded(n))));
  const revisions = (await writeAll()).map(({ revision }) => Number(revision));
  t.true(revisions.every((revision, n) => revision >= (revisions[n - 4] ?? 0)));
  t.deepEqual(await kv.getMany(['k0', 'k1', 'k2', 'k3']), [96, 97, 98, 99].map(padded));
  t.is(await node.writes(), NUMBERS.length);
  const refusals = countRefusals();
  await writeAll();
  t.is(countRefusals(), refusals, 'later batches are small enough');
});

test('only the write that is too large for a proxy by itself fails', async (t) => {
  const { kv } = await startBehindBodyLimit(t);
  const before = kv.set('k', 'before');
  const large = errorOf(t, kv.set('k', 'v'.repeat(150_000)));
  await Promise.all([before, kv.set('k', 'after')]);
  t.true((await large) instanceof TooLargeError);
  t.is(await kv.get('k'), 'after');
});

longTest('jobs that are too large for a proxy together are enqueued once, in order', async (t) => {
  for (const hasOtherCalls of [false, true]) {
    const { kv } = await startBehindBodyLimit(t);
    const queue = kv.queue('mail');
    await Promise.all([hasOtherCalls && kv.set('k', 'v'), ...NUMBERS.map((n) => queue.enqueue(padded(n)))]);
    const values: unknown[] = [];
    for await (const job of queue.jobs('waiting')) values.push(job.value);
    t.deepEqual(values, NUMBERS.map(padded));
  }
});

longTest('jobs whose results are too large for a proxy together are completed', async (t) => {
  const { kv, countRefusals } = await startBehindBodyLimit(t);
  const queue = kv.queue('mail');
  const options = { keepResultMs: 60_000, maxAttempts: 1 };
  await Promise.all(NUMBERS.map((n) => queue.enqueue(String(n), { id: `j${n}`, ...options })));
  const worker = queue.work((job) => padded(Number(job.value)), { concurrency: NUMBERS.length });
  const results = await Promise.all(NUMBERS.map((n) => queue.result(`j${n}`)));
  await worker.close();
  t.deepEqual(results, NUMBERS.map(padded));
  t.true(countRefusals() > 0);
});
