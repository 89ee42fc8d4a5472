/** The contract of every storage engine; the stores rely on nothing else. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, rm } from 'node:fs/promises';
import path from 'node:path';
import type { TestFn } from 'ava';
import { createAead } from '../../../persistence/encryption/aead.js';
import { encryptedEngine } from '../../../persistence/encryption/encrypted-engine.js';
import type { Engine, EngineDatabase, Operation, RowRange } from '../../../persistence/engine/engine.js';

const HOLDER = path.join(import.meta.dirname, 'engine-holder.js');

export interface EngineContract {
  readonly engine: Engine;
  readonly inTemporaryDirectory: (body: (directory: string) => Promise<void>) => Promise<void>;
  /** The encryption key, in hex; absent: not encrypted. */
  readonly key?: string;
}

export const ALL: RowRange = {
  ...{ gte: Buffer.alloc(0), lt: Buffer.of(0xff) },
  ...{ reverse: false, limit: -1, readAheadBytes: 1024 },
};

export function openOn(engine: Engine, directory: string): Promise<EngineDatabase> {
  return engine.open({ directory, compression: false, cacheBytes: 65_536, writeBufferBytes: 1024 * 1024 });
}

export function put(key: string, value: string): Operation {
  return { type: 'put', key: Buffer.from(key), value: Buffer.from(value) };
}

export function del(key: string): Operation {
  return { type: 'del', key: Buffer.from(key) };
}

export async function valuesIn(
  database: EngineDatabase,
  keys: readonly string[],
): Promise<ReadonlyArray<string | undefined>> {
  const values = await database.getMany(keys.map((key) => Buffer.from(key)));
  return values.map((value) => value?.toString());
}

/** Starts at once, and calls `between` after each read. */
export async function rowsIn(
  database: EngineDatabase,
  range: Partial<RowRange> = {},
  between: () => Promise<void> = () => Promise.resolve(),
): Promise<string[]> {
  const iterator = database.iterator({ ...ALL, ...range });
  const rows: string[] = [];
  try {
    for (;;) {
      const found = await iterator.next();
      if (found.length === 0) return rows;
      for (const [key, value] of found) {
        rows.push(`${key.toString()}=${value.toString()}`);
        await between();
      }
    }
  } finally {
    await iterator.end();
  }
}

export function withKey(engine: Engine, key: string): Engine {
  return key === '' ? engine : encryptedEngine(engine, createAead(Buffer.from(key, 'hex')));
}

