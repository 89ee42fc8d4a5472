import test from 'ava';
import type { EngineDatabase, Operation } from '../../../persistence/engine/engine.js';
import type { EngineProperties } from '../../../persistence/engine/engine-properties.js';
import { withProperties } from '../../../persistence/engine/engine-properties.js';
import { awaitIdleEngine, isEngineBusy } from '../../../persistence/engine/engine-properties.js';
import { temporaryDirectory } from '../directories.js';
import { engineNamed, withEngine } from '../engines.js';

const reporting = (flushes: number, compactions: number): EngineProperties => ({
  num_running_flushes: flushes,
  num_running_compactions: compactions,
});

test('it waits until every database has been idle for a while', (t) => {
  let pausedMs = 0;
  const properties = (): EngineProperties[] => [
    reporting(pausedMs < 300 ? 1 : 0, 0),
    reporting(0, pausedMs >= 350 && pausedMs < 400 ? 2 : 0),
  ];
  awaitIdleEngine(properties, (ms) => (pausedMs += ms));
  t.is(pausedMs, 490);
});

test('it waits briefly for an engine without statistics, and not forever for a busy one', (t) => {
  let pausedMs = 0;
  awaitIdleEngine(
    () => [{}],
    (ms) => (pausedMs += ms),
  );
  t.is(pausedMs, 100);
  awaitIdleEngine(
    () => [reporting(1, 0)],
    (ms) => (pausedMs += ms),
  );
  t.is(pausedMs, 5100);
});

test("an engine that can't be queried delays the exit only briefly", (t) => {
  let pausedMs = 0;
  awaitIdleEngine(
    () => {
      throw new Error('a callback of the engine has not returned');
    },
    (ms) => (pausedMs += ms),
  );
  t.is(pausedMs, 100);
});

/** The names are RocksDB's; a typo in one would go unnoticed. */
withEngine('rocksdb')('RocksDB reports its work while it is filled', async (t) => {
  const rocksdb = engineNamed('rocksdb')!;
  const { path: directory, remove } = await temporaryDirectory();
  const { engine, properties } = withProperties(rocksdb);
  const options = { directory, compression: false, cacheBytes: 65_536, writeBufferBytes: 65_536 };
  const database: EngineDatabase = await engine.open(options);
  t.false(isEngineBusy(properties()));
  let seen = false;
  for (let at = 0; at < 5000 && !seen; at += 1) {
    const operations: Operation[] = Array.from({ length: 10 }, (_, i) => ({
      type: 'put',
      key: Buffer.from(`${at}.${i}`),
      value: Buffer.alloc(2000, i),
    }));
    await database.batch(operations);
    seen = isEngineBusy(properties());
  }
  t.true(seen);
  await database.close();
  t.deepEqual(properties(), []);
  await remove();
});
