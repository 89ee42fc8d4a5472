/** The reader of bbolt, on generated files. test/release/move.test.ts gives it those of etcd. */

import test from 'ava';
import fc from 'fast-check';
import {
  BoltFile,
  DamagedError,
  fnv1a,
  type BoltEntry,
} from '../../../../apps/cli/files/etcd/sources/bolt-file.js';
import { longTest } from '../../../support/size.js';

const PAGE_BYTES = 128;
const OPTIONS = { seed: 1, numRuns: 300 };

function integers(...fields: readonly (readonly [bytes: 2 | 4 | 8, value: number])[]): Buffer {
  return Buffer.concat(
    fields.map(([bytes, value]) => {
      const field = Buffer.alloc(bytes);
      field.writeUIntLE(value, 0, Math.min(bytes, 6));
      return field;
    }),
  );
}

function encodeLeaf(entries: readonly BoltEntry[]): Buffer {
  let dataAt = 16 * entries.length;
  const elements = entries.map(([key, value], index) => {
    const element = integers([4, 0], [4, dataAt - 16 * index], [4, key.length], [4, value.length]);
    dataAt += key.length + value.length;
    return element;
  });
  return Buffer.concat([...elements, ...entries.flat()]);
}

/** A file with the bucket `key`, whose pages have `fanout` elements; inline if it has one page. */
function encodeFile(entries: readonly BoltEntry[], fanout: number, newerMeta: number): Buffer {
  const pages: Buffer[] = [];
  let nextId = 2;
  const addPage = (flags: number, count: number, body: Buffer): number => {
    const spanned = Math.ceil((16 + body.length) / PAGE_BYTES);
    const header = integers([8, nextId], [2, flags], [2, count], [4, spanned - 1]);
    pages.push(Buffer.concat([header, body], spanned * PAGE_BYTES));
    return (nextId += spanned) - spanned;
  };
  const addTree = (part: readonly BoltEntry[]): number => {
    if (part.length <= fanout) return addPage(2, part.length, encodeLeaf(part));
    const size = Math.ceil(part.length / fanout);
    const children = Array.from({ length: Math.ceil(part.length / size) }, (_, at) =>
      addTree(part.slice(at * size, (at + 1) * size)),
    );
    return addPage(1, children.length, Buffer.concat(children.map((id) => integers([8, 0], [8, id]))));
  };
  const bucket =
    entries.length > fanout
      ? integers([8, addTree(entries)], [8, 0])
      : Buffer.concat([Buffer.alloc(24), integers([2, 2], [2, entries.length], [4, 0]), encodeLeaf(entries)]);
  const roots = [addPage(2, 0, Buffer.of()), addPage(2, 1, encodeLeaf([[Buffer.from('key'), bucket]]))];
  const metas = [0, 1].map((id) => {
    const txid = id === newerMeta ? 1 : 0;
    const meta = integers(
      [4, 0xed0c_daed],
      [4, 2],
      [8, PAGE_BYTES],
      [8, roots[txid]!],
      [8, 0],
      [8, 0],
      [8, nextId],
      [8, txid],
    );
    const page = Buffer.concat([integers([8, id], [8, 4]), meta], PAGE_BYTES);
    page.writeBigUInt64LE(fnv1a(meta), 72);
    return page;
  });
  return Buffer.concat([...metas, ...pages]);
}

async function readAll(file: Buffer): Promise<BoltEntry[]> {
  const bolt = await BoltFile.open(
    (at, length) => Promise.resolve(file.subarray(at, at + length)),
    file.length,
  );
  const entries: BoltEntry[] = [];
  for await (const entry of bolt.entries('key')) entries.push(entry);
  return entries;
}

const bytes = (maxLength: number) =>
  fc.uint8Array({ maxLength, size: 'max' }).map((array) => Buffer.from(array));
const files = fc
  .tuple(
    fc.array(fc.tuple(bytes(8), bytes(150)), { maxLength: 20, size: 'max' }),
    fc.integer({ min: 2, max: 6 }),
    fc.nat(1),
  )
  .map(([entries, fanout, newerMeta]) => ({ entries, file: encodeFile(entries, fanout, newerMeta) }));

longTest('a bbolt file yields the entries of its newest tree, whatever its shape', async (t) => {
  const property = fc.asyncProperty(files, async ({ entries, file }) => {
    t.deepEqual(await readAll(file), entries);
  });
  await fc.assert(property, OPTIONS);
});

longTest('a truncated bbolt file is refused', async (t) => {
  const property = fc.asyncProperty(files, fc.nat(), async ({ file }, length) => {
    await t.throwsAsync(readAll(file.subarray(0, length % file.length)), { instanceOf: DamagedError });
  });
  await fc.assert(property, OPTIONS);
});

test('changed bytes in a bbolt file cause no endless loop, and no error but that it is damaged', async (t) => {
  let refused = 0;
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(31), fc.oneof(fc.nat(12), fc.nat(255))), {
    minLength: 1,
  });
  const property = fc.asyncProperty(files, changes, async ({ file }, all) => {
    const damaged = Buffer.from(file);
    // The header and first element of a page decide what is read next.
    for (const [page, at, byte] of all)
      damaged[PAGE_BYTES * (2 + (page % (file.length / PAGE_BYTES - 2))) + at] = byte;
    await readAll(damaged).catch((error: unknown) => {
      if (!(error instanceof DamagedError)) throw error;
      refused += 1;
    });
  });
  await fc.assert(property, OPTIONS);
  t.true(refused > OPTIONS.numRuns / 3);
});
