/** A state that is damaged is set aside, also when only a read has found it. */

import {
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type { StorageError } from '../../../persistence/errors.js';
import { rowKey } from '../../../persistence/state/state-rows.js';
import { writeStateMarker, readStateMarker } from '../../../persistence/state/state-marker.js';
import { removeFormerStates } from '../../../persistence/state/open-state.js';
import { appliedAt, valuesOf, written } from '../../support/contracts/state-store.js';
import { temporaryDirectory } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { closed, openOn } from '../test-data.js';
import { onLinux } from '../../support/needs.js';
import { tableTest } from '../../support/size.js';

onEachEngine((engine) => {
  tableTest(
    `${engine.name}: a damaged row ends the store, and the next start begins without it`,
    async (t) => {
      const { path: dataDir, remove } = await temporaryDirectory();
      t.teardown(remove);
      const first = await openOn(dataDir, engine.name);
      const puts = ['a', 'b'].map((key): [string, Buffer] => [key, Buffer.from(`${key}1`)]);
      await written(first.state, { applied: appliedAt(1), puts, deletes: [] });
      await closed(first);
      const directory = path.join(dataDir, 'state', '000001');
      const raw = await engine.open({
        directory,
        compression: true,
        cacheBytes: 1 << 20,
        writeBufferBytes: 1 << 20,
      });
      await raw.batch([{ type: 'put', key: rowKey('a'), value: Buffer.from('no record') }]);
      await raw.close();

      const errors: StorageError[] = [];
      let report: () => void = () => undefined;
      const failed = new Promise<void>((resolve) => (report = resolve));
      const second = await openOn(dataDir, engine.name, (error) => {
        errors.push(error);
        report();
      });
      t.is(second.stateDamage, undefined);
      t.deepEqual((await valuesOf(second.state, ['b'])).map(String), ['b1']);
      second.state.getMany(['a'], () => t.fail('a damaged row was given out'));
      await failed;
      t.like(errors[0], { fault: 'recoverable', part: 'state' });
      await closed(second);
      t.true(existsSync(path.join(dataDir, 'state.unusable')));

      const third = await openOn(dataDir, engine.name);
      t.regex(third.stateDamage ?? '', /the row 61/);
      t.is(third.state.recovered.index, 0);
      t.true(existsSync(path.join(dataDir, 'state.damaged', '000001')));
      await closed(third);
      await removeFormerStates(dataDir, 'state');
      const fourth = await openOn(dataDir, engine.name);
      t.is(fourth.stateDamage, undefined);
      t.false(existsSync(path.join(dataDir, 'state.damaged')));
      await closed(fourth);
    },
  );
});

test('with a damaged marker the state is rebuilt, from the snapshots', async (t) => {
  const { path: dataDir, remove } = await temporaryDirectory();
  t.teardown(remove);
  await closed(await openOn(dataDir, 'classic-level'));
  mkdirSync(path.join(dataDir, 'snapshots'));
  writeFileSync(path.join(dataDir, 'snapshots', 'the-last.snap'), 'data');
  writeFileSync(path.join(dataDir, 'state.unusable'), '');
  const opened = await openOn(dataDir, 'classic-level');
  t.is(opened.stateDamage, 'it was found to be unusable');
  t.true(existsSync(path.join(dataDir, 'snapshots', 'the-last.snap')));
  await closed(opened);
});

onLinux('a marker that cannot be written leaves the previous one', async (t) => {
  const { path: dataDir, remove } = await temporaryDirectory();
  t.teardown(remove);
  const before = { kind: 'suspect', what: 'applying failed', index: 7 } as const;
  writeStateMarker(dataDir, before);
  symlinkSync('/dev/full', path.join(dataDir, 'state.unusable.tmp'));
  writeStateMarker(dataDir, { kind: 'diverged', what: 'it is another one' });
  t.deepEqual(readStateMarker(dataDir), before);
});

// Reading it fails with EIO, as reading a bad sector does.
onLinux('a state with a sector that cannot be read is rebuilt', async (t) => {
  const { path: dataDir, remove } = await temporaryDirectory();
  t.teardown(remove);
  const first = await openOn(dataDir, 'classic-level');
  await written(first.state, { applied: appliedAt(1), puts: [['a', Buffer.from('a1')]], deletes: [] });
  await closed(first);
  const directory = path.join(dataDir, 'state', '000001');
  const log = readdirSync(directory).find((name) => name.endsWith('.log'))!;
  rmSync(path.join(directory, log));
  symlinkSync('/proc/self/mem', path.join(directory, log));
  const second = await openOn(dataDir, 'classic-level');
  t.regex(second.stateDamage ?? '', /\.log is damaged: EIO/);
  t.is(second.state.recovered.index, 0);
  await closed(second);
});

test("a state that requires an operator's decision is refused, and not changed", async (t) => {
  const { path: dataDir, remove } = await temporaryDirectory();
  t.teardown(remove);
  writeStateMarker(dataDir, { kind: 'disputed', what: 'the states differ' });
  const marker = path.join(dataDir, 'state.unusable');
  const before = readFileSync(marker);
  await t.throwsAsync(openOn(dataDir, 'classic-level'), {
    message: /the states differ: decide/,
  });
  t.deepEqual(readFileSync(marker), before);
});
