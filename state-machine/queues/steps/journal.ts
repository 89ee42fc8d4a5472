/**
 * The journal of a job: a log of records, of which the latest of each name counts. Its tail is in
 * the key of the job. A full tail becomes a page, which never changes. An index from names to pages
 * grows by linear hashing (Litwin, 1980), so a record costs the same however many came before it.
 */

import { asBuffer } from '../../kv/codec/cursor.js';
import { hashString } from '../../kv/hash-chain.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { ReadonlyWorkingSet } from '../../kv/working-set.js';
import type { QueueKeys } from '../queue-keys.js';
import { INLINE_STEPS_BYTES_MAX, JOURNAL_MAX, type JournalCounts, type StoredJob } from '../records.js';
import {
  PAGE_BYTES_MAX,
  countIndexKeys,
  decodeNamedSteps,
  decodeSteps,
  encodeSteps,
  indexKey,
  isNamed,
  limitPageRecords,
  pageKey,
  searchOnce,
  type StepRecord,
} from './step-records.js';

export const EMPTY_JOURNAL: JournalCounts = { pages: 0, records: 0, outcomes: 0, messages: 0 };

/** An entry of the index is the hash of a name, and then the number of a page. */
const HASH_BYTES = 6;
const ENTRY_BYTES = 8;
const INDEX_BYTES_MAX = 2 * PAGE_BYTES_MAX;
/** Above what one page adds to the index, since a record has over 50 bytes. */
export const INDEX_GROWTH_BYTES = 1024;

/**
 * The latest page with the hash of a name has that name, unless two hashes of 48 bits collide. So a
 * search ends after these, even if somebody has written another index. Part of the format.
 */
const SEARCHED_PAGES_MAX = 4;
/** A key of the index has the names of four pages on average. Part of the format. */
const INDEX_ENTRIES_MAX = 2048;

/**
 * An entry numbers its puts with 16 bits, and one page may change 80 keys of the index. So an entry
 * writes pages only up to this number. The rest is for its other puts. Part of the format.
 */
const PAGE_PUTS_MAX = 40_000;

/** Whether the entry may still add to journals, with so many further puts. */
export function hasPutsLeft(workingSet: ReadonlyWorkingSet, puts = 0): boolean {
  return workingSet.putCount + puts <= PAGE_PUTS_MAX || !supports(workingSet.format, 'boundedWork');
}

/** The keys of the index that change for the present tail, once that becomes a page. */
export function countTailPuts({ journal = EMPTY_JOURNAL, inlineSteps }: StoredJob): number {
  return Math.min(countIndexKeys(journal.pages), decodeSteps(inlineSteps).length);
}

export type KeyReader = Pick<QueueKeys, 'key' | 'read' | 'format' | 'foundSteps'>;

function encodeEntry(name: string, isMessage: boolean, page = 0): Buffer {
  const hash = { a: 0, b: 0 };
  hashString(hash, `${name}\0${isMessage ? 'message' : 'step'}`);
  const entry = Buffer.alloc(ENTRY_BYTES);
  entry.writeInt32BE(hash.a | 0);
  entry.writeInt32BE(hash.b | 0, 4);
  entry.writeUInt16BE(page, HASH_BYTES);
  return entry;
}

const floorToPower = (count: number): number => 2 ** (31 - Math.clz32(count));

/** With 5 keys, hashes are taken modulo 8. Those that give 5 to 7 are still in the keys 1 to 3. */
function chooseIndex(entry: Buffer, count: number): number {
  const half = floorToPower(count);
  const index = entry.readUInt16BE() % (2 * half);
  return index < count ? index : index - half;
}

function* readIndex(queue: KeyReader, id: string, index: number): RowReads<Buffer> {
  return (yield* queue.read(indexKey(queue.key, id, index), INDEX_BYTES_MAX)) ?? Buffer.alloc(0);
}

function splitEntries(bytes: Buffer): Buffer[] {
  const length = Math.floor(bytes.length / ENTRY_BYTES);
  return Array.from({ length }, (_, at) => bytes.subarray(at * ENTRY_BYTES, (at + 1) * ENTRY_BYTES));
}

/** Drops the entries that no search reaches, so that the next page does not copy them again. */
function trimIndex(bytes: Buffer): Buffer {
  if (bytes.length <= INDEX_ENTRIES_MAX * ENTRY_BYTES) return bytes;
  const counts = new Map<number, number>();
  const reached = splitEntries(bytes)
    .reverse()
    .filter((entry) => {
      const hash = entry.readUIntBE(0, HASH_BYTES);
      const count = (counts.get(hash) ?? 0) + 1;
      counts.set(hash, count);
      return count <= SEARCHED_PAGES_MAX;
    });
  return Buffer.concat(reached.slice(0, INDEX_ENTRIES_MAX).reverse());
}

function findIn(
  { foundSteps, format }: KeyReader,
  bytes: Uint8Array | undefined,
  name: string,
  isMessage: boolean,
): StepRecord | undefined {
  if (bytes === undefined) return undefined;
  return searchOnce(foundSteps, bytes, name, () =>
    decodeNamedSteps(asBuffer(bytes), name, limitPageRecords(format)),
  ).findLast(isNamed(name, isMessage));
}

