/**
 * Say that someone moves the data directory of a running node and puts another in its place. The
 * engine creates and deletes files by path at any time, and would damage the other directory's
 * state. So on Linux the engine gets a `/proc/self/fd` path, which follows the original directory.
 */

import { closeSync, openSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import type { Engine } from './engine.js';
import { findOtherRuntime } from './load-engine.js';

/** Only on Node.js under Linux, since Bun and Deno handle descriptors differently. */
export async function canHoldDirectories(): Promise<boolean> {
  if (process.platform !== 'linux' || findOtherRuntime() !== undefined) return false;
  return (await readlink('/proc/self').catch(() => undefined)) !== undefined;
}

export function withHeldDirectory(engine: Engine): Engine {
  return {
    ...engine,
    async open(options) {
      if (!(await canHoldDirectories())) return engine.open(options);
      // The descriptor's number must not be reused while the database is open. An exiting thread
      // closes plain descriptors after its databases, but may close a `FileHandle` before them.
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
