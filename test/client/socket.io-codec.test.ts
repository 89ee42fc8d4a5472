import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import fc from 'fast-check';
import { encodeMessage, MessageDecoder } from '../../client/adapters/socket.io/codec.js';
import { TYPES, type Message } from '../../client/adapters/socket.io/messages.js';

const messageOf = (uid: string, packet: unknown[]): Message => ({
  uid,
  nsp: '/',
  type: TYPES.serverEvent,
  data: { packet },
});

const argument = fc.oneof(
  fc.string({ unit: fc.constantFrom('\0', 'b', 't', '1', '\n', 'é', '\ud800') }),
  fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  fc.integer({ min: 2 ** 20 - 200, max: 2 ** 21 }).map((length) => Buffer.alloc(length, '\n\0b1')),
  fc.constant(null),
);

test('messages of Socket.IO come back whole, however the parts of two senders interleave', (t) => {
  const packet = fc.array(argument, { maxLength: 3 });
  const turns = fc.infiniteStream(fc.integer({ min: 0, max: 1 }));
  const property = fc.property(packet, packet, turns, (first, second, senders) => {
    const sent = [messageOf('a', first), messageOf('b', second)];
    const queues = sent.map(encodeMessage);
    const decoder = new MessageDecoder();
    const received: (Message | undefined)[] = [];
    for (let values = queues.flat().length; values > 0; values -= 1) {
      const wanted = senders.next().value as number;
      const sender = queues[wanted]!.length > 0 ? wanted : 1 - wanted;
      const value = queues[sender]!.shift()!;
      if (value.length > 2 ** 20 || received[sender] !== undefined) return false;
      received[sender] = decoder.decode(value);
    }
    return isDeepStrictEqual(received, sent);
  });
  t.notThrows(() => fc.assert(property, { numRuns: 20 }));
});

test('the parts of two messages of Socket.IO never make one message', (t) => {
  const [first, second] = [1, 2].map((byte) => encodeMessage(messageOf('a', [Buffer.alloc(2 ** 20, byte)])));
  const decoder = new MessageDecoder();
  const values = [...first!.slice(0, 1), ...second!.slice(1)];
  t.is(values.flatMap((value) => decoder.decode(value) ?? []).length, 0);
});

test('a message of Socket.IO is encoded without turning its buffers into arrays', (t) => {
  const file = Object.assign(Buffer.of(1, 2), { toJSON: () => t.fail('it has called toJSON') });
  const [value] = encodeMessage(messageOf('a', [file, { file }, { toJSON: () => file }]));
  const bytes = Buffer.of(1, 2);
  t.deepEqual(new MessageDecoder().decode(value!), messageOf('a', [bytes, { file: bytes }, bytes]));
});

test('a message of Socket.IO that lacks a part is dropped, and the next one arrives', (t) => {
  const message = messageOf('a', [Buffer.alloc(2 ** 21, 1)]);
  const parts = encodeMessage(message);
  for (const lost of parts.keys()) {
    const decoder = new MessageDecoder();
    const decoded = [...parts.toSpliced(lost, 1), ...encodeMessage(message)].flatMap(
      (value) => decoder.decode(value) ?? [],
    );
    t.true(isDeepStrictEqual(decoded, [message]), `without part ${lost}`);
  }
});
