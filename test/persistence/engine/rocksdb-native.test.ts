import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';
import type RocksDB from 'rocksdb-native';
import { trimInfoLog } from '../../../persistence/engine/info-log.js';
import { openError, writeError } from '../../../persistence/errors.js';
import { openOn, put, rowsIn, valuesIn, ALL } from '../../support/contracts/engine.js';
import { inTemporaryDirectory } from '../directories.js';
import { engineNamed, withEngine } from '../engines.js';
import { longTest } from '../../support/size.js';

const test = withEngine('rocksdb-native');
const open = (directory: string) => openOn(engineNamed('rocksdb-native')!, directory);
const keyAt = (at: number): string => `key${1000 + at}`;

async function flipBit(directory: string, name: RegExp, text: string): Promise<void> {
  const file = path.join(
    directory,
    (await readdir(directory)).find((each) => name.test(each))!,
  );
  const bytes = await readFile(file);
  bytes[bytes.indexOf(text)]! ^= 1;
  await writeFile(file, bytes);
}

test('RocksDB refuses a damaged block to reads and to scans in both directions, and still closes', (t) =>
  inTemporaryDirectory(async (directory) => {
    const writer = await open(directory);
    await writer.batch(Array.from({ length: 100 }, (_, at) => put(keyAt(at), `value${at}`.padEnd(500, '.'))));
    await writer.sync();
    await writer.close();
    await flipBit(directory, /\.sst$/, 'value50.');
    const database = await open(directory);
    const corruption = { message: /^Corruption: block checksum mismatch/ };
    const error = await t.throwsAsync(valuesIn(database, [keyAt(0), keyAt(50)]), corruption);
    t.is(writeError('writing', error).fault, 'damaged');
    const key = Buffer.from(keyAt(50));
    for (const range of [{}, { reverse: true }, { gte: key }, { readAheadBytes: 1_000_000 }])
      await t.throwsAsync(rowsIn(database, range), corruption);
    await database.close();
  }));

test('RocksDB reports a damaged manifest as damage', (t) =>
  inTemporaryDirectory(async (directory) => {
    await (await open(directory)).close();
    await flipBit(directory, /^MANIFEST/, 'Bytewise');
    t.is(openError(directory, await t.throwsAsync(open(directory))).fault, 'damaged');
  }));

test('RocksDB reads large rows ahead by their size, not by their number', (t) =>
  inTemporaryDirectory(async (directory) => {
    const database = await open(directory);
    await database.batch(Array.from({ length: 20 }, (_, at) => put(keyAt(at), 'x'.repeat(8192))));
    const iterator = database.iterator({ ...ALL, readAheadBytes: 16_384 });
    await iterator.next();
    t.is((await iterator.next()).length, 2);
    await iterator.end();
    await database.close();
  }));

test('the text logs of RocksDB take bounded space', (t) =>
  inTemporaryDirectory(async (directory) => {
    for (let start = 0; start < 3; start += 1) await (await open(directory)).close();
    t.is((await readdir(directory)).filter((name) => name.startsWith('LOG')).length, 2);
    const file = path.join(directory, 'LOG');
    await trimInfoLog(directory);
    t.true((await stat(file)).size > 0);
    await writeFile(file, Buffer.alloc(2 * 1024 * 1024, 'x'), { flush: true });
    await trimInfoLog(directory);
    t.is((await stat(file)).size, 0);
  }));

longTest('RocksDB shows a read nothing of a write that is called after it', (t) =>
  inTemporaryDirectory(async (directory) => {
    const database = await open(directory);
    // So many keys that the write would overtake the preparation of the read.
    const keys = Array.from({ length: 5000 }, (_, at) => keyAt(at));
    await database.batch([put(keyAt(0), '0')]);
    for (let round = 0; round < 20; round += 1) {
      const [[found]] = await Promise.all([
        valuesIn(database, keys),
        database.batch([put(keyAt(0), String(round + 1))]),
      ]);
      t.is(found, String(round));
    }
    await database.close();
  }),
);

// A name that RocksDB does not know gives no error, so a failed compaction would go unnoticed.
test('RocksDB knows the properties that a node asks for', (t) =>
  inTemporaryDirectory(async (directory) => {
    // Without a block cache, it has no figure for that.
    const sizes = { cacheBytes: 2 ** 20, writeBufferBytes: 2 ** 20 };
    const database = await engineNamed('rocksdb-native')!.open({ directory, compression: false, ...sizes });
    const properties = database.properties();
    await database.close();
    t.is(Object.values(properties).filter((value) => Number.isFinite(value)).length, 9);
    const Database = createRequire(import.meta.url)('#rocksdb-native') as typeof RocksDB;
    const binding = new Database(directory, {} as ConstructorParameters<typeof RocksDB>[1]);
    await binding.ready();
    t.is(await binding.getProperty('rocksdb.background-errors'), '0');
    await binding.close();
  }));
