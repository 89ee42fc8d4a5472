import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { claimDirectory } from '../../../persistence/directory/claim.js';
import { StorageError } from '../../../persistence/errors.js';
import { inTemporaryDirectory } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { longTest } from '../../support/size.js';

const HOLDER = path.join(import.meta.dirname, 'claim-holder.js');

onEachEngine((engine) => {
  longTest(`${engine.name}: a claim lasts as long as its process, even if the files are removed`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      const holder = fork(HOLDER, [dataDir, engine.name]);
      const dead = once(holder, 'exit');
      const lock = path.join(dataDir, 'lock');
      try {
        await Promise.race([once(holder, 'message'), dead]);
        for (let round = 0; round < 3; round += 1) {
          const error = await t.throwsAsync(claimDirectory(dataDir, engine.name), {
            instanceOf: StorageError,
          });
          t.is(error.fault, 'unusable');
          t.regex(error.message, /is in use by a running process: .*raft\.dataDir/);
          if (round === 0) await writeFile(path.join(lock, 'CURRENT'), 'nothing');
          else await rm(path.join(lock, 'CURRENT'), { force: true });
        }
      } finally {
        holder.kill('SIGKILL');
        await dead;
      }
      await (await claimDirectory(dataDir, engine.name)).release();
    }),
  );

  test(`${engine.name}: a damaged lock, or that of another engine, is recreated`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      const lock = path.join(dataDir, 'lock');
      await (await claimDirectory(dataDir, engine.name)).release();
      const { ino } = await stat(path.join(lock, 'LOCK'));
      for (const name of await readdir(lock)) {
        if (name === 'LOCK') continue;
        for (const content of ['', 'nothing', 'n'.repeat(5000)]) {
          await writeFile(path.join(lock, name), content);
          await (await claimDirectory(dataDir, engine.name)).release();
        }
        await rm(path.join(lock, name), { force: true });
        await (await claimDirectory(dataDir, engine.name)).release();
      }
      t.is((await stat(path.join(lock, 'LOCK'))).ino, ino);
      await (await claimDirectory(dataDir, 'classic-level')).release();
      await (await claimDirectory(dataDir, engine.name)).release();
    }));

  test(`${engine.name}: a failure to lock is not reported as a directory in use`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      await mkdir(path.join(dataDir, 'lock', 'LOCK'), { recursive: true });
      const error = await t.throwsAsync(claimDirectory(dataDir, engine.name), { instanceOf: StorageError });
      t.regex(error.message, /cannot be opened: .*raft\.dataDir must be a directory/);
    }));

  test(`${engine.name}: a path that cannot be a directory is refused, with the remedy`, (t) =>
    inTemporaryDirectory(async (directory) => {
      const file = path.join(directory, 'file');
      await writeFile(file, '');
      for (const dataDir of [file, path.join(file, 'below')]) {
        const error = await t.throwsAsync(claimDirectory(dataDir, engine.name), { instanceOf: StorageError });
        t.is(error.fault, 'unusable');
        t.regex(error.message, /cannot be opened: .*raft\.dataDir must be a directory/);
      }
    }));
});

test('a new directory is accessible only to its owner; its parents are created as usual', (t) =>
  inTemporaryDirectory(async (directory) => {
    const parent = path.join(directory, 'data');
    const dataDir = path.join(parent, 'node1');
    await (await claimDirectory(dataDir, 'auto')).release();
    const modeOf = async (directory: string): Promise<number> => (await stat(directory)).mode & 0o777;
    t.is(await modeOf(dataDir), 0o700);
    const usual = path.join(directory, 'usual');
    await mkdir(usual);
    t.is(await modeOf(parent), await modeOf(usual));
  }));
