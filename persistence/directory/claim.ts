/**
 * Locks a data directory against other processes. Node.js has no file locks, but the engines do: an
 * empty database, `lock`, is opened before anything else and closed after everything else. The
 * holder of the lock may therefore treat any failed check as damage, and repair it.
 */

import { readdir, realpath, rm } from 'node:fs/promises';
import path from 'node:path';
import { chooseEngine, type ChosenEngine, type EngineSetting } from './choose-engine.js';
import type { Encryption } from '../encryption/encryption.js';
import type { Engine, EngineDatabase } from '../engine/engine.js';
import { loadEngine } from '../engine/load-engine.js';
import { makeDirectory } from '../files.js';
import { isInUse, openError, oneLine, StorageError } from '../errors.js';

/** The directory of the empty database. */
export const LOCK_DIRECTORY = 'lock';
/**
 * The file that the engine locks. A lock belongs to the inode, not to the name, so the file is
 * never recreated. Nor is it opened here: closing any descriptor of it would release the lock.
 */
const LOCK_FILE = 'LOCK';
/** Minimal, since the database stays empty. */
const SETTINGS = Object.freeze({ compression: false, cacheBytes: 64 * 1024, writeBufferBytes: 64 * 1024 });

/** Keeps the databases referenced: the garbage collector would close them otherwise. */
const held = new Set<EngineDatabase>();

/** A data directory that this process has locked. */
export interface DirectoryClaim extends ChosenEngine {
  readonly dataDir: string;
  /** Absent: the directory is not encrypted. */
  readonly encryption?: Encryption | undefined;
  /** To be called once everything in the directory is closed. */
  release(): Promise<void>;
}

/**
 * Creates the directory if it is missing.
 *
 * @throws EngineUnavailableError before anything is touched; StorageError `unusable` for a
 * directory that is in use or inaccessible; `write` when the disk fails
 */
export async function claimDirectory(
  dataDir: string,
  setting: EngineSetting,
  load = loadEngine,
): Promise<DirectoryClaim> {
  const chosen = await chooseEngine(dataDir, setting, load);
  // All engines lock the same file. LevelDB does so without preallocating megabytes.
  const lockEngine = await load('classic-level').catch(() => chosen.engine);
  try {
    await makeDirectory(dataDir);
    const database = await lock(lockEngine, path.join(dataDir, LOCK_DIRECTORY));
    held.add(database);
    return {
      ...chosen,
      dataDir,
      async release() {
        await database.close();
        held.delete(database);
      },
    };
  } catch (error) {
    throw openError(dataDir, error);
  }
}

/**
 * Locks a directory against other threads of this process, until this thread ends. A thread must
 * call this before `claimDirectory`, which can't exclude threads safely. A file lock belongs to the
 * whole process, so the engines detect a second thread only by comparing path strings, and LevelDB
 * releases the process's lock when it refuses a thread.
 *
 * @throws as `claimDirectory`
 */
export async function claimForThread(dataDir: string, setting: EngineSetting): Promise<void> {
  const engine = await loadEngine('classic-level').catch(
    async () => (await chooseEngine(dataDir, setting)).engine,
  );
  try {
    await makeDirectory(dataDir);
    held.add(await lock(engine, path.join(await realpath(dataDir), LOCK_DIRECTORY, 'threads')));
  } catch (error) {
    if (!/already held|current process/.test(oneLine(error))) throw openError(dataDir, error);
    const remedy =
      "stop that node, or use a separate raft.dataDir for this one; after a hot reload, use startNode's reuse option to get the running node";
    throw new StorageError(
      'unusable',
      `${dataDir} is in use by another node in this process: ${remedy}`,
      error,
    );
  }
}

async function lock(engine: Engine, directory: string): Promise<EngineDatabase> {
  await makeDirectory(directory);
  try {
    return await engine.open({ directory, ...SETTINGS });
  } catch (error) {
    if (isInUse(error)) throw error;
    // The engine takes the lock before it reads anything, so no other process holds the lock. The
    // database must be damaged or from another engine. Since it is empty, it can be recreated.
    for (const name of await readdir(directory))
      if (name !== LOCK_FILE) await rm(path.join(directory, name), { recursive: true, force: true });
    return engine.open({ directory, ...SETTINGS }).catch((again: unknown) => {
      // If locking doesn't work here at all, RocksDB's second attempt reports its own first attempt
      // as another holder. The first error is then the real one.
      throw isInUse(again) ? error : again;
    });
  }
}
