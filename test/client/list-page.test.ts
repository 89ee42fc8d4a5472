import test, { type ExecutionContext } from 'ava';
import { codecs, type KVEntry, type ListPage } from 'quorumkv-client';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

async function setUp(t: ExecutionContext) {
  const { address } = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, address, { autoPipeline: true }).namespace('n/', { codec: codecs.json<number>() });
  await kv.atomic().set('a', 1).set('b', 2).set('c', 3).commit();
  return { kv, address };
}

test('listPage continues at the revision of its cursor, or with latest at the current one', async (t) => {
  const { kv } = await setUp(t);
  const { entries, cursor } = await kv.listPage({ pageSize: 2, cursor: null });
  const values: number[] = entries.map(({ value }) => value);
  t.deepEqual(values, [1, 2]);
  // The page has to wait for the writes that were called before it.
  const [, , current] = await Promise.all([
    kv.delete('c'),
    kv.set('d', 4),
    kv.listPage({ cursor, latest: true }),
  ]);
  t.like(current, { entries: [{ key: 'd' }], cursor: null });
  t.like(await kv.listPage({ cursor }), { entries: [{ key: 'c' }], cursor: null });
  t.like(await errorOf(t, kv.listPage({ latest: true, revision: '1' })), { field: 'latest' });
});

test('listPage takes its cursor with the same options, even with an offset', async (t) => {
  const { kv } = await setUp(t);
  const options = { pageSize: 1, offset: 1 };
  const { entries, cursor } = await kv.listPage(options);
  t.like(entries, [{ key: 'b' }]);
  t.like(await kv.listPage({ ...options, cursor }), { entries: [{ key: 'c' }] });
});

test('listPage has typed options and results', async (t) => {
  const { kv } = await setUp(t);
  t.deepEqual((await kv.listPage({ prefix: 'none' })).entries, []);
  // @ts-expect-error the entries have no values
  t.is((await kv.listPage({ keysOnly: true })).entries[0]?.value, undefined);
  // @ts-expect-error the values are numbers
  const page: ListPage = await kv.listPage();
  t.is(page.entries.length, 3);
  // @ts-expect-error there is no such option
  await t.throwsAsync(kv.listPage({ prefix: 'a', size: 2 }), { message: /no option size/ });
});

test('a loop passes each cursor back, if it declares the type of the page', async (t) => {
  const { kv } = await setUp(t);
  const pages = [];
  let cursor: string | null = null;
  do {
    const page: ListPage<KVEntry<number>> = await kv.listPage({ pageSize: 2, cursor });
    pages.push(page.entries.map(({ value }) => value));
    cursor = page.cursor;
  } while (cursor !== null);
  t.deepEqual(pages, [[1, 2], [3]]);
});

test('a cursor alone continues within the range of its listing', async (t) => {
  const { kv } = await setUp(t);
  await kv.atomic().set('ann/1', 1).set('ann/2', 2).set('bob/secret', 3).commit();
  const { cursor } = await kv.listPage({ prefix: 'ann/', pageSize: 1 });
  const { entries } = await kv.listPage({ cursor });
  t.deepEqual(
    entries.map(({ key }) => key),
    ['ann/2'],
  );
  t.like(await errorOf(t, kv.namespace('bob/').listPage({ cursor })), { field: 'cursor' });
});
