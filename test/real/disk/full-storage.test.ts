import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { openDatabase, type Database } from '../../../persistence/engine/database.js';
import type { StorageError } from '../../../persistence/errors.js';
import { hardState } from '../../support/contracts/log-store.js';
import { appliedAt } from '../../support/contracts/state-store.js';
import { waitFor } from '../../support/wait-for.js';
import { temporaryDirectory } from '../../persistence/directories.js';
import { onEachEngine } from '../../persistence/engines.js';
import type { OpenedStorage } from '../../persistence/test-data.js';
import { closed, openOn } from '../../persistence/test-data.js';
import { MOUNT, needs } from '../../support/needs.js';

const DISK_MIB = 12;
const DATA = Buffer.alloc(16 * 1024, 'x');

async function smallDisk(
  mebibytes = DISK_MIB,
): Promise<{ readonly path: string; readonly remove: () => Promise<void> }> {
  const directory = await temporaryDirectory();
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', directory.path]);
  return {
    path: directory.path,
    remove: async () => {
      execFileSync('umount', ['--lazy', directory.path]);
      await directory.remove();
    },
  };
}

type Write = (storage: OpenedStorage, index: number, done: () => void) => void;

const WRITES: Readonly<Record<'log' | 'state', Write>> = {
  log: ({ log }, index, done) =>
    log.store.append(
      { entries: [{ index, term: 1, type: 'command', data: DATA }], hardState: hardState(1, 'node1') },
      done,
    ),
  state: ({ state }, index, done) =>
    state.write({ applied: appliedAt(index), puts: [[`row${index}`, DATA]], deletes: [] }, done),
};

/** Writes until the store fails, and counts the writes that completed before and after that. */
async function writeUntilFull(
  directory: string,
  storage: (fatal: (error: StorageError) => void) => Promise<OpenedStorage>,
  write: Write,
): Promise<{ done: number; doneAfter: number; errors: readonly StorageError[] }> {
  const errors: StorageError[] = [];
  let done = 0;
  let doneAfter = 0;
  let report: () => void = () => undefined;
  const failed = new Promise<void>((resolve) => (report = resolve));
  const opened = await storage((error) => {
    errors.push(error);
    report();
  });
  const next = (): void =>
    write(opened, done + 1, () => {
      if (errors.length > 0) doneAfter += 1;
      else done += 1;
      // Freeing space right away must not revive the store.
      if (errors.length === 0) next();
    });
  next();
  await failed;
  rmSync(path.join(directory, 'ballast'));
  await closed(opened).catch(() => undefined);
  return { done, doneAfter, errors };
}

onEachEngine((engine) => {
  for (const part of ['log', 'state'] as const) {
    needs(MOUNT).serial(
      `${engine.name}: a full disk under the ${part} is fatal once, and no completed write is lost`,
      async (t) => {
        const disk = await smallDisk();
        try {
          const dataDir = path.join(disk.path, 'data');
          writeFileSync(path.join(disk.path, 'ballast'), Buffer.alloc(8 * 1024 * 1024));
          const open = (fatal: (error: StorageError) => void): Promise<OpenedStorage> =>
            openOn(dataDir, engine.name, fatal);
          const { done, doneAfter, errors } = await writeUntilFull(disk.path, open, WRITES[part]);
          t.true(done > 10);
          t.is(doneAfter, 0);
          const ofPart = errors.filter((error) => error.part === part);
          t.is(ofPart.length, 1, errors.map(({ message }) => message).join());
          t.is(ofPart[0]?.fault, 'write');
          t.regex(ofPart[0]?.message ?? '', /No space left/i);
          const again = await openOn(dataDir, engine.name);
          t.is(again.logCheck.kind, 'intact');
          if (part === 'log') {
            t.true(again.log.recovered.lastIndex >= done);
            t.true(again.log.recovered.tail.every(({ data }) => DATA.equals(data)));
          } else t.true(again.state.recovered.index <= done + 1);
          await closed(again);
        } finally {
          await disk.remove();
        }
      },
    );
  }
});

const MIB = 1024 * 1024;
const WAIT_MS = 30_000;

/** Has the engine write a table file of about this size, which overlaps all others. */
async function writeTable(database: Database, round: number, mebibytes: number): Promise<void> {
  const put = (at: number) =>
    ({ type: 'put', key: Buffer.from(`${at % 10}/${at}/${round}`), value: randomBytes(MIB / 16) }) as const;
  await database.write(Array.from({ length: 16 * mebibytes }, (_, at) => put(at)));
  // The next write finds the memtable full.
  await database.write([{ type: 'del', key: Buffer.from('5') }]);
}

onEachEngine((engine) => {
  needs(MOUNT).serial(`${engine.name}: a compaction that runs out of space is fatal`, async (t) => {
    const disk = await smallDisk(512);
    t.teardown(disk.remove);
    const directory = path.join(disk.path, 'state');
    const errors: StorageError[] = [];
    const fatal = (error: StorageError): void => void errors.push(error);
    const sizes = { cacheBytes: MIB, writeBufferBytes: 2 * MIB };
    const database = await openDatabase({ engine, directory, compression: false, ...sizes, fatal });
    const count = (name: RegExp): number => readdirSync(directory).filter((one) => name.test(one)).length;
    const isLevel = engine.name === 'classic-level';
    // Four files on level 0 start a compaction; LevelDB puts its first two on lower levels.
    const tables = isLevel ? 5 : 3;
    for (let round = 1; round <= tables; round += 1) {
      await writeTable(database, round, 8);
      await waitFor('a flush', () => count(/\.(sst|ldb)$/) === round && count(/\.log$/) === 1, WAIT_MS);
    }
    // Enough for one more table file, but not for a copy of the others.
    const { blocks, bfree, bsize } = statfsSync(disk.path);
    execFileSync('mount', ['-o', `remount,size=${(blocks - bfree) * bsize + 16 * MIB}`, disk.path]);
    await writeTable(database, 0, 3);
    await waitFor(
      'the failure',
      async () => {
        // LevelDB writes nothing after a failure, and reports it to the next write.
        if (isLevel) await database.write([{ type: 'del', key: Buffer.from('5') }]).catch(fatal);
        return errors.length > 0;
      },
      WAIT_MS,
    );
    t.like(errors, [{ fault: 'write' }]);
    t.regex(errors[0]!.message, /No space left/);
    await t.throwsAsync(database.sync(), { message: /No space left/ });
    await database.close('removed');
  });
});
