/** A prefix at its quota accepts deletes and updates, but nothing that makes it grow. */

import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { testNodes } from './nodes.js';

test('a prefix that has reached its quota refuses new keys, but not other writes', async (t) => {
  t.timeout(120_000);
  const [node] = await testNodes(t, 1);
  if (node === undefined) throw new Error('there is no node');
  node.start();
  await node.waitUntilReady();
  const ask = async (method: string, path: string, body?: object): Promise<number> => {
    const init = { method, ...(body !== undefined && { body: JSON.stringify(body) }) };
    const response = await fetch(`http://${node.address}${path}`, init);
    await response.text();
    return response.status;
  };
  const set = (key: string, value = 'v'): Promise<number> => ask('PUT', `/kv/${key}`, { value });
  const limit = (): Promise<number> => ask('PUT', '/auth/quotas', { prefix: 'app/', keysMax: 2 });
  t.is(await set('app/1'), 200);
  // Until the only member has applied the format that has quotas.
  while ((await limit()) !== 200) await delay(20);
  t.is(await set('app/2'), 200);
  // The leader checks the counts periodically.
  let extra = 3;
  while ((await set(`app/${extra}`)) === 200) {
    extra += 1;
    await delay(20);
  }
  t.is(await set('app/new'), 507);
  t.is(await set('app/1', 'another value'), 200);
  t.is(await set('other'), 200);
  for (let key = 2; key < extra; key += 1) t.is(await ask('DELETE', `/kv/app/${key}`), 200);
  while ((await set('app/new')) !== 200) await delay(20);
  const { quotas } = JSON.parse((await node.request('/auth/quotas')).text) as {
    quotas: readonly { readonly bytes: number }[];
  };
  t.true(quotas.length === 1 && quotas[0]!.bytes > 0);
  t.like(quotas[0], { prefix: 'app/', keys: 2, keysMax: 2 });
});
