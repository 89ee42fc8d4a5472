/** The buffered state store saves work of the store below it, without any observable difference. */

import test from 'ava';
import fc from 'fast-check';
import type { BufferOptions } from '../../../persistence/state/cache/buffer-options.js';
import type { RowCounter } from '../../../persistence/state/cache/buffered-state-store.js';
import { BufferedStateStore } from '../../../persistence/state/cache/buffered-state-store.js';
import { withEmptyHeads } from '../../../persistence/state/cache/empty-heads.js';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import type { Range, StateBatch, StateStore } from '../../../persistence/state-store.js';
import { EVERYTHING, batchOf, scanOf, valuesOf, written } from '../../support/contracts/state-store.js';
import { bySize } from '../../support/size.js';

const OPTIONS = {
  pendingBytesMax: 400,
  pendingRowsMax: 20,
  delayMs: 200,
  flushBytes: 200,
  flushRows: 10,
  isLikelyRead: (id: string) => id === 'k' || id < 'c',
};

interface StoreSpy {
  readonly store: StateStore & RowCounter;
  /** The operations that reached the underlying store, as text. */
  readonly reached: readonly string[];
  /** The keys that were read from there. */
  readonly asked: readonly string[];
  /** Where the scans began that reached it. */
  readonly scanned: readonly (string | undefined)[];
  /** Fires the flush timer, unless its delay is longer than this. */
  readonly flush: (withinMs?: number) => void;
}

/**
 * `under` calls back when `step` is called, so that anything can happen while it reads or writes.
 */
function spyOn(
  cacheBytes: number,
  defer: (task: () => void) => void,
  options: Partial<BufferOptions> = {},
): StoreSpy {
  const reached: string[] = [];
  const asked: string[] = [];
  const scanned: (string | undefined)[] = [];
  let tasks: { readonly delayMs: number; readonly task: () => void }[] = [];
  const under = openMemoryStateStore({ disk: memoryStateDisk(), defer });
  const spied: StateStore = {
    ...under,
    getMany(keys, done) {
      asked.push(...keys);
      under.getMany(keys, done);
    },
    scan(range, done) {
      scanned.push(range.gte);
      under.scan(range, done);
    },
    write(batch, done) {
      for (const key of batch.deletes) reached.push(`-${key}`);
      for (const [key] of batch.puts) reached.push(`+${key}`);
      under.write(batch, done);
    },
  };
  const timers = {
    soon: (task: () => void): void => process.nextTick(task),
    after(delayMs: number, task: () => void): () => void {
      const added = { delayMs, task };
      tasks.push(added);
      return () => (tasks = tasks.filter((one) => one !== added));
    },
  };
  return {
    store: new BufferedStateStore(spied, { ...OPTIONS, ...options, cacheBytes, timers }),
    reached,
    asked,
    scanned,
    flush(withinMs = Infinity) {
      const due = tasks.filter(({ delayMs }) => delayMs <= withinMs);
      tasks = tasks.filter((one) => !due.includes(one));
      for (const { task } of due) task();
    },
  };
}

function flushAll(store: StateStore): Promise<unknown> {
  return new Promise((resolve) => store.persist(resolve));
}

test('a missing row that is added and deleted is never written', async (t) => {
  const { store, reached } = spyOn(10_000, setImmediate);
  t.deepEqual(await valuesOf(store, ['r']), [undefined]);
  await written(store, batchOf(1, { r: '1', k: '1' }));
  t.is((await valuesOf(store, ['r']))[0]?.toString(), '1');
  await written(store, batchOf(2, { k: '2' }, ['r']));
  t.deepEqual(await valuesOf(store, ['r']), [undefined]);
  t.is((await scanOf(store)).entries.length, 1);
  await flushAll(store);
  t.deepEqual(reached, ['+k']);
  await store.close();
});

test('many rows are written soon, however short they are', async (t) => {
  const { store, reached, flush } = spyOn(0, setImmediate);
  for (let index = 1; index < OPTIONS.flushRows; index += 1)
    await written(store, batchOf(index, { [`r${index}`]: '' }));
  flush(1);
  t.deepEqual(reached, []);
  await written(store, batchOf(OPTIONS.flushRows, { r: '' }));
  t.deepEqual(reached, [], 'who wrote them is answered first');
  flush(1);
  t.is(reached.length, OPTIONS.flushRows);
  await store.close();
});

