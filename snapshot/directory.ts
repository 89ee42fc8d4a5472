/**
 * The interface of a node's snapshot directory: plain file operations. Operations on the same file
 * are requested one after the other. Failures are SnapshotErrors.
 */

export interface FileEntry {
  readonly name: string;
  readonly bytes: number;
}

export interface SnapshotDirectory {
  list(): Promise<readonly FileEntry[]>;
  /** Appends to a file, which is created if necessary. The Buffer may be reused afterwards. */
  append(name: string, data: Buffer): Promise<void>;
  /** Makes appended data durable; not necessarily the file's name. */
  sync(name: string): Promise<void>;
  truncate(name: string, bytes: number): Promise<void>;
  /** Durable. Replaces an existing file. */
  rename(from: string, to: string): Promise<void>;
  /** A missing file is not a failure. */
  remove(name: string): Promise<void>;
  /** Returns up to `bytes` from `offset` on. */
  read(name: string, offset: number, bytes: number): Promise<Buffer>;
  /** The free space of the file system. */
  freeBytes(): Promise<number>;
  /** Waits for pending operations; nothing may be called afterwards. */
  close(): Promise<void>;
}
