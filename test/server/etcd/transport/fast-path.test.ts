/** The fast path of HTTP/2 frame by frame: its rules, flow control, bounds, and any input. */

import { randomBytes } from 'node:crypto';
import test from 'ava';
import fc from 'fast-check';
import { BLOCK_BYTES_MAX } from '../../../../server/etcd/protocol/http2/fast/field-blocks.js';
import {
  DEFAULT_WINDOW_BYTES,
  FLAG,
  PAYLOAD_BYTES_MAX,
  PREFACE,
  TYPE,
  UINT31_MAX,
  encodeFrameHeader,
} from '../../../../server/etcd/protocol/http2/fast/frames.js';
import { encodeFieldBlock } from '../../../../server/etcd/protocol/http2/fast/hpack/encoder.js';
import { CONTROL_FRAMES_MAX, WRITE_BYTES_MAX } from '../../../../server/etcd/protocol/http2/fast/sender.js';
import { SETTING } from '../../../../server/etcd/protocol/http2/fast/settings.js';
import {
  CONNECTION_WINDOW_BYTES,
  STREAMS_MAX,
  STREAM_WINDOW_BYTES,
  type Http2Stream,
} from '../../../../server/etcd/protocol/http2/http2.js';
import { bySize, longTest } from '../../../support/size.js';
import { BLOCK, FrameClient, cancel, frameOf, headers, settings, windowUpdate } from './frame-client.js';

const OPTIONS = { seed: 9113, numRuns: bySize({ short: 30, long: 150 }) };
const OK = { ':status': '200' };
const PING = frameOf(TYPE.PING, 0, 0, Buffer.from('12345678'));
const OPEN_WINDOWS = [settings([SETTING.INITIAL_WINDOW_SIZE, 2 ** 30]), windowUpdate(0, 2 ** 30)];

const zeros = (length: number): Buffer => Buffer.alloc(length);
const repeat = (count: number, bytes: Buffer): Buffer => Buffer.alloc(count * bytes.length, bytes);
const fullFrames = (id: number, bytes: number): Buffer =>
  repeat(bytes / PAYLOAD_BYTES_MAX, frameOf(TYPE.DATA, 0, id, zeros(PAYLOAD_BYTES_MAX)));

function answer(stream: Http2Stream, ...chunks: readonly Uint8Array[]): void {
  stream.respond(OK);
  stream.write(chunks);
  stream.end({ done: 'yes' });
}

test('HTTP/2: a violation of the protocol ends the connection, and closes its streams', async (t) => {
  const unfinished = frameOf(TYPE.HEADERS, 0, 3, BLOCK);
  const violations = {
    PROTOCOL_ERROR: [
      [frameOf(TYPE.DATA, 0, 0)],
      [frameOf(TYPE.DATA, 0, 3)],
      [frameOf(TYPE.DATA, FLAG.PADDED, 1, Buffer.of(2, 0))],
      [frameOf(TYPE.DATA, FLAG.PADDED, 1)],
      [headers(0)],
      [headers(2)],
      [headers(3, FLAG.PRIORITY, zeros(4))],
      [cancel(3)],
      [windowUpdate(3, 1)],
      [windowUpdate(0, 0)],
      [frameOf(TYPE.PING, 0, 1, zeros(8))],
      [frameOf(TYPE.PUSH_PROMISE, 0, 1, zeros(4))],
      [settings([SETTING.ENABLE_PUSH, 2])],
      [settings([SETTING.MAX_FRAME_SIZE, 100])],
      [frameOf(TYPE.CONTINUATION, FLAG.END_HEADERS, 1)],
      [unfinished, PING],
      [unfinished, frameOf(TYPE.CONTINUATION, FLAG.END_HEADERS, 1)],
    ],
    FRAME_SIZE_ERROR: [
      [encodeFrameHeader(TYPE.DATA, 0, 1, PAYLOAD_BYTES_MAX + 1)],
      [frameOf(TYPE.PING, 0, 0, zeros(7))],
      [frameOf(TYPE.SETTINGS, 0, 0, zeros(5))],
      [frameOf(TYPE.SETTINGS, FLAG.ACK, 0, zeros(6))],
      [frameOf(TYPE.WINDOW_UPDATE, 0, 1, zeros(3))],
      [frameOf(TYPE.RST_STREAM, 0, 1)],
    ],
    FLOW_CONTROL_ERROR: [[windowUpdate(0, UINT31_MAX)], [settings([SETTING.INITIAL_WINDOW_SIZE, 2 ** 31])]],
    // Index 0; an index beyond the table; a cut string; a cut integer; a table that is too large.
    COMPRESSION_ERROR: [[0x80], [0xbe], [0x04, 5, 0x61], [0xff, 0x80], [0x3f, 0xff, 0x7f]].map((bytes) => [
      headers(3, 0, Buffer.from(bytes)),
    ]),
    ENHANCE_YOUR_CALM: [
      [unfinished, repeat(4, frameOf(TYPE.CONTINUATION, 0, 3, zeros(BLOCK_BYTES_MAX / 4)))],
      [unfinished, repeat(BLOCK_BYTES_MAX / 8, frameOf(TYPE.CONTINUATION, 0, 3))],
    ],
  };
  for (const [code, cases] of Object.entries(violations))
    for (const [at, frames] of cases.entries()) {
      const client = await FrameClient.connect();
      await client.send(headers(1), ...frames, headers(5));
      await client.send(headers(7));
      const events = client.accepted.map((one) => one.events);
      const seen = [client.errors, events, client.socket.writableEnded];
      t.deepEqual(seen, [[`0 ${code}`], [['close']], true], `${code} ${at}`);
    }
  for (const start of [Buffer.from('PRI '.repeat(6)), Buffer.concat([PREFACE, PING])]) {
    const client = new FrameClient();
    await client.send(start);
    t.deepEqual(client.errors, ['0 PROTOCOL_ERROR']);
  }
});