test('blobs wait for others, and are then written together', async (t) => {
  const options = { pendingBytesMax: 100_000, flushBlobBytes: 10_000 };
  const { store, reached, flush } = spyOn(0, setImmediate, options);
  const long = 'x'.repeat(4096);
  await written(store, batchOf(1, { r1: long }));
  await written(store, batchOf(2, { r1: long }));
  await written(store, batchOf(3, { r2: long, r3: 'short' }));
  flush(1);
  t.deepEqual(reached, []);
  await written(store, batchOf(4, { r4: long }));
  flush(1);
  t.deepEqual(reached, ['+r1', '+r2', '+r3', '+r4']);
  await store.close();
});

test('a write waits if too many rows are pending, however short they are', async (t) => {
  const tasks: (() => void)[] = [];
  const { store, flush } = spyOn(0, (task) => tasks.push(task));
  const done: number[] = [];
  const write = async (index: number, count: number): Promise<void> => {
    const puts = Object.fromEntries(Array.from({ length: count }, (_, at) => [`${index}/${at}`, '']));
    store.write(batchOf(index, puts), () => done.push(index));
    await new Promise(setImmediate);
  };
  await write(1, OPTIONS.flushRows);
  flush(1);
  await write(2, OPTIONS.pendingRowsMax);
  await write(3, 1);
  t.deepEqual(done, [1, 2], 'the store is still writing the first one');
  tasks.shift()?.();
  await new Promise(setImmediate);
  t.deepEqual(done, [1, 2, 3]);
});

test('a scan sees pending rows without having them written', async (t) => {
  const { store, reached, flush } = spyOn(0, setImmediate);
  const textOf = async (range: Partial<Range>): Promise<string> => {
    const { entries, more, applied } = await scanOf(store, { ...EVERYTHING, ...range });
    return `${entries.map(([key, value]) => `${key}=${String(value)}`).join()} ${more} ${applied.index}`;
  };
  await written(store, batchOf(1, { ka: '1', kc: '1', kd: '1', kf: '1' }));
  flush();
  await written(store, batchOf(2, { kb: '2', kc: '2', kg: '2' }, ['ka', 'kf']));
  t.is(await textOf({}), 'kb=2,kc=2,kd=1,kg=2 false 2');
  t.is(await textOf({ reverse: true, limit: 2 }), 'kg=2,kd=1 true 2');
  t.is(await textOf({ lt: 'kg', limit: 3 }), 'kb=2,kc=2,kd=1 false 2', 'what follows is deleted');
  const visited: string[] = [];
  t.is(await textOf({ visit: ([key]) => visited.push(key) < 3 }), ' true 2');
  t.deepEqual(visited, ['kb', 'kc', 'kd']);
  t.is(reached.length, 4);
  await store.close();
});

test('a scan of a head does not read the rows again whose deletion is not written yet', async (t) => {
  const { store: buffered, scanned } = spyOn(0, setImmediate);
  const store = withEmptyHeads(buffered);
  await written(store, batchOf(1, { ka: '1', kb: '2', kc: '3' }));
  await flushAll(store);
  for (const [at, key] of ['ka', 'kb', 'kc'].entries()) {
    t.is((await scanOf(store, { ...tableOf('k'), limit: 1 })).entries[0]?.[0], key);
    await written(store, batchOf(2 + at, {}, [key]));
  }
  t.deepEqual((await scanOf(store, tableOf('k'))).entries, []);
  t.deepEqual(scanned, ['k', 'ka', 'kb', 'kc']);
  await store.close();
});

test('a row that may exist is deleted in the store', async (t) => {
  const { store, reached } = spyOn(10_000, setImmediate);
  await written(store, batchOf(1, { r: '1' }));
  await written(store, batchOf(2, {}, ['r']));
  await flushAll(store);
  t.deepEqual(reached, ['-r']);
  await store.close();
});

test('a row marked as new that is added and deleted is never written, even if it was not read', async (t) => {
  const { store, reached, flush } = spyOn(10_000, setImmediate);
  const isNew = (index: number): StateBatch => {
    const { puts, ...batch } = batchOf(index, { r: String(index) });
    return { ...batch, puts: puts.map(([key, value]) => [key, value, true] as const) };
  };
  await written(store, isNew(1));
  await written(store, batchOf(2, {}, ['r']));
  await flushAll(store);
  t.deepEqual(reached, []);
  await written(store, isNew(3));
  flush();
  // It is being flushed, so a deletion must now reach the store.
  await written(store, batchOf(4, {}, ['r']));
  await written(store, isNew(5));
  await written(store, batchOf(6, {}, ['r']));
  t.deepEqual((await scanOf(store)).entries, []);
  await flushAll(store);
  t.deepEqual(reached, ['+r', '-r']);
  await store.close();
});

