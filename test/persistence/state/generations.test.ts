/** A state's directory after a restore, and after a crash at any point of it. */

import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { StorageError } from '../../../persistence/errors.js';
import { openDiskStateStore } from '../../../persistence/state/disk-state-store.js';
import { finished, restoreOf, restoredRows } from '../../support/contracts/state-restore.js';
import { appliedAt, batchOf, scanOf, written } from '../../support/contracts/state-store.js';
import { anyEngine as engine } from '../engines.js';
import { inTemporaryDirectory, unexpected } from '../directories.js';
import { longTest } from '../../support/size.js';

async function contentOf(directory: string): Promise<string[]> {
  const store = await openDiskStateStore({ engine, directory, fatal: unexpected });
  try {
    const scan = await scanOf(store);
    assertSamePosition(scan.applied.index === store.recovered.index);
    return scan.entries.map(([key, value]) => `${key}=${value.toString()}`);
  } finally {
    await store.close();
  }
}

function assertSamePosition(holds: boolean): void {
  if (!holds) throw new Error('the scan has a different applied position than the state');
}

/** A state with old content, and a copy of it after a restore. */
async function oldAndNew(root: string): Promise<{ old: string; replaced: string }> {
  const old = path.join(root, 'old');
  const first = await openDiskStateStore({ engine, directory: old, fatal: unexpected });
  await written(first, batchOf(3, { a: 'old', b: 'old' }));
  await first.close();
  const replaced = path.join(root, 'replaced');
  await cp(old, replaced, { recursive: true });
  const second = await openDiskStateStore({ engine, directory: replaced, fatal: unexpected });
  const restore = await restoreOf(second);
  await restoredRows(restore, { a: 'new', c: 'new' });
  await finished(restore, appliedAt(8));
  await second.close();
  return { old, replaced };
}

const OLD = ['a=old', 'b=old'];
const NEW = ['a=new', 'c=new'];

longTest('a crash during a restore leaves the old content before the rename, and the new one after it', (t) =>
  inTemporaryDirectory(async (root) => {
    const { old, replaced } = await oldAndNew(root);
    // Closing waited for the removal of the old content.
    t.deepEqual(await readdir(replaced), ['000002']);
    const crashed = path.join(root, 'crashed');
    const moments: [string, () => Promise<void>, string[]][] = [
      ['before anything is written', () => mkdir(path.join(crashed, '000002.part')), OLD],
      [
        'while it is written',
        async () => {
          await cp(path.join(replaced, '000002'), path.join(crashed, '000002.part'), { recursive: true });
          for (const name of await readdir(path.join(crashed, '000002.part'))) {
            if (name.endsWith('.log')) await rm(path.join(crashed, '000002.part', name));
          }
        },
        OLD,
      ],
      [
        'before the rename',
        () => cp(path.join(replaced, '000002'), path.join(crashed, '000002.part'), { recursive: true }),
        OLD,
      ],
      [
        'after the rename',
        () => cp(path.join(replaced, '000002'), path.join(crashed, '000002'), { recursive: true }),
        NEW,
      ],
      [
        'while the old content is removed',
        async () => {
          await cp(path.join(replaced, '000002'), path.join(crashed, '000002'), { recursive: true });
          await rm(path.join(crashed, '000001', 'CURRENT'));
        },
        NEW,
      ],
    ];
    for (const [moment, happen, content] of moments) {
      await cp(old, crashed, { recursive: true });
      await happen();
      t.deepEqual(await contentOf(crashed), content, moment);
      t.is((await readdir(crashed)).length, 1, moment);
      // And once more, without leftovers.
      t.deepEqual(await contentOf(crashed), content, moment);
      await rm(crashed, { recursive: true, maxRetries: 20, retryDelay: 10 });
    }
  }),
);

test('a directory with other content is refused, and not changed', (t) =>
  inTemporaryDirectory(async (root) => {
    const { replaced } = await oldAndNew(root);
    await rename(path.join(replaced, '000002'), path.join(replaced, '000002.old'));
    await writeFile(path.join(replaced, 'CURRENT'), '');
    const error = await t.throwsAsync(
      openDiskStateStore({ engine, directory: replaced, fatal: unexpected }),
      {
        instanceOf: StorageError,
        message: /does not recognize as state data/,
      },
    );
    t.is(error.fault, 'unusable');
    t.is((await readdir(replaced)).length, 2);
  }));

test('a restore whose directory is removed fails permanently, and no callback follows', (t) =>
  inTemporaryDirectory(async (directory) => {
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
    await written(store, batchOf(1, { a: '1' }));
    const restore = await restoreOf(store);
    await rm(path.join(directory, '000002.part'), { recursive: true, maxRetries: 20, retryDelay: 10 });
    restore.finish(appliedAt(9), () => t.fail());
    await failed;
    store.scan({ limit: 1, bytesMax: 1 }, () => t.fail());
    store.persist(() => t.fail());
    await store.close();
    t.is(errors.length, 1);
    t.is(errors[0]?.fault, 'write');
    t.deepEqual(await contentOf(directory), ['a=1']);
  }));
