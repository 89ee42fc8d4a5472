/** The recipes of the HTTP guide, from its page, in the failures that they are written for. */

import test from 'ava';
import { postJson, startNode } from '../server/http/harness.js';
import { blocksOf, readPage } from './blocks.js';

type Json = Record<string, unknown>;

/** The body of the transaction in the block that contains `name`. */
function findTransaction(name: string, token = ''): Json {
  const { text } = blocksOf(readPage('docs/applications/http-api.md')).find((one) =>
    one.text.includes(name),
  )!;
  return JSON.parse(/\/txn[\s\\]+-d '(.*?)'/s.exec(text.replace("'$token'", token))![1]!) as Json;
}

const post = async (url: string, body: Json): Promise<Json> =>
  (await (await postJson(url, body)).json()) as Json;

test("the guide's fence holds through renewals, and ends with the lock", async (t) => {
  const { url, service } = await startNode(t);
  const lock = (id: string, more = {}) =>
    post(`${url}/lock`, { key: 'report/lock', id, ttlMs: 10_000, ...more });
  const writes = async ({ token }: Json): Promise<unknown> => {
    await service.update({ op: 'delete', key: 'report/text' });
    const { succeeded } = await post(`${url}/txn`, findTransaction('report/text', String(token)));
    t.is((await service.entries()).has('report/text'), succeeded === true);
    return succeeded;
  };
  const first = await lock('a');
  t.true(await writes(first));
  t.not((await lock('a'))['revision'], first['token']);
  t.true(await writes(first), 'after a renewal');

  t.like(await lock('b', { wait: true }), { position: 1 });
  await post(`${url}/unlock`, { key: 'report/lock', id: 'a' });
  const second = await lock('b');
  t.deepEqual([await writes(first), await writes(second)], [false, true], 'after a handover');

  await service.pass(11_000);
  t.false(await writes(second), 'after the expiry');
  const third = await lock('b');
  t.deepEqual([await writes(second), await writes(third)], [false, true], 'with the same id');
});

test("the guide's increment counts once however often it is sent, and its id expires", async (t) => {
  const { url, service } = await startNode(t);
  const body = findTransaction('counted/');
  const attempts = await Promise.all([1, 2, 3].map(() => post(`${url}/txn`, body)));
  t.is(attempts.filter(({ succeeded }) => succeeded === true).length, 1);
  t.like(await post(`${url}/txn`, body), { succeeded: false });
  await post(`${url}/txn`, JSON.parse(JSON.stringify(body).replaceAll('counted/', 'counted/2')) as Json);
  t.is(String((await service.entries()).get('views')?.value), '2');
  const { ttlMs } = (await (await fetch(`${url}/kv/counted/9b2e41`)).json()) as Json;
  t.true(Number(ttlMs) > 3_500_000);
});
