import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { waitFor } from '../../support/wait-for.js';
import { testNodes, type TestNode } from '../startup/nodes.js';

test('a token with metrics rights reads the metrics of queues, but no keys', async (t) => {
  const [node] = (await testNodes(t, 1)) as [TestNode];
  const tokenOf = (rights: string): string => `${rights}-0123456789abcdef`;
  const clients = ['metrics', 'write'].map((rights) => ({ name: rights, token: tokenOf(rights), rights }));
  node.settings = { auth: { clients, peerSecret: tokenOf('peers') } };
  node.start();
  await node.waitUntilReady();
  const writer = new KVClient({ endpoints: node.address, auth: { token: tokenOf('write') } });
  t.teardown(() => writer.close());
  await writer.set('a', 'secret');
  await writer.queue('mail').enqueue('secret');
  const call = async (path: string, body?: object) => {
    const headers = { authorization: `Bearer ${tokenOf('metrics')}`, 'content-type': 'application/json' };
    const init = { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
    const response = await fetch(`http://${node.address}${path}`, init);
    return { status: response.status, text: await response.text() };
  };

  await waitFor('the queue metrics', async () =>
    /^kv_queue_\w+\{queue="[^"]*mail/m.test((await call('/metrics')).text),
  );
  const ops = [{ op: 'get', key: 'a' }];
  for (const path of ['/kv/a', '/kv', '/watch?prefix=', '/history?key=a', '/snapshot', '/cluster/log'])
    t.is((await call(path)).status, 403, path);
  t.is((await call('/txn', { ops })).status, 403);
  t.is((await call('/set', { key: 'a', value: 'new' })).status, 403);
  const { text } = await call('/pipeline', { ops });
  t.regex(text, /forbidden/);
  t.notRegex(text, /secret/);
});
