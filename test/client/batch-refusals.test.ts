/** A call that is refused because of others in its batch does not use up an attempt. */

import test from 'ava';
import { TooLargeError } from 'quorumkv-client';
import { clientOf, errorOf, QUICK } from './helpers.js';
import { opError, opsOf, PIPELINED, results, type Op } from './pipelines.js';
import { ok, problem, refusing, scripted, written, type Step } from './scripted-server.js';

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
  t.deepEqual(await clientOf(t, node.address, ONCE).getMany(keys), keys);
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
