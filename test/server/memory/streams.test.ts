/** A stream lives for days, so what waits in it must not keep the buffers of other requests. */

import type { Socket } from 'node:net';
import { PassThrough, Readable, Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { encode } from '../../../api/etcd/codec.js';
import type { Received } from '../../../api/etcd/messages.js';
import { Charge, MemoryBudget } from '../../../server/common/memory-budget.js';
import { frame } from '../../../server/etcd/protocol/frames.js';
import { GrpcExchange } from '../../../server/etcd/protocol/grpc/grpc-exchange.js';
import { Sender } from '../../../server/etcd/protocol/http2/fast/sender.js';
import { FastStream } from '../../../server/etcd/protocol/http2/fast/stream.js';
import type { Method } from '../../../server/etcd/protocol/methods.js';
import { WatchStream } from '../../../server/http/routes/watch/watch-stream.js';
import type { ClientService, WatchItem } from '../../../server/service/service.js';
import { measureKept, sliceOfPool } from './measure.js';

function openStream(output: Writable = new PassThrough()) {
  const socket = output as Socket;
  const account = new MemoryBudget().open(socket);
  const sender = new Sender(socket, account);
  return { socket, account, sender, stream: new FastStream(1, sender, () => undefined) };
}

test('a response of gRPC that waits for a window keeps only its own bytes', (t) => {
  const { sender, stream } = openStream();
  const sent: Uint8Array[] = [];
  sender.addData = (_id, chunks) => void sent.push(...chunks);
  sender.initialWindowBytes = 0;
  stream.write([sliceOfPool('event')]);
  stream.growWindow(100);
  stream.takeTurn();
  t.deepEqual(sent.map(String), ['event']);
  t.is(measureKept(sent), 'event'.length);
});

test('frames that wait in a socket keep only their own bytes', async (t) => {
  const written: Buffer[] = [];
  const { socket, stream } = openStream(
    new Writable({
      write(chunk: Buffer, _encoding, done) {
        written.push(chunk);
        done();
      },
    }),
  );
  socket.cork();
  socket.write('unread');
  stream.write([Buffer.from('event')]);
  await setImmediate();
  socket.uncork();
  t.regex(String(written[1]), /event$/);
  t.is(measureKept(written.slice(1)), written[1]!.length);
});

test('the last request of an idle stream of gRPC keeps only its own bytes', async (t) => {
  const { socket, account, stream } = openStream();
  const method = { request: 'WatchRequest', handler: {} } as Method;
  const exchange = new GrpcExchange(
    { socket, stream, method, headers: {}, charge: new Charge(account) },
    { bytesMax: 1000, requestTimeoutMs: 1000 },
  );
  const message = encode('WatchRequest', { create_request: { key: Buffer.from('a') } });
  exchange.onData(frame(message));
  const request = (await exchange.requests().next()).value as Received<'WatchRequest'>;
  t.is(measureKept([request.create_request!.key]), message.length);
});

test('server-sent events keep only their own bytes', async (t) => {
  const items: WatchItem[] = [
    { type: 'progress', seen: 0 },
    { type: 'event', revision: 1, n: 1, of: 1, change: { kind: 'delete', key: 'a' } },
  ];
  const service = { watch: () => Promise.resolve(Readable.from(items)) };
  const stream = new WatchStream(service as unknown as ClientService);
  const parts: Buffer[] = [];
  const ended = new Promise((resolve) => stream.body.on('end', resolve));
  stream.body.on('data', (part: Buffer) => parts.push(part));
  await stream.add(1, [{ key: 'a' }, undefined]);
  await ended;
  t.is(parts.length, 3, 'the id of the watch, and its items');
  t.is(measureKept(parts), Buffer.concat(parts).length);
});
