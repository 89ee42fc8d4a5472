/**
 * Encodes batches as records. The body of each record: `[index of the first entry: 8][number of
 * entries: 4][1 if a hard state follows][term: 8][commit: 8][vote: 2 + n]`, then the entries,
 * `[term: 8][type: 1][length: 4][data]` each. Term, commit and vote are only present with a hard
 * state.
 */

import type { Entry, EntryType, HardState, Index, Term } from '../../../raft/entry.js';
import type { LogBatch } from '../../log-store.js';
import { damaged } from '../../errors.js';
import { readSafeInteger, writeSafeInteger } from '../../records.js';
import { reusedMemory } from '../../reused-memory.js';
import { SEAL_BYTES, type Aead } from '../../encryption/aead.js';
import { writePayload } from '../../encryption/log-entries.js';
import { HEADER_BYTES, KINDS, type Kind } from './record.js';

const BATCH_HEAD_BYTES = 8 + 4 + 1;
const HARD_STATE_BYTES = 8 + 8 + 2;
const ENTRY_HEAD_BYTES = 8 + 1 + 4;
/** Length field of a missing vote. */
const NO_VOTE = 0xffff;

/** Indexed by the type's number on disk, which must never change. */
const TYPES: readonly (EntryType | undefined)[] = [undefined, 'command', 'noop', 'configuration'];

export interface EncodedRecord {
  readonly start: number;
  readonly end: number;
  readonly kind: Kind;
  readonly first: Index;
  /** Below `first` when there are no entries. */
  readonly last: Index;
}

/**
 * Encoded records without their headers, which are filled in once their offset in the file is
 * known.
 */
export interface EncodedWrite {
  readonly bytes: Buffer;
  readonly records: readonly EncodedRecord[];
}

/**
 * Returns an encoder. It copies the entries, and each result reuses the memory of the one before.
 * @param recordBytes a record is closed once its entries reach this size, because a record is read
 * and verified as a whole
 * @param aead absent: the entries are not encrypted
 */
export function batchEncoder(recordBytes: number, aead?: Aead): (batch: LogBatch) => EncodedWrite {
  const memory = reusedMemory();
  return (batch) => {
    const vote = Buffer.from(batch.hardState?.vote ?? '', 'utf8');
    const bytes = memory(sizeFor(batch, vote, recordBytes));
    const records = writeRecords(bytes, batch, vote, recordBytes, aead);
    return { bytes: bytes.subarray(0, records.at(-1)?.end), records };
  };
}

/** Upper bound of the size, however the batch is divided into records. */
function sizeFor({ entries }: LogBatch, vote: Buffer, recordBytes: number): number {
  let bytes = HARD_STATE_BYTES + vote.length;
  for (const { data } of entries) bytes += ENTRY_HEAD_BYTES + data.length + SEAL_BYTES;
  return bytes + (1 + Math.floor(bytes / recordBytes)) * (HEADER_BYTES + BATCH_HEAD_BYTES);
}

function writeRecords(
  bytes: Buffer,
  { entries, hardState }: LogBatch,
  vote: Buffer,
  recordBytes: number,
  aead: Aead | undefined,
): EncodedRecord[] {
  const records: EncodedRecord[] = [];
  let next = 0;
  let start = 0;
  do {
    const from = next;
    const first = entries[from]?.index ?? 0;
    const head = start + HEADER_BYTES;
    let at = head + BATCH_HEAD_BYTES;
    // Only the first record carries the hard state, since a write's records are replayed together.
    const included = from === 0 ? hardState : undefined;
    if (included !== undefined) at = writeHardState(bytes, at, included, vote);
    const entriesAt = at;
    for (; next < entries.length && at - entriesAt < recordBytes; next += 1) {
      const entry = entries[next];
      if (entry !== undefined) at = writeEntry(bytes, at, entry, aead);
    }
    writeSafeInteger(bytes, first, head);
    bytes.writeUInt32BE(next - from, head + 8);
    bytes.writeUInt8(included === undefined ? 0 : 1, head + 12);
    const kind = next < entries.length ? KINDS.part : KINDS.batch;
    records.push({ start, end: at, kind, first, last: first + next - from - 1 });
    start = at;
  } while (next < entries.length);
  return records;
}

function writeHardState(bytes: Buffer, at: number, hardState: HardState, vote: Buffer): number {
  if (vote.length >= NO_VOTE) throw new RangeError(`a vote of ${vote.length} bytes is too long`);
  writeSafeInteger(bytes, hardState.term, at);
  writeSafeInteger(bytes, hardState.commit, at + 8);
  bytes.writeUInt16BE(hardState.vote === undefined ? NO_VOTE : vote.length, at + 16);
  bytes.set(vote, at + HARD_STATE_BYTES);
  return at + HARD_STATE_BYTES + vote.length;
}

function writeEntry(bytes: Buffer, at: number, entry: Entry, aead: Aead | undefined): number {
  const from = at + ENTRY_HEAD_BYTES;
  const end = writePayload(bytes, from, entry, aead);
  writeSafeInteger(bytes, entry.term, at);
  bytes.writeUInt8(TYPES.indexOf(entry.type), at + 8);
  bytes.writeUInt32BE(end - from, at + 9);
  return end;
}

/** The fields at the start of a record's body. */
export interface BatchHead {
  readonly first: Index;
  readonly last: Index;
  readonly hardState: HardState | undefined;
  /** Offset of the first entry. */
  readonly entriesAt: number;
}

/** @param start offset of a verified record */
export function decodeBatchHead(bytes: Buffer, start: number): BatchHead {
  const what = 'a batch of the log';
  const head = start + HEADER_BYTES;
  const first = readSafeInteger(what, bytes, head);
  const last = first + bytes.readUInt32BE(head + 8) - 1;
  let at = head + BATCH_HEAD_BYTES;
  if (bytes.readUInt8(head + 12) === 0) return { first, last, hardState: undefined, entriesAt: at };
  const term = readSafeInteger(what, bytes, at);
  const commit = readSafeInteger(what, bytes, at + 8);
  const length = bytes.readUInt16BE(at + 16);
  at += HARD_STATE_BYTES;
  const vote = length === NO_VOTE ? undefined : bytes.toString('utf8', at, at + length);
  return {
    first,
    last,
    hardState: { term, vote, commit },
    entriesAt: at + (vote === undefined ? 0 : length),
  };
}

/** Called for each entry of a record; the payload is at `from` to `to`. */
export type VisitEntry = (index: Index, term: Term, type: EntryType, from: number, to: number) => void;

/**
 * Visits the entries of a verified record, which ends at `end`.
 * @throws StorageError `damaged`
 */
export function forEachEntry(
  bytes: Buffer,
  { first, last, entriesAt }: Pick<BatchHead, 'first' | 'last' | 'entriesAt'>,
  end: number,
  visit: VisitEntry,
): void {
  let at = entriesAt;
  for (let index = first; index <= last; index += 1) {
    const from = at + ENTRY_HEAD_BYTES;
    const to = from > end ? Infinity : from + bytes.readUInt32BE(at + 9);
    const type = to > end ? undefined : TYPES[bytes.readUInt8(at + 8)];
    if (type === undefined) throw damaged(`log entry ${index}`, 'it is too short or has an unknown type');
    visit(index, readSafeInteger('a log entry', bytes, at), type, from, to);
    at = to;
  }
}
