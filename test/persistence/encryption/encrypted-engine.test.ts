import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import fc from 'fast-check';
import { type Aead, createAead } from '../../../persistence/encryption/aead.js';
import { encryptedEngine } from '../../../persistence/encryption/encrypted-engine.js';
import { pageKey } from '../../../persistence/encryption/page-reader.js';
import { draftPages, sealPage, type PageRow } from '../../../persistence/encryption/pages.js';
import type { Engine, EngineDatabase, Operation } from '../../../persistence/engine/engine.js';
import { StorageError } from '../../../persistence/errors.js';
import { reusedMemory } from '../../../persistence/reused-memory.js';
import { ALL, del, openOn, put, rowsIn, valuesIn } from '../../support/contracts/engine.js';
import { collectGarbage } from '../../server/memory/measure.js';
import { bySize, longTest } from '../../support/size.js';

type Disk = Map<string, Buffer>;

/** An engine that checks nothing, on a disk that the test can change. */
function memoryEngine(disk: Disk, onRead: (rows: number) => void = () => undefined): Engine {
  const database: EngineDatabase = {
    async batch(operations) {
      for (const operation of operations) {
        const key = operation.key.toString('hex');
        if (operation.type === 'put') disk.set(key, Buffer.from(operation.value));
        else disk.delete(key);
      }
      await Promise.resolve();
    },
    sync: () => Promise.resolve(),
    getMany(keys) {
      onRead(keys.length);
      return Promise.resolve(keys.map((key) => disk.get(key.toString('hex'))));
    },
    iterator() {
      const rows = [...disk].sort(([a], [b]) => (a < b ? -1 : 1));
      return {
        next: () =>
          Promise.resolve(rows.splice(0, 1).map(([key, value]) => [Buffer.from(key, 'hex'), value] as const)),
        end: () => Promise.resolve(),
      };
    },
    properties: () => ({}),
    close: () => Promise.resolve(),
  };
  return { name: 'classic-level', open: () => Promise.resolve(database) };
}

const aead = createAead(randomBytes(32));
const open = (disk: Disk): Promise<EngineDatabase> => openOn(encryptedEngine(memoryEngine(disk), aead), '');

/** Rows of 4,000 bytes, so that a page has four. */
async function written(disk: Disk, rounds: number): Promise<void> {
  const database = await open(disk);
  for (let round = 0; round < rounds; round += 1) {
    await database.batch(Array.from({ length: 12 }, (_, at) => put(`key${at}`, `${round}`.padEnd(4000))));
    await database.sync();
  }
  await database.close();
}