function locateEntry(queue: KeyReader, { id, journal = EMPTY_JOURNAL }: StoredJob, entry: Buffer): string {
  return indexKey(queue.key, id, chooseIndex(entry, countIndexKeys(journal.pages)));
}

/** The keys of the pages that may have the name of this entry, the latest first. */
function* findPages(queue: KeyReader, job: StoredJob, wanted: Buffer): RowReads<string[]> {
  const bytes = (yield* queue.read(locateEntry(queue, job, wanted), INDEX_BYTES_MAX)) ?? Buffer.alloc(0);
  const entries = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const [high, low] = [wanted.readInt32BE(), wanted.readUInt16BE(4)];
  const pagesMax = supports(queue.format, 'boundedWork') ? SEARCHED_PAGES_MAX : Infinity;
  const pages: number[] = [];
  let at = bytes.length - (bytes.length % ENTRY_BYTES) - ENTRY_BYTES;
  for (; at >= 0 && pages.length < pagesMax; at -= ENTRY_BYTES)
    if (entries.getInt32(at) === high && entries.getUint16(at + 4) === low)
      pages.push(entries.getUint16(at + HASH_BYTES));
  return [...new Set(pages)].map((page) => pageKey(queue.key, job.id, page));
}

/** Fetches the parts of the index for these steps and their messages together. */
export function* fetchNames(
  queue: KeyReader & Pick<QueueKeys, 'fetch'>,
  job: StoredJob,
  names: readonly string[],
): RowReads {
  if (names.length < 2 || (job.journal?.pages ?? 0) === 0) return;
  const entries = names.flatMap((name) => [encodeEntry(name, false), encodeEntry(name, true)]);
  yield* queue.fetch(entries.map((entry) => locateEntry(queue, job, entry)));
}

export function* findInJournal(
  queue: KeyReader,
  job: StoredJob,
  name: string,
  isMessage: boolean,
): RowReads<StepRecord | undefined> {
  const { pages } = job.journal ?? EMPTY_JOURNAL;
  let found = findIn(queue, job.inlineSteps, name, isMessage);
  if (found !== undefined || pages === 0) return found;
  for (const key of yield* findPages(queue, job, encodeEntry(name, isMessage)))
    found ??= findIn(queue, yield* queue.read(key, PAGE_BYTES_MAX), name, isMessage);
  return found;
}

/** Returns the job as it must be saved then. */
export function* appendToJournal(queue: QueueKeys, job: StoredJob, step: StepRecord): RowReads<StoredJob> {
  const { pages, records, outcomes, messages, timers } = job.journal ?? EMPTY_JOURNAL;
  const added = encodeSteps([step]);
  const tail = job.inlineSteps === undefined ? added : Buffer.concat([job.inlineSteps, added]);
  const isFull = tail.length > INLINE_STEPS_BYTES_MAX;
  if (isFull) yield* writePage(queue, job.id, pages, tail);
  // A plain write may have set any counts.
  const journal = {
    pages: Math.min(pages + Number(isFull), JOURNAL_MAX.pages),
    records: Math.min(Math.max(records, step.number + 1), JOURNAL_MAX.records),
    outcomes: Math.min(outcomes + Number(step.position !== undefined), JOURNAL_MAX.records),
    messages: Math.min(messages + Number(step.kind === 'message'), JOURNAL_MAX.records),
    timers: supports(queue.workingSet.format, 'timerOrder') ? timers : undefined,
  };
  return {
    ...job,
    journal,
    stepBytes: Math.min((job.stepBytes ?? 0) + added.length, Number.MAX_SAFE_INTEGER),
    inlineSteps: isFull ? undefined : tail,
  };
}

function* writePage(queue: QueueKeys, id: string, page: number, bytes: Buffer): RowReads {
  const [before, count] = [countIndexKeys(page), countIndexKeys(page + 1)];
  const added = decodeSteps(bytes).map(({ name, kind }) => encodeEntry(name, kind === 'message', page));
  const changed = new Set(added.map((entry) => chooseIndex(entry, count)));
  // A new key takes its share from one older key.
  const split = count > before && before > 0 ? before - floorToPower(before) : undefined;
  if (split !== undefined) changed.add(before).add(split);
  yield* queue.fetch([
    pageKey(queue.key, id, page),
    ...[...changed].map((index) => indexKey(queue.key, id, index)),
  ]);
  yield* queue.put(pageKey(queue.key, id, page), bytes);
  const byIndex = new Map<number, Buffer[]>();
  let moved: Buffer[] = [];
  for (const index of changed) {
    const stored = index < before ? [yield* readIndex(queue, id, index)] : [];
    if (index === split) moved = stored.flatMap(splitEntries);
    byIndex.set(index, index === split ? [] : stored);
  }
  for (const entry of [...moved, ...added]) byIndex.get(chooseIndex(entry, count))?.push(entry);
  const trims = supports(queue.format, 'boundedWork');
  for (const [index, own] of byIndex)
    yield* queue.put(
      indexKey(queue.key, id, index),
      trims ? trimIndex(Buffer.concat(own)) : Buffer.concat(own),
    );
}
