/**
 * An engine creates and deletes files by their paths, at any time. If another data directory has
 * taken the path, those files belong to another state. So on Linux, the engine gets the path of an
 * open descriptor, which leads to its own directory wherever that is moved.
 */

import { closeSync, openSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import type { Engine } from './engine.js';
import { findOtherRuntime } from './load-engine.js';

/** Other runtimes have their own rules for descriptors. */
export async function canHoldDirectories(): Promise<boolean> {
  if (process.platform !== 'linux' || findOtherRuntime() !== undefined) return false;
  return (await readlink('/proc/self').catch(() => undefined)) !== undefined;
}

export function withHeldDirectory(engine: Engine): Engine {
  return {
    ...engine,
    async open(options) {
      if (!(await canHoldDirectories())) return engine.open(options);
      // Its number must not be reused while the database is open. A thread that ends closes a plain
      // descriptor after its databases, but may close a `FileHandle` before them.
      const descriptor = openSync(options.directory, 'r');
      try {
        const database = await engine.open({ ...options, directory: `/proc/self/fd/${descriptor}` });
        let closing: Promise<void> | undefined;
        return { ...database, close: () => (closing ??= database.close().then(() => closeSync(descriptor))) };
      } catch (error) {
        closeSync(descriptor);
        throw error;
      }
    },
  };
}
