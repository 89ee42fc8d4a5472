/**
 * An in-memory directory that simulates an I/O error, a killed process, or a power cut. Unsynced
 * data survives a kill; a power cut loses all or part of it.
 */

import type { LogDirectory, LogFile } from '../../../persistence/log/files/log-directory.js';

/** Written by a disk as a whole, or not at all. */
const SECTOR_BYTES = 512;

interface File {
  /** As processes see it. */
  bytes: Buffer;
  /** The unsynced sectors by offset, with the old content that is still on disk. */
  readonly unsynced: Map<number, Buffer>;
  /** The length on disk. */
  length: number;
  /** The content on disk, while a truncation is not synced. */
  uncut: Buffer | undefined;
}

/** Returns a random integer from 0 to `below - 1`. */
export type Draw = (below: number) => number;

export interface SimulatedDisk {
  readonly directory: LogDirectory;
  /** The current files, by name. Changing a Buffer changes the file. */
  readonly files: ReadonlyMap<string, { readonly bytes: Buffer }>;
  /** Lets one operation fail, after this number of successful ones. */
  failIn(operations: number): void;
  /** Lets all operations hang, after this number of successful ones; `stopped` resolves then. */
  stopIn(operations: number): void;
  readonly stopped: Promise<void>;
  /** The disk as the next process finds it, after that one was killed or the power was lost. */
  after(ending: Ending, draw: Draw): SimulatedDisk;
}

/** How a process ends. */
export type Ending = 'kill' | 'power cut';

/** @param files by name; none of them changes */
export function simulatedDisk(files: ReadonlyMap<string, Buffer> = new Map()): SimulatedDisk {
  return diskOf(new Map([...files].map(([name, bytes]) => [name, [fileOf(bytes)]])));
}

function fileOf(bytes: Buffer): File {
  return { bytes: Buffer.from(bytes), unsynced: new Map(), length: bytes.length, uncut: undefined };
}

/**
 * The files that each name has referred to since the last sync; the first one is on disk, the last
 * one is what processes see.
 */
type Names = Map<string, (File | undefined)[]>;

function diskOf(names: Names): SimulatedDisk {
  /** The operations that were in flight when the process stopped. */
  const interrupted: ((draw: Draw) => void)[] = [];
  let left = Infinity;
  let leftToFailure = Infinity;
  let report: () => void = () => undefined;
  const stopped = new Promise<void>((resolve) => (report = resolve));

  /** @param part its partial effect, if the process stops meanwhile */
  const operation = async <T>(work: () => T, part: (draw: Draw) => void = () => undefined): Promise<T> => {
    // Lets other operations interleave.
    await new Promise(setImmediate);
    if (left <= 0) {
      interrupted.push(part);
      report();
      return new Promise(() => undefined);
    }
    left -= 1;
    leftToFailure -= 1;
    if (leftToFailure === -1) throw new Error('EIO: i/o error');
    return work();
  };
  /** An operation that may take effect even if the process stops before it completes. */
  const maybe = <T>(work: () => T, part: () => unknown = work): Promise<T> =>
    operation(work, (draw) => {
      if (draw(2) === 0) part();
    });
  const find = (name: string): File => {
    const file = names.get(name)?.at(-1);
    if (file === undefined) throw new Error(`ENOENT: ${name}`);
    return file;
  };
  const bind = (name: string, file: File | undefined): void => {
    names.set(name, [...(names.get(name) ?? [undefined]), file]);
  };
  const writing = (file: File): LogFile => ({
    write(bytes, zeros, at) {
      const copy = Buffer.concat([bytes, Buffer.alloc(zeros)]);
      return operation(
        () => {
          overwrite(file, copy, at);
          sync(file, at, at + copy.length);
        },
        (draw) => overwrite(file, copy.subarray(0, draw(3) === 0 ? draw(copy.length) : copy.length), at),
      );
    },
    close: () => Promise.resolve(),
  });
  const directory: LogDirectory = {
    path: '/simulated',
    names: () =>
      operation(() => [...names].flatMap(([name, all]) => (all.at(-1) === undefined ? [] : [name]))),
    bytesOf: (name) => operation(() => find(name).bytes.length),
    read: (name, at, into) => operation(() => find(name).bytes.subarray(at).copy(into)),
    create: (name) =>
      maybe(() => {
        const file = fileOf(Buffer.alloc(0));
        bind(name, file);
        return writing(file);
      }),
    open: (name) => operation(() => writing(find(name))),
    truncate: (name, bytes) =>
      maybe(
        () => {
          const file = find(name);
          cut(file, bytes);
          sync(file, bytes, Infinity);
        },
        () => cut(find(name), bytes),
      ),
    remove: (name) => maybe(() => bind(name, undefined)),
    sync: () =>
      operation(() => {
        for (const [name, all] of names) names.set(name, all.slice(-1));
      }),
  };
  return {
    directory,
    get files() {
      return new Map(
        [...names].flatMap(([name, all]) => all.slice(-1).flatMap((file) => (file ? [[name, file]] : []))),
      );
    },
    stopped,
    failIn: (operations) => (leftToFailure = operations),
    stopIn: (operations) => (left = operations),
    after(ending, draw) {
      for (const part of interrupted) part(draw);
      if (ending === 'kill') return diskOf(new Map(names));
      const kept: Names = new Map();
      for (const [name, all] of names) {
        const file = all[draw(all.length)];
        if (file !== undefined) kept.set(name, [fileOf(whatIsOnDisk(file, draw))]);
      }
      return diskOf(kept);
    },
  };
}

/** Writes to the page cache only. */
function overwrite(file: File, bytes: Buffer, at: number): void {
  const end = at + bytes.length;
  const before = file.bytes;
  for (let sector = at - (at % SECTOR_BYTES); sector < end; sector += SECTOR_BYTES) {
    if (file.unsynced.has(sector)) continue;
    const old = Buffer.alloc(SECTOR_BYTES);
    before.subarray(sector, sector + SECTOR_BYTES).copy(old);
    file.unsynced.set(sector, old);
  }
  file.bytes = Buffer.concat([before, Buffer.alloc(Math.max(0, end - before.length))]);
  bytes.copy(file.bytes, at);
}

function cut(file: File, bytes: number): void {
  file.uncut ??= file.bytes;
  file.bytes = Buffer.from(file.bytes.subarray(0, bytes));
}

/** Makes the range `from`..`to` and the file's length durable. */
function sync(file: File, from: number, to: number): void {
  for (const sector of file.unsynced.keys())
    if (sector < to && sector + SECTOR_BYTES > from) file.unsynced.delete(sector);
  file.length = file.bytes.length;
  file.uncut = undefined;
}

function whatIsOnDisk({ bytes, unsynced, length, uncut }: File, draw: Draw): Buffer {
  if (uncut !== undefined && draw(2) === 0) return uncut;
  const found = Buffer.from(bytes);
  for (const [sector, old] of unsynced) if (draw(2) === 0) old.copy(found.subarray(sector));
  // A file's growth may be lost completely, partly, or not at all.
  return draw(3) === 0 ? found.subarray(0, length + draw(Math.max(0, found.length - length) + 1)) : found;
}
