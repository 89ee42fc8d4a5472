import { crc32, deflateRawSync } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import type { StateRow } from '../../persistence/state-store.js';
import type { Codec } from '../../snapshot/codec.js';
import { SnapshotDecoder, type SnapshotSource } from '../../snapshot/decoder.js';
import { SnapshotError, snapshotErrorOf } from '../../snapshot/errors.js';
import { ZLIB_CODEC } from '../../snapshot/files/zlib-codec.js';
import type { SnapshotHeader } from '../../snapshot/format.js';
import {
  BLOCK_BYTES,
  MAGIC,
  NEWEST_VERSION,
  OLDEST_VERSION,
  PREFIX_BYTES,
  SnapshotEncoder,
  encodeRows,
} from '../../snapshot/format.js';
import { readSnapshot, type ReadSnapshot } from '../../snapshot/read.js';
import { bySize, longTest, tableTest } from '../support/size.js';
import { APPLIED, PLAIN, rowsOf, sample, sourceOf } from './samples.js';

const HEADER: SnapshotHeader = {
  clusterId: 'c1',
  nodeId: 'nöde',
  createdAtMs: 7,
  applied: APPLIED,
  codec: 1,
};

/** Undefined: it is intact. */
async function errorIn(bytes: Buffer, codec: Codec = ZLIB_CODEC): Promise<SnapshotError | undefined> {
  const outcome = await readSnapshot({ source: sourceOf(bytes), codec }).catch(snapshotErrorOf);
  return outcome instanceof SnapshotError ? outcome : undefined;
}

async function rowsFrom(bytes: Buffer, codec: Codec): Promise<{ rows: StateRow[]; read: ReadSnapshot }> {
  const all: StateRow[] = [];
  const rows = (found: readonly StateRow[]): Promise<void> => {
    all.push(...found);
    return new Promise((resolve) => setImmediate(resolve));
  };
  return { rows: all, read: await readSnapshot({ source: sourceOf(bytes), codec, rows }) };
}

/** A file of these blocks, whatever they hold. */
function fileOf(blocks: readonly (readonly StateRow[])[], compress?: (raw: Buffer) => Buffer): Buffer {
  const encoder = new SnapshotEncoder(1);
  const parts = [encoder.header(HEADER)];
  for (const block of blocks) {
    const encoded = encodeRows(block);
    parts.push(encoder.block(encoded, compress?.(encoded.raw)));
  }
  return Buffer.concat([...parts, encoder.footer().data]);
}

for (const [name, codec] of [
  ['plain', PLAIN],
  ['compressed', ZLIB_CODEC],
] as const) {
  tableTest(`${name}: written snapshots can be read`, async (t) => {
    for (const rows of [
      [],
      rowsOf(1, 0),
      rowsOf(3, 200_000),
      rowsOf(bySize({ short: 1200, long: 5000 }), 60),
    ]) {
      const bytes = await sample(rows, codec);
      const found = await rowsFrom(bytes, codec);
      t.deepEqual(found.rows, rows);
      const { header, totals } = found.read;
      t.deepEqual(header.applied, APPLIED);
      t.deepEqual([header.clusterId, header.nodeId, header.createdAtMs], ['c1', 'n1', 1_700_000_000_000]);
      t.is(totals.rows, rows.length);
      if (codec === ZLIB_CODEC && rows.length > 100) t.true(bytes.length < totals.bytes / 3);
    }
  });

  test(`${name}: any flipped bit is detected, with its position`, async (t) => {
    const rows = [...rowsOf(4, 40), ...rowsOf(9, 40).slice(4)];
    const bytes = await sample(rows, codec);
    for (let at = 0; at < bytes.length; at += 1) {
      const flipped = Buffer.from(bytes);
      flipped.writeUInt8(flipped.readUInt8(at) ^ (1 << (at % 8)), at);
      const error = await errorIn(flipped, codec);
      const version = flipped.readUInt32BE(MAGIC.length);
      if (error?.offset === undefined) t.fail(`byte ${at}`);
      // Only the SHA-256 at the end tells one known version from another.
      else if (version > OLDEST_VERSION && version <= NEWEST_VERSION) t.is(error.offset, bytes.length - 32);
      else if (error.offset > at) t.fail(`byte ${at} is reported at ${error.offset}`);
    }
    t.is(await errorIn(bytes, codec), undefined);
  });

  test(`${name}: any truncation and any addition is detected`, async (t) => {
    const bytes = await sample(rowsOf(6, 30), codec);
    for (let length = 0; length < bytes.length; length += 1) {
      t.truthy(await errorIn(bytes.subarray(0, length), codec));
    }
    t.truthy(await errorIn(Buffer.concat([bytes, Buffer.of(0)]), codec));
    // Beyond the size of one read.
    t.truthy(await errorIn(Buffer.concat([bytes, Buffer.alloc(400_000)]), codec));
  });
}

test('chunks of any size give the same result', async (t) => {
  const bytes = await sample(rowsOf(40, 50), ZLIB_CODEC);
  const whole = sourceOf(bytes);
  for (const size of [1, 7, 100, bytes.length]) {
    const source: SnapshotSource = {
      ...whole,
      read: (offset, count) => whole.read(offset, Math.min(count, size)),
    };
    const { header, totals } = await readSnapshot({ source, codec: ZLIB_CODEC });
    t.is(header.nodeId, 'n1');
    t.deepEqual([totals.rows, totals.blocks], [40, 1]);
  }
});

