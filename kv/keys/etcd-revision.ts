/**
 * Revisions as clients of etcd see them. Here a revision is the index of an entry of the log, which
 * several writes of different keys may share; etcd's clients expect one number per transaction.
 * So theirs is `index * 1024 + commandIndex`, which fits into the 64 bits that etcd has for it.
 */

import type { Row } from '../rows.js';

/** One command of the log: the index of its entry, and its position in that entry, from 0. */
export interface CommandPosition {
  readonly revision: number;
  readonly commandIndex: number;
}

/** Holds the position of the newest change, by `encodePosition`; absent before the first one. */
export const REVISION_ROW: Row = 'mrevision';

/** `BATCH_WRITES_MAX` is lower. */
const COMMANDS_MAX = 1024;
const POSITION_BYTES = 8;
/** The upper half of the number counts entries in steps of so many. */
const STEP = 2 ** 32 / COMMANDS_MAX;

/** As a number, it is exact up to the eighth restore of a backup. */
export function etcdRevisionOf({ revision, commandIndex }: CommandPosition): number {
  return revision * COMMANDS_MAX + commandIndex;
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
