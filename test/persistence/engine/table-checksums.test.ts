import { mkdir, readFile, readdir, rename, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import type { Database } from '../../../persistence/engine/database.js';
import { openDatabase } from '../../../persistence/engine/database.js';
import type { Engine } from '../../../persistence/engine/engine.js';
import { StorageError } from '../../../persistence/errors.js';
import type { TableChecksums } from '../../../persistence/engine/table-checksums.js';
import { checkTables } from '../../../persistence/engine/table-checksums.js';
import { inTemporaryDirectory } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { leftOut, onLinux } from '../../support/needs.js';
import { longTest } from '../../support/size.js';

const longOnLinux = process.platform === 'linux' ? longTest : leftOut;

const NAMES = ['000004.sst', '000007.ldb', '000012.sst'];

function fail(error: unknown): never {
  throw error;
}

async function written(directory: string, name: string, text: string): Promise<void> {
  await writeFile(path.join(directory, name), text);
}

/** Simulates one run of a database that leaves these files behind. */
async function live(
  directory: string,
  change: () => Promise<void> = () => Promise.resolve(),
  openBytesMax?: number,
): Promise<TableChecksums> {
  const checksums = await checkTables(directory, openBytesMax);
  await change();
  checksums.start(fail);
  await checksums.stop();
  await checksums.finish();
  return checksums;
}

const fillAll = async (directory: string): Promise<void> => {
  for (const name of NAMES) await written(directory, name, `the rows of ${name}`.repeat(1000));
};

async function opened(engine: Engine, directory: string): Promise<Database> {
  const sizes = { cacheBytes: 1024, writeBufferBytes: 1024 ** 2 };
  return openDatabase({ engine, directory, compression: false, ...sizes, fatal: fail });
}

async function damaged(directory: string, name: string): Promise<void> {
  const file = path.join(directory, name);
  const bytes = await readFile(file);
  bytes.writeUInt8(bytes.readUInt8(700) ^ 4, 700);
  await writeFile(file, bytes);
}

function checksumOf(text: string, name: string): unknown {
  return (JSON.parse(text) as { readonly tables: Readonly<Record<string, unknown>> }).tables[name];
}

test('a table file that has changed since the shutdown is refused', async (t) => {
  for (const name of NAMES) {
    await inTemporaryDirectory(async (directory) => {
      await live(directory, () => fillAll(directory));
      await live(directory);
      await damaged(directory, name);
      const error = await t.throwsAsync(checkTables(directory), { instanceOf: StorageError });
      t.is(error.fault, 'damaged');
      t.is(error.message, `${directory} is damaged: ${name} does not match its checksum`);
    });
  }
});

test('a shorter one, or that of another file, is refused as well', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    await written(directory, NAMES[0]!, 'the rows');
    await t.throwsAsync(checkTables(directory), { message: /000004\.sst does not match its checksum/ });
    await written(directory, NAMES[0]!, await readFile(path.join(directory, NAMES[1]!), 'utf8'));
    await t.throwsAsync(checkTables(directory), { message: /000004\.sst does not match its checksum/ });
  }));

test('a file that the engine replaces under the same number gets a new checksum', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    await live(directory, async () => {
      await rm(path.join(directory, NAMES[0]!));
      await written(directory, NAMES[1]!, 'something else');
    });
    await live(directory, () => written(directory, NAMES[0]!, 'back again'));
    await live(directory);
    await damaged(directory, NAMES[2]!);
    await t.throwsAsync(checkTables(directory), { message: /000012/ });
  }));

test('files beyond the limit of a start are verified afterwards', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    await damaged(directory, NAMES[2]!);
    const checksums = await checkTables(directory, 20_000);
    const error = await new Promise((resolve) => checksums.start(resolve));
    t.regex(String(error), /000012\.sst does not match its checksum/);
    await checksums.stop();
    // The expected checksum is kept.
    await checksums.finish();
    await t.throwsAsync(checkTables(directory), { message: /000012\.sst does not match its checksum/ });
  }));

test('a shutdown leaves unverified files to the next start', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    const text = await readFile(path.join(directory, 'tables.sums'), 'utf8');
    await damaged(directory, NAMES[2]!);
    // Any read of that file throws.
    const checksums = await checkTables(directory, 0);
    checksums.start(fail);
    const stopped = checksums.stop();
    await written(directory, '000020.sst', 'new');
    await stopped;
    await checksums.finish();
    const after = await readFile(path.join(directory, 'tables.sums'), 'utf8');
    for (const name of NAMES) t.deepEqual(checksumOf(after, name), checksumOf(text, name));
    t.regex(after, /000020\.sst/);
    await t.throwsAsync(checkTables(directory), { message: /000012\.sst does not match its checksum/ });
  }));

test('a shutdown cancels the reading of a large file', (t) =>
  inTemporaryDirectory(async (directory) => {
    // Sparse; reading it would take minutes.
    const file = path.join(directory, NAMES[0]!);
    await writeFile(file, '');
    await truncate(file, 256 * 1024 ** 3);
    const checksums = await checkTables(directory);
    checksums.start(fail);
    await new Promise(setImmediate);
    await checksums.stop();
    await checksums.finish();
    t.false((await readdir(directory)).includes('tables.sums'));
  }));