test('rows out of order, duplicates and wrong counts are refused, even with correct checksums', async (t) => {
  const [a, b, c] = rowsOf(3, 10);
  const cases: [Buffer, RegExp | undefined][] = [
    [fileOf([[a!, b!], [c!]]), undefined],
    [fileOf([[b!, a!]]), /out of order/],
    [
      fileOf([
        [a!, b!],
        [b!, c!],
      ]),
      /out of order/,
    ],
    [fileOf([[c!], [a!]]), /out of order/],
  ];
  for (const [bytes, message] of cases) {
    const error = await errorIn(bytes);
    t.is(error === undefined, message === undefined);
    if (error !== undefined && message !== undefined) t.regex(error.message, message);
  }
  const encoder = new SnapshotEncoder(1);
  const head = encoder.header(HEADER);
  const { raw } = encodeRows([a!]);
  const file = Buffer.concat([head, encoder.block({ raw, rows: 2, bytes: 20 }), encoder.footer().data]);
  t.regex((await errorIn(file))?.message ?? '', /1 rows, not 2/);
});

longTest('a block whose decompressed size is wrong takes no more memory than it claims', async (t) => {
  const bomb = deflateRawSync(Buffer.alloc(50_000_000));
  const rows = rowsOf(2, 10);
  for (const compressed of [bomb, deflateRawSync(Buffer.alloc(3)), Buffer.from('not deflated')]) {
    const before = process.memoryUsage().arrayBuffers;
    const error = await errorIn(fileOf([rows], () => compressed));
    t.true(error?.fault === 'damaged' && (error.offset ?? 0) > PREFIX_BYTES);
    t.true(process.memoryUsage().arrayBuffers - before < 20_000_000);
  }
});

/** The header of a frame whose own checksum matches. */
function frameOf(kind: number, rawBytes: number, storedBytes: number): Buffer {
  const head = Buffer.alloc(17);
  head.writeUInt8(kind, 0);
  head.writeUInt32BE(rawBytes, 1);
  head.writeUInt32BE(storedBytes, 5);
  head.writeUInt32BE(crc32(head.subarray(0, 9)), 9);
  return head;
}

test('excessive lengths and misplaced frames are refused before any data is read', async (t) => {
  const header = new SnapshotEncoder(1).header(HEADER);
  const prefix = header.subarray(0, PREFIX_BYTES);
  const files = [
    Buffer.concat([prefix, frameOf(1, 4_000_000_000, 4_000_000_000)]),
    Buffer.concat([prefix, frameOf(2, 10, 10)]),
    Buffer.concat([header, frameOf(2, 4_000_000_000, 4_000_000_000)]),
    Buffer.concat([header, frameOf(3, 4_000_000_000, 10)]),
    Buffer.concat([header, frameOf(3, 10, 4_000_000_000)]),
    Buffer.concat([header, frameOf(2, 10, 11)]),
    Buffer.concat([header, frameOf(4, 25, 25)]),
    Buffer.concat([header, frameOf(9, 1, 1)]),
    Buffer.concat([header, frameOf(1, 10, 10)]),
  ];
  for (const file of files) {
    t.regex((await errorIn(file))?.message ?? '', /is not valid at this position/);
  }
});

test('random data results in a typed error', async (t) => {
  const good = await sample(rowsOf(30, 30), ZLIB_CODEC);
  await fc.assert(
    fc.asyncProperty(fc.uint8Array({ maxLength: 300 }), fc.nat(good.length - 32), async (garbage, at) => {
      t.truthy(await errorIn(Buffer.from(garbage)));
      t.truthy(await errorIn(Buffer.concat([good.subarray(0, at), garbage])));
    }),
    { numRuns: bySize({ short: 40, long: 200 }) },
  );
});

test('another format and an unknown compression are distinguished from damage', async (t) => {
  const bytes = fileOf([rowsOf(2, 10)]);
  const ofVersion = (version: number): Promise<SnapshotError | undefined> => {
    const other = Buffer.from(bytes);
    other.writeUInt32BE(version, MAGIC.length);
    return errorIn(other);
  };
  t.is((await ofVersion(NEWEST_VERSION + 1))?.fault, 'unsupported');
  t.is((await ofVersion(OLDEST_VERSION - 1))?.fault, 'unsupported');
  t.is((await errorIn(bytes, PLAIN))?.fault, 'unsupported');
});

longTest('a hundred thousand empty blocks are read without a deep stack', async (t) => {
  t.is(await errorIn(fileOf(Array.from({ length: 100_000 }, () => [])), ZLIB_CODEC), undefined);
});

test('the size of blocks is limited, whatever the rows', async (t) => {
  const bytes = await sample(rowsOf(3000, 100), PLAIN);
  const decoder = new SnapshotDecoder(sourceOf(bytes));
  await decoder.header();
  let blocks = 0;
  for (let piece = await decoder.next(); piece.kind === 'block'; piece = await decoder.next()) {
    blocks += 1;
    t.true(piece.rawBytes < BLOCK_BYTES * 1.2);
  }
  t.true(blocks > 3);
});