test('HTTP/2: a violation on a stream ends only that stream', async (t) => {
  const client = await FrameClient.connect();
  // A large field in the dynamic table, and ten references to it.
  const field = Buffer.from(encodeFieldBlock({ a: 'x'.repeat(4000) })).fill(0x40, 0, 1);
  const longList = Buffer.concat([field, repeat(10, Buffer.of(0xbe))]);
  await client.send(headers(1, FLAG.END_STREAM), frameOf(TYPE.DATA, 0, 1, zeros(1)));
  await client.send(headers(3), windowUpdate(3, 0), headers(5), windowUpdate(5, UINT31_MAX));
  await client.send(headers(7), headers(7), headers(9, 0, longList));
  t.deepEqual(client.errors, [
    '1 STREAM_CLOSED',
    '3 PROTOCOL_ERROR',
    '5 FLOW_CONTROL_ERROR',
    '7 PROTOCOL_ERROR',
    '9 ENHANCE_YOUR_CALM',
  ]);
  const late = [frameOf(TYPE.DATA, 0, 1), cancel(3), windowUpdate(5, 1), headers(7, FLAG.END_STREAM)];
  const ignored = [frameOf(TYPE.PRIORITY, 0, 99, zeros(5)), frameOf(0xee, 0xff, 4, zeros(3))];
  t.deepEqual(await client.send(...late, ...ignored, headers(11, 0, Buffer.of(0xbe))), []);
  t.is(client.accepted[4]?.headers['a']?.length, 4000, 'the refused block has changed the table');
});

test('HTTP/2: a request is the same however it is padded, continued and cut', async (t) => {
  const text = fc.string({ unit: 'binary-ascii', size: 'medium' });
  const request = fc.record({
    // What the client of CoreDNS 1.8 sends is no authority.
    fields: fc.dictionary(
      fc.constantFrom(':authority', 'token', 'x'),
      text.map((end) => `#initially=[${end}`),
      {
        minKeys: 1,
        noNullPrototype: true,
      },
    ),
    body: fc.uint8Array(),
    cut: fc.nat(20),
    padding: fc.nat(255),
  });
  const sizes = fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 });
  const isReceived = fc.asyncProperty(fc.array(request), sizes, async (requests, sizes) => {
    const frames = requests.flatMap(({ fields, body, cut, padding }, at) => {
      const [block, id] = [encodeFieldBlock(fields), 2 * at + 1];
      const pad = (...parts: Uint8Array[]) => Buffer.concat([Buffer.of(padding), ...parts, zeros(padding)]);
      return [
        frameOf(TYPE.HEADERS, FLAG.PADDED | FLAG.PRIORITY, id, pad(zeros(5), block.subarray(0, cut))),
        frameOf(TYPE.CONTINUATION, FLAG.END_HEADERS, id, block.subarray(cut)),
        frameOf(TYPE.DATA, FLAG.PADDED | FLAG.END_STREAM, id, pad(body)),
      ];
    });
    const bytes = Buffer.concat([PREFACE, settings(), ...frames]);
    const client = new FrameClient();
    for (let at = 0, turn = 0; at < bytes.length; turn += 1)
      client.socket.push(bytes.subarray(at, (at += sizes[turn % sizes.length]!)));
    await client.send();
    t.deepEqual(
      client.accepted.map(({ headers, data, events }) => [headers, Buffer.concat(data), events]),
      requests.map(({ fields, body }) => [fields, Buffer.from(body), ['end']]),
    );
  });
  await fc.assert(isReceived, { ...OPTIONS, numRuns: bySize({ short: 12, long: 60 }) });
});

