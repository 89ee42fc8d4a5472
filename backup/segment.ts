/**
 * The format of a segment: `magic, version: 1, header, entries, crc32 of all that: 4`. An entry is
 * `[type: 1][term: 8][length: 4][payload]`. The entries are deflated together, if that is worth it.
 * An encrypted segment has the envelope of an encrypted backup.
 */

import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { Cursor } from '../state-machine/kv/codec/cursor.js';
import {
  BOOLEAN,
  BOUND,
  INTEGER,
  UINT32,
  encode,
  struct,
  type Field,
} from '../state-machine/kv/codec/fields.js';
import { writeInteger } from '../state-machine/kv/codec/integers.js';
import type { KeyRing, WrappingKey } from '../persistence/encryption/key-ring.js';
import type { Entry, EntryType, Position } from '../raft/entry.js';
import { decryptedBackup, encryptedBackup } from '../snapshot/encryption/encrypted-backup.js';
import { SnapshotError } from '../snapshot/errors.js';
import { ZLIB_CODEC } from '../snapshot/files/zlib-codec.js';
import { DIGEST_BYTES } from '../snapshot/format.js';
import type { EntryClock } from './entry-clock.js';
import { ArchiveError } from './errors.js';

/**
 * Identifies an entry. Two clusters that were started from copies of one data directory use the
 * same indexes and terms, so there is also a checksum of the payload, wherever it is known.
 */
export interface EntryId extends Position {
  readonly checksum?: number | undefined;
}

export interface Segment {
  readonly clusterId: string;
  /** The entry before the first one. */
  readonly previous: EntryId;
  /** The clock after the entry `previous`. */
  readonly clock: EntryClock;
  /** Committed, consecutive, and at least one. */
  readonly entries: readonly Entry[];
}

export function identifyEntry({ index, term, data }: Entry): EntryId {
  return { index, term, checksum: crc32(data) };
}

export function isSameEntry(one: EntryId, other: EntryId): boolean {
  const hasChecksums = one.checksum !== undefined && other.checksum !== undefined;
  return (
    one.index === other.index && one.term === other.term && (!hasChecksums || one.checksum === other.checksum)
  );
}

/** The approximate size limit of a segment's entries, before compression. */
export const SEGMENT_BYTES = 8 * 1024 * 1024;

const MAGIC = Buffer.from('qkvlog\n', 'latin1');
const VERSION = 1;
const CHECKSUM_BYTES = 4;
const ENTRY_HEADER_BYTES = 13;
/** The order is part of the format. */
const ENTRY_TYPES: readonly EntryType[] = ['command', 'noop', 'configuration'];
/** Exceeds the largest possible entry, which is a transaction of 64 MiB plus its keys. */
const RAW_BYTES_MAX = 256 * 1024 * 1024;

interface Header extends Omit<Segment, 'entries'> {
  /** The size of the entries before compression. */
  readonly rawBytes: number;
  readonly isCompressed: boolean;
}

const HEADER: Field<Header> = struct({
  clusterId: BOUND,
  previous: struct<EntryId>({ index: INTEGER, term: INTEGER, checksum: [1, UINT32] }),
  clock: struct<EntryClock>({ timeMs: INTEGER, offsetMs: INTEGER }),
  rawBytes: UINT32,
  isCompressed: BOOLEAN,
});

/** How much is encrypted in one turn of the event loop. */
const TURN_BYTES = 1024 * 1024;

/** @param key undefined: not encrypted */
export async function encodeSegment(
  segment: Segment,
  key: WrappingKey | undefined,
  codec = ZLIB_CODEC,
): Promise<Buffer> {
  const raw = encodeEntries(segment.entries);
  const compressed = await codec.compress(raw);
  const header = { ...segment, rawBytes: raw.length, isCompressed: compressed !== undefined };
  const head = Buffer.concat([MAGIC, Buffer.of(VERSION), encode(HEADER, header)]);
  const body = compressed ?? raw;
  const parts = [head, body, encode(UINT32, crc32(body, crc32(head)))];
  if (key === undefined) return Buffer.concat(parts);
  const sealed: Buffer[] = [];
  for await (const part of encryptedBackup(sliceForTurns(parts), key)) sealed.push(part);
  return Buffer.concat(sealed);
}

