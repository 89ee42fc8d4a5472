import { PNP_REMEDY } from '../configs/problem.js';
import { errorCode, lacksDescriptors } from './files.js';

/**
 * Classifies storage errors.
 * - `write`: the disk failed while writing (exit code 3).
 * - `recoverable`: a running node can't read something that its next start repairs (exit code 3).
 * - `damaged`: data can't be read back, or differs from what was written (exit code 2).
 * - `unusable`: the directory is locked, inaccessible, or belongs to another node, cluster or
 * format (exit code 2).
 */
export type StorageFault = 'write' | 'recoverable' | 'damaged' | 'unusable';

/**
 * The part of the data directory that an error concerns; it decides how the damage can be repaired.
 */
export type StoragePart = 'identity' | 'log' | 'watermark' | 'state';

/**
 * The only error class for storage failures. The message is one line that names the file or record
 * and, where there is one, the remedy.
 */
export class StorageError extends Error {
  override readonly name = 'StorageError';
  readonly fault: StorageFault;
  /** Set for everything that `openStorage` opened. */
  readonly part: StoragePart | undefined;
  constructor(fault: StorageFault, message: string, cause?: unknown, part?: StoragePart) {
    super(message, { cause });
    this.fault = fault;
    this.part = part;
  }

  /** The same error, assigned to `part`. */
  of(part: StoragePart): StorageError {
    return new StorageError(this.fault, this.message, this.cause, part);
  }
}

/** Called at most once, when a store can't continue. The store calls no other callback after it. */
export type Fatal = (error: StorageError) => void;

/**
 * The configured storage engine doesn't load on this machine. The message is one line with the
 * remedy; nothing was changed.
 */
export class EngineUnavailableError extends Error {
  override readonly name = 'EngineUnavailableError';
  /** The message without the remedy. */
  readonly why: string;
  readonly remedy: string;
  constructor(why: string, remedy: string, cause?: unknown) {
    super(`storage.engine: ${why}; ${remedy}`, { cause });
    this.why = why;
    this.remedy = remedy;
  }
}

/**
 * The engines' messages for a lock that another process holds. Matching "lock" alone is not enough:
 * it may be part of any path.
 */
const IN_USE = /temporarily unavailable|no locks available|already held|another process/i;

/** Whether opening a database failed because another process has it open. */
export function isInUse(error: unknown): boolean {
  return IN_USE.test(oneLine(error));
}

/** The error for a damaged file or record. */
export function damaged(what: string, how: string, cause?: unknown): StorageError {
  return new StorageError('damaged', `${what} is damaged: ${how}`, cause);
}

/** For errors of reading a file: an unreadable sector counts as damage; others stay as they are. */
export function readError(file: string, error: unknown): unknown {
  if (errorCode(error) !== 'EIO') return error;
  return damaged(file, oneLine(error), error);
}

/** Classifies an error from opening `directory`. A `StorageError` is returned unchanged. */
export function openError(directory: string, error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  const reason = oneLine(error);
  if (reason.startsWith('Corruption')) return damaged(directory, reason, error);
  if (isInUse(error)) {
    const remedy = 'stop that process, or use a separate raft.dataDir for this node';
    return new StorageError('unusable', `${directory} is in use by a running process: ${remedy}`, error);
  }
  const code = errorCode(error);
  if (code === 'ENOSPC' || code === 'EIO' || /no space left|input\/output error|quota/i.test(reason)) {
    return new StorageError('write', `${directory} cannot be written: ${reason}`, error);
  }
  const remedy =
    'pnp' in process.versions
      ? PNP_REMEDY
      : 'raft.dataDir must be a directory that this process can read and write';
  return new StorageError('unusable', `${directory} cannot be opened: ${reason}; ${remedy}`, error);
}

/** Prefixes an error with its store. Any error but a `StorageError` comes from a failed read. */
export function storageError(directory: string, error: unknown): StorageError {
  if (error instanceof StorageError)
    return new StorageError(error.fault, `${directory}: ${error.message}`, error.cause);
  const message = `${directory}: reading failed: ${oneLine(error)}`;
  if (!lacksDescriptors(error)) return new StorageError('damaged', message, error);
  const remedy = 'raise the open file limit (ulimit -n) and start the node again';
  return new StorageError('recoverable', `${message}; ${remedy}`, error);
}

/** @param what the operation that failed, such as `writing` */
export function writeError(what: string, error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  // A compaction has read a damaged file; the engine reports that to the next write.
  const fault = oneLine(error).startsWith('Corruption') ? 'damaged' : 'write';
  return new StorageError(fault, `${what} failed: ${oneLine(error)}`, error);
}

/** Converts a rejection of `work` with `writeError`. */
export function orWriteError<T>(what: string, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw writeError(what, error);
  });
}

export function oneLine(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).replaceAll(/\s+/g, ' ').trim();
}
