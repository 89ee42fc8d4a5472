import test from 'ava';
import { World } from '../../../apps/testing/world.js';
import { Keepalives } from '../../../server/http/routes/watch/keepalives.js';
import { WatchStream } from '../../../server/http/routes/watch/watch-stream.js';
import type { ClientService } from '../../../server/service/service.js';

test('keep-alives come every two seconds and after a change, from one timer that ends with them', (t) => {
  const world = new World();
  const keepalives = new Keepalives(
    { nowMs: () => world.nowMs, background: (ms, task) => world.after(ms, task) },
    () => world.nowMs > 2200,
  );
  const sent: string[] = [];
  const streams = [
    { sendKeepalive: (comment: Buffer) => void sent.push(`${world.nowMs}${comment.toString()}`) },
    { sendKeepalive: () => undefined },
  ];
  for (const stream of streams) keepalives.add(stream);
  while (world.step(5000));
  t.deepEqual(sent, [
    '0: keepalive leader\n\n',
    '2000: keepalive leader\n\n',
    '2500: keepalive no-leader\n\n',
    '4500: keepalive no-leader\n\n',
  ]);
  t.is(world.steps, 10);
  for (const stream of streams) keepalives.delete(stream);
  t.false(world.step(Infinity));
});

test('on a busy node, the delays of the timer do not add up', (t) => {
  const world = new World();
  const lateMs = 300;
  const keepalives = new Keepalives(
    { nowMs: () => world.nowMs, background: (ms, task) => world.after(ms + lateMs, task) },
    () => false,
  );
  const sentMs: number[] = [];
  keepalives.add({ sendKeepalive: () => void sentMs.push(world.nowMs) });
  while (world.step(7000));
  t.deepEqual(sentMs, [0, 2300, 4300, 6300]);
});

test('keep-alives do not pile up for a client that does not read', (t) => {
  const stream = new WatchStream({} as ClientService);
  for (let sent = 0; sent < 100; sent += 1) stream.sendKeepalive(Buffer.alloc(1024));
  t.is(stream.body.readableLength, stream.body.readableHighWaterMark);
});
