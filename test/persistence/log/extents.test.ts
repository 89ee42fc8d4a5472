import test from 'ava';
import fc from 'fast-check';
import { Extents, type ExtentRange } from '../../../persistence/log/files/extents.js';

test('neither the next file of a start nor a read passes over all extents', (t) => {
  const count = 10_000;
  const extents = new Extents(1);
  let looks = 0;
  for (let index = 1; index <= count; index += 1)
    extents.put({
      segment: index,
      at: 0,
      end: 1,
      first: index,
      get last() {
        looks += 1;
        return index;
      },
    });
  for (const work of [() => extents.keep(0, count), () => extents.holding(count / 2, count)]) {
    looks = 0;
    work();
    t.true(looks < 50, `${looks} looks`);
  }
});

/** The file of each entry `from`..`to`. */
function listSegments({ all, start, end }: ExtentRange, from: number, to: number): number[] {
  return all
    .slice(start, end)
    .flatMap(({ segment, first, last }) =>
      Array.from({ length: Math.min(last, to) - Math.max(first, from) + 1 }, () => segment),
    );
}

test('a range of extents keeps its entries, whatever is appended, replaced or dropped later', (t) => {
  const step = fc.record({
    replaced: fc.nat(3),
    added: fc.nat(6),
    dropped: fc.nat(2),
    isNewFile: fc.boolean(),
  });
  const property = fc.property(fc.array(step), (steps) => {
    const extents = new Extents(3);
    const segmentByIndex = [0];
    let [base, segment] = [0, 1];
    const reads = steps.map(({ replaced, added, dropped, isNewFile }, at) => {
      if (isNewFile) segment += 1;
      const first = Math.max(base + 1, segmentByIndex.length - replaced);
      const last = first + added;
      extents.put({ segment, at, end: at + 1, first, last });
      segmentByIndex.length = last + 1;
      segmentByIndex.fill(segment, first);
      base = Math.min(base + dropped, last - 1);
      extents.keep(base, last);
      const from = base + 1;
      return { from, last, range: extents.holding(from, last), expected: segmentByIndex.slice(from) };
    });
    for (const { from, last, range, expected } of reads)
      t.deepEqual(listSegments(range, from, last), expected);
  });
  fc.assert(property);
});
