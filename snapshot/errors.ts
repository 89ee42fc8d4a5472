/**
 * - `damaged`: the data differs from what was written.
 * - `unsupported`: the format is not known to this version.
 * - `full`: the disk is too full, given the space reserved for the log and the state.
 */
export type SnapshotFault = 'damaged' | 'unsupported' | 'full' | 'io' | 'cancelled';

/**
 * The only error with which operations on snapshots reject. It is reported, and the node continues:
 * unlike with the stores of log and state, no acknowledgement depends on a snapshot. The message is
 * one line with the cause and its position.
 */
export class SnapshotError extends Error {
  override readonly name = 'SnapshotError';
  readonly fault: SnapshotFault;
  /** The offset of damage in the file. */
  readonly offset: number | undefined;
  constructor(fault: SnapshotFault, message: string, details: { offset?: number; cause?: unknown } = {}) {
    super(message, { cause: details.cause });
    this.fault = fault;
    this.offset = details.offset;
  }
}

/**
 * Use in every `catch`: returns a `SnapshotError`, and rethrows any other error, which is a bug.
 */
export function snapshotErrorOf(error: unknown): SnapshotError {
  if (error instanceof SnapshotError) return error;
  throw error;
}
