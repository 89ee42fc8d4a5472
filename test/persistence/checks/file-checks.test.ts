import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { blobRowAt } from '../../../state-machine/kv/rows.js';
import { configuration } from '../../../membership/configuration.js';
import {
  createSizeCheck,
  FileChecks,
  SAMPLE_FILES,
  type Loss,
} from '../../../persistence/checks/file-checks.js';
import { LogChecks } from '../../../persistence/checks/log-checks.js';
import { parseTableList } from '../../../persistence/engine/table-list.js';
import { openLogDirectory } from '../../../persistence/log/files/log-directory.js';
import { openLogFiles } from '../../../persistence/log/files/log-files.js';
import { NOTHING_APPLIED } from '../../../persistence/state-store.js';
import { BlobFiles } from '../../../persistence/state/blobs/blob-files.js';
import { openDiskStateStore } from '../../../persistence/state/disk-state-store.js';
import { temporaryDirectory, unexpected } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { longTest } from '../../support/size.js';

const MEMBERS = configuration('c', [
  { id: 'n1', incarnation: 'i', raft: 'a:1', rpc: 'a:1', http: 'a:1', voter: true },
]);

/** The path leads through a symbolic link. */
async function createDirectory(t: ExecutionContext): Promise<string> {
  const { path: root, remove } = await temporaryDirectory();
  t.teardown(remove);
  fs.mkdirSync(path.join(root, 'real'));
  fs.symlinkSync(path.join(root, 'real'), path.join(root, 'link'), 'junction');
  return path.join(root, 'link');
}

async function openLog(t: ExecutionContext, segmentBytes: number) {
  const directory = await createDirectory(t);
  const [checks, log] = [new FileChecks(), new LogChecks()];
  checks.add('log', log.check);
  const { store } = await openLogFiles(directory, {
    owner: 'i',
    tailBytesMax: 0,
    fatal: unexpected,
    segmentBytes,
    checks: log,
  });
  t.teardown(() => store.close());
  const append = (index: number, bytes: number): Promise<void> => {
    const entries = [{ index, term: 1, type: 'command', data: Buffer.alloc(bytes) } as const];
    return new Promise((done) =>
      store.append({ entries, hardState: { term: 1, vote: undefined, commit: index } }, done),
    );
  };
  return { checks, store, append, file: path.join(directory, '00000001.log') };
}

async function findLossesDuring(checks: FileChecks, work: () => Promise<void>): Promise<Loss[]> {
  const losses: Loss[] = [];
  const done = work().then(() => true);
  while (!(await Promise.race([done, setImmediate(false)]))) losses.push(...(await checks.findLosses('all')));
  return losses;
}

longTest('a log that begins and deletes files has lost none', async (t) => {
  const { checks, store, append } = await openLog(t, 4096);
  const losses = await findLossesDuring(checks, async () => {
    for (let index = 1; index <= 60; index += 1) {
      await append(index, 3000);
      const base = { index, term: 1, configuration: MEMBERS, configurationIndex: 0 };
      if (index % 7 === 0) await new Promise<void>((done) => store.compact(base, done));
    }
  });
  t.deepEqual(losses, []);
});

test('a file is not lost by chmod, touch, a hard link or a copy', async (t) => {
  const { checks, append, file } = await openLog(t, 2 ** 20);
  await append(1, 10);
  fs.copyFileSync(file, `${file}.copy`);
  fs.linkSync(file, `${file}.link`);
  fs.utimesSync(file, 0, 0);
  fs.chmodSync(file, 0o400);
  t.deepEqual(await checks.findLosses('all'), []);
});

test('a truncated log file is found after it has grown again, and after it was closed', async (t) => {
  const { checks, append, file } = await openLog(t, 8192);
  await append(1, 10);
  fs.truncateSync(file);
  for (const index of [2, 3]) {
    await append(index, 10_000);
    t.deepEqual(await checks.findLosses('sample'), [{ part: 'log', file, how: 'truncated' }]);
  }
});

test('a log file is found that was overwritten by an earlier copy of the same size', async (t) => {
  const { checks, append, file } = await openLog(t, 2 ** 20);
  await append(1, 10);
  const copy = fs.readFileSync(file);
  await append(2, 10);
  fs.writeFileSync(file, copy);
  t.like(await checks.findLosses('sample'), [{ file }]);
});