test('HTTP/2: whatever frames arrive, nothing throws, and every stream is closed once', async (t) => {
  const id = fc.constantFrom(1, 3, 5, 7);
  const flags = fc.constantFrom(0, 1, 4, 5, 8, 0x2d);
  const anyFrame = fc.tuple(fc.nat(10), flags, fc.nat(7), fc.uint8Array()).map((parts) => frameOf(...parts));
  const plausible = fc.oneof(
    fc.tuple(id, fc.nat(1)).map((parts) => headers(...parts)),
    fc.tuple(fc.nat(1), fc.uint8Array()).map(([end, data]) => frameOf(TYPE.DATA, end, 1, data)),
    fc.tuple(fc.nat(1), fc.nat()).map((parts) => windowUpdate(...parts)),
    fc.tuple(fc.nat(7), fc.nat(20)).map((pair) => settings(pair)),
  );
  const anyBlock = fc.tuple(id, fc.uint8Array()).map(([stream, block]) => headers(stream, 0, block));
  const chunk = fc.oneof(
    { arbitrary: plausible, weight: 8 },
    anyFrame,
    anyBlock,
    id.map(cancel),
    fc.uint8Array(),
  );
  const survives = fc.asyncProperty(fc.array(fc.array(chunk, { maxLength: 4 })), async (turns) => {
    const client = await FrameClient.connect((stream) => {
      stream.respond(OK);
      stream.write([zeros(10)]);
    });
    await client.send(headers(1));
    for (const chunks of turns) {
      await client.send(...chunks);
      client.accepted.at(-2)?.stream.end(OK);
    }
    t.is(
      client.socket.writableEnded,
      client.frames.some(({ type }) => type === TYPE.GOAWAY),
    );
    client.socket.destroy();
    await client.send();
    for (const { events } of client.accepted) t.regex(events.join(), /^(drain,)?(end,)?(drain,)?close$/);
  });
  await fc.assert(survives, { ...OPTIONS, numRuns: bySize({ short: 40, long: 400 }) });
});

test('HTTP/2: responses use all of their windows, never more, and arrive whole', async (t) => {
  const source = randomBytes(200_000);
  const response = fc.array(fc.oneof(fc.nat(9), fc.nat(40_000)), { maxLength: 5 });
  const step = fc.tuple(
    fc.constantFrom<'initial' | number>('initial', 0, 1, 3, 5),
    fc.integer({ min: 1, max: 50_000 }),
  );
  const obeys = fc.asyncProperty(
    fc.tuple(response, response, response),
    fc.array(step),
    async (lengths, steps) => {
      const client = await FrameClient.connect();
      await client.send(settings([SETTING.INITIAL_WINDOW_SIZE, 0]), ...[1, 3, 5].map((id) => headers(id, 1)));
      const streams = lengths.map((chunks, at) => {
        let end = 0;
        answer(client.accepted[at]!.stream, ...chunks.map((length) => source.subarray(end, (end += length))));
        return { id: 2 * at + 1, expected: source.subarray(0, end), credit: 0, sent: 0 };
      });
      let [initial, window] = [0, DEFAULT_WINDOW_BYTES];
      for (const [target, bytes] of [...steps, ['initial', 2 ** 20], [0, 2 ** 20]] as const) {
        if (target === 'initial') initial = bytes;
        else if (target === 0) window += bytes;
        else streams[target >> 1]!.credit += bytes;
        const frame =
          target === 'initial' ? settings([SETTING.INITIAL_WINDOW_SIZE, bytes]) : windowUpdate(target, bytes);
        for (const { type, streamId, payload } of await client.send(frame)) {
          if (type !== TYPE.DATA) continue;
          const stream = streams[streamId >> 1]!;
          stream.sent += payload.length;
          window -= payload.length;
          t.true(window >= 0 && stream.sent <= initial + stream.credit);
        }
        const waits = ({ expected, sent, credit }: (typeof streams)[number]): boolean =>
          sent < Math.min(expected.length, initial + credit);
        t.true(window === 0 || !streams.some(waits));
      }
      for (const { id, expected } of streams) t.true(client.dataOf(id).equals(expected));
      t.true(client.accepted.every(({ events }) => events.at(-1) === 'close'));
    },
  );
  await fc.assert(obeys, OPTIONS);
});

