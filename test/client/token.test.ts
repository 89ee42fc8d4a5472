/** `auth.token` as a function, which may hang or throw. */

import test from 'ava';
import { TimeoutError } from 'quorumkv-client';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf, SHORT_ATTEMPTS } from './helpers.js';
import { PIPELINED } from './pipelines.js';

const never = () => new Promise<string>(() => undefined);

test('a missing token uses up the time of the calls that wait for it, and delays no others', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  let hangs = true;
  const kv = clientOf(t, node.address, { ...PIPELINED, auth: { token: () => (hangs ? never() : 'abc') } });
  const alone = errorOf(t, kv.get('a', { timeoutMs: 100 }));
  // It has been dispatched, so the next two get a separate request.
  await new Promise(setImmediate);
  const together = ['b', 'c'].map((key) => errorOf(t, kv.get(key, { timeoutMs: 100 })));
  for (const error of await Promise.all([alone, ...together])) t.true(error instanceof TimeoutError);
  t.regex((await alone).message, /auth\.token/);
  t.is(node.seen.length, 0);
  hangs = false;
  t.is(await kv.get('d'), undefined);
});

test('writes that time out while waiting for a token were not applied, and are not sent', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  let give: (token: string) => void = () => undefined;
  let hangs = false;
  const token = () => (hangs ? new Promise<string>((resolve) => (give = resolve)) : 'abc');
  const kv = clientOf(t, node.address, { ...PIPELINED, auth: { token } });
  await kv.set('a', '0');
  hangs = true;
  const late = ['b', 'c'].map((key) => errorOf(t, kv.set(key, '1', { timeoutMs: 100 })));
  const untimed = kv.set('d', '1');
  for (const error of await Promise.all(late)) {
    t.true(error instanceof TimeoutError);
    t.is(error.outcome, 'not-applied');
  }
  hangs = false;
  give('abc');
  await untimed;
  t.deepEqual(await kv.getMany(['a', 'b', 'c', 'd']), ['0', undefined, undefined, '1']);
});

test('a watch retries to get a token', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  let asked = 0;
  const token = () => ((asked += 1) === 1 ? never() : 'abc');
  const kv = clientOf(t, node.address, {
    retry: { ...SHORT_ATTEMPTS, attemptTimeoutMs: 200 },
    auth: { token },
  });
  const writer = clientOf(t, node.address);
  await writer.set('k', 'v');
  for await (const event of kv.watch({ key: 'k' }, { fromRevision: '1' })) {
    t.is(event.key, 'k');
    break;
  }
  // On a busy machine, later attempts may run out of time as well.
  t.true(asked >= 2, String(asked));
});

test('a token may come from a file, with its line end', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  for (const token of ['abc\n', '\ufeffabc\r\n', () => 'abc\n']) {
    await clientOf(t, node.address, { auth: { token } }).get('k');
    t.is(node.seen.at(-1)!.headers.authorization, 'Bearer abc');
  }
  for (const [token, message] of [
    [undefined, /^auth\.token is not set/],
    ['\n', /^auth\.token is empty/],
    [7, /^auth\.token must be a string/],
    ['abc\ndef', /^auth\.token may only/],
  ] as const)
    t.throws(() => clientOf(t, node.address, { auth: { token: token as string } }), { message });
});