test('neither the log nor the blobs change a copy that has taken their place', async (t) => {
  const directory = path.join(await createDirectory(t), 'data');
  const log = await openLogDirectory(directory, new LogChecks());
  const segment = await log.create('1.log');
  await segment.write(Buffer.from('an entry'), 0, 0);
  const { files: blobs } = await BlobFiles.open(path.join(directory, 'values'));
  await blobs.write([]);
  fs.renameSync(directory, `${directory}.moved`);
  fs.cpSync(`${directory}.moved`, directory, { recursive: true });
  const names = fs.readdirSync(directory, { recursive: true });
  const refusal = { name: 'StorageError', message: /was replaced while the node was running/ };
  await t.throwsAsync(log.remove('1.log'), refusal);
  await segment.close();
  t.like(await t.throwsAsync(log.create('2.log'), refusal), { fault: 'recoverable' });
  await t.throwsAsync(blobs.write([]), refusal);
  await t.throwsAsync(blobs.remove(1), refusal);
  t.deepEqual(fs.readdirSync(directory, { recursive: true }), names);
});

test('samples of files reach each file in turn', async (t) => {
  const directory = await createDirectory(t);
  const files = Array.from({ length: SAMPLE_FILES + 1 }, (_, at) => path.join(directory, `${at}`));
  for (const file of files.slice(0, -1)) fs.writeFileSync(file, 'x');
  const check = createSizeCheck(() => new Map(files.map((file) => [file, 1])));
  const lost = { file: files.at(-1), how: 'deleted' };
  t.deepEqual([await check('sample'), await check('sample'), await check('all')], [undefined, lost, lost]);
});

test('the list of table files is read whatever their keys are', (t) => {
  const tables = fc.array(fc.tuple(fc.nat(), fc.nat(), fc.string()));
  fc.assert(
    fc.property(tables, (all) => {
      const lines = all.map(
        ([number, bytes, key]) => `--- level 1 ---\n ${number}:${bytes}['${key} 1:2[']\n`,
      );
      t.deepEqual(
        parseTableList(lines.join(''), 'ldb').map(({ name, bytes }) => [parseInt(name, 10), bytes]),
        all.map(([number, bytes]) => [number, bytes]),
      );
    }),
  );
});

onEachEngine((engine) => {
  test(`${engine.name}: a truncated manifest is found after it has grown again`, async (t) => {
    const [directory, checks] = [await createDirectory(t), new FileChecks()];
    const state = await openDiskStateStore({ engine, directory, checks, fatal: unexpected });
    t.teardown(() => state.close());
    const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });
    const file = path.join(
      directory,
      names
        .filter((name) => name.includes('MANIFEST'))
        .sort()
        .at(-1)!,
    );
    const { size } = fs.statSync(file);
    fs.truncateSync(file);
    for (let index = 1; fs.statSync(file).size < size; index += 1) {
      const applied = { ...NOTHING_APPLIED, index, term: 1 };
      await new Promise<void>((done) => state.write({ applied, puts: [], deletes: [] }, done));
      await new Promise((done) => state.compact!(done));
    }
    t.deepEqual(await checks.findLosses('sample'), [{ part: 'state', file, how: 'truncated' }]);
  });

  longTest(`${engine.name}: a state loses no file by flushes, compactions and restores`, async (t) => {
    const [directory, checks] = [await createDirectory(t), new FileChecks()];
    const blobs = { isEnabled: () => true };
    const state = await openDiskStateStore({
      engine,
      directory,
      checks,
      blobs,
      writeBufferBytes: 65_536,
      fatal: unexpected,
    });
    t.teardown(() => state.close());
    const losses = await findLossesDuring(checks, async () => {
      for (let index = 1; index <= 29; index += 1) {
        const applied = { ...NOTHING_APPLIED, index, term: 1 };
        // The second key looks like a line in the list of table files.
        const puts = [blobRowAt(index % 3, 0), '\xfe\n 999:9['].map(
          (row) => [row, randomBytes(40_000)] as const,
        );
        await new Promise<void>((done) => state.write({ applied, puts, deletes: [] }, done));
        if (index % 4 === 0) await new Promise((done) => state.compact!(done));
        if (index % 10 === 0)
          await new Promise<void>((done) => state.beginRestore((next) => next.finish(applied, done)));
      }
    });
    t.deepEqual(losses, []);
    const file = path.join(directory, '000003', 'CURRENT');
    fs.rmSync(file);
    t.deepEqual(await checks.findLosses('sample'), [{ part: 'state', file, how: 'deleted' }]);
  });
});
