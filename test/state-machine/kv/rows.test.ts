import test from 'ava';
import fc from 'fast-check';
import { bytesOfKey } from '../../../api/byte-keys.js';
import { keyOfRow, keyRow } from '../../../state-machine/kv/key-order.js';
import { encodePosition, readPosition } from '../../../state-machine/kv/layout/etcd-revision.js';
import {
  INLINE_BYTES_MAX,
  decodeHeader,
  decodeMetadata,
  encodeRecord,
  headerOf,
  inlineValue,
  blobRowOf,
} from '../../../state-machine/kv/layout/records.js';
import {
  RECORD_HEADER_BYTES_MAX,
  KEY_COUNT_ROW,
  KEY_ROWS,
  decodeCount,
  encodeCount,
  blobRowAt,
} from '../../../state-machine/kv/rows.js';
import { keys, values } from '../arbitraries.js';

test('rows sort as the bytes of their keys do', (t) => {
  fc.assert(
    fc.property(keys, keys, (a, b) => {
      t.is(keyRow(a) < keyRow(b), Buffer.compare(bytesOfKey(a), bytesOfKey(b)) < 0);
    }),
  );
  // These sort differently in UTF-16.
  t.deepEqual(['\uffff', '\u{10000}'].toSorted(), ['\u{10000}', '\uffff']);
  t.true(keyRow('\u{10000}') > keyRow('\uffff'));
  // This names the byte 0x80, and not its own UTF-8.
  t.true(keyRow('\u{10fe80}') < keyRow('\uffff'));
});

test('the row of a key decodes to the key, and is within KEY_ROWS', (t) => {
  fc.assert(
    fc.property(keys, (key) => {
      const row = keyRow(key);
      t.is(keyOfRow(row), key);
      t.true(row >= KEY_ROWS.gte && row < KEY_ROWS.lt);
      t.deepEqual(Buffer.from(row.slice(1), 'latin1'), bytesOfKey(key));
    }),
  );
});

test('the key counter is outside of KEY_ROWS', (t) => {
  t.true(KEY_COUNT_ROW >= KEY_ROWS.lt);
});

test('records and counts survive their encoding, and a record its header', (t) => {
  const places = fc.nat(0xffff_ffff);
  fc.assert(
    fc.property(
      fc.maxSafeNat(),
      places,
      fc.maxSafeNat(),
      values,
      (revision, changeIndex, deadlineMs, value) => {
        const record = encodeRecord({ revision, changeIndex, deadlineMs }, value);
        const header = decodeHeader(record);
        t.deepEqual(header, { revision, changeIndex, deadlineMs, valueBytes: value.length });
        t.deepEqual(decodeHeader(headerOf(record)), header);
        if (blobRowOf(header) === undefined) t.deepEqual([...inlineValue(record)], [...value]);
        t.is(decodeCount(encodeCount(revision)), revision);
      },
    ),
  );
  t.is(decodeCount(undefined), 0);
});

test('records of format 2 track creation and version, whatever record they replace', (t) => {
  const write = fc.record({
    revision: fc.maxSafeNat(),
    changeIndex: fc.nat(0xffff),
    commandIndex: fc.nat(1023),
    lease: fc.nat(3),
    value: values,
  });
  fc.assert(
    fc.property(fc.array(write, { minLength: 1, maxLength: 4 }), (writes) => {
      let before: Buffer | undefined;
      const [{ revision, commandIndex } = { revision: 0, commandIndex: 0 }] = writes;
      writes.forEach(({ value, lease, ...made }, at) => {
        const record = encodeRecord({ ...made, deadlineMs: 5 }, value, { ...made, lease, before });
        const header = decodeHeader(record);
        t.deepEqual(header, {
          ...{
            revision: made.revision,
            changeIndex: made.changeIndex,
            deadlineMs: 5,
            valueBytes: value.length,
          },
        });
        const origin = decodeMetadata(record);
        const created = { revision, commandIndex };
        t.deepEqual(origin, { commandIndex: made.commandIndex, created, version: at + 1, lease });
        before = record.subarray(0, RECORD_HEADER_BYTES_MAX);
        t.deepEqual(decodeMetadata(before), origin);
        t.deepEqual(decodeHeader(headerOf(record)), header);
        if (blobRowOf(header) === undefined) t.deepEqual([...inlineValue(record)], [...value]);
      });
      const position = encodePosition(revision, commandIndex);
      t.deepEqual(readPosition(position, 0), { revision, commandIndex });
      t.is(position.readBigUInt64BE(), BigInt(revision) * 1024n + BigInt(commandIndex));
    }),
  );
});

test('a value becomes a blob, in its own row, from one byte above the inline limit', (t) => {
  const of = { revision: 7, changeIndex: 2, deadlineMs: 0 };
  const within = encodeRecord(of, Buffer.alloc(INLINE_BYTES_MAX, 1));
  t.is(blobRowOf(decodeHeader(within)), undefined);
  t.is(inlineValue(within).length, INLINE_BYTES_MAX);
  const beyond = encodeRecord(of, Buffer.alloc(INLINE_BYTES_MAX + 1, 1));
  t.is(blobRowOf(decodeHeader(beyond)), blobRowAt(7, 2));
  t.true(beyond.length < 32);
  t.true(blobRowAt(7, 2) < blobRowAt(7, 10) && blobRowAt(7, 10) < blobRowAt(8, 0));
  t.true(blobRowAt(0, 0) > KEY_ROWS.lt);
});
