/** Keys as bytes: their names as text, their order, ranges and prefixes. */

import test from 'ava';
import fc from 'fast-check';
import { bytesOfKey, keyFromBytes } from '../../../api/byte-keys.js';
import {
  compareKeys,
  hasPrefix,
  keyOfRow,
  keyRow,
  prefixRows,
  rangeContains,
  rangeOfPrefix,
} from '../../../state-machine/kv/key-order.js';

const OPTIONS = { seed: 42, numRuns: 1000 };
const escaped = (byte: number): string => String.fromCodePoint(0x10fe00 + byte);

/** Bytes at the edges of UTF-8, and those of the characters that escape a byte. */
const EDGES = [
  0x00, 0x61, 0x7f, 0x80, 0x81, 0x8f, 0xa9, 0xba, 0xbb, 0xbf, 0xc0, 0xc2, 0xc3, 0xed, 0xf4, 0xff,
];
const piece = fc.oneof(
  fc.constantFrom(...EDGES).map((byte) => Buffer.of(byte)),
  fc
    .constantFrom('é', '\uffff', '\u{10000}', '\u{10fe41}', ...[0x81, 0xa9, 0xc3].map(escaped))
    .map((text) => Buffer.from(text)),
);
const bytes = fc.array(piece, { maxLength: 4 }).map((pieces) => Buffer.concat(pieces));
const text = fc
  .array(fc.constantFrom('a', 'é', '\u{10fe41}', ...EDGES.filter((byte) => byte > 0x7f).map(escaped)), {
    maxLength: 6,
  })
  .map((characters) => characters.join(''));

test('any bytes have a name as text, and come back from it', (t) => {
  const returns = fc.property(bytes, (given) => bytesOfKey(keyFromBytes(given)).equals(given));
  t.notThrows(() => fc.assert(returns, OPTIONS));
});

test('no two texts share a row, even if their escaped bytes form a character', (t) => {
  const returns = fc.property(text, (key) => keyOfRow(keyRow(key)) === key);
  t.notThrows(() => fc.assert(returns, OPTIONS));
  const twin = escaped(0xc3) + escaped(0xa9);
  const twinOfTwin = Array.from(Buffer.from(twin), escaped).join('');
  const keys = ['é', twin, twinOfTwin, 'A', '\u{10fe41}'];
  t.deepEqual(keys.map(keyRow).map(keyOfRow), keys);
});

test('keys, and their rows, compare as their bytes do', (t) => {
  const agrees = fc.property(bytes, bytes, (one, other) => {
    const [a, b] = [keyFromBytes(one), keyFromBytes(other)];
    const expected = Buffer.compare(one, other);
    return compareKeys(a, b) === expected && keyRow(a) < keyRow(b) === expected < 0;
  });
  t.notThrows(() => fc.assert(agrees, OPTIONS));
});

test('a range has the keys between the bytes of its bounds', (t) => {
  const agrees = fc.property(bytes, bytes, bytes, (start, end, key) => {
    const range = { start: keyFromBytes(start), end: keyFromBytes(end) };
    const expected = Buffer.compare(start, key) <= 0 && Buffer.compare(key, end) < 0;
    return rangeContains(range, keyFromBytes(key)) === expected;
  });
  t.notThrows(() => fc.assert(agrees, OPTIONS));
});

test('a prefix has the keys that begin with its bytes, as a range and as rows', (t) => {
  const agrees = fc.property(bytes, bytes, fc.nat(8), (start, rest, shared) => {
    const given = Buffer.concat([start.subarray(0, shared), rest]);
    const [prefix, key] = [keyFromBytes(start), keyFromBytes(given)];
    const { gte, lt } = prefixRows(prefix);
    const found = [
      hasPrefix(key, prefix),
      rangeContains(rangeOfPrefix(prefix), key),
      keyRow(key) >= gte && keyRow(key) < lt,
    ];
    return found.every((one) => one === given.subarray(0, start.length).equals(start));
  });
  t.notThrows(() => fc.assert(agrees, OPTIONS));
});
