/** The `Watch` service on a cluster in one process. */

import { Readable } from 'node:stream';
import test from 'ava';
import { Call } from '../../../server/etcd/protocol/call.js';
import { decode, encode } from '../../../server/etcd/protocol/codec.js';
import type { Message } from '../../../server/etcd/protocol/messages.js';
import { watchHandlers } from '../../../server/etcd/watch.js';
import { startCluster } from '../cluster.js';

test('a duplicate watch id is refused, and the watch with that id continues', async (t) => {
  const cluster = await startCluster();
  const { clock } = cluster;
  const { service } = await cluster.leader();
  const create = { key: Buffer.from('k'), watch_id: 7 };
  const request = decode('WatchRequest', encode('WatchRequest', { create_request: create }));
  const sent: Message<'WatchResponse'>[] = [];
  const send = (response: Message<'WatchResponse'>): Promise<void> =>
    Promise.resolve(void sent.push(response));
  const call = new Call(service);
  const handler = watchHandlers(service)['etcdserverpb.Watch/Watch']!;
  const ended = handler(Readable.from([request, request]), send, call);

  await clock.when(() => sent.some(({ canceled }) => canceled === true), 'the refusal');
  t.like(sent, [
    { watch_id: 7, created: true },
    { watch_id: -1, created: true, canceled: true },
  ]);
  await clock.until(service.write({ op: 'set', key: 'k', value: Buffer.from('v') }), 'a write');
  await clock.when(() => sent.length === 3, 'the event');
  t.like(sent[2], { watch_id: 7, events: [{ kv: { value: Buffer.from('v') } }] });

  call.abort();
  await clock.until(ended, 'the end of the stream');
});
