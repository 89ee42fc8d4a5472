import test from 'ava';
import fc from 'fast-check';
import { writeBytes, type Writer } from '../../../state-machine/kv/codec/writer.js';

/** Many end near the end of the writer's buffer. */
const lengths = fc.oneof(fc.nat(3), fc.integer({ min: 16_380, max: 16_388 }), fc.nat(40_000));
const fields = fc.oneof(
  fc.nat(255),
  lengths.map((length) => 'é'.repeat(length / 2)),
  fc.tuple(lengths, fc.nat(255)).map(([length, fill]) => Buffer.alloc(length, fill)),
);

function writeField(field: number | string | Buffer, out: Writer): void {
  if (typeof field === 'number') out.uint8(field);
  else if (typeof field === 'string') out.text(field, Buffer.byteLength(field));
  else out.push(field);
}

test('a writer joins fields of any size, and later use leaves its result alone', (t) => {
  const joins = fc.property(fc.array(fields), (all) => {
    const bytes = writeBytes((out) => all.forEach((field) => writeField(field, out)));
    writeBytes((out) => out.push(Buffer.alloc(100, 1)));
    return bytes.equals(Buffer.concat(all.map((one) => Buffer.from(typeof one === 'number' ? [one] : one))));
  });
  t.notThrows(() => fc.assert(joins, { seed: 1 }));
});

test('neither a failed nor a nested use of a writer disturbs another one', (t) => {
  const fail = (out: Writer): void => {
    out.uint8(9);
    throw new Error('invalid');
  };
  t.throws(() => writeBytes(fail));
  const bytes = writeBytes((out) => {
    out.uint8(1);
    out.push(writeBytes((inner) => inner.uint8(2)));
  });
  t.deepEqual([...bytes], [1, 2]);
});
