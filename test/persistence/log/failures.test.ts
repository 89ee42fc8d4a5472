/** The first failed disk operation is final. */

import { writeFile } from 'node:fs/promises';
import test from 'ava';
import { StorageError } from '../../../persistence/errors.js';
import type { LogFilesOptions } from '../../../persistence/log/files/log-files.js';
import { openLogFiles, openLogIn } from '../../../persistence/log/files/log-files.js';
import type { LogStore } from '../../../persistence/log-store.js';
import { ALL, entriesOf, hardState } from '../../support/contracts/log-store.js';
import { baseAt } from '../../support/contracts/log-model.js';
import { inTemporaryDirectory } from '../directories.js';
import { longTest } from '../../support/size.js';
import { simulatedDisk } from './simulated-disk.js';

/** Appends, reads and compacts concurrently, for as long as the store calls back. */
function use(store: LogStore, completed: (last: number) => void): void {
  const append = (last: number): void => {
    const batch = { entries: entriesOf(last + 1, last + 3, 1), hardState: hardState(1, 'node1', last) };
    store.append(batch, () => {
      completed(last + 3);
      append(last + 3);
      store.read(last + 1, last + 3, ALL, () => completed(last + 3));
      if (last % 9 === 0 && last > 0)
        store.compact(baseAt({ index: last, term: 1 }), () => completed(last + 3));
    });
  };
  append(0);
}

longTest('a failure of any operation is reported once, and no callback follows', async (t) => {
  const faults = new Set<string>();
  for (let operations = 0; operations < 60; operations += 1) {
    const disk = simulatedDisk();
    const errors: StorageError[] = [];
    let fail: () => void = () => undefined;
    const failed = new Promise<void>((resolve) => (fail = resolve));
    const options: LogFilesOptions = {
      owner: 'node1',
      tailBytesMax: ALL,
      segmentBytes: 500,
      fatal: (error) => {
        errors.push(error);
        fail();
      },
    };
    const { store } = await openLogIn(disk.directory, options);
    disk.failIn(operations);
    let done = 0;
    use(store, (last) => {
      t.is(errors.length, 0);
      done = last;
    });
    await failed;
    t.throws(() => store.append({ entries: [] }, () => t.fail()), {
      message: /before the previous call finished/,
    });
    await store.close();
    t.is(errors.length, 1);
    t.regex(errors[0]!.message, /^\/simulated: (writing|deleting a file|reading) failed: EIO/);
    faults.add(errors[0]!.fault);
    const again = await openLogIn(disk.directory, options);
    t.true(again.recovered.lastIndex >= done);
    await again.store.close();
  }
  t.deepEqual([...faults].sort(), ['damaged', 'write']);
});

test('a path that cannot be a directory is refused, with the remedy', (t) =>
  inTemporaryDirectory(async (directory) => {
    const file = `${directory}/file`;
    await writeFile(file, '');
    const opening = openLogFiles(`${file}/log`, { owner: 'node1', tailBytesMax: 0, fatal: () => t.fail() });
    const error = await t.throwsAsync(opening, { instanceOf: StorageError, message: /raft\.dataDir/ });
    t.is(error.fault, 'unusable');
  }));
