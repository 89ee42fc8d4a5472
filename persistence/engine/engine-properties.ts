/** What a storage engine reports about its open databases: statistics, work, and failures. */

import { BackoffTimer } from '../backoff-timer.js';
import type { Engine, EngineDatabase, EngineOptions } from './engine.js';

export type EngineProperties = ReturnType<EngineDatabase['properties']>;

/**
 * The engine, wrapped so that `properties` covers the databases it has opened. A database is left
 * out from the moment its closing is requested, since a closed one must not be queried.
 */
export function withProperties(engine: Engine): {
  readonly engine: Engine;
  readonly properties: () => readonly EngineProperties[];
} {
  const open = new Set<EngineDatabase>();
  return {
    properties: () => [...open].map((database) => database.properties()),
    engine: {
      name: engine.name,
      async open(options) {
        const database = await engine.open(options);
        open.add(database);
        return {
          ...database,
          close() {
            open.delete(database);
            return database.close();
          },
        };
      },
    },
  };
}

/**
 * How long the engine must report no work before it counts as idle. This covers operations that
 * were requested but aren't reported yet, and the gap between two flushes.
 */
const QUIET_MS = 100;
/** The longest wait for the engine, whose work would never end on a disk that hangs. */
const WAIT_MS_MAX = 5000;
const STEP_MS = 10;

/**
 * Whether a thread of the engine is writing a table file. False for an engine that does not report
 * it.
 */
export function isEngineBusy(databases: readonly EngineProperties[]): boolean {
  return databases.some(
    ({ num_running_flushes: flushes = 0, num_running_compactions: compactions = 0 }) =>
      flushes + compactions > 0,
  );
}

/**
 * Waits until the engine is idle. If the process exits while a thread of the engine is writing, it
 * ends with an abort instead of its exit code.
 * @param pause blocks for this many ms. Nothing else may run meanwhile: after a failure nothing may
 * be acknowledged.
 */
export function awaitIdleEngine(
  properties: () => readonly EngineProperties[],
  pause: (ms: number) => void,
): void {
  let quietMs = 0;
  for (let waitedMs = 0; waitedMs < WAIT_MS_MAX && quietMs < QUIET_MS; waitedMs += STEP_MS) {
    pause(STEP_MS);
    quietMs += STEP_MS;
    try {
      if (isEngineBusy(properties())) quietMs = 0;
    } catch {
      // If the failure was thrown inside an engine callback, the engine can't be queried until that
      // callback returns, which it never will. The loop then just pauses for `QUIET_MS`.
    }
  }
}

const CHECK_INTERVAL_MS = 1000;

interface WatchedDatabase {
  getProperty(name: string): string | Promise<string | null | undefined>;
  /** A write that changes no row. */
  probe(): Promise<void>;
}

interface BackgroundErrors {
  /** Rejects if background work has failed since the database was opened. */
  readonly check: () => Promise<void>;
  /** Must be called for each write, which may start background work. */
  expectWork(): void;
  /** Must be done before the database is closed. */
  stop(): Promise<void>;
}

/**
 * Detects a failed RocksDB flush or compaction. RocksDB treats a full disk as temporary: it
 * retries, keeps accepting writes, and only increments an error counter.
 */
export function watchBackgroundErrors(
  database: WatchedDatabase,
  { onFailure }: EngineOptions,
): BackgroundErrors {
  const check = async (): Promise<void> => {
    if (!(Number(await database.getProperty('rocksdb.background-errors')) > 0)) return;
    // For any failure except a full disk, RocksDB refuses this write and gives the real cause.
    await database.probe();
    throw new Error('IO error: No space left for a compaction');
  };
  let checking: Promise<void> | undefined;
  const report = (error: unknown): void => {
    timer.stop();
    onFailure?.(error);
  };
  const timer = new BackoffTimer(CHECK_INTERVAL_MS, () => {
    checking ??= check()
      .catch(report)
      .finally(() => (checking = undefined));
  });
  return {
    check,
    expectWork: () => timer.reset(),
    async stop() {
      timer.stop();
      await checking;
    },
  };
}
