import test from 'ava';
import type { ListResponse } from '../../../api/types.js';
import { longTest, tableTest } from '../../support/size.js';
import { assertProblem, startNode } from './harness.js';

const KEYS = ['a', 'a/1', 'a/2', 'b', 'é', '😀'];

async function startFilled(t: Parameters<typeof startNode>[0]): ReturnType<typeof startNode> {
  const node = await startNode(t);
  for (const [at, key] of KEYS.entries()) await node.service.put(key, `v${at}`);
  return node;
}

async function list(url: string): Promise<ListResponse> {
  const response = await fetch(url);
  if (response.status !== 200) throw new Error(await response.text());
  return (await response.json()) as ListResponse;
}

const keysOf = ({ entries }: ListResponse): string[] => entries.map(({ key }) => key);

test('lists everything, a prefix, a range, either way, with and without values', async (t) => {
  const { url, service } = await startFilled(t);
  const all = await list(`${url}/kv`);
  t.deepEqual(keysOf(all), KEYS);
  t.deepEqual(all.entries[0], { key: 'a', value: 'v0', revision: '4' });
  t.is(all.cursor, null);
  t.is(all.revision, '9');
  t.is(service.callsOf('list')[0]?.[0].limit, 1000);
  // The most that a leader can serialize without losing its leadership.
  t.is(service.callsOf('list')[0]?.[0].bytesMax, 1024 * 1024);
  t.deepEqual(keysOf(await list(`${url}/kv?prefix=a%2F`)), ['a/1', 'a/2']);
  t.deepEqual(keysOf(await list(`${url}/kv?start=a/1&end=b`)), ['a/1', 'a/2']);
  t.deepEqual(keysOf(await list(`${url}/kv?reverse=true&prefix=a`)), ['a/2', 'a/1', 'a']);
  t.deepEqual((await list(`${url}/kv?keysOnly&prefix=b`)).entries, [{ key: 'b', revision: '7' }]);
  t.deepEqual(keysOf(await list(`${url}/kv?prefix=&start=&end=&cursor=&reverse=false`)), KEYS);
});

test('previews end at a whole character, and come with the size of the value', async (t) => {
  const { url, service } = await startNode(t);
  const values = {
    binary: Buffer.from([0x61, 0x62, 0x63, 0xff]),
    empty: Buffer.alloc(0),
    text: Buffer.from('aéé'),
  };
  for (const [key, value] of Object.entries(values)) await service.put(key, value);
  t.deepEqual((await list(`${url}/kv?previewBytes=2`)).entries as unknown, [
    { key: 'binary', revision: '4', valueBytes: 4, previewBase64: 'YWI=' },
    { key: 'empty', revision: '5', valueBytes: 0, preview: '' },
    { key: 'text', revision: '6', valueBytes: 5, preview: 'a' },
  ]);
});

for (const reverse of [false, true]) {
  test(`pages ${reverse ? 'backwards' : 'forwards'} by the cursor to the end`, async (t) => {
    const { url } = await startFilled(t);
    const seen: string[] = [];
    let cursor: string | null = '';
    for (let pages = 0; cursor !== null && pages < 10; pages++) {
      const page = await list(`${url}/kv?limit=2&reverse=${reverse}&cursor=${cursor}`);
      t.true(page.entries.length <= 2);
      seen.push(...keysOf(page));
      ({ cursor } = page);
    }
    t.deepEqual(seen, reverse ? KEYS.toReversed() : KEYS);
  });
}