test('HTTP/2: the answers of a turn leave in one write', async (t) => {
  const client = await FrameClient.connect((stream) => answer(stream, zeros(100)));
  const { writeCount } = client;
  const frames = await client.send(PING, ...Array.from({ length: 64 }, (_, at) => headers(2 * at + 1, 1)));
  t.is(client.writeCount, writeCount + 1);
  t.is(frames.length, 1 + 3 * 64);
  t.like(frames[0], { type: TYPE.PING, flags: FLAG.ACK, payload: Buffer.from('12345678') });
});

test('HTTP/2: a full socket holds one write, and a small answer overtakes a large one', async (t) => {
  const client = await FrameClient.connect();
  await client.send(...OPEN_WINDOWS, headers(1, 1), headers(3, 1));
  const [large, small] = client.accepted;
  client.isReading = false;
  large!.stream.write([zeros(10 * WRITE_BYTES_MAX)]);
  await client.send();
  answer(small!.stream, zeros(1));
  await client.send();
  t.true(client.socket.writableLength < WRITE_BYTES_MAX + 2 * PAYLOAD_BYTES_MAX);
  t.deepEqual(large!.events, ['end']);
  const before = client.frames.length;
  client.isReading = true;
  await client.send();
  t.is(
    client.frames.findIndex(({ streamId }) => streamId === 3),
    before + 1,
  );
  t.deepEqual(large!.events, ['end', 'drain']);
});

test('HTTP/2: a paused stream gets no further window, and must keep to its own', async (t) => {
  const client = await FrameClient.connect((stream) => stream.pause());
  const updates = async (...bytes: Buffer[]): Promise<string[]> =>
    (await client.send(...bytes)).map(({ streamId, payload }) => `${streamId} +${payload.readUInt32BE()}`);
  t.deepEqual(await updates(headers(1), fullFrames(1, STREAM_WINDOW_BYTES)), []);
  client.accepted[0]!.stream.resume();
  t.deepEqual(await updates(), [`1 +${STREAM_WINDOW_BYTES}`]);
  await client.send(headers(3), fullFrames(3, STREAM_WINDOW_BYTES + PAYLOAD_BYTES_MAX));
  t.deepEqual(client.errors, ['3 FLOW_CONTROL_ERROR']);
  const half = CONNECTION_WINDOW_BYTES / 2;
  t.deepEqual(await updates(fullFrames(3, half)), [`0 +${half}`], 'a closed stream counts, too');
});

longTest('HTTP/2: a client that leaves its replies unread is disconnected', async (t) => {
  const pings = repeat(CONTROL_FRAMES_MAX / 4, Buffer.concat([PING, settings()]));
  for (const isReading of [true, false]) {
    const client = await FrameClient.connect();
    client.isReading = isReading;
    for (let round = 0; round < (isReading ? 3 : 4); round += 1) await client.send(pings);
    t.is(client.socket.writableEnded, !isReading);
  }
});

longTest(
  'HTTP/2: streams beyond the announced number are refused, and cancelled ones make room',
  async (t) => {
    const client = await FrameClient.connect();
    const opening = repeat(STREAMS_MAX + 1, headers(1, 0, zeros(0)));
    for (let at = 0; at <= STREAMS_MAX; at += 1) opening.writeUInt32BE(2 * at + 1, 9 * at + 5);
    await client.send(opening, cancel(1), headers(2 * STREAMS_MAX + 3));
    t.deepEqual(client.errors, [`${2 * STREAMS_MAX + 1} REFUSED_STREAM`]);
    t.is(client.accepted.length, STREAMS_MAX + 1);
  },
);

test('HTTP/2: after GOAWAY, new streams are refused and open ones completed', async (t) => {
  const client = await FrameClient.connect();
  await client.send(headers(1));
  client.connection.close();
  const [goaway] = await client.send(headers(3));
  t.is(goaway?.payload.readUInt32BE(), 1);
  t.false(client.socket.writableEnded);
  answer(client.accepted[0]!.stream, zeros(3));
  await client.send();
  t.deepEqual(client.errors, ['0 NO_ERROR', '3 REFUSED_STREAM', '1 NO_ERROR']);
  t.deepEqual([client.dataOf(1), client.socket.writableEnded], [zeros(3), true]);
});

test('HTTP/2: a new size of the header table is confirmed in the next block', async (t) => {
  const client = await FrameClient.connect((stream) => stream.end(OK));
  const [, ...blocks] = await client.send(
    settings([SETTING.HEADER_TABLE_SIZE, 0]),
    headers(1, 1),
    headers(3, 1),
  );
  const block = encodeFieldBlock(OK);
  t.deepEqual(
    blocks.map(({ payload }) => payload),
    [Buffer.of(0x20, ...block), block],
  );
});
