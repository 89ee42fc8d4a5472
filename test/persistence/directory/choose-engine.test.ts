/** What happens to a data directory whose engine can't be loaded any more, or is changed. */

import { readdir } from 'node:fs/promises';
import test from 'ava';
import { claimDirectory } from '../../../persistence/directory/claim.js';
import { classicLevelEngine } from '../../../persistence/engine/classic-level.js';
import type { EngineSetting } from '../../../persistence/directory/choose-engine.js';
import type { Engine, EngineName } from '../../../persistence/engine/engine.js';
import { EngineUnavailableError } from '../../../persistence/errors.js';
import { writeStateMarker } from '../../../persistence/state/state-marker.js';
import { openStorage } from '../../../persistence/storage.js';
import { ALL, appended, entriesOf, hardState } from '../../support/contracts/log-store.js';
import { appliedAt, valuesOf, written } from '../../support/contracts/state-store.js';
import { inTemporaryDirectory, unexpected } from '../directories.js';
import type { OpenedStorage } from '../test-data.js';
import { closed } from '../test-data.js';
import { longTest } from '../../support/size.js';

/**
 * Both are LevelDB, so that the tests need no other engine: no folder is ever opened under two
 * names.
 */
const loading =
  (...names: readonly EngineName[]) =>
  (name: EngineName): Promise<Engine> =>
    names.includes(name)
      ? Promise.resolve({ ...classicLevelEngine, name })
      : Promise.reject(new EngineUnavailableError(`${name} can't be loaded`, 'do something'));

const BOTH = loading('classic-level', 'rocksdb');
const WITHOUT_ROCKSDB = loading('classic-level');

async function opened(
  dataDir: string,
  setting: EngineSetting,
  load: (name: EngineName) => Promise<Engine>,
): Promise<OpenedStorage> {
  const claim = await claimDirectory(dataDir, setting, load);
  const options = { nodeId: 'node1', clusterName: 'demo', tailBytesMax: ALL, cacheBytes: 0 };
  return { ...(await openStorage({ claim, ...options, fatal: unexpected })), claim };
}

async function withOneRow(dataDir: string, engine: EngineName): Promise<void> {
  const storage = await opened(dataDir, engine, BOTH);
  await appended(storage.log.store, { entries: entriesOf(1, 3, 1), hardState: hardState(1, 'node1', 3) });
  await written(storage.state, {
    applied: appliedAt(3),
    puts: [['a', Buffer.from('a1')]],
    deletes: [],
  });
  await closed(storage);
}

async function foldersIn(dataDir: string): Promise<string[]> {
  return (await readdir(dataDir)).filter((name) => name.startsWith('state')).sort();
}

test('a new directory uses the preferred engine that loads, and keeps it', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    const first = await opened(dataDir, 'auto', BOTH);
    t.is(first.claim.engine.name, 'classic-level');
    t.is(first.identity.engine, 'classic-level');
    t.is(
      first.engineWarning,
      "rocksdb-native can't be loaded: using classic-level instead, which this directory will keep using until storage.engine is set to rocksdb; do something",
    );
    await closed(first);
    const second = await opened(dataDir, 'auto', BOTH);
    t.is(second.engineWarning, undefined);
    await closed(second);
    t.deepEqual(await foldersIn(dataDir), ['state']);
  }));

longTest('a new directory uses RocksDB, and one of LevelDB stays with it', async (t) => {
  const all = loading('rocksdb-native', 'classic-level', 'rocksdb');
  const shipped = loading('rocksdb-native', 'classic-level');
  const cases = [
    [undefined, 'auto', all, 'rocksdb-native'],
    [undefined, 'rocksdb', all, 'rocksdb'],
    [undefined, 'rocksdb', shipped, 'rocksdb-native'],
    ['classic-level', 'auto', all, 'classic-level'],
    ['rocksdb-native', 'rocksdb', all, 'rocksdb-native'],
    ['rocksdb', 'auto', all, 'rocksdb'],
  ] as const;
  for (const [writer, setting, load, expected] of cases)
    await inTemporaryDirectory(async (dataDir) => {
      if (writer !== undefined) await closed(await opened(dataDir, writer, all));
      const storage = await opened(dataDir, setting, load);
      t.is(storage.claim.engine.name, expected, `written by ${writer}, with ${setting}`);
      t.is(storage.engineWarning, undefined);
      await closed(storage);
    });
});

