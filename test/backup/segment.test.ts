import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import { advanceClock } from '../../backup/entry-clock.js';
import { ArchiveError } from '../../backup/errors.js';
import { decodeSegment, encodeSegment, type Segment } from '../../backup/segment.js';
import { wrappingKey } from '../../persistence/encryption/key-ring.js';
import type { Entry } from '../../raft/entry.js';
import { commandEntry, setEntry } from './archive.js';
import { longTest } from '../support/size.js';

const KEY = wrappingKey(Buffer.alloc(32, 1));
const KEYS = { current: KEY, all: [KEY] };
const natural = fc.integer({ min: 0, max: 2 ** 50 });

const segments: fc.Arbitrary<Segment> = fc
  .tuple(
    fc.string({ unit: 'grapheme' }),
    fc.tuple(natural, natural, fc.option(fc.integer({ min: 0, max: 2 ** 32 - 1 }))),
    fc.tuple(natural, natural),
    fc.array(
      fc.tuple(
        fc.constantFrom('command', 'noop', 'configuration'),
        natural,
        fc.uint8Array({ maxLength: 200 }),
      ),
      { minLength: 1 },
    ),
  )
  .map(([clusterId, [index, term, checksum], [timeMs, offsetMs], entries]) => ({
    clusterId,
    previous: { index, term, ...(checksum !== null && { checksum }) },
    clock: { timeMs, offsetMs },
    entries: entries.map(([type, ownTerm, data], at) => ({
      ...{ index: index + at + 1, type, term: ownTerm },
      data: Buffer.from(data),
    })),
  }));

function segmentWith(entries: readonly Entry[]): Segment {
  return { clusterId: 'c', previous: { index: 0, term: 0 }, clock: { timeMs: 0, offsetMs: 0 }, entries };
}

test('property: a segment of the archive is read as it was written, plain or encrypted', async (t) => {
  await fc.assert(
    fc.asyncProperty(segments, fc.boolean(), async (segment, isEncrypted) => {
      const stored = await encodeSegment(segment, isEncrypted ? KEY : undefined);
      t.deepEqual(await decodeSegment('s', stored, KEYS), segment);
    }),
    { seed: 46, numRuns: 60 },
  );
});

test('every changed byte of an archived segment is detected, and every truncation', async (t) => {
  for (const key of [undefined, KEY]) {
    const stored = await encodeSegment(segmentWith([setEntry(1), setEntry(2)]), key);
    for (let at = 0; at < stored.length; at += 1) {
      const changed = Buffer.from(stored);
      changed[at]! ^= 1 << (at % 8);
      for (const damaged of [changed, stored.subarray(0, at)]) {
        const error = await decodeSegment('s', damaged, KEYS).catch((thrown: unknown) => thrown);
        t.true(error instanceof ArchiveError && error.message.startsWith('s is damaged: '), `byte ${at}`);
      }
    }
  }
});

longTest('an encrypted segment of many blocks is compressed, and names the key that it needs', async (t) => {
  const entries = Array.from({ length: 20_000 }, (_, at) => setEntry(at + 1, 1, `${at} `.repeat(20)));
  const stored = await encodeSegment(segmentWith(entries), KEY);
  t.true(stored.length > 128 * 1024 && stored.length < 20_000 * 50, `${stored.length} bytes`);
  t.deepEqual((await decodeSegment('s', stored, KEYS)).entries.at(-1), entries.at(-1));
  const error = await t.throwsAsync(decodeSegment('s', stored, undefined), { instanceOf: ArchiveError });
  t.is(error.fault, 'unsupported');
  t.true(error.message.includes(KEY.id));
});

test('a large segment that does not shrink is stored as it is, plain or encrypted', async (t) => {
  const data = createHash('shake256', { outputLength: 2_500_000 }).update('46').digest();
  for (const key of [undefined, KEY]) {
    const stored = await encodeSegment(segmentWith([{ index: 1, term: 1, type: 'command', data }]), key);
    t.is(stored.includes(data.subarray(0, 64)), key === undefined);
    t.true(data.equals((await decodeSegment('s', stored, KEYS)).entries[0]!.data));
  }
});

test('a segment of a later release is not called damaged', async (t) => {
  const stored = await encodeSegment(segmentWith([setEntry(1)]), undefined);
  stored['qkvlog\n'.length] = 2;
  stored.writeUInt32BE(crc32(stored.subarray(0, -4)), stored.length - 4);
  await t.throwsAsync(decodeSegment('s', stored, undefined), {
    message: /format 2, which needs a later release/,
  });
});

test('the time of an entry is its stamp plus the latest offset of the wall clock', (t) => {
  const entries: Entry[] = [
    setEntry(1),
    { index: 2, term: 2, type: 'noop', data: Buffer.alloc(0) },
    commandEntry(3, 2, 3.7, { op: 'wall-clock', offsetMs: 5000 }),
    setEntry(4),
    commandEntry(5, 2, 5, { op: 'upgrade', format: 5, wallClockOffsetMs: 7000 }),
  ];
  let clock = { timeMs: 0, offsetMs: 1000 };
  t.deepEqual(
    entries.map((entry) => (clock = advanceClock(clock, entry)).timeMs),
    [1001, 1001, 5003, 5004, 7005],
  );
});
