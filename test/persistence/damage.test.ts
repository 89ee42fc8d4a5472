import { readdir, rm } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import fc from 'fast-check';
import { StorageError } from '../../persistence/errors.js';
import { APPLIED_KEY, rowKey } from '../../persistence/state/state-rows.js';
import { openDatabase } from '../../persistence/engine/database.js';
import type { Engine, Operation } from '../../persistence/engine/engine.js';
import { openDiskStateStore } from '../../persistence/state/disk-state-store.js';
import type { StateStore } from '../../persistence/state-store.js';
import { nextOf, viewOf } from '../support/contracts/state-restore.js';
import { batchOf, scanOf, valuesOf, written } from '../support/contracts/state-store.js';
import { bySize } from '../support/size.js';
import { inTemporaryDirectory, unexpected } from './directories.js';
import { onEachEngine } from './engines.js';

/** Opens the database behind a store's back. */
async function tamper(
  engine: Engine,
  directory: string,
  change: (value: (key: Buffer) => Buffer) => readonly Operation[],
  keys: readonly Buffer[] = [],
): Promise<void> {
  const database = await openDatabase({
    engine,
    directory,
    compression: false,
    cacheBytes: 1024,
    writeBufferBytes: 1024 * 1024,
    fatal: unexpected,
  });
  const recovered = await database.getMany(keys);
  const operations = change((key) => {
    const value = recovered[keys.findIndex((each) => each.equals(key))];
    if (value === undefined) throw new Error(`there is no ${key.toString('hex')}`);
    return value;
  });
  await database.write(operations);
  await database.close();
}

/** One bit, anywhere in the record. */
function flip(engine: Engine, directory: string, key: Buffer, where: number): Promise<void> {
  return tamper(
    engine,
    directory,
    (valueOf) => {
      const value = Buffer.from(valueOf(key));
      const bit = where % (value.length * 8);
      const at = Math.floor(bit / 8);
      value.writeUInt8(value.readUInt8(at) ^ (1 << (bit % 8)), at);
      return [{ type: 'put', key, value }];
    },
    [key],
  );
}

/** The directory of a state's first database. */
function rowsOf(directory: string): string {
  return path.join(directory, '000001');
}

async function filledState(engine: Engine, directory: string): Promise<void> {
  const store = await openDiskStateStore({ engine, directory, fatal: unexpected });
  await written(store, batchOf(1, { a: 'one', b: 'two', c: 'three' }));
  await store.close();
}

/** The error that a damaged store reports instead of answering. */
async function failureOf(
  engine: Engine,
  directory: string,
  use: (store: StateStore) => unknown,
): Promise<StorageError> {
  const errors: StorageError[] = [];
  let report: () => void = () => undefined;
  const failed = new Promise<void>((resolve) => (report = resolve));
  const store = await openDiskStateStore({
    engine,
    directory,
    fatal: (error) => {
      errors.push(error);
      report();
    },
  });
  const answered = Promise.resolve(use(store)).then(() => {
    throw new Error('it answered');
  });
  await Promise.race([failed, answered]);
  // Any further callback would come before the store is closed.
  await store.close();
  const [error, ...more] = errors;
  if (error === undefined || more.length > 0) throw new Error(`${errors.length} errors`);
  return error;
}

onEachEngine((engine) => {
  test(`${engine.name}: state: a database without its CURRENT does not count as new`, (t) =>
    inTemporaryDirectory(async (directory) => {
      await filledState(engine, directory);
      await rm(path.join(rowsOf(directory), 'CURRENT'));
      const opening = openDiskStateStore({ engine, directory, fatal: unexpected });
      const error = await t.throwsAsync(opening, {
        instanceOf: StorageError,
        message: /CURRENT file is missing/,
      });
      t.is(error.fault, 'damaged');
      t.true((await readdir(rowsOf(directory))).some((name) => name.endsWith('.log')));
    }));

  test(`${engine.name}: state: a flipped bit in a row is detected by reads and scans`, async (t) => {
    await fc.assert(
      fc.asyncProperty(fc.nat(10_000), (where) =>
        inTemporaryDirectory(async (directory) => {
          await filledState(engine, directory);
          await flip(engine, rowsOf(directory), rowKey('b'), where);
          const uses: ((store: StateStore) => unknown)[] = [
            (store) => valuesOf(store, ['a', 'b']),
            (store) => scanOf(store),
            (store) => scanOf(store, { reverse: true, limit: 2, bytesMax: 1000 }),
            async (store) => nextOf(await viewOf(store)),
            // Each of these finds it; it is still reported only once.
            (store) => Promise.all([scanOf(store), scanOf(store), valuesOf(store, ['b'])]),
          ];
          for (const use of uses) {
            const error = await failureOf(engine, directory, use);
            t.is(error.fault, 'damaged');
            t.regex(error.message, /the row 62 is damaged/);
          }
          // Intact rows can still be read.
          const store = await openDiskStateStore({ engine, directory, fatal: unexpected });
          t.deepEqual(await valuesOf(store, ['a']), [Buffer.from('one')]);
          await store.close();
        }),
      ),
      { numRuns: bySize({ short: 2, long: 10 }) },
    );
  });

  test(`${engine.name}: state: a flipped bit in the applied position is detected at the start`, async (t) => {
    await fc.assert(
      fc.asyncProperty(fc.nat(10_000), (where) =>
        inTemporaryDirectory(async (directory) => {
          await filledState(engine, directory);
          await flip(engine, rowsOf(directory), APPLIED_KEY, where);
          const opening = openDiskStateStore({ engine, directory, fatal: unexpected });
          const error = await t.throwsAsync(opening, {
            instanceOf: StorageError,
            message: /applied-position record is/,
          });
          t.is(error.fault, 'damaged');
        }),
      ),
      { numRuns: bySize({ short: 3, long: 15 }) },
    );
  });

  test(`${engine.name}: state: a missing applied position is detected at the start`, (t) =>
    inTemporaryDirectory(async (directory) => {
      await filledState(engine, directory);
      await tamper(engine, rowsOf(directory), () => [{ type: 'del', key: APPLIED_KEY }]);
      const opening = openDiskStateStore({ engine, directory, fatal: unexpected });
      await t.throwsAsync(opening, { message: /applied-position record is damaged: it is missing/ });
    }));
});
