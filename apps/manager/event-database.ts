/** The manager's SQLite file: opening, transactions, and errors that say what to do. */

import { rmSync } from 'node:fs';
import { DatabaseSync, type DatabaseSyncInstance } from '#sqlite';

/** How long a statement waits for another program's lock. It blocks the event loop meanwhile. */
const BUSY_TIMEOUT_MS = 2_000;
/** Twice the size at which SQLite makes a checkpoint. */
const IDLE_LOG_BYTES_MAX = 8 * 1024 * 1024;

/** The file can't be used; the message names it, the cause and the remedy. */
export class EventDatabaseError extends Error {
  override readonly name = 'EventDatabaseError';
}

export class EventDatabase {
  readonly #file: string;
  readonly #connection: DatabaseSyncInstance;
  /** Set if the disk had no room for the indexes. */
  readonly indexError: EventDatabaseError | undefined;

  /** Creates the file, or rolls back what a killed process has left unfinished in it. */
  constructor(file: string, tables: string, indexes: string) {
    this.#file = file;
    try {
      this.#connection = new DatabaseSync(file, { timeout: BUSY_TIMEOUT_MS });
    } catch (error) {
      throw explain(error, file);
    }
    try {
      this.use((connection) => connection.exec(`PRAGMA synchronous = FULL; BEGIN; ${tables} COMMIT`));
      // With a write-ahead log, which a killed manager leaves, the indexes need their space twice.
      this.#leaveWalMode();
      this.indexError = this.#runIfRoom(`BEGIN; ${indexes} COMMIT`);
      // If another program has kept the log in use, the failed attempt has filled the disk with it.
      if (this.indexError !== undefined) this.#runIfRoom('PRAGMA wal_checkpoint(TRUNCATE)');
      // With a write-ahead log, other programs read without blocking the manager or waiting for it.
      this.#runIfRoom('PRAGMA journal_mode = WAL');
      // Otherwise the log would stay as large as the largest transaction.
      this.use((connection) => connection.exec(`PRAGMA journal_size_limit = ${IDLE_LOG_BYTES_MAX}`));
    } catch (error) {
      this.#connection.close();
      throw error;
    }
    // The lock directory that a killed manager of an earlier release leaves behind.
    rmSync(`${file}.lock`, { recursive: true, force: true });
  }

  /** Returns the error if the disk is full. SQLite reports an exceeded quota as an I/O error. */
  #runIfRoom(sql: string): EventDatabaseError | undefined {
    try {
      this.use((connection) => connection.exec(sql));
      return undefined;
    } catch (error) {
      if (!(error instanceof EventDatabaseError) || !/disk is full|disk I\/O error/.test(error.message))
        throw error;
      if (this.#connection.isTransaction) this.use((connection) => connection.exec('ROLLBACK'));
      return error;
    }
  }

  /** Runs statements; a failure of SQLite becomes an {@link EventDatabaseError}. */
  use<T>(work: (connection: DatabaseSyncInstance) => T): T {
    try {
      return work(this.#connection);
    } catch (error) {
      throw explain(error, this.#file);
    }
  }

  /** Like {@link use}, but all changes are stored or none. */
  transaction<T>(work: (connection: DatabaseSyncInstance) => T): T {
    return this.use((connection) => {
      connection.exec('BEGIN IMMEDIATE');
      try {
        const result = work(connection);
        connection.exec('COMMIT');
        return result;
      } finally {
        if (connection.isTransaction) connection.exec('ROLLBACK');
      }
    });
  }

  /** Leaves one plain file, which can be read on read-only media and by every release. */
  close(): void {
    if (!this.#connection.isOpen) return;
    this.#leaveWalMode();
    this.#connection.close();
  }

  #leaveWalMode(): void {
    try {
      this.#connection.exec('PRAGMA busy_timeout = 0; PRAGMA journal_mode = DELETE');
    } catch {
      // Another program has the file open, or it is damaged. It stays valid with its log.
    }
    this.#connection.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}`);
  }
}

function explain(error: unknown, file: string): unknown {
  if (!(error instanceof Error && 'code' in error && error.code === 'ERR_SQLITE_ERROR')) return error;
  const message = `${file}: ${error.message}; ${suggestRemedy(error.message, file)}`;
  return new EventDatabaseError(message, { cause: error });
}

/** Goes by the fixed texts of SQLite, since errors of queries carry no result code. */
function suggestRemedy(message: string, file: string): string {
  if (/malformed|not a database/.test(message))
    return (
      `stop kv-manager and move ${file}* to another directory; it then creates a new file from ` +
      "the events that the nodes still have, and sqlite3's .recover command can salvage the " +
      'old file'
    );
  if (message.includes('is locked'))
    return 'another program has an open transaction on this file; end that transaction';
  if (message.includes('is full')) return 'free some space, or keep events for a shorter time (--keep)';
  return 'check that kv-manager can write to this file and its directory, or choose another with --db';
}
