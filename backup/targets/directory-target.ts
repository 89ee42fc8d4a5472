/** A directory as a target: an object is a file, which is synced before it gets its name. */

import { randomBytes } from 'node:crypto';
import { link, mkdir, open, readdir, rename, rm, rmdir, stat, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { errorCode, ifExists, makeDirectory, syncDirectory } from '../../persistence/files.js';
import { ArchiveError } from '../errors.js';
import type { ListOptions, StoredObject, StreamedContent, Target, TargetCall } from './target.js';

/** Holds files while they are written. */
const PARTIAL_FOLDER = 'partial';
/** A file in that folder that is unchanged for this long was left behind by a killed process. */
const PARTIAL_AGE_MS_MAX = 3_600_000;
const READ_BYTES = 1024 * 1024;
/** A large file is synced in steps, since a long sync would delay the log on the same disk. */
const SYNC_BYTES = 8 * 1024 * 1024;

export class DirectoryTarget implements Target {
  readonly location: string;
  readonly canBeUnmounted: boolean = true;
  readonly mayKeepVersions = false;
  #hasWritten = false;
  #isBusy = false;
  readonly #waiting = new Set<() => void>();

  constructor(directory: string) {
    this.location = path.resolve(directory);
  }

  prepare({ signal }: TargetCall = {}): Promise<void> {
    return this.#run(signal, () => makeDirectory(this.location));
  }

  put(name: string, content: Buffer | StreamedContent, { signal }: TargetCall = {}): Promise<void> {
    return this.#write(name, Buffer.isBuffer(content) ? [content] : content.chunks, rename, signal);
  }

  putIfAbsent(name: string, content: Buffer, { signal }: TargetCall = {}): Promise<void> {
    return this.#write(name, [content], linkIfAbsent, signal);
  }

  async get(name: string, { signal }: TargetCall = {}): Promise<AsyncIterable<Buffer> | undefined> {
    const file = path.join(this.location, name);
    const stats = await this.#run(signal, () => this.#unlessMissing(() => stat(file)));
    return stats && this.#read(file, stats.size, signal);
  }

  async *list(folder: string, options: ListOptions = {}): AsyncGenerator<StoredObject> {
    const { after = '', namesOnly = false, signal } = options;
    const directory = path.join(this.location, folder);
    const entries = await this.#run(signal, () =>
      this.#unlessMissing(() => readdir(directory, { withFileTypes: true })),
    );
    const names = (entries ?? []).map((entry) => `${folder}${entry.name}${entry.isDirectory() ? '/' : ''}`);
    for (const name of names.sort()) {
      if (name.endsWith('/')) {
        if (name > after || after.startsWith(name)) yield* this.list(name, options);
      } else if (name > after) {
        const file = path.join(this.location, name);
        const stats = namesOnly ? { size: 0 } : await this.#run(signal, () => ifExists(stat(file)));
        if (stats !== undefined) yield { name, bytes: stats.size };
      }
    }
  }

  move(from: string, to: string, { signal }: TargetCall = {}): Promise<void> {
    return this.#run(signal, async () => {
      await this.#makeFolder(path.dirname(to));
      await rename(path.join(this.location, from), path.join(this.location, to));
      await syncDirectory(path.dirname(path.join(this.location, to)));
      await this.#removeEmptyFolders(path.dirname(from));
    });
  }

  async delete(names: readonly string[], { signal }: TargetCall = {}): Promise<void> {
    for (const name of names)
      await this.#run(signal, () => rm(path.join(this.location, name), { force: true }));
    for (const folder of new Set(names.map((name) => path.dirname(name))))
      await this.#run(signal, () => this.#removeEmptyFolders(folder));
  }

  close(): void {
    // No file stays open between calls.
  }

  async #write(
    name: string,
    chunks: Iterable<Buffer> | AsyncIterable<Buffer>,
    publish: (partial: string, file: string) => Promise<void>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const partial = path.join(this.location, PARTIAL_FOLDER, randomBytes(12).toString('hex'));
    const file = path.join(this.location, name);
    let handle: FileHandle | undefined;
    const discard = async (): Promise<void> => {
      await handle?.close();
      await rm(partial, { force: true });
    };
    try {
      const opened = await this.#run(signal, async () => {
        await this.#checkMounted();
        await this.#makeFolder(PARTIAL_FOLDER);
        await this.#removeAbandonedFiles();
        return (handle = await open(partial, 'wx', 0o600));
      });
      let unsyncedBytes = 0;
      for await (const chunk of chunks) {
        await this.#run(signal, () => opened.writeFile(chunk));
        unsyncedBytes += chunk.length;
        if (unsyncedBytes < SYNC_BYTES) continue;
        await this.#run(signal, () => opened.datasync());
        unsyncedBytes = 0;
      }
      await this.#run(signal, async () => {
        await opened.sync();
        await opened.close();
        await this.#makeFolder(path.dirname(name));
        await publish(partial, file);
        await syncDirectory(path.dirname(file));
      });
      this.#hasWritten = true;
    } catch (error) {
      // After an abort, the file system may hang, so the caller does not wait for it.
      const discarded = this.#run(undefined, discard).catch(() => undefined);
      if (signal?.aborted !== true) await discarded;
      throw error;
    }
  }

  /** Opens the file for each chunk, so that nothing stays open if the caller stops reading. */
  async *#read(file: string, bytes: number, signal: AbortSignal | undefined): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes;) {
      const chunk = await this.#run(signal, () => readAt(file, at, Math.min(READ_BYTES, bytes - at)));
      if (chunk.length === 0) return;
      at += chunk.length;
      yield chunk;
    }
  }

  /**
   * The volume may have been unmounted since the caller checked it. Refuse to write then: a file in
   * the bare mount point would make the volume look mounted.
   */
  async #checkMounted(): Promise<void> {
    if (this.#hasWritten && this.canBeUnmounted && (await readdir(this.location)).length === 0)
      throw new Error('the directory is now empty; mount it again');
  }

  /** Never creates the target itself: it may be on a volume that is not mounted now. */
  async #makeFolder(folder: string): Promise<void> {
    const directory = path.join(this.location, folder);
    if (folder === '.' || (await ifExists(stat(directory))) !== undefined) return;
    await this.#makeFolder(path.dirname(folder));
    await mkdir(directory, { mode: 0o700 }).catch((error: unknown) => {
      if (errorCode(error) !== 'EEXIST') throw error;
    });
    await syncDirectory(path.dirname(directory));
  }

  async #removeEmptyFolders(folder: string): Promise<void> {
    try {
      for (let at = folder; at !== '.'; at = path.dirname(at)) await rmdir(path.join(this.location, at));
    } catch {
      // The folder is not empty.
    }
  }

  async #removeAbandonedFiles(): Promise<void> {
    const directory = path.join(this.location, PARTIAL_FOLDER);
    for (const name of await readdir(directory)) {
      const stats = await ifExists(stat(path.join(directory, name)));
      if (stats !== undefined && Date.now() - stats.mtimeMs > PARTIAL_AGE_MS_MAX)
        await rm(path.join(directory, name), { force: true });
    }
  }

  /** Resolves with undefined if the file is missing. Throws if the whole target is missing. */
  async #unlessMissing<T>(work: () => Promise<T>): Promise<T | undefined> {
    const result = await ifExists(work());
    if (result !== undefined) return result;
    await stat(this.location);
    // Tries again, since the volume may have been unmounted during the first attempt.
    return ifExists(work());
  }

  /**
   * Runs one piece of work at a time. A call to a network file system that hangs occupies one of
   * the few threads that also write the log, and an abort does not free it.
   */
  #run<T>(signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const fail = (error: unknown): void => reject(this.#describe(error));
      const abort = (): void => {
        this.#waiting.delete(start);
        fail(signal?.reason);
      };
      const start = (): void => {
        this.#waiting.delete(start);
        this.#isBusy = true;
        void work()
          .catch(async (error: unknown) => {
            // If the whole target is missing, report that instead.
            if (errorCode(error) === 'ENOENT') await stat(this.location);
            throw error;
          })
          .then(resolve, fail)
          .finally(() => {
            signal?.removeEventListener('abort', abort);
            this.#isBusy = false;
            const [next] = this.#waiting;
            next?.();
          });
      };
      signal?.addEventListener('abort', abort, { once: true });
      if (signal?.aborted === true) abort();
      else if (this.#isBusy) this.#waiting.add(start);
      else start();
    });
  }

  #describe(error: unknown): ArchiveError {
    const cause = error instanceof Error ? error.message : String(error);
    const isMissing = errorCode(error) === 'ENOENT' && cause.endsWith(`'${this.location}'`);
    const message = isMissing
      ? `the directory ${this.location} does not exist`
      : `${this.location}: ${cause}`;
    return new ArchiveError('unavailable', message, error);
  }
}

async function readAt(file: string, offset: number, bytes: number): Promise<Buffer> {
  const handle = await open(file, 'r');
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(bytes), 0, bytes, offset);
    return buffer.subarray(0, bytesRead);
  } finally {
    await handle.close();
  }
}

async function linkIfAbsent(partial: string, file: string): Promise<void> {
  try {
    await link(partial, file);
  } catch {
    // Some file systems have no hard links.
    if ((await ifExists(stat(file))) === undefined) await rename(partial, file);
  }
  await rm(partial, { force: true });
}
