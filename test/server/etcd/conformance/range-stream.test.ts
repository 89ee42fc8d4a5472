/**
 * `RangeStream`, as `rpc.proto` of etcd 3.7 describes it. `test/server/overload/` has its memory.
 */

import { Client, Metadata, credentials } from '@grpc/grpc-js';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { decode, encode } from '../../../../api/etcd/codec.js';
import type { Message, Received } from '../../../../api/etcd/messages.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { toJson } from '../../../../server/etcd/protocol/gateway/json.js';
import { shared } from '../../../support/shared-fixture.js';
import { peersOf, testNodes } from '../../startup/nodes.js';
import { bySize, longTest } from '../../../support/size.js';
import { Gateway } from './checks.js';

type Chunk = Received<'RangeResponse'>;

const ADMIN = 'admin-0123456789abcdef';
const rangeOf = (folder: string) => ({
  key: Buffer.from(`${folder}/`),
  range_end: Buffer.from(`${folder}0`),
});
const SMALL_KEYS = bySize({ short: 200, long: 2500 });
/** Of 1 MiB each: far more than a client that does not read lets a node send. */
const LARGE_KEYS = bySize({ short: 0, long: 40 });

const started = shared(async (t) => {
  const [nodes, [addr = '']] = await Promise.all([testNodes(t, 1), freeAddresses(1)]);
  const node = nodes[0]!;
  const clients = [{ name: 'admin', token: ADMIN, rights: 'admin' }];
  node.settings = { etcd: { addr }, auth: { clients, peerSecret: 'peers-0123456789' } };
  node.start(peersOf(nodes));
  await node.waitForResponse('/readyz', ({ status }) => status === 200);
  const kv = new KVClient({ endpoints: node.address, auth: { token: ADMIN }, timeoutMs: 60_000 });
  const grpc = new Client(addr, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  t.teardown(() => (grpc.close(), kv.close()));
  await Promise.all(Array.from({ length: SMALL_KEYS }, (_, at) => kv.set(`small/${1000 + at}`, `${at}`)));
  for (let at = 0; at < LARGE_KEYS; at += 1) await kv.set(`large/${10 + at}`, 'x'.repeat(1 << 20));
  /** The responses of a call, each of which is taken from the connection only on demand. */
  const open = (method: string, request: Message<'RangeRequest'>, token = ADMIN) => {
    const metadata = new Metadata();
    metadata.set('token', token);
    return grpc
      .makeServerStreamRequest(
        `/etcdserverpb.KV/${method}`,
        (message: object) => Buffer.from(encode('RangeRequest', message)),
        (bytes) =>
          method === 'Range'
            ? decode('RangeResponse', bytes)
            : (decode('RangeStreamResponse', bytes) as Received<'RangeStreamResponse'>).range_response,
        request,
        metadata,
      )
      [Symbol.asyncIterator]() as AsyncIterableIterator<Chunk>;
  };
  return { kv, open, gateway: new Gateway(addr) };
});

async function readAll(chunks: AsyncIterable<Chunk>): Promise<Chunk[]> {
  const all: Chunk[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return all;
}

longTest.serial('the chunks of a RangeStream add up to the response of a Range', async (t) => {
  const { kv, open } = await started();
  const [before] = await readAll(open('Range', { key: Buffer.from('none') }));
  await kv.set('small/2700', 'changed');
  const range = rangeOf('small');
  for (const [request, chunkCount] of [
    [range, 3],
    [{ ...range, limit: 1500, keys_only: true }, 2],
    [{ ...range, limit: SMALL_KEYS, sort_order: 1, serializable: true }, 3],
    [{ ...range, revision: before!.header!.revision }, 3],
    [{ ...range, count_only: true }, 1],
    [rangeOf('none'), 1],
    [{ key: Buffer.from('small/1000') }, 1],
  ] as const) {
    const [chunks, [whole]] = [
      await readAll(open('RangeStream', request)),
      await readAll(open('Range', request)),
    ];
    t.is(chunks.length, chunkCount);
    for (const chunk of chunks.slice(0, -1)) t.like(chunk, { header: null, more: false, count: 0 });
    const merged = { ...chunks.at(-1), kvs: chunks.flatMap(({ kvs }) => kvs) };
    t.is(JSON.stringify(toJson('RangeResponse', merged)), JSON.stringify(toJson('RangeResponse', whole!)));
  }
});

longTest.serial('RangeStream refuses what etcd refuses', async (t) => {
  const { open, gateway } = await started();
  for (const [options, message] of [
    [{ sort_order: 2 }, /UNIMPLEMENTED: RangeStream does not support custom sort orders/],
    [{ min_mod_revision: 1 }, /UNIMPLEMENTED: RangeStream does not support revision filters/],
    [{ revision: 2 ** 50 }, /OUT_OF_RANGE: .* future revision/],
    [{ key: Buffer.of() }, /INVALID_ARGUMENT: .* key is not provided/],
  ] as const)
    await t.throwsAsync(readAll(open('RangeStream', { ...rangeOf('small'), ...options })), { message });
  t.like(await gateway.post('kv/rangestream', '{}'), { status: 404 });
});

longTest.serial('a RangeStream stays at its revision while its client is slow', async (t) => {
  const { kv, open } = await started();
  const chunks = open('RangeStream', rangeOf('large'));
  await chunks.next();
  const last = `large/${9 + LARGE_KEYS}`;
  await kv.set(last, 'changed');
  const rest = await readAll(chunks);
  t.is(rest.length, LARGE_KEYS - 1);
  t.is(rest.at(-1)!.kvs[0]!.value.length, 1 << 20);
});

/** Creates a user who may read the prefix, and resolves with its token. */
async function addReader(kv: KVClient, name: string, prefix: string): Promise<string> {
  await kv.auth.setRole(name, { rules: [{ prefix, right: 'read' }] });
  await kv.auth.setUser(name, { roles: [name] });
  return (await kv.auth.createToken(name)).token;
}

test.serial('a RangeStream has only the keys that its user may read', async (t) => {
  const { kv, open } = await started();
  const token = await addReader(kv, 'bob', 'small/10');
  t.like(await readAll(open('RangeStream', rangeOf('small'), token)), [{ count: 100 }]);
  await t.throwsAsync(readAll(open('RangeStream', rangeOf('other'), token)), {
    message: /PERMISSION_DENIED/,
  });
  await t.throwsAsync(readAll(open('RangeStream', rangeOf('small'), 'wrong')), {
    message: /UNAUTHENTICATED/,
  });
});

longTest.serial('a RangeStream ends with the rights of its user', async (t) => {
  const { kv, open } = await started();
  const token = await addReader(kv, 'ada', 'large/');
  // The node has not read ahead of its client, so the stream is still open.
  const chunks = open('RangeStream', rangeOf('large'), token);
  await chunks.next();
  await kv.auth.setUser('ada', { roles: [] });
  await t.throwsAsync(readAll(chunks), { message: /UNAVAILABLE: .* rights for this call have changed/ });
});
