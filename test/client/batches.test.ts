/** The requests that batches send. */

import test from 'ava';
import { codecs, ConflictError, KVClient } from 'quorumkv-client';
import { longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { CLIENT_DEFAULTS, clientOf, errorOf, held } from './helpers.js';
import { opError, opsOf, PIPELINED, results, type Op } from './pipelines.js';
import { broken, granted } from './scripted-server.js';

longTest('values of every codec are sent in a batch, as they were at the call', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const options = { endpoints: node.address, ...CLIENT_DEFAULTS, ...PIPELINED };
  const [bytes, json] = [
    new KVClient({ ...options, codec: codecs.bytes }),
    new KVClient({ ...options, codec: codecs.json() }),
  ];
  t.teardown(() => Promise.all([bytes.close(), json.close()]));
  const value = Buffer.from([0xff, 0, 0xfe]);
  const calls = [bytes.set('a', value), bytes.set('b', new Uint8Array(0))];
  value.fill(7);
  await Promise.all([...calls, json.set('c', { é: '\ud83d\ude00' }), json.set('d', '\ufffd')]);
  t.deepEqual(await bytes.getMany(['a', 'b', 'none']), [
    new Uint8Array([0xff, 0, 0xfe]),
    new Uint8Array(0),
    undefined,
  ]);
  t.deepEqual(await json.getMany(['c', 'd']), [{ é: '\ud83d\ude00' }, '\ufffd']);
  // As text, one of these would be invalid.
  const kv = clientOf(t, node.address, PIPELINED);
  const [raw, text] = await Promise.all([errorOf(t, kv.get('a')), kv.get('d')]);
  t.is(raw.code, 'bad-response');
  t.is(text, '"\ufffd"');
});

test("text that UTF-8 can't represent is refused by the server", async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const codec = { encode: (value: string) => value, decode: String };
  const kv = new KVClient({ endpoints: node.address, ...CLIENT_DEFAULTS, ...PIPELINED, codec });
  t.teardown(() => kv.close());
  const [error] = await Promise.all([errorOf(t, kv.set('a', '\ud800')), kv.set('b', 'fine')]);
  t.is(error.code, 'bad-request');
  t.deepEqual(
    opsOf(node.seen[0]!).map(({ value }) => value),
    ['\ud800', 'fine'],
  );
});

test('an uncertain write keeps its session, and is sent separately from those of the next one', async (t) => {
  const store = await startProxiedNode(t);
  const first = held(
    results(({ key }) =>
      key === 'a'
        ? opError('leadership-lost', 504, { retryable: true, outcome: 'unknown' })
        : opError('session-expired', 409, { retryable: false, outcome: 'unknown' }),
    ),
  );
  const others = held(store.step);
  const node = await store.serve(first.step, others.step, others.step, store.step);
  const [old, next] = [await store.service.openSession(), await store.service.openSession()];
  node.scriptSessions(granted(String(old)), granted(String(next)));
  const kv = clientOf(t, node.address, PIPELINED);
  const calls = [kv.set('a', '1'), kv.set('b', '1')];
  await node.arrived(1);
  calls.push(kv.set('c', '1'));
  await node.arrived(2);
  calls.push(kv.set('d', '1'));
  first.release();
  // Both request slots are blocked now, so that the first two calls are ready at the same time.
  await Promise.all([node.arrived(3), node.arrived(2, 'openings')]);
  await kv.get('x', { consistency: 'stale' });
  others.release();
  await Promise.all(calls);
  const sent = node.seen
    .filter(({ path }) => path !== '/get')
    .map((seen) => {
      const { path, body, session } = seen;
      const ops = path === '/pipeline' ? opsOf(seen) : [{ ...(body as Op), session: session! }];
      return ops.map((op) => `${op.key} ${op.session!.split('/')[0]}`);
    });
  t.deepEqual(
    sent.flat().filter((one) => /^[ab]/.test(one)),
    [`a ${old}`, `b ${old}`, `a ${old}`, `b ${next}`],
  );
  for (const ops of sent) t.is(new Set(ops.map((one) => one.split(' ')[1])).size, 1);
});

test('of many calls that set an absent key, one succeeds, and the others are answered at once', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, node.address, PIPELINED);
  await kv.set('session', 'is open');
  const calls = Array.from({ length: 20 }, (_, i) => kv.set('k', String(i), { ifAbsent: true }));
  const [first, ...others] = await Promise.allSettled(calls);
  t.is(first!.status, 'fulfilled');
  for (const other of others) t.true(other.status === 'rejected' && other.reason instanceof ConflictError);
  t.is(node.seen.length, 2);
});

test('calls that failed together are retried together if there is only one node', async (t) => {
  const store = await startProxiedNode(t);
  const rest = held(store.step);
  const node = await store.serve(store.step, broken, rest.step, rest.step, store.step);
  const kv = clientOf(t, node.address, PIPELINED);
  await kv.set('session', 'is open');
  const calls = Array.from({ length: 50 }, (_, i) => kv.set(`k${i}`, 'v'));
  // Both request slots are blocked while the others become ready.
  await node.arrived(4);
  await kv.get('x', { consistency: 'stale' });
  rest.release();
  await Promise.all(calls);
  t.true(node.seen.length < 15, String(node.seen.length));
});
