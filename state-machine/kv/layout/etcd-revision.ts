/**
 * Revisions as etcd clients see them. A native revision is the index of a log entry, which a batch
 * of writes may share, but etcd clients expect one revision per transaction. So an etcd revision is
 * `index * 1024 + commandIndex`, which fits into etcd's 64 bits.
 */

import type { Row } from '../rows.js';

/** One command of the log: the index of its entry, and its position in that entry, from 0. */
export interface CommandPosition {
  readonly revision: number;
  readonly commandIndex: number;
}

/** Holds the position of the newest change (`encodePosition`); absent before the first one. */
export const REVISION_ROW: Row = 'mrevision';

/** Must be at least `BATCH_WRITES_MAX`. */
const COMMANDS_MAX = 1024;
const POSITION_BYTES = 8;
/** The number of entries per increment of the upper 32 bits. */
const STEP = 2 ** 32 / COMMANDS_MAX;

/**
 * The result is a safe integer, since a restore that would start at too high a revision is refused.
 */
export function etcdRevisionOf({ revision, commandIndex }: CommandPosition): number {
  return revision * COMMANDS_MAX + commandIndex;
}

/** The etcd revision at which all commands of that entry are applied. */
export function lastEtcdRevisionOf(revision: number): number {
  return (revision + 1) * COMMANDS_MAX - 1;
}

export function positionOfRevision(etcdRevision: number): CommandPosition {
  return { revision: indexOfRevision(etcdRevision), commandIndex: etcdRevision % COMMANDS_MAX };
}

export function indexOfRevision(etcdRevision: number): number {
  return Math.floor(etcdRevision / COMMANDS_MAX);
}

export function encodePosition(revision: number, commandIndex: number): Buffer {
  const record = Buffer.allocUnsafe(POSITION_BYTES);
  writePosition(record, revision, commandIndex, 0);
  return record;
}

/** Writes the etcd revision in 8 bytes, without the cost of a bigint; returns the end. */
export function writePosition(out: Buffer, revision: number, commandIndex: number, at: number): number {
  const lower = (revision % STEP) * COMMANDS_MAX + commandIndex;
  return out.writeUInt32BE(lower, out.writeUInt32BE(Math.floor(revision / STEP), at));
}

export function readPosition(bytes: Buffer, at: number): CommandPosition {
  const lower = bytes.readUInt32BE(at + 4);
  return {
    revision: bytes.readUInt32BE(at) * STEP + Math.floor(lower / COMMANDS_MAX),
    commandIndex: lower % COMMANDS_MAX,
  };
}