/** Encrypting a large segment at once would delay every request of the node. */
async function* sliceForTurns(parts: readonly Buffer[]): AsyncGenerator<Buffer> {
  for (const part of parts) {
    for (let at = 0; at < part.length; at += TURN_BYTES) {
      if (at > 0) await nextTurn();
      yield part.subarray(at, at + TURN_BYTES);
    }
  }
}

/**
 * @param name the object's name, for error messages
 * @throws ArchiveError `damaged` or `unsupported`
 */
export async function decodeSegment(
  name: string,
  stored: Buffer,
  keys: KeyRing | undefined,
): Promise<Segment> {
  try {
    return await decodePlain(await decrypt(stored, keys));
  } catch (error) {
    const { message } = error as Error;
    if (error instanceof SnapshotError && error.fault === 'unsupported')
      throw new ArchiveError('unsupported', `${name} cannot be read: ${message}`, error);
    throw new ArchiveError('damaged', `${name} is damaged: ${message}`, error);
  }
}

async function decrypt(stored: Buffer, keys: KeyRing | undefined): Promise<Buffer> {
  if (stored.subarray(0, MAGIC.length).equals(MAGIC)) return stored;
  const digest = createHash('sha256').update(stored.subarray(0, -DIGEST_BYTES)).digest();
  if (!digest.equals(stored.subarray(-DIGEST_BYTES))) throw new Error('its checksum does not match');
  const read = (offset: number, bytes: number): Promise<Buffer> =>
    Promise.resolve(stored.subarray(offset, offset + bytes));
  const plain = await decryptedBackup({ bytes: stored.length, read }, keys);
  return plain.read(0, plain.bytes);
}

async function decodePlain(plain: Buffer): Promise<Segment> {
  const checked = plain.subarray(0, -CHECKSUM_BYTES);
  if (checked.length <= MAGIC.length || crc32(checked) !== plain.readUInt32BE(checked.length))
    throw new Error('its checksum does not match');
  const version = checked[MAGIC.length];
  if (version !== VERSION)
    throw new SnapshotError(
      'unsupported',
      `it has format ${version}, which needs a later release; use that release`,
    );
  const cursor = new Cursor(checked, MAGIC.length + 1);
  const { rawBytes, isCompressed, ...header } = HEADER.read(cursor);
  const body = cursor.bytes(cursor.remaining);
  const raw = isCompressed ? await ZLIB_CODEC.decompress(body, Math.min(rawBytes, RAW_BYTES_MAX)) : body;
  if (raw.length !== rawBytes) throw new Error('its entries have the wrong length');
  return { ...header, entries: decodeEntries(raw, header.previous) };
}

function encodeEntries(entries: readonly Entry[]): Buffer {
  const raw = Buffer.allocUnsafe(
    entries.reduce((sum, { data }) => sum + ENTRY_HEADER_BYTES + data.length, 0),
  );
  let at = 0;
  for (const { type, term, data } of entries) {
    raw[at] = ENTRY_TYPES.indexOf(type);
    writeInteger(raw, term, at + 1);
    raw.writeUInt32BE(data.length, at + 9);
    raw.set(data, at + ENTRY_HEADER_BYTES);
    at += ENTRY_HEADER_BYTES + data.length;
  }
  return raw;
}

function decodeEntries(raw: Buffer, previous: Position): Entry[] {
  const cursor = new Cursor(raw, 0);
  const entries: Entry[] = [];
  while (cursor.remaining > 0) {
    const index = previous.index + entries.length + 1;
    const type = ENTRY_TYPES[cursor.uint8()];
    if (type === undefined) throw new Error(`entry ${index} has an unknown type`);
    entries.push({ index, type, term: cursor.integer(), data: cursor.bytes(cursor.uint32()) });
  }
  return entries;
}
