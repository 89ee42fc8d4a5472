/** The limits of requests are the same on every node and through every API. */

import test from 'ava';
import { freeAddresses } from '../../../bench/systems/loopback.js';
import { decode } from '../../../server/etcd/protocol/codec.js';
import { peersOf, testNodes } from '../startup/nodes.js';

const VALUE_BYTES_MAX = 1.5 * 1024 * 1024;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

test('with etcd.addr, leader and follower take values of 1.5 MiB and refuse oversized requests alike', async (t) => {
  t.timeout(120_000);
  const nodes = await testNodes(t, 2);
  const addresses = await freeAddresses(2);
  for (const [at, node] of nodes.entries()) {
    node.settings = { etcd: { addr: addresses[at] } };
    node.start(peersOf(nodes));
  }
  for (const [at, node] of nodes.entries()) {
    await node.waitForResponse('/status', ({ text }) => /"stateFormat":[3-9]/.test(text));
    const call = async (path: string, message: object): Promise<string> => {
      const init = { method: 'POST', body: JSON.stringify(message) };
      const response = await fetch(`http://${addresses[at]}/v3/${path}`, init);
      return ((await response.json()) as { error?: string }).error ?? 'ok';
    };
    const key = base64('k');
    const longest = 'v'.repeat(VALUE_BYTES_MAX);
    const value = base64(`${longest}v`);
    const tooLarge = 'etcdserver: request is too large';
    t.is(await call('kv/put', { key, value: base64(longest) }), 'ok');
    t.is(await call('kv/put', { key, value }), tooLarge);
    t.is(await call('kv/txn', { failure: [{ request_put: { key, value } }] }), tooLarge);
    t.is(await call('election/campaign', { name: key, lease: '1', value }), tooLarge);
    t.like(await node.request('/set', { key: 'k', value: longest }), { status: 200 });
    t.like(await node.request('/set', { key: 'k', value: `${longest}v` }), { status: 413 });
    const longEnd = Buffer.from(`${'z'.repeat(500_000)}\xff`, 'latin1').toString('base64');
    t.is(await call('kv/range', { key: base64('z'), range_end: longEnd }), 'ok');

    // The count is checked before the duplicate keys are found.
    const tooMany = 'etcdserver: too many operations in txn request';
    const repeat = (count: number, part: object): object[] => Array.from({ length: count }, () => part);
    t.is(await call('kv/txn', { success: repeat(1001, { request_put: { key } }) }), tooMany);
    t.is(await call('kv/txn', { compare: repeat(1001, { key }) }), tooMany);
    t.is(await call('kv/txn', { compare: repeat(1000, { key }) }), 'ok');
    const deleting = (end: string): object => ({
      success: [
        { request_put: { key } },
        { request_delete_range: { key: base64('a'), range_end: base64(end) } },
      ],
    });
    t.is(await call('kv/txn', deleting('k')), 'ok');
    t.is(await call('kv/txn', deleting('l')), 'etcdserver: duplicate key given in txn request');
  }
});

test('a transaction with a million compares is decoded only as far as its refusal needs', (t) => {
  const emptyCompares = Buffer.alloc(2_000_000, Buffer.from([0x0a, 0]));
  t.is((decode('TxnRequest', emptyCompares) as { compare: unknown[] }).compare.length, 3001);
});
