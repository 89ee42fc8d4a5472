/**
 * A snapshot directory in memory, for the simulator: every operation uses the injected `defer`, and
 * data that was not synced is lost in a crash. If a task never runs, its operation never happened.
 */

import type { FileEntry, SnapshotDirectory } from '../../../snapshot/directory.js';
import { SnapshotError } from '../../../snapshot/errors.js';

interface MemoryFile {
  data: Buffer;
  /** What is certain to survive a crash. */
  syncedBytes: number;
}

/** What survives a restart. Only the directory that is open on it may change it. */
export interface MemorySnapshotDisk {
  readonly files: Map<string, MemoryFile>;
  /** While set, writes fail with this error, such as a full disk. */
  writeFault: string | undefined;
  /** The total size. Writing more does not fail. */
  capacityBytes: number;
}

export function memorySnapshotDisk(): MemorySnapshotDisk {
  return { files: new Map(), writeFault: undefined, capacityBytes: Infinity };
}

/**
 * Simulates a power failure.
 *
 * @param keep how many of a file's last unsynced bytes survive: 0 to `unsyncedBytes`
 */
export function crashSnapshotDisk(disk: MemorySnapshotDisk, keep: (unsyncedBytes: number) => number): void {
  for (const file of disk.files.values()) {
    const bytes = file.syncedBytes + keep(file.data.length - file.syncedBytes);
    file.data = file.data.subarray(0, bytes);
    file.syncedBytes = bytes;
  }
}

export interface MemorySnapshotDirectoryOptions {
  readonly disk: MemorySnapshotDisk;
  /** Runs tasks asynchronously, in order. */
  readonly defer: (task: () => void) => void;
}

export function openMemorySnapshotDirectory(options: MemorySnapshotDirectoryOptions): SnapshotDirectory {
  const { disk, defer } = options;
  let inFlight = 0;
  let idle: (() => void) | undefined;

  const run = <T>(work: () => T): Promise<T> =>
    new Promise((resolve) => {
      inFlight += 1;
      defer(() => {
        inFlight -= 1;
        // Rejects if `work` throws.
        resolve(new Promise((done) => done(work())));
        if (inFlight === 0) idle?.();
      });
    });
  const write = (change: () => void): Promise<void> =>
    run(() => {
      if (disk.writeFault !== undefined) throw new SnapshotError('io', disk.writeFault);
      change();
    });
  const fileOf = (name: string): MemoryFile => {
    const file = disk.files.get(name);
    if (file === undefined) throw new SnapshotError('io', `there is no ${name}`);
    return file;
  };

  return {
    list: () =>
      run((): readonly FileEntry[] =>
        [...disk.files].map(([name, { data }]) => ({ name, bytes: data.length })),
      ),
    append: (name, data) =>
      write(() => {
        const file = disk.files.get(name) ?? { data: Buffer.alloc(0), syncedBytes: 0 };
        file.data = Buffer.concat([file.data, data]);
        disk.files.set(name, file);
      }),
    sync: (name) =>
      write(() => {
        const file = fileOf(name);
        file.syncedBytes = file.data.length;
      }),
    truncate: (name, bytes) =>
      write(() => {
        const file = fileOf(name);
        file.data = file.data.subarray(0, bytes);
        file.syncedBytes = Math.min(file.syncedBytes, bytes);
      }),
    rename: (from, to) =>
      write(() => {
        disk.files.set(to, fileOf(from));
        disk.files.delete(from);
      }),
    remove: (name) => run(() => void disk.files.delete(name)),
    read: (name, offset, bytes) => run(() => Buffer.from(fileOf(name).data.subarray(offset, offset + bytes))),
    freeBytes: () =>
      run(() => [...disk.files.values()].reduce((left, { data }) => left - data.length, disk.capacityBytes)),
    close: () =>
      new Promise((resolve) => {
        if (inFlight === 0) resolve();
        else idle = resolve;
      }),
  };
}