/** Runs the suite on one engine. */
export function engineContract(test: TestFn, contract: EngineContract): void {
  const { inTemporaryDirectory, key = '' } = contract;
  const engine = withKey(contract.engine, key);
  const name = (what: string): string => `${engine.name}${key && ', encrypted'}: ${what}`;
  const withDatabase = (
    body: (database: EngineDatabase, directory: string) => Promise<void>,
  ): Promise<void> =>
    inTemporaryDirectory(async (directory) => {
      const database = await openOn(engine, directory);
      try {
        await body(database, directory);
      } finally {
        await database.close();
      }
    });

  test(name('batches are there after a restart, in key order'), (t) =>
    inTemporaryDirectory(async (directory) => {
      let database = await openOn(engine, directory);
      t.deepEqual(await rowsIn(database), []);
      t.deepEqual(await valuesIn(database, []), []);
      await database.batch([put('b', '1'), put('a', '1'), put('c', ''), put('d', '1')]);
      await database.batch([del('a'), put('b', '2'), put('b', '3'), del('missing'), del('d'), put('d', '4')]);
      for (let i = 0; i < 2; i += 1) {
        t.deepEqual(await rowsIn(database), ['b=3', 'c=', 'd=4']);
        t.deepEqual(await valuesIn(database, ['d', 'a', 'c', 'b']), ['4', undefined, '', '3']);
        await database.close();
        database = await openOn(engine, directory);
      }
      await database.close();
    }),
  );

  test(name('ranges: either bound, both directions, a limit'), (t) =>
    withDatabase(async (database) => {
      const keys = ['a', 'b', 'b\0', 'c', 'd'];
      await database.batch(keys.map((key) => put(key, '1')));
      const key = (text: string): Buffer => Buffer.from(text);
      const cases: [Partial<RowRange>, string[]][] = [
        [{ gte: key('b'), lt: key('d') }, ['b', 'b\0', 'c']],
        [{ gte: key('b\0'), lt: key('d\0') }, ['b\0', 'c', 'd']],
        [{ gte: key('b'), lt: key('d'), reverse: true }, ['c', 'b\0', 'b']],
        [{ gte: key('b\0'), lt: key('e\0'), reverse: true }, ['d', 'c', 'b\0']],
        [{ limit: 2 }, ['a', 'b']],
        [{ limit: 2, reverse: true }, ['d', 'c']],
        [{ limit: 0 }, []],
        [{ gte: key('d\0') }, []],
        [{ lt: key('a'), reverse: true }, []],
        [{ lt: key('a\0') }, ['a']],
        [{ gte: key('c'), lt: key('b') }, []],
        [{ gte: key('c'), lt: key('b'), reverse: true }, []],
      ];
      for (const [range, expected] of cases) {
        t.deepEqual(
          await rowsIn(database, range),
          expected.map((each) => `${each}=1`),
        );
      }
    }),
  );

  test(name('a batch is visible as a whole or not at all'), (t) =>
    withDatabase(async (database) => {
      const keys = Array.from({ length: 200 }, (_, i) => `k${1000 + i}`);
      const seen: Promise<unknown>[] = [];
      for (let round = 1; round <= 20; round += 1) {
        const writing = database.batch(keys.map((key) => put(key, String(round))));
        seen.push(
          valuesIn(database, keys).then((values) => t.is(new Set(values).size, 1)),
          rowsIn(database).then((rows) => t.true(new Set(rows.map((row) => row.slice(5))).size <= 1)),
        );
        await writing;
      }
      await Promise.all(seen);
    }),
  );

  test(name('an iteration returns the rows as of its start, despite later writes'), (t) =>
    withDatabase(async (database) => {
      const keys = Array.from({ length: 30 }, (_, i) => `k${100 + i}`);
      await database.batch(keys.map((key) => put(key, 'old')));
      let n = 0;
      const reading = rowsIn(database, {}, () => {
        n += 1;
        return database.batch([put(`k${100 + n}`, 'new'), put(`new${n}`, 'new'), del(`k${131 - n}`)]);
      });
      t.deepEqual(
        await reading,
        keys.map((key) => `${key}=old`),
      );
      t.true((await rowsIn(database)).includes('new30=new'));
    }),
  );

  test(name('buffers may be reused once a batch is written'), (t) =>
    withDatabase(async (database) => {
      const key = Buffer.from('key');
      const value = Buffer.from('value');
      await database.batch([{ type: 'put', key, value }]);
      key.fill(0);
      value.fill(0);
      t.deepEqual(await rowsIn(database), ['key=value']);
    }),
  );

  test(name('a directory in use by another process is refused, until that one has ended'), (t) =>
    inTemporaryDirectory(async (directory) => {
      const holder = fork(HOLDER, [engine.name, directory, key]);
      const dead = once(holder, 'exit');
      try {
        await Promise.race([once(holder, 'message'), dead]);
        await t.throwsAsync(openOn(engine, directory), { message: /\block\b/i });
      } finally {
        holder.kill('SIGKILL');
        await dead;
      }
      const database = await openOn(engine, directory);
      t.deepEqual(await rowsIn(database), ['held=1']);
      await database.close();
    }),
  );

  test(name('it reports statistics'), (t) =>
    inTemporaryDirectory(async (directory) => {
      const database = await openOn(engine, directory);
      await database.batch([put('key', 'value')]);
      const properties = Object.entries(database.properties());
      t.true(properties.length >= 2);
      for (const [property, value] of properties) t.true(Number.isFinite(value), property);
      await database.close();
    }),
  );

  test(name("a directory that can't be opened is refused with the reason"), (t) =>
    inTemporaryDirectory(async (directory) => {
      // A directory where a file must be: not even root can lock it.
      await mkdir(path.join(directory, 'LOCK'));
      await t.throwsAsync(openOn(engine, directory), { message: /LOCK/ });
    }),
  );

  test(name('a failed write is reported to its caller'), (t) =>
    inTemporaryDirectory(async (directory) => {
      const database = await openOn(engine, directory);
      // Open files stay writable; the first new file fails.
      await rm(directory, { recursive: true });
      const big = 'x'.repeat(256 * 1024);
      const writes = async (): Promise<void> => {
        for (let i = 0; i < 100; i += 1) await database.batch([put(`k${i}`, big)]);
      };
      await t.throwsAsync(writes(), { message: /IO error|No such file/ });
      await database.close();
    }),
  );
}