// Reading it fails with EIO, as reading a bad sector does.
onLinux('a table file that cannot be read back is damaged', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    await rm(path.join(directory, NAMES[1]!));
    await symlink('/proc/self/mem', path.join(directory, NAMES[1]!));
    const error = await t.throwsAsync(checkTables(directory), { instanceOf: StorageError });
    t.is(error.fault, 'damaged');
    t.regex(error.message, /000007\.ldb is damaged: EIO/);
  }),
);

onEachEngine((engine) => {
  test(`${engine.name}: closing checksums new files, unless they are removed next`, async (t) => {
    for (const then of [undefined, 'removed'] as const) {
      await inTemporaryDirectory(async (directory) => {
        const first = await opened(engine, directory);
        const row = { type: 'put', key: Buffer.from('k'), value: Buffer.from('v') } as const;
        await first.write([row]);
        await first.close();
        // On opening, the engine turns the write-ahead log into a table file.
        await (await opened(engine, directory)).close(then);
        const checksums = await readFile(path.join(directory, 'tables.sums'), 'utf8');
        t.is(/\.(sst|ldb)/.test(checksums), then === undefined, checksums);
      });
    }
  });
});

test('a manifest may grow and be deleted, but its beginning must not change', (t) =>
  inTemporaryDirectory(async (directory) => {
    const name = 'MANIFEST-000005';
    const text = 'the tables are 4, 7 and 12;'.repeat(40);
    await live(directory, () => written(directory, name, text));
    await live(directory, () => written(directory, name, `${text} and 15`));
    for (const spoiled of [text, `${text} and 1`, `${text} and 16`, `X${text.slice(1)} and 15`]) {
      await written(directory, name, spoiled);
      await t.throwsAsync(checkTables(directory), { message: /MANIFEST-000005 does not match its checksum/ });
    }
    // Appended by a process that was then killed.
    await written(directory, name, `${text} and 15, and 18`);
    await t.notThrowsAsync(checkTables(directory));
    await live(directory, async () => {
      await rm(path.join(directory, name));
      await written(directory, 'MANIFEST-000021', 'all');
    });
    await live(directory);
  }));

test('damaged or missing checksums are ignored and recreated', (t) =>
  inTemporaryDirectory(async (directory) => {
    const file = path.join(directory, 'tables.sums');
    await live(directory, () => fillAll(directory));
    const text = await readFile(file, 'utf8');
    for (const spoiled of [undefined, '', text.slice(0, 40), text.replace(/"crc":(\d)/g, '"crc":1$1')]) {
      if (spoiled === undefined) await rm(file);
      else await writeFile(file, spoiled);
      await live(directory);
      t.is(await readFile(file, 'utf8'), text);
    }
    t.deepEqual((await readdir(directory)).sort(), [...NAMES, 'tables.sums'].sort());
  }));

test('a killed process leaves no checksum of an incomplete file', (t) =>
  inTemporaryDirectory(async (directory) => {
    await live(directory, () => fillAll(directory));
    const checksums = await checkTables(directory);
    await written(directory, '000020.sst', 'half');
    checksums.start(fail);
    await new Promise(setImmediate);
    // Abandoned without a shutdown.
    await written(directory, '000020.sst', 'half and whole');
    await t.notThrowsAsync(checkTables(directory));
    await checksums.stop();
  }));

test('a failure to write the checksums is reported', (t) =>
  inTemporaryDirectory(async (directory) => {
    const checksums = await checkTables(directory);
    await written(directory, 'MANIFEST-000001', 'what the engine has');
    await mkdir(path.join(directory, 'tables.sums.tmp'));
    const error = await new Promise((resolve) => checksums.start(resolve));
    t.like(error, { code: 'EISDIR' });
    await checksums.stop();
  }));

longOnLinux('a start reads 64 MiB of the tables of an engine that verifies its blocks', (t) =>
  inTemporaryDirectory(async (directory) => {
    const readBytes = async (): Promise<number> =>
      Number(/rchar: (\d+)/.exec(await readFile('/proc/self/io', 'utf8'))?.[1]);
    const tableBytes = 60 * 1024 ** 2;
    await live(directory, async () => {
      for (const name of ['CURRENT', ...NAMES]) await written(directory, name, '');
      for (const name of NAMES) await truncate(path.join(directory, name), tableBytes);
    });
    let bytes = -(await readBytes());
    const open = async (): Promise<never> => {
      bytes += await readBytes();
      throw new Error('far enough');
    };
    await t.throwsAsync(opened({ name: 'rocksdb-native', open }, directory), { message: /far enough/ });
    t.is(Math.round(bytes / tableBytes), 1);
  }),
);

test('no checksums are written into a directory that has taken the place of the database', async (t) => {
  await inTemporaryDirectory(async (root) => {
    const directory = path.join(root, 'database');
    await mkdir(directory);
    const checksums = await checkTables(directory);
    checksums.start(fail);
    await checksums.stop();
    await rename(directory, `${directory}.moved`);
    await mkdir(directory);
    await fillAll(directory);
    await checksums.finish();
    t.deepEqual((await readdir(directory)).sort(), NAMES);
  });
});
