/** Keys, frames and JSON of etcd's API, with arbitrary input. */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import fc from 'fast-check';
import { keyRow, rangeContains, rangeRows } from '../../../state-machine/kv/key-order.js';
import { headerFactory } from '../../../server/etcd/cluster.js';
import { startMemoryNode } from '../memory-node.js';
import { bytesOfKey, keyFromBytes } from '../../../api/byte-keys.js';
import { keysOf } from '../../../server/etcd/keys.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { fromJson, toJson } from '../../../server/etcd/protocol/gateway/json.js';
import { MessageReader, frame } from '../../../server/etcd/protocol/frames.js';
import { EtcdError } from '../../../server/etcd/protocol/status.js';
import { anyCharacter } from '../../support/any-character.js';
import { bySize, longTest } from '../../support/size.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const OPTIONS = { seed: 27, numRuns: bySize({ short: 30, long: 300 }) };
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const anyBytes = fc.uint8Array({ maxLength: 6 }).map((given) => Buffer.from(given));
/** Bytes that are often the beginning of a character. */
const brokenText = fc
  .tuple(fc.string({ unit: 'grapheme', maxLength: 3 }), fc.nat(8), anyBytes)
  .map(([text, cut, rest]) => Buffer.concat([Buffer.from(text).subarray(0, cut), rest]));
const character = fc.string({ unit: anyCharacter, minLength: 1, maxLength: 3 });

test('keys that are not UTF-8 come back as they were, and others are the same as text', (t) => {
  const standsForByte = fc.constant(Buffer.from('\u{10fe85}'));
  const key = fc.array(fc.oneof(anyBytes, brokenText, standsForByte)).map((parts) => Buffer.concat(parts));
  const returns = fc.property(key, (given) => bytesOfKey(keyFromBytes(given)).equals(given));
  const isSame = fc.property(character, (text) => keyFromBytes(Buffer.from(text)) === text);
  t.notThrows(() => fc.assert(returns, OPTIONS));
  t.notThrows(() => fc.assert(isSame, OPTIONS));
});

test('a prefix includes keys that are not UTF-8, and those can be listed in pages', (t) => {
  const ends = (prefix: Buffer): Buffer => {
    const end = Buffer.from(prefix);
    end[end.length - 1] = (end.at(-1) ?? 0) + 1;
    return end;
  };
  const hasAll = (start: Buffer, end: Buffer, keys: readonly Buffer[]): boolean => {
    const range = keysOf(start, end);
    if (range === 'none' || 'key' in range) return false;
    const { gte, lt } = rangeRows(range);
    return keys.map((key) => keyRow(keyFromBytes(key))).every((row) => row >= gte && row < lt);
  };
  const prefix = fc.constantFrom('a', 'a/', '\x7f', '\xc3\xa9', '\xff', 'a\xfe').map(bytes);
  const isListed = fc.property(prefix, anyBytes, (start, rest) => {
    const end = start.at(-1) === 0xff ? Buffer.alloc(1) : ends(start);
    const key = Buffer.concat([start, rest]);
    return hasAll(start, end, [key]) && hasAll(key, end, [key, Buffer.concat([key, bytes('\0')])]);
  });
  t.notThrows(() => fc.assert(isListed, OPTIONS));
});

test('key and range_end select the keys between their bytes', (t) => {
  const given = fc
    .oneof(anyBytes, brokenText)
    .filter((one) => one.length > 0 && !one.equals(Buffer.alloc(1)));
  const agrees = fc.property(given, given, given, (start, end, key) => {
    const range = keysOf(start, end);
    const isFound = range !== 'none' && !('key' in range) && rangeContains(range, keyFromBytes(key));
    return isFound === (start.compare(key) <= 0 && key.compare(end) < 0);
  });
  t.notThrows(() => fc.assert(agrees, OPTIONS));
});

test('key and range_end select a key, a range or nothing', (t) => {
  t.deepEqual(keysOf(bytes('a'), bytes('')), { key: 'a' });
  t.deepEqual(keysOf(bytes('a'), bytes('b')), { start: 'a', end: 'b' });
  t.deepEqual(keysOf(bytes('a'), bytes('\0')), { start: 'a' });
  t.is(keysOf(bytes('b'), bytes('a')), 'none');
  t.deepEqual(keysOf(bytes('\xff'), bytes('')), { key: '\u{10feff}' });
  t.is(keysOf(Buffer.alloc(5000, 'a'), bytes('')), 'none', 'no key is as long');
  t.throws(() => keysOf(bytes(''), bytes('')), { message: 'etcdserver: key is not provided' });
});

