/**
 * Wraps an engine's database without relying on the engine's own checks: files are verified before
 * the engine opens them, and iterations must return rows in order. Values are checksummed records
 * (`records.ts`).
 *
 * After an ENOSPC, RocksDB can acknowledge synced writes and then lose them. So once any method has
 * rejected, a store must stop using the database.
 */

import { readdir } from 'node:fs/promises';
import type {
  Engine,
  EngineDatabase,
  EngineName,
  EngineOptions,
  Leftover,
  RowIterator,
  RowRange,
} from './engine.js';
import { ALL_ROWS, hasRoomToCopy } from './engine.js';
import { addEngineChecks } from '../checks/engine-checks.js';
import type { FileChecks } from '../checks/file-checks.js';
import { damaged, oneLine, openError, StorageError, writeError, orWriteError } from '../errors.js';
import type { Fatal } from '../errors.js';
import { makeDirectory } from '../files.js';
import { checkTables } from './table-checksums.js';
import { truncateAtGap } from './write-ahead-log.js';

export interface Database extends Pick<EngineDatabase, 'getMany' | 'sync'> {
  write: EngineDatabase['batch'];
  /** Iterates over the database as of the call. */
  rows(range: RowRange): RowIterator;
  /** Drops all deleted and outdated rows, and resolves with the space that it couldn't free. */
  compact(): Promise<readonly Leftover[]>;
  /**
   * Must be called after all other operations are done. `removed`: the files are deleted next, so
   * nothing more is written to the directory; default: they are kept.
   */
  close(then?: 'removed'): Promise<void>;
}

/** The directory is created when it is missing. */
export interface DatabaseOptions extends EngineOptions {
  readonly engine: Engine;
  /** Called when a table file is damaged, or can't be written or checked, in the background. */
  readonly fatal: Fatal;
  readonly checks?: FileChecks | undefined;
}

/**
 * How many bytes of table files are verified before opening, and again right after. An engine that
 * verifies each block never serves a damaged row, so its startup needn't wait for a full check.
 */
const START_CHECK_BYTES: { readonly [name in EngineName]?: number } = { 'rocksdb-native': 64 * 1024 ** 2 };

/** @throws StorageError */
export async function openDatabase(options: DatabaseOptions): Promise<Database> {
  const { directory } = options;
  const onFailure = (error: unknown): void => options.fatal(writeError('writing a table file', error));
  let exists = false;
  try {
    await makeDirectory(directory);
    exists = await checkFiles(directory);
    await truncateAtGap(directory);
    const checkBytes = START_CHECK_BYTES[options.engine.name];
    const checksums = await checkTables(directory, checkBytes);
    const engine = await options.engine.open({ ...options, onFailure });
    const removeChecks = options.checks && (await addEngineChecks(options.checks, directory, engine));
    // Files that can't be verified must not be used.
    checksums.start((error) => options.fatal(writeError('checking the table files', error)), checkBytes);
    return {
      write: (operations) => orWriteError('writing', engine.batch(operations)),
      getMany: (keys) => engine.getMany(keys),
      rows: (range) => iterateInOrder(engine, range),
      sync: () => orWriteError('syncing', engine.sync()),
      compact: () => orWriteError('compacting', compactAll(engine, directory)),
      async close(then) {
        removeChecks?.();
        await checksums.stop();
        await engine.close();
        // Checksums are optional: missing ones are created when the database is next opened.
        if (then !== 'removed') await checksums.finish().catch(() => undefined);
      },
    };
  } catch (error) {
    // If the file CURRENT is damaged, LevelDB reports the file that it names as missing.
    if (exists && !(error instanceof StorageError) && /no such file/i.test(oneLine(error)))
      throw damaged(directory, oneLine(error), error);
    throw openError(directory, error);
  }
}

async function compactAll(engine: EngineDatabase, directory: string): Promise<readonly Leftover[]> {
  const { tables, pages } = engine;
  const bytes = await (tables ?? pages)?.approximateBytes(ALL_ROWS);
  if (bytes === undefined) return [];
  if (!(await hasRoomToCopy(directory, bytes))) return [{ cause: 'tables', bytes }];
  await tables?.compact(ALL_ROWS);
  const leftovers = (await pages?.compact()) ?? [];
  await engine.sync();
  return leftovers;
}

/**
 * Whether the directory has a database. Also checks for its `CURRENT` file: without that file, an
 * engine would treat the directory as new, and delete the existing files.
 */
async function checkFiles(directory: string): Promise<boolean> {
  const names = await readdir(directory);
  if (names.includes('CURRENT')) return true;
  const data = names.find((name) => /\.(sst|ldb|log)$/.test(name));
  if (data !== undefined) throw damaged(directory, `the CURRENT file is missing next to ${data}`);
  return false;
}

function iterateInOrder(engine: EngineDatabase, range: RowRange): RowIterator {
  const iterator = engine.iterator(range);
  // When positioned backwards, the binding loses errors of its seek and reports an empty range. So
  // an empty result is confirmed by a forward iteration, which reports errors.
  const probe = range.reverse ? engine.iterator({ ...range, reverse: false, limit: 1 }) : undefined;
  let previous: Buffer | undefined;
  return {
    async next() {
      const rows = await iterator.next();
      if (rows.length === 0 && previous === undefined) {
        const missed = (await probe?.next())?.[0];
        if (missed) throw new StorageError('damaged', `a scan missed ${missed[0].toString('hex')}`);
      }
      for (const [key] of rows) {
        // On damaged blocks an engine's iterator may return rows twice or out of order.
        if (previous !== undefined && Buffer.compare(previous, key) !== (range.reverse ? 1 : -1))
          throw new StorageError('damaged', `the rows are out of order at ${key.toString('hex')}`);
        previous = key;
      }
      return rows;
    },
    async end() {
      await iterator.end();
      await probe?.end();
    },
  };
}
