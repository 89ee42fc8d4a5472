import test from 'ava';
import fc from 'fast-check';
import { RowCache } from '../../../persistence/state/cache/row-cache.js';
import { bySize, longTest } from '../../support/size.js';

const id = fc.constantFrom('a', 'b', 'c', 'd', 'e', `${'\xff'.repeat(300)}a`, `${'\xff'.repeat(300)}b`);
// Up to rows that have memory of their own.
const row = fc.option(fc.integer({ min: 0, max: 40 }).map((size) => Buffer.alloc(size * size * 20, size)));
const step = fc.oneof(
  fc.record({ do: fc.constantFrom('keep' as const, 'update' as const), id, row }),
  fc.record({ do: fc.constantFrom('get' as const), id }),
  { weight: 1, arbitrary: fc.record({ do: fc.constant('clear' as const) }) },
);

test('it returns the latest rows, wherever they are stored', (t) => {
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 60 }),
      fc.constantFrom(0, 3000, 100_000, 1_000_000),
      (steps, bytesMax) => {
        const cache = new RowCache(bytesMax);
        const latest = new Map<string, Buffer | null>();
        for (const drawn of steps) {
          if (drawn.do === 'clear') {
            cache.clear();
            latest.clear();
          } else if (drawn.do === 'get') {
            const found = cache.get(drawn.id);
            if (found === undefined) continue;
            const expected = latest.get(drawn.id);
            t.true(found === null ? expected === null : expected?.equals(found));
          } else {
            cache[drawn.do](drawn.id, drawn.row);
            latest.set(drawn.id, drawn.row);
          }
          for (const [name, last] of latest) if (cache.isMissing(name)) t.is(last, null);
        }
      },
    ),
    { numRuns: bySize({ short: 200, long: 2000 }) },
  );
});

test('rows with long keys of any bytes are found again, and told apart', (t) => {
  const cache = new RowCache(1_000_000);
  const keys = Array.from(
    { length: 256 },
    (_, at) => '\xff'.repeat(255 + (at % 3)) + String.fromCharCode(at),
  );
  for (const [at, key] of keys.entries()) cache.keep(key, Buffer.of(at));
  for (const [at, key] of keys.entries()) t.deepEqual(cache.get(key), Buffer.of(at));
});

test('returned values do not change when the row is written again', (t) => {
  const cache = new RowCache(10_000);
  cache.keep('a', Buffer.from('before'));
  const before = cache.get('a');
  cache.update('a', Buffer.from('behind'));
  t.is(before?.toString(), 'before');
  t.is(cache.get('a')?.toString(), 'behind');
});

test('a large row is copied once for several reads, until it is written again', (t) => {
  const cache = new RowCache(1_000_000);
  cache.keep('a', Buffer.alloc(50_000, 1));
  const first = cache.get('a');
  t.is(cache.get('a'), first);
  t.is(cache.get('a', 10)?.length, 10);
  cache.keep('a', Buffer.alloc(50_000, 2));
  t.is(cache.get('a')?.[0], 2);
  t.is(first?.[0], 1);
});

test('overwritten rows take no more memory; the oldest rows are dropped', (t) => {
  const cache = new RowCache(4000);
  cache.keep('first', Buffer.alloc(100));
  for (let at = 0; at < 1000; at += 1) cache.keep('again', Buffer.alloc(100, at));
  t.true(cache.get('first') !== undefined);
  for (let at = 0; at < 100; at += 1) cache.keep(`k${at}`, Buffer.alloc(100));
  t.is(cache.get('first'), undefined);
  t.true(cache.get('k99') !== undefined);
});

longTest('each of many rows is found again, until newer ones evict it', (t) => {
  const rowOf = (at: number): Buffer => Buffer.from(String(at));
  const cache = new RowCache(400_000);
  const found = (count: number): number[] =>
    Array.from({ length: count }, (_, at) => at).filter((at) => {
      const row = cache.get(`key-${at}`);
      return row !== undefined && row?.equals(rowOf(at)) === true;
    });
  for (let at = 0; at < 5000; at += 1) cache.keep(`key-${at}`, rowOf(at));
  t.is(found(5000).length, 5000);
  for (let at = 5000; at < 100_000; at += 1) cache.keep(`key-${at}`, rowOf(at));
  const last = found(100_000);
  t.true(last.length > 5000);
  t.deepEqual(
    last,
    Array.from({ length: last.length }, (_, at) => 100_000 - last.length + at),
  );
});

test('a cache of size 0 stores nothing', (t) => {
  const cache = new RowCache(0);
  cache.keep('a', Buffer.from('a'));
  t.is(cache.get('a'), undefined);
});

const MIB = 1024 * 1024;

longTest('rows that are soon deleted take no more memory', (t) => {
  const cache = new RowCache(256 * MIB);
  const { ringBytes } = cache;
  const [waiting, active] = [Buffer.alloc(3000), Buffer.alloc(4000)];
  for (let number = 0; number < 20_000; number += 1) {
    for (const row of [null, waiting, active, waiting]) cache.keep(`job${number}`, row);
    cache.update(`job${number}`, null);
  }
  t.is(cache.ringBytes, ringBytes);
  t.is(ringBytes, 16 * MIB);
});

longTest('the ring grows to its limit for rows that last, and for one that is larger than it', (t) => {
  const cache = new RowCache(40 * MIB);
  const keys = Array.from({ length: 600 }, (_, number) => `key${number}`);
  for (const key of keys) cache.keep(key, Buffer.alloc(64 * 1024, key));
  t.is(cache.ringBytes, 40 * MIB);
  t.true(keys.every((key) => cache.get(key, key.length)?.toString() === key));

  const large = new RowCache(512 * MIB);
  large.keep('key', Buffer.alloc(20 * MIB));
  t.is(large.get('key')?.length, 20 * MIB);
});

longTest('a bulk load fills 64 MiB of the cache, and reads of the loaded rows fill the rest', (t) => {
  const cache = new RowCache(256 * MIB);
  const row = Buffer.alloc(8 * 1024);
  const keys = Array.from({ length: 20_000 }, (_, number) => `key${number}`);
  for (const key of keys) cache.keep(key, row);
  t.is(cache.ringBytes, 64 * MIB);

  const countMisses = (): number => {
    let misses = 0;
    for (const key of keys) {
      if (cache.get(key, 1) !== undefined) continue;
      cache.keepMissed(key, row);
      misses += 1;
    }
    return misses;
  };
  t.true(countMisses() > 10_000);
  countMisses();
  t.is(countMisses(), 0);
  t.is(cache.ringBytes, 256 * MIB);
});