test('an empty store has a revision, which JSON would omit if it were 0', async (t) => {
  t.like(headerFactory(await startMemoryNode())({ revision: 0 }), { revision: 1 });
});

test('messages are reassembled from any chunks', (t) => {
  const sizes = fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 });
  const isRestored = fc.property(fc.array(anyBytes), sizes, fc.boolean(), (sent, sizes, isEager) => {
    const stream = Buffer.concat(sent.map(frame));
    const reader = new MessageReader(6);
    const read: Buffer[] = [];
    for (let at = 0, turn = 0; at < stream.length; turn += 1) {
      reader.push(stream.subarray(at, (at += sizes[turn % sizes.length]!)));
      if (isEager || at >= stream.length)
        for (let next; (next = reader.next()) !== undefined;) read.push(next.bytes);
    }
    return reader.heldBytes === 0 && Buffer.concat(read.map(frame)).equals(stream);
  });
  fc.assert(isRestored, OPTIONS);
  const reader = new MessageReader(3);
  reader.push(frame(bytes('four')).subarray(0, 5));
  t.throws(() => reader.next(), { instanceOf: EtcdError, message: 'etcdserver: request is too large' });
});

longTest('a message that comes byte by byte takes no more memory than others', (t) => {
  const message = frame(Buffer.alloc(1_000_000));
  const reader = new MessageReader(message.length);
  collectGarbage();
  const before = process.memoryUsage().heapUsed;
  for (let at = 0; at < message.length - 1; at += 1) reader.push(message.subarray(at, at + 1));
  collectGarbage();
  const grownBytes = process.memoryUsage().heapUsed - before;
  t.true(grownBytes < 2 * 1024 ** 2, `${grownBytes} bytes beside the message`);
  reader.push(message.subarray(-1));
  t.is(reader.next()?.bytes.length, 1_000_000);
});

test('a request is the same by JSON as by gRPC', (t) => {
  const integer = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
  const range = fc.record(
    { key: anyBytes, range_end: anyBytes, limit: integer, sort_order: fc.nat(2), keys_only: fc.boolean() },
    { requiredKeys: [] },
  );
  const txn = fc.record({
    compare: fc.array(fc.record({ key: anyBytes, target: fc.nat(4), version: integer })),
    success: fc.array(fc.record({ request_range: range })),
  });
  fc.assert(
    fc.property(txn, (message) => {
      const request = decode('TxnRequest', encode('TxnRequest', message));
      const json = JSON.parse(JSON.stringify(toJson('TxnRequest', request))) as unknown;
      t.deepEqual(toJson('TxnRequest', fromJson('TxnRequest', json)), toJson('TxnRequest', request));
    }),
    { ...OPTIONS, numRuns: bySize({ short: 10, long: 50 }) },
  );
  t.deepEqual(toJson('PutRequest', fromJson('PutRequest', { key: 'YQ==', ignoreValue: true, more: 1 })), {
    key: 'YQ==',
    ignore_value: true,
  });
  for (const [json, field] of [
    [[], 'RangeRequest'],
    [{ key: 1 }, 'RangeRequest.key'],
    [{ key: '%%' }, 'RangeRequest.key'],
    [{ limit: 'one' }, 'RangeRequest.limit'],
    [{ limit: [1] }, 'RangeRequest.limit'],
    [{ sort_order: 1.5 }, 'RangeRequest.sort_order'],
    [{ keys_only: 'yes' }, 'RangeRequest.keys_only'],
  ] as const)
    t.true(
      t
        .throws(() => fromJson('RangeRequest', json), { instanceOf: EtcdError })
        .message.startsWith(`${field} `),
    );
});

test('a malformed message is refused', (t) => {
  fc.assert(
    fc.property(anyBytes, (given) => {
      try {
        decode('TxnRequest', given);
      } catch (error) {
        t.true(error instanceof Error);
      }
    }),
    OPTIONS,
  );
});
