/** The limits of requests are the same on every node and through every API. */

import { Client, credentials, Metadata } from '@grpc/grpc-js';
import test from 'ava';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { fieldsOf, type MessageName, type Received } from '../../../api/etcd/messages.js';
import { peersOf, testNodes } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';

const VALUE_BYTES_MAX = 1.5 * 1024 * 1024;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

longTest(
  'with etcd.addr, leader and follower take values of 1.5 MiB and refuse oversized requests alike',
  async (t) => {
    const nodes = await testNodes(t, 2);
    const addresses = await freeAddresses(2);
    for (const [at, node] of nodes.entries()) {
      node.settings = { etcd: { addr: addresses[at] } };
      node.start(peersOf(nodes));
    }
    for (const [at, node] of nodes.entries()) {
      await node.waitForResponse('/status', ({ text }) => /"stateFormat":([3-9]|\d\d)/.test(text));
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
  },
);

longTest(
  'the size of a transaction is checked at every depth, and before the rights of its sender',
  async (t) => {
    const [node] = await testNodes(t, 1);
    const [addr = ''] = await freeAddresses(1);
    if (node === undefined) throw new Error('no node');
    node.settings = { etcd: { addr }, auth: { peerSecret: 's'.repeat(32) } };
    node.start();
    await node.waitForResponse('/status', ({ text }) => /"stateFormat":([3-9]|\d\d)/.test(text));
    const auth = async (path: string, message: object): Promise<string> => {
      const init = { method: 'POST', body: JSON.stringify(message) };
      const response = await fetch(`http://${addr}/v3/auth/${path}`, init);
      const { error, token = '' } = (await response.json()) as { error?: string; token?: string };
      t.is(error, undefined);
      return token;
    };
    const nobody = { name: 'nobody', password: 'password' };
    await auth('user/add', nobody);
    await auth('user/add', { name: 'root', password: 'password' });
    await auth('user/grant', { user: 'root', role: 'root' });
    await auth('enable', {});
    const metadata = new Metadata();
    metadata.set('token', await auth('authenticate', nobody));
    const client = new Client(addr, credentials.createInsecure());
    t.teardown(() => client.close());
    const call = (method: string, message: Uint8Array): Promise<string | undefined> =>
      new Promise((resolve) => {
        const same = (bytes: Buffer): Buffer => bytes;
        const path = `/etcdserverpb.${method}`;
        client.makeUnaryRequest(path, same, same, Buffer.from(message), metadata, (error) =>
          resolve(error?.details),
        );
      });

    const puts = (count: number): object => ({
      success: Array.from({ length: count }, (_, at) => ({ request_put: { key: Buffer.from(String(at)) } })),
    });
    const txn = (message: object): Promise<string | undefined> =>
      call('KV/Txn', encode('TxnRequest', message));
    const tooMany = 'etcdserver: too many operations in txn request';
    t.is(await txn(puts(1000)), 'etcdserver: permission denied');
    t.is(await txn(puts(1001)), tooMany);
    t.is(await txn({ success: [{ request_txn: puts(1001) }] }), tooMany);
    // No list is too long, but there are 100,000 compares in all.
    const inner = { request_txn: { compare: Array.from({ length: 1000 }, () => ({})) } };
    t.is(await txn({ failure: Array.from({ length: 100 }, () => inner) }), tooMany);

    // The invalid last byte would give another error, so decoding stops before it.
    const emptyFields = Buffer.alloc(2_000_001, Buffer.from([0x0a, 0]));
    t.is(await call('KV/Txn', emptyFields), tooMany);
    t.is(await call('KV/Range', emptyFields), 'etcdserver: request is too large');
  },
);

test('a transaction with every field of the most compares and operations is decoded whole', (t) => {
  const filled = (name: MessageName): object =>
    Object.fromEntries(
      fieldsOf(name).map((field) => [field.name, field.type === 'bytes' ? Buffer.of(1) : 1]),
    );
  const compare = Array.from({ length: 1000 }, () => filled('Compare'));
  const branch = Array.from({ length: 1000 }, () => ({ request_range: filled('RangeRequest') }));
  const bytes = encode('TxnRequest', { compare, success: branch, failure: branch });
  t.is((decode('TxnRequest', bytes) as Received<'TxnRequest'>).failure.length, 1000);
});