test('a page that was changed, swapped, removed or rolled back is detected at the start', async (t) => {
  const disk: Disk = new Map();
  await written(disk, 2);
  const before = new Map(disk);
  await written(disk, 2);
  const pages = [...disk.keys()].sort();
  t.is(pages.length, 12);
  const refused = async (change: (changed: Disk) => void, message: RegExp): Promise<void> => {
    const changed = new Map(disk);
    change(changed);
    const error = await t.throwsAsync(open(changed), { instanceOf: StorageError, message });
    t.is((error as StorageError | undefined)?.fault, 'damaged');
  };
  for (const [at, page] of pages.entries()) {
    const sealed = disk.get(page)!;
    for (const position of [0, 13, sealed.length - 1])
      await refused((changed) => {
        const flipped = Buffer.from(sealed);
        flipped.writeUInt8(flipped.readUInt8(position) ^ 4, position);
        changed.set(page, flipped);
      }, /can't be decrypted/);
    await refused((changed) => changed.set(page, disk.get(pages[(at + 1) % 12]!)!), /can't be decrypted/);
    // Pages missing only at the end are what a crash loses: the log restores them.
    if (at < 11) await refused((changed) => changed.delete(page), /does not follow|is missing/);
  }
  // Pages from an earlier history, under the same numbers.
  await written(before, 1);
  for (const page of pages.slice(6, 9))
    await refused((changed) => changed.set(page, before.get(page)!), /does not follow/);
  const other = encryptedEngine(memoryEngine(disk), createAead(randomBytes(32)));
  await t.throwsAsync(openOn(other, ''), { message: /can't be decrypted/ });
});

longTest('outdated pages are removed, except those that open views need', async (t) => {
  const disk: Disk = new Map();
  const database = await open(disk);
  const value = (round: number): string => `${round}`.padEnd(10_000);
  const write = async (round: number): Promise<void> => {
    await database.batch(Array.from({ length: 20 }, (_, at) => put(`key${10 + at}`, value(round))));
    await database.sync();
  };
  await database.batch([put('a', 'old'), put('gone', 'x')]);
  await database.sync();
  await database.batch([del('gone')]);
  await write(0);
  let round = 0;
  const seen = await rowsIn(database, { readAheadBytes: 1 }, async () => {
    for (let more = 0; more < 3; more += 1) await write((round += 1));
  });
  t.deepEqual(seen, ['a=old', ...Array.from({ length: 20 }, (_, at) => `key${10 + at}=${value(0)}`)]);
  for (let more = 0; more < 3; more += 1) await write((round += 1));
  const bytes = [...disk.values()].reduce((sum, { length }) => sum + length, 0);
  t.true(bytes < 3_000_000, `${bytes} bytes for 200,000`);
  await database.close();
  const again = await open(disk);
  t.deepEqual(await valuesIn(again, ['a', 'gone', 'key10', 'key29']), [
    'old',
    undefined,
    value(round),
    value(round),
  ]);
  await again.close();
});

longTest('a long iteration reads each page a few times, and may end while it reads', async (t) => {
  const disk: Disk = new Map();
  let pagesRead = 0;
  const engine = memoryEngine(disk, (pages) => (pagesRead += pages));
  const database = await openOn(encryptedEngine(engine, aead), '');
  // Neighbours in the order of the keys are 250 rows apart.
  const keys = Array.from(
    { length: 4000 },
    (_, at) => `key${1000 * (at % 16) + Math.floor(at / 16) + 10_000}`,
  );
  const write = async (value: string): Promise<void> => {
    await database.batch(keys.map((key) => put(key, value.padEnd(400))));
    await database.sync();
  };
  await write('old');
  const pages = disk.size;
  const ending = database.iterator({ ...ALL, readAheadBytes: 1_000_000 });
  const first = ending.next();
  const ended = ending.end();
  for (const value of ['a', 'b', 'c', 'new']) await write(value);
  t.is((await first)[0]?.[1].toString().trim(), 'old');
  await ended;
  pagesRead = 0;
  const rows = await rowsIn(database);
  t.deepEqual(
    rows,
    keys.toSorted().map((key) => `${key}=${'new'.padEnd(400)}`),
  );
  t.true(pagesRead < 12 * pages, `${pagesRead} reads of ${pages} pages`);
  await database.close();
});

longTest(
  'a scan decrypts few pages, although its keys were written far apart in small batches',
  async (t) => {
    let pagesRead = 0;
    const disk: Disk = new Map();
    const engine = encryptedEngine(
      memoryEngine(disk, (pages) => (pagesRead += pages)),
      aead,
    );
    const database = await openOn(engine, '');
    const keyAt = (at: number): string => `key${10_000 + ((at * 7919) % 20_000)}`;
    for (let first = 0; first < 20_000; first += 50)
      await database.batch(
        Array.from({ length: 50 }, (_, at) => put(keyAt(first + at), 'secret'.padEnd(300))),
      );
    await database.sync();
    t.is((await rowsIn(database, { gte: Buffer.from('key20000'), limit: 500 })).length, 500);
    t.true(pagesRead < 20, `${pagesRead} of ${disk.size} pages`);
    t.false([...disk.values()].some((page) => page.includes('secret') || page.includes('key2000')));
  },
);

test('pages that are not sorted, with several versions of a row, are read and cleaned', async (t) => {
  // As 0.6.0 writes a batch.
  const old = ['b=1', 'a=1', 'gone=1', 'b=2', 'gone', 'back=1', 'back', 'back=2'].map((text): PageRow => {
    const [name = '', value] = text.split('=');
    return [name, value === undefined ? undefined : Buffer.from(value)];
  });
  const [draft] = draftPages(old, reusedMemory());
  sealPage(aead, 1, { first: 1, tag: new Uint8Array(16) }, draft!);
  const firstPage = pageKey(1).toString('hex');
  const disk: Disk = new Map([[firstPage, draft!.sealed]]);
  for (const hasFirstPage of [true, false]) {
    const database = await open(disk);
    t.is(disk.has(firstPage), hasFirstPage);
    t.deepEqual(await rowsIn(database), ['a=1', 'b=2', 'back=2']);
    for (const operation of [put('large', ''.padEnd(2_000_000)), del('large')]) {
      await database.batch([operation]);
      await database.sync();
    }
    await database.close();
  }
});

longTest('property: a crash at any write leaves the rows of a whole batch since the last sync', async (t) => {
  const operation = fc.record({ key: fc.nat(7), bytes: fc.constantFrom(undefined, 10, 9000, 700_000) });
  const step = fc.record({ operations: fc.array(operation, { maxLength: 4 }), isSynced: fc.nat(4) });
  const property = fc.asyncProperty(fc.array(step, { minLength: 10, maxLength: 20 }), async (steps) => {
    const disk: Disk = new Map();
    const model = new Map<string, string>();
    const describe = (rows: readonly string[]): string =>
      rows
        .map((row) => row.slice(0, 10))
        .sort()
        .join();
    let allowed = [''];
    const inner = await openOn(memoryEngine(disk), '');
    const check = async (): Promise<void> =>
      void t.true(allowed.includes(describe(await rowsIn(await open(new Map(disk))))));
    const crashing = { ...inner, batch: (all: readonly Operation[]) => inner.batch(all).then(check) };
    const engine = encryptedEngine({ name: 'classic-level', open: () => Promise.resolve(crashing) }, aead);
    const database = await openOn(engine, '');
    for (const [round, { operations, isSynced }] of steps.entries()) {
      const batch = operations.map(({ key, bytes }) => {
        if (bytes === undefined) model.delete(`k${key}`);
        else model.set(`k${key}`, `k${key}=${`${round}`.padEnd(10)}`);
        return bytes === undefined ? del(`k${key}`) : put(`k${key}`, `${round}`.padEnd(bytes));
      });
      allowed.push(describe([...model.values()]));
      await database.batch(batch);
      t.is(describe(await rowsIn(database)), allowed.at(-1)!);
      if (isSynced > 0) continue;
      await database.sync();
      allowed = allowed.slice(-1);
      await check();
    }
  });
  await fc.assert(property, { numRuns: bySize({ short: 2, long: 10 }) });
});

longTest(
  'a compaction drops a minority of outdated rows, and a crash after any batch loses none',
  async (t) => {
    const disk: Disk = new Map();
    const crashes: Disk[] = [];
    const inner = await openOn(memoryEngine(disk), '');
    const recording: EngineDatabase = {
      ...inner,
      batch: (operations) => inner.batch(operations).then(() => void crashes.push(new Map(disk))),
      tables: { approximateBytes: () => Promise.resolve(0), compact: () => Promise.resolve() },
    };
    const engine: Engine = { name: 'classic-level', open: () => Promise.resolve(recording) };
    const database = await openOn(encryptedEngine(engine, aead), '.');
    const keys = Array.from({ length: 400 }, (_, at) => `key${at}`);
    await database.batch(keys.map((key) => put(key, key.padEnd(8000))));
    await database.sync();
    await database.batch(keys.filter((_, at) => at % 4 === 0).map((key) => del(key)));
    await database.sync();
    const expected = await valuesIn(database, keys);
    crashes.length = 0;

    t.true((await database.pages!.compact()).every(({ bytes }) => bytes === 0));
    await database.close();
    const bytes = [...disk.values()].reduce((sum, { length }) => sum + length, 0);
    t.true(bytes < 310 * 8000, `${bytes} bytes`);
    t.true(crashes.length > 2);
    for (const crashed of crashes) {
      const reopened = await open(crashed);
      t.deepEqual(await valuesIn(reopened, keys), expected);
      await reopened.close();
    }
  },
);

longTest('a page that has been cleaned away leaves the cache', async (t) => {
  const decrypted: WeakRef<Buffer>[] = [];
  const recording: Aead = {
    ...aead,
    open(context, sealed) {
      const plain = aead.open(context, sealed)!;
      decrypted.push(new WeakRef(plain));
      return plain;
    },
  };
  const database = await openOn(encryptedEngine(memoryEngine(new Map()), recording), '');
  t.teardown(() => database.close());
  // The outdated large value makes a cleaning due.
  for (const value of ['first', 'large'.padEnd(2 ** 20), 'last']) {
    await database.batch([put('key', value)]);
    await database.sync();
    if (value === 'first') t.deepEqual(await valuesIn(database, ['key']), ['first']);
  }
  // A WeakRef keeps its target until the turn ends.
  await setImmediate();
  collectGarbage();
  t.is(decrypted[0]!.deref(), undefined);
  t.deepEqual(await valuesIn(database, ['key']), ['last']);
});
