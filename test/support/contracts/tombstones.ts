/** With every engine, a scan that passes many deleted rows gets rid of them. */

import { createHash } from 'node:crypto';
import type { TestFn } from 'ava';
import type { Engine, EngineDatabase, KeyBounds, RowRange } from '../../../persistence/engine/engine.js';
import { withTombstoneCompaction } from '../../../persistence/state/tombstone-compaction.js';
import { del, openOn, put, rowsIn, withKey, type EngineContract } from './engine.js';

const EVERY_SCAN_IS_SLOW = { slowScanMs: -Infinity, pauseMsMin: 0 };
/** Long keys, so that few of them are worth a compaction. */
const DELETED = Array.from(
  { length: 5000 },
  (_, i) => `é/${createHash('sha256').update(`${i}`).digest('hex')}`,
);
/** The deleted keys are between `b` and `ü`. */
const LIVE = ['a', 'b', 'ü', 'üü'];

const between = (gte: string, lt: string): KeyBounds => ({ gte: Buffer.from(gte), lt: Buffer.from(lt) });
const toRows = (keys: readonly string[]): string[] => keys.map((key) => `${key}=1`);

async function writeTombstones(database: EngineDatabase): Promise<void> {
  await database.batch([...LIVE, ...DELETED].map((key) => put(key, '1')));
  await database.batch(DELETED.map(del));
}

/** The engine, with `compact` in place of its own. */
function withCompact(engine: Engine, compact: (range: KeyBounds) => Promise<void>): Engine {
  return {
    ...engine,
    async open(options) {
      const database = await engine.open(options);
      return { ...database, tables: { ...database.tables!, compact } };
    },
  };
}

export function tombstoneContract(test: TestFn, { engine, inTemporaryDirectory }: EngineContract): void {
  const open = (directory: string, inner = engine): Promise<EngineDatabase> =>
    openOn(withTombstoneCompaction(inner, EVERY_SCAN_IS_SLOW), directory);

  const scans: [what: string, Partial<RowRange>, found: string[], isRestarted: boolean][] = [
    ['the head of a queue', { ...between('é', 'üü'), limit: 1 }, ['ü'], false],
    ['the head of a queue after a restart', { ...between('é', 'üü'), limit: 1 }, ['ü'], true],
    ['an empty range', between('é/', 'é/1'), [], false],
    ['the range before them', between('b', 'c'), ['b'], false],
    ['the range after them in reverse', { ...between('ü', 'üü'), reverse: true }, ['ü'], true],
  ];
  for (const [what, range, found, isRestarted] of scans)
    test(`${engine.name}: tombstones are compacted by a scan of ${what}`, (t) =>
      inTemporaryDirectory(async (directory) => {
        let database = await open(directory);
        await writeTombstones(database);
        if (isRestarted) {
          await database.close();
          database = await open(directory);
        }
        t.deepEqual(await rowsIn(database, range), toRows(found));
        await database.close();
        // An engine that opens has everything in table files.
        database = await openOn(engine, directory);
        const bytes = await database.tables!.approximateBytes(between('é/', 'é0'));
        t.deepEqual(await rowsIn(database), toRows(LIVE));
        await database.close();
        t.true(bytes < 16 * 1024, `${bytes} bytes are left`);
      }));

  test(`${engine.name}: a slow scan that passes no tombstones compacts nothing`, (t) =>
    inTemporaryDirectory(async (directory) => {
      const compacted: KeyBounds[] = [];
      const watched = withCompact(engine, (range) => Promise.resolve(void compacted.push(range)));
      let database = await open(directory, watched);
      await writeTombstones(database);
      t.deepEqual(await rowsIn(database, between('a', 'b')), toRows(['a']));
      await database.batch(DELETED.map((key) => put(`üü${key}`, '1')));
      await database.close();
      database = await open(directory, watched);
      t.is(
        (await rowsIn(database, { gte: Buffer.from('üü'), readAheadBytes: 1e6 })).length,
        1 + DELETED.length,
      );
      await database.close();
      t.deepEqual(compacted, []);
    }));

  test(`${engine.name}: an iteration keeps its rows through a compaction`, (t) =>
    inTemporaryDirectory(async (directory) => {
      const database = await openOn(engine, directory);
      await database.batch(LIVE.map((key) => put(key, '1')));
      const deleteAll = async (): Promise<void> => {
        await database.batch(LIVE.map(del));
        await database.tables!.compact(between('a', 'üüü'));
      };
      let deleting: Promise<void> | undefined;
      const rows = await rowsIn(database, { readAheadBytes: 1 }, () => (deleting ??= deleteAll()));
      t.deepEqual(rows, toRows(LIVE));
      t.deepEqual(await rowsIn(database), []);
      await database.close();
    }));

  test(`${engine.name}: a failed compaction of tombstones is reported`, (t) =>
    inTemporaryDirectory(async (directory) => {
      const failure = new Error('IO error: No space left on device');
      const failing = withCompact(engine, () => Promise.reject(failure));
      const reported: unknown[] = [];
      const database = await withTombstoneCompaction(failing, EVERY_SCAN_IS_SLOW).open({
        ...{ directory, compression: false, cacheBytes: 65_536, writeBufferBytes: 1024 * 1024 },
        onFailure: (error) => reported.push(error),
      });
      await writeTombstones(database);
      await rowsIn(database);
      await database.close();
      t.deepEqual(reported, [failure]);
    }));

  test(`${engine.name}, encrypted: a scan over deleted rows does not reach the engine`, (t) =>
    inTemporaryDirectory(async (directory) => {
      let calls = 0;
      const counted: Engine = {
        ...engine,
        async open(options) {
          const inner = await engine.open(options);
          return {
            ...inner,
            getMany: (keys) => ((calls += keys.length), inner.getMany(keys)),
            iterator: (range) => ((calls += 1), inner.iterator(range)),
          };
        },
      };
      const database = await open(directory, withKey(counted, 'b1'.repeat(32)));
      await writeTombstones(database);
      calls = 0;
      t.deepEqual(await rowsIn(database, between('é/', 'é0')), []);
      await database.close();
      t.is(calls, 0);
    }));
}
