/** A consumer that saves the cursor of each event, and restarts after every one. */

import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { formatEntryPosition, parsePosition } from '../../client/operations/watches/watch-source.js';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { scripted, type Step } from './scripted-server.js';

async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  return { store, kv: clientOf(t, (await store.serve()).address).namespace('n/') };
}

async function takeFirst<T>(events: AsyncIterable<T>): Promise<T> {
  for await (const event of events) return event;
  throw new Error('there is no event');
}

test('after resumes a watch exactly, among its initial entries and within a revision', async (t) => {
  const { kv } = await setUp(t);
  await kv.atomic().set('a', '1').set('b.1\n', '1').set('c', '1').commit();
  const seen: string[] = [];
  let after: string | undefined;
  while (seen.length < 7) {
    const event = await takeFirst(kv.watch({ prefix: '' }, { initial: true, after }));
    after = event.cursor;
    seen.push(`${event.key} ${event.type === 'put' ? event.value : 'deleted'}`);
    if (seen.length > 1) continue;
    await kv.atomic().set('a', '2').set('b', '2').delete('c').commit();
    await kv.set('d', '3');
  }
  t.deepEqual(seen, ['a 1', 'b.1\n 1', 'c 1', 'a 2', 'b 2', 'c deleted', 'd 3']);
});

test("after resumes a key's watch without initial, and fails if the rest is compacted", async (t) => {
  const { store, kv } = await setUp(t);
  await kv.atomic().set('a', '1').set('ab', '1').commit();
  const { cursor: after } = await takeFirst(kv.watch({ key: 'a' }, { initial: true }));
  await kv.set('a', '2');
  t.like(await takeFirst(kv.watch({ key: 'a' }, { after })), { value: '2' });
  await kv.set('a', '3');
  await kv.set('a', '4');
  await store.compact();
  t.is((await errorOf(t, kv.watch({ key: 'a' }, { after }).next())).code, 'revision-compacted');
});

test('after resumes a subscription exactly, among the messages of one transaction', async (t) => {
  const { kv } = await setUp(t);
  const subscription = await kv.subscribe('news');
  await kv.atomic().publish('news', '1').publish('news', '2').commit();
  await kv.publish('news', '3');
  let message = await takeFirst(subscription);
  for (const value of ['2', '3']) {
    message = await takeFirst(await kv.subscribe('news', { after: message.cursor }));
    t.is(message.value, value);
  }
});

test('after rejects a revision', async (t) => {
  const { kv } = await setUp(t);
  const refusal = { message: /after must be the cursor of an event/ };
  t.throws(() => kv.watch({ key: 'a' }, { after: '17' }), refusal);
  await t.throwsAsync(kv.subscribe('news', { after: '17' }), refusal);
});

test('after accepts a cursor that names no cluster, as those of 0.16.0', async (t) => {
  const { kv } = await setUp(t);
  await kv.atomic().set('a:1.1', '1').set('b', '1').commit();
  const { revision } = (await kv.getEntry('b'))!;
  for (const after of [`${revision}.1`, `${Number(revision) + 1}.0.a:1.1`]) {
    const { key, cursor } = await takeFirst(kv.watch({ prefix: '' }, { after }));
    t.is(key, 'b');
    // 0.16.0 rejects whatever doesn't begin like this.
    t.notRegex(cursor, /^\d+\.\d/);
  }
});

/** Each key that looks encoded has a neighbour that a wrong decoding would lead to. */
const ODD_KEYS = ['100%', '100%25', '50%zz', 'a\nb', 'a b ', 'a%0Ab', 'a.b:1.0', 'Ü', 'Ü%C3%9C', 'ÜÜ', '😀'];

test('the cursor of an initial entry is printable ASCII, and resumes after its key', async (t) => {
  const { kv } = await setUp(t);
  await Promise.all(ODD_KEYS.map((key) => kv.set(key, '1')));
  let after: string | undefined;
  for (const key of ODD_KEYS) {
    const event = await takeFirst(kv.watch({ prefix: '' }, { initial: true, after }));
    t.is(event.key, key);
    after = event.cursor;
    t.regex(after, /^[!-~]+$/);
  }
});

/** How the SDK of 0.18.0 finds the key in a cursor. It rejects whatever doesn't match. */
const PREVIOUS_CURSOR = /^(?:[^.:]+:)?[1-9]\d{0,18}\.\d{1,9}(?:\.(.*))?$/su;

test('any key survives in a cursor, and the previous SDK reads the same key or rejects it', (t) => {
  const keys = fc.oneof(fc.string(), fc.string({ unit: 'binary' }));
  const property = fc.property(keys, fc.constantFrom('', 'cluster:'), (key, cluster) => {
    const after = cluster + formatEntryPosition(7n, key);
    t.regex(after, /^[!-~]+$/);
    t.is(parsePosition({ after })?.lastKey, key);
    const read = PREVIOUS_CURSOR.exec(after);
    t.is(read === null ? 'rejected' : read[1], /[^!-~]/.test(key) ? 'rejected' : key);
  });
  fc.assert(property, { examples: [['\uFEFFa', '']] });
  for (const after of ['7.0~', '7.0~ww', '7.0~Ü'])
    t.throws(() => parsePosition({ after }), { message: /must be the cursor of an event/ });
});

test('a saved cursor with a raw key resumes after that key', async (t) => {
  const { kv } = await setUp(t);
  await Promise.all(ODD_KEYS.map((key) => kv.set(key, '1')));
  const { cursor } = await takeFirst(kv.watch({ prefix: '' }, { initial: true }));
  const [position] = /^[^:]+:\d+\.0/.exec(cursor)!;
  for (const [at, key] of ODD_KEYS.slice(0, -1).entries())
    t.is((await takeFirst(kv.watch({ prefix: '' }, { after: `${position}.${key}` }))).key, ODD_KEYS[at + 1]!);
});

test('progress never leads back to a change, if a node stops within its revision', async (t) => {
  const put = (n: number) =>
    `event: put\nid: 8.${n}\ndata: ${JSON.stringify({ key: `k${n}`, value: '', of: 9 })}\n\n`;
  const stream =
    (text: string): Step =>
    (response) =>
      void response.writeHead(200, { 'content-type': 'text/event-stream' }).end(text);
  // The changes 2 to 5 are those of other keys.
  const cutOff = 'event: cut-off\nid: 8.5\ndata: {"code":"shutting-down","resumeAt":"8.5"}\n\n';
  for (const [after, first, expected] of [
    ['7.0', put(1), 'progress 6, put 8, put 8, progress 8'],
    ['8.1', '', 'put 8, progress 8'],
  ] as const) {
    const node = await scripted(t, stream(first + cutOff), stream(put(9)));
    const seen: string[] = [];
    for await (const event of clientOf(t, node.address).watch({ prefix: 'k' }, { after, progress: true })) {
      seen.push(`${event.type} ${event.revision}`);
      if (seen.at(-1) === 'progress 8') break;
    }
    t.is(seen.join(', '), expected);
  }
});
