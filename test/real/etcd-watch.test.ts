/** The same requests on one watch stream get the same responses from etcd and from quorumkv. */

import { Client, credentials } from '@grpc/grpc-js';
import test, { type ExecutionContext } from 'ava';
import { startProduct, type Product } from '../../scripts/launcher/cluster.js';
import { decode, encode } from '../../api/etcd/codec.js';
import type { Message, MessageName } from '../../api/etcd/messages.js';
import { waitFor } from '../support/wait-for.js';
import { etcd, quorumkvAsEtcd } from './etcd-products.js';
import { temporaryFolder } from './programs.js';

type Response = Message<'WatchResponse'>;

const WAIT_MS = 20_000;
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const encoder = (name: MessageName) => (message: object) => Buffer.from(encode(name, message));

/** Records the responses of each step. Revisions are named by the number of their write. */
async function connect(t: ExecutionContext, product: Product) {
  const cluster = await startProduct(product, 1, temporaryFolder(t));
  const client = new Client((await cluster.leader()).http, credentials.createInsecure(), {
    'grpc.max_receive_message_length': -1,
  });
  t.teardown(() => cluster.stop());
  t.teardown(() => client.close());
  const decodeResponse = (message: Buffer): Response => decode('WatchResponse', message);
  const stream = client.makeBidiStreamRequest(
    '/etcdserverpb.Watch/Watch',
    encoder('WatchRequest'),
    decodeResponse,
  );
  const received: Response[] = [];
  stream.on('data', (response: Response) => received.push(response)).on('error', () => undefined);
  const revisions: number[] = [];
  const log: Record<string, string[]> = {};
  const nameOf = (revision = 0): string => (revision <= 1 ? 'none' : `r${revisions.indexOf(revision)}`);
  const call = (method: string, name: MessageName, request: object): Promise<number> =>
    new Promise((resolve, reject) => {
      const decodeHeader = (message: Buffer): Message<'OnlyHeader'> => decode('OnlyHeader', message);
      client.makeUnaryRequest(
        `/etcdserverpb.KV/${method}`,
        encoder(name),
        decodeHeader,
        request,
        (error, answer) => (error === null ? resolve(answer!.header!.revision!) : reject(error)),
      );
    });
  return {
    log,
    revisions,
    request: (request: Message<'WatchRequest'>) => void stream.write(request),
    create: (request: Message<'WatchCreateRequest'>) => void stream.write({ create_request: request }),
    compact: (revision: number) => call('Compact', 'CompactionRequest', { revision, physical: true }),
    write: async (...success: Message<'RequestOp'>[]): Promise<void> => {
      revisions.push(await call('Txn', 'TxnRequest', { success }));
    },
    /** The order of responses for different watches is not defined. */
    expect: async (step: string, count: number): Promise<void> => {
      await waitFor(`${product.name}: ${step}`, () => received.length >= count, WAIT_MS);
      const responses = received
        .splice(0)
        .sort((one, other) => Number(one.watch_id) - Number(other.watch_id));
      log[step] = responses.map((response) => describe(response, nameOf));
    },
  };
}

function describe(response: Response, nameOf: (revision?: number) => string): string {
  const describeEntry = (kv: Message<'KeyValue'> | undefined) =>
    kv && [String(kv.key), kv.value?.length, kv.version, nameOf(kv.create_revision), nameOf(kv.mod_revision)];
  const { watch_id: id, created, canceled, cancel_reason: reason, fragment, header, events = [] } = response;
  return JSON.stringify({
    ...{ id, created, canceled, reason, fragment },
    revision: nameOf(header?.revision),
    compacted: nameOf(response.compact_revision),
    events: events.map((event) => [event.type, describeEntry(event.kv), describeEntry(event.prev_kv)]),
  });
}

const put = (key: string, size = 1): Message<'RequestOp'> => ({
  request_put: { key: bytes(key), value: Buffer.alloc(size) },
});
const range = (key: string, end = '') => ({ key: bytes(key), range_end: bytes(end) });

async function runSteps(t: ExecutionContext, product: Product): Promise<Record<string, string[]>> {
  const { log, revisions, request, create, compact, write, expect } = await connect(t, product);
  await write(put('a'));
  request({ progress_request: {} });
  create(range('b', 'a'));
  create(range('b', 'b'));
  await expect('progress without watches, and empty ranges', 2);
  create({ ...range('a'), watch_id: 1 });
  create({ ...range('a'), watch_id: 1 });
  create({ ...range('a', 'c'), prev_kv: true });
  create({ ...range('', '\0'), filters: [0], prev_kv: true });
  create({ ...range('a', '\0'), filters: [1] });
  create(range('\x81', '\xc3'));
  await expect('ids', 6);
  await write(put('a', 5000), put('b'), put('c'), put('\x90'), put('\xc3\xa9'));
  await expect('puts', 4);
  await write({ request_delete_range: range('a', 'c') });
  await expect('deletes', 3);
  await write(put('\x01'));
  request({ progress_request: {} });
  await expect('progress', 1);
  for (const id of [99, 0, 1, 2, 3, 4, 4]) request({ cancel_request: { watch_id: id } });
  await expect('cancellations', 5);

  create({ ...range('\x01'), start_revision: revisions[3]! + 1, watch_id: 10 });
  request({ progress_request: {} });
  await expect('progress of a watch from the next revision', 2);
  await write(put('a'));
  await write(put('a', 2));
  create({ ...range('a', 'c'), start_revision: revisions[1]!, prev_kv: true, watch_id: 11 });
  await expect('the past', 2);

  await compact(revisions[4]!);
  create({ ...range('a'), start_revision: revisions[3]!, watch_id: 12 });
  await expect('before a compaction', 2);
  create({ ...range('a'), start_revision: revisions[4]!, watch_id: 13 });
  await expect('at a compaction', 2);
  request({ cancel_request: { watch_id: 12 } });
  await expect('cancelling a compacted watch', 1);

  for (const key of ['f1', 'f2', 'f3']) await write(put(key, 900_000));
  create({ ...range('f', 'g'), prev_kv: true, fragment: true, watch_id: 20 });
  create({ ...range('f', 'g'), prev_kv: true, watch_id: 21 });
  await expect('watches of large values', 2);
  await write({ request_delete_range: range('f', 'g') });
  await expect('fragments', 3);
  return log;
}

test('a watch stream answers as that of etcd', async (t) => {
  const expected = await runSteps(t, etcd);
  t.deepEqual(await runSteps(t, quorumkvAsEtcd), expected);
});