test('a directory keeps its engine as long as that loads', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    await withOneRow(dataDir, 'rocksdb');
    const again = await opened(dataDir, 'auto', BOTH);
    t.is(again.claim.engine.name, 'rocksdb');
    t.is(again.engineWarning, undefined);
    t.deepEqual((await valuesOf(again.state, ['a'])).map(String), ['a1']);
    await closed(again);
  }));

longTest('if its engine does not load, a new state starts beside the old one, with the same log', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    await withOneRow(dataDir, 'rocksdb');
    const changed = await opened(dataDir, 'auto', WITHOUT_ROCKSDB);
    t.is(
      changed.engineWarning,
      "rocksdb can't be loaded: rebuilding the state with classic-level from snapshots, the log and other nodes",
    );
    t.is(changed.formerState?.engine, 'rocksdb');
    t.is(changed.state.recovered.index, 0);
    t.is(changed.log.recovered.lastIndex, 3);
    t.deepEqual(changed.logCheck, { kind: 'intact' });
    await closed(changed);
    t.deepEqual(await foldersIn(dataDir), ['state', 'state.classic-level']);

    const unfinished = await opened(dataDir, 'auto', WITHOUT_ROCKSDB);
    t.is(unfinished.engineWarning, undefined);
    t.is(unfinished.formerState?.engine, 'rocksdb');
    await closed(unfinished);

    // If the engine loads again before the new state is complete, nothing is lost.
    const back = await opened(dataDir, 'auto', BOTH);
    t.is(back.claim.engine.name, 'rocksdb');
    t.deepEqual((await valuesOf(back.state, ['a'])).map(String), ['a1']);
    await closed(back);

    const whole = await opened(dataDir, 'auto', WITHOUT_ROCKSDB);
    await whole.removeFormerStates();
    await closed(whole);
    t.deepEqual(await foldersIn(dataDir), ['state.classic-level']);
    const settled = await opened(dataDir, 'auto', BOTH);
    t.is(settled.claim.engine.name, 'classic-level');
    t.is(settled.engineWarning, undefined);
    t.is(settled.formerState, undefined);
    await closed(settled);
  }),
);

test('if no engine loads, a directory is refused with the remedy before anything changes', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    for (const setting of ['auto', 'rocksdb-native'] as const)
      await t.throwsAsync(claimDirectory(dataDir, setting, loading()), {
        instanceOf: EngineUnavailableError,
        message: "storage.engine: rocksdb-native can't be loaded; do something",
      });
    t.deepEqual(await readdir(dataDir), []);
  }));

test('a configured engine that does not load is replaced, with a warning at each start', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    for (let start = 0; start < 2; start += 1) {
      const replaced = await opened(dataDir, 'rocksdb', WITHOUT_ROCKSDB);
      t.is(replaced.claim.engine.name, 'classic-level');
      t.is(replaced.engineWarning, "rocksdb can't be loaded: using classic-level instead; do something");
      await closed(replaced);
    }
  }));

test('a configured engine is used, and the state rebuilt with it', (t) =>
  inTemporaryDirectory(async (dataDir) => {
    await withOneRow(dataDir, 'classic-level');
    const changed = await opened(dataDir, 'rocksdb', BOTH);
    t.regex(changed.engineWarning ?? '', /^storage\.engine is rocksdb: rebuilding the state with rocksdb/);
    await changed.removeFormerStates();
    await closed(changed);
    t.deepEqual(await foldersIn(dataDir), ['state.rocksdb']);
  }));

test("a state that differs from the majority's is removed together with those of other engines", (t) =>
  inTemporaryDirectory(async (dataDir) => {
    await withOneRow(dataDir, 'rocksdb');
    await closed(await opened(dataDir, 'auto', WITHOUT_ROCKSDB));
    writeStateMarker(dataDir, { kind: 'diverged', what: 'it is another one' });
    await closed(await opened(dataDir, 'auto', WITHOUT_ROCKSDB));
    t.deepEqual(await foldersIn(dataDir), ['state.classic-level', 'state.damaged']);
  }));