test('a row that is likely to be read is cached when it is written', async (t) => {
  const { store, asked } = spyOn(10_000, setImmediate);
  await written(store, batchOf(1, { k: '1', z: '1' }));
  await flushAll(store);
  const found = await valuesOf(store, ['k', 'z']);
  t.deepEqual(found.map(String), ['1', '1']);
  t.deepEqual(asked, ['z']);
  await store.close();
});

const id = fc.constantFrom('a', 'b', 'c', 'd');

/** All rows that start with this letter. */
function tableOf(letter: string): Range {
  return { ...EVERYTHING, gte: letter, lt: String.fromCharCode(letter.charCodeAt(0) + 1), isHead: true };
}

const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      do: fc.constant('write' as const),
      puts: fc.array(id, { maxLength: 3 }),
      deletes: fc.array(id, { maxLength: 3 }),
      saysNew: fc.boolean(),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('get' as const), keys: fc.array(id, { maxLength: 3 }) }),
  },
  { weight: 3, arbitrary: fc.constant({ do: 'flush' as const }) },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('under' as const), tasks: fc.array(fc.nat(9), { maxLength: 3 }) }),
  },
  { weight: 1, arbitrary: fc.constant({ do: 'scan' as const }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('scan one' as const), key: id }) },
);

/**
 * The underlying store's reads and writes only complete where the history says so, in any order.
 */
test('reads and the final content match those of an unbuffered store', async (t) => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(step, { minLength: 5, maxLength: 80 }),
      fc.constantFrom(0, 600, 100_000),
      async (steps, cacheBytes) => {
        const tasks: (() => void)[] = [];
        const { store: buffered, flush } = spyOn(cacheBytes, (task) => tasks.push(task));
        const store = withEmptyHeads(buffered);
        const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
        const model = new Map<string, string>();
        const reads: Promise<void>[] = [];
        let writing: Promise<void> | undefined;
        let index = 0;
        /** Completes all operations until `work` is done. */
        const finish = async (work: Promise<unknown>): Promise<void> => {
          const progress = { over: false };
          const over = (): void => void (progress.over = true);
          work.then(over, over);
          await settle();
          while (!progress.over) {
            tasks.shift()?.();
            await settle();
          }
          await work;
        };
        for (const drawn of steps) {
          if (drawn.do === 'write') {
            if (writing !== undefined) await finish(writing);
            index += 1;
            const value = `${drawn.puts.join('')}${index}`;
            const batch: StateBatch = batchOf(
              index,
              Object.fromEntries(drawn.puts.map((key) => [key, value])),
              drawn.deletes,
            );
            // Only set for a row that does not exist, as a writer would have read.
            const isNew = (key: string): boolean => drawn.saysNew && !model.has(key);
            const puts = batch.puts.map(([key, row]) => [key, row, isNew(key)] as const);
            writing = written(store, { ...batch, puts });
            // Synchronously, unless the buffer is full.
            await finish(writing);
            for (const key of drawn.deletes) model.delete(key);
            for (const key of drawn.puts) model.set(key, value);
          } else if (drawn.do === 'get') {
            const expected = drawn.keys.map((key) => model.get(key));
            const read = valuesOf(store, drawn.keys);
            reads.push(
              read.then(
                (found) =>
                  void t.deepEqual(
                    found.map((each) => each?.toString()),
                    expected,
                  ),
              ),
            );
          } else if (drawn.do === 'flush') flush();
          else if (drawn.do === 'under')
            for (const at of drawn.tasks) tasks.splice(at % Math.max(1, tasks.length), 1)[0]?.();
          else {
            const range = drawn.do === 'scan' ? EVERYTHING : tableOf(drawn.key);
            const scanning = scanOf(store, range);
            await finish(scanning);
            const { entries, applied } = await scanning;
            const expected = [...model].filter(([key]) => drawn.do === 'scan' || key === drawn.key);
            t.deepEqual(
              entries.map(([key, value]) => [key, value.toString()]),
              expected.sort(([a], [b]) => (a < b ? -1 : 1)),
            );
            t.is(applied.index, index);
          }
          await settle();
        }
        await finish(Promise.all(reads));
        const scanning = scanOf(store);
        await finish(scanning);
        const { entries, applied } = await scanning;
        t.is(applied.index, index);
        t.deepEqual(
          entries.map(([key, value]) => [key, value.toString()]),
          [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
        );
        await finish(store.close());
      },
    ),
    { numRuns: bySize({ short: 100, long: 1000 }) },
  );
});
