/** Listings of a real node, through HTTP, the SDK and `kv`. */

import { writeFileSync } from 'node:fs';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import type { ListResponse } from '../../../api/types.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { kv } from '../../apps/cli/kv.js';
import { longTest } from '../../support/size.js';
import { testNodes } from './nodes.js';

const KEYS = ['a/1', 'a/b/2', 'a/b/c/3', 'a/d/4', 'a/e', 'z'];

async function startFilled(t: ExecutionContext, isEncrypted = false) {
  const node = (await testNodes(t, 1))[0]!;
  if (isEncrypted) {
    const keyFile = `${node.dataDir}.key`;
    writeFileSync(keyFile, 'ab'.repeat(32), { mode: 0o600 });
    node.settings = { storage: { encryption: { keyFile } } };
  }
  node.start();
  await node.waitForResponse('/status', ({ text }) => text.includes(`"stateFormat":${STATE_FORMAT}`));
  const url = `http://${node.address}`;
  const client = new KVClient(url);
  t.teardown(() => client.close());
  for (const key of KEYS) await client.set(key, 'v', { ttlMs: 3_600_000 });
  const list = async (query: string): Promise<ListResponse> =>
    JSON.parse((await node.request(`/kv?${query}`)).text) as ListResponse;
  return { node, url, client, list };
}

const keysOf = ({ entries }: Pick<ListResponse, 'entries'>): string[] => entries.map(({ key }) => key);

longTest(
  'a cursor stays at its revision; one without a known revision goes on at the current one',
  async (t) => {
    const { client, list } = await startFilled(t);
    const first = await list('limit=2');
    await client.delete('a/e');
    await client.set('b', 'new');
    const second = await list(`cursor=${first.cursor}`);
    t.deepEqual(keysOf(second), KEYS.slice(2));
    t.is(second.revision, first.revision);
    t.true(second.entries.every(({ ttlMs = 0 }) => ttlMs > 0));
    t.is(await client.count({ revision: first.revision, start: 'a/e', end: 'b' }), 1);

    const current = ['a/b/c/3', 'a/d/4', 'b', 'z'];
    const cursorOf = (text: string): string => Buffer.from(text).toString('base64url');
    t.deepEqual(keysOf(await list(`cursor=${cursorOf('>a/b/2')}`)), current, 'one without a revision');
    t.deepEqual(keysOf(await list(`cursor=${cursorOf('999999>a/b/2')}`)), current, 'one of another cluster');
  },
);

longTest('the SDK and kv list folders and count keys', async (t) => {
  const { node, url, client } = await startFilled(t);
  const pages = [];
  for await (const page of client.namespace('a/').listPages({ delimiter: '/', pageSize: 2 }))
    pages.push(page);
  t.deepEqual(
    pages.map((page) => [keysOf(page), page.folders]),
    [
      [['1'], [{ prefix: 'b/', count: 2, bytes: 14 }]],
      [['e'], [{ prefix: 'd/', count: 1, bytes: 6 }]],
    ],
  );
  t.is(pages[0]!.revision, pages[1]!.revision);
  t.deepEqual([await client.count(), await client.namespace('a/').count({ prefix: 'b/' })], [6, 2]);
  t.regex((await node.request('/kv?countOnly&delimiter=/')).text, /"field":"delimiter"/);
  t.is((await node.request('/kv?delimiter=')).status, 400);

  const print = async (...args: string[]): Promise<string> =>
    String((await kv(t, url, ['list', ...args])).stdout);
  t.is(await print('a/', '--count'), '5\n');
  t.regex(
    await print('a/', '--delimiter', '/', '--reverse'),
    /^a\/e\tv\t\d+\na\/d\/\t\(1 key, 6 bytes\)\t\na\/b\/\t\(2 keys, 14 bytes\)\t\na\/1\tv\t\d+\n$/,
  );
});

longTest('repeated listings of an encrypted node follow writes, an expiry and a purge', async (t) => {
  const { node, client } = await startFilled(t, true);
  const model = new Map(KEYS.map((key) => [key, 'v']));
  const set = async (key: string, value: string): Promise<void> => {
    await client.set(key, value);
    model.set(key, value);
  };
  const check = async (when: string): Promise<void> => {
    const expected = [...model.keys()].sort().map((key) => `${key}=${model.get(key)}`);
    for (const pageSize of [500, 500, 700]) {
      const found = [];
      for await (const { entries } of client.listPages({ pageSize }))
        found.push(...entries.map(({ key, value }) => `${key}=${value}`));
      t.is(found.join(), expected.join(), when);
    }
  };
  const many = Array.from({ length: 2500 }, (_, at) => `p/${at}`);
  await Promise.all(many.map((key) => set(key, key)));
  await check('at first');
  await Promise.all([set('p/1', 'a blob'.repeat(1000)), set('b', 'new'), client.expire('p/2', '1ms')]);
  await node.waitForResponse('/kv?start=p/2&end=p/20', ({ text }) => text.includes('"entries":[]'));
  model.delete('p/2');
  await check('after writes and an expiry');
  await client.deletePrefix('p/');
  for (const key of many) model.delete(key);
  await set('p/999', 'again');
  await check('after a large delete');
  await node.waitForResponse('/metrics', ({ text }) => /^kv_unpurged_keys\S* 0$/m.test(text));
  await check('after its purge');
});