test('invalid parameters of a listing are named', async (t) => {
  const { url } = await startFilled(t);
  const forwards = (await list(`${url}/kv?limit=1`)).cursor ?? '';
  const cases: [query: string, field: string][] = [
    ['limit=0', 'limit'],
    ['countMax=5', 'countMax'],
    ['previewBytes=1025', 'previewBytes'],
    ['previewBytes=5&keysOnly', 'previewBytes'],
    ['limit=1001', 'limit'],
    ['limit=-1', 'limit'],
    ['limit=1e2', 'limit'],
    ['limit=', 'limit'],
    ['reverse=yes', 'reverse'],
    ['keysOnly=1', 'keysOnly'],
    ['latest=true&revision=5', 'latest'],
    ['cursor=!!!', 'cursor'],
    ['cursor=YQ', 'cursor'],
    ['cursor=Pg', 'cursor'],
    [`reverse=true&cursor=${forwards}`, 'cursor'],
    [`prefix=${'p'.repeat(4097)}`, 'prefix'],
    ['start=%ff', 'start'],
    ['key=k', 'key'],
    ['limit=1&limit=1', 'limit'],
    ['consistency=', 'consistency'],
  ];
  for (const [query, field] of cases) {
    await assertProblem(t, await fetch(`${url}/kv?${query}`), 400, 'bad-request', field);
  }
});

test('a cursor carries its revision', async (t) => {
  const { url } = await startFilled(t);
  const nextCursor = async (): Promise<string> =>
    Buffer.from((await list(`${url}/kv?limit=1`)).cursor ?? '', 'base64url').toString();
  t.is(await nextCursor(), '9>a');
});

longTest("a cursor never leaves its range, and doesn't widen the request's", async (t) => {
  const { url } = await startFilled(t);
  const next = async (first: string, second: string): Promise<string[]> => {
    const { cursor } = await list(`${url}/kv?limit=1&${first}`);
    const page = await list(`${url}/kv?limit=1&${second}&cursor=${cursor}`);
    const rest = page.cursor === null ? [] : keysOf(await list(`${url}/kv?${second}&cursor=${page.cursor}`));
    return [...keysOf(page), ...rest];
  };
  t.deepEqual(await next('prefix=a', 'end='), ['a/1', 'a/2']);
  t.deepEqual(await next('prefix=a/', 'prefix=a'), ['a/2']);
  t.deepEqual(await next('end=b', 'end=z'), ['a/1', 'a/2']);
  t.deepEqual(await next('start=a/2&reverse=true', 'reverse=true'), ['é', 'b', 'a/2']);
  t.deepEqual(await next('prefix=a/&reverse=true', 'reverse=true'), ['a/1']);
  t.deepEqual(await next('end=z', 'end=a/2'), ['a/1']);
  t.deepEqual(await next('prefix=a', 'prefix=a/2'), ['a/2']);
  t.deepEqual(await next('', 'prefix=b'), ['b']);
});

for (const reverse of [false, true])
  tableTest(
    `a cursor continues ${reverse ? 'a descending' : 'an ascending'} listing after any character`,
    async (t) => {
      const { url, service } = await startNode(t);
      const ends = ['', '\0a', '\x01', 'a', 'a\0range', 'az', 'b', '\ud7ff', '\ue000', '\uffff', '😀'];
      const keys = ends.map((end) => `k/${end}`);
      for (const key of ['j', ...keys, 'l']) await service.put(key, '');
      if (reverse) keys.reverse();
      const base = `${url}/kv?prefix=k/&reverse=${reverse}`;
      let cursor = '';
      for (const [at, key] of keys.slice(0, -1).entries()) {
        const page = await list(`${base}&start=j&end=m&limit=1&cursor=${cursor}`);
        t.deepEqual(keysOf(page), [key]);
        cursor = page.cursor!;
        t.deepEqual(keysOf(await list(`${base}&cursor=${cursor}`)), keys.slice(at + 1));
      }
    },
  );

test('a cursor of 0.16.0 continues its listing within its range', async (t) => {
  const { url } = await startFilled(t);
  const next = async (text: string, query = ''): Promise<string[]> =>
    keysOf(await list(`${url}/kv?cursor=${Buffer.from(text).toString('base64url')}${query}`));
  t.deepEqual(await next('>a/1\0\0\0range 2 1 2 0'), ['a/2']);
  t.deepEqual(await next('<a/1\u{10ffff}\0\0a/\0range 2 2 0 2', '&reverse=true'), ['a/1']);
});
