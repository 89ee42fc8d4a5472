/**
 * The names of an archive's objects. They say what an object covers, so that a listing suffices to
 * plan a restore, and they sort by log index.
 *
 *     archive.json
 *     full/0000000000012000-3-20260301T120000.000Z.snap                  index, term, time
 *     log/0000000000/012/0000000000012345-3-20260301T120002.000Z-45.seg  of the last entry; count
 *     merged/0000000000/009/0000000000009000-3-20260301T113000.000Z-4711.seg   see `merge.ts`
 *     pruned.json                                                        see `findFloor`
 *     run-times.json                                                     see `run-times.ts`
 *     full/0000000000012000-5f0c2a9e7b314d68.hold                        see `holds.ts`
 *     generations/0000000110000000.json                                  see `ownership.ts`
 *     generations/0000000110000000.owner                                 see `owner-record.ts`
 *     generations/forked                                                 see `forks.ts`
 *     generations/019a4c1e-77d0-7c55-9d1b-3f2a6e8b0c41.probe             see `probeName`
 *
 * The folders below `log/` repeat digits of the index, so that none has much more than 1,000 files.
 */

import type { Index, Position } from '../raft/entry.js';
import type { StoredObject } from './targets/target.js';

export const MARKER_NAME = 'archive.json';
export const FULL_FOLDER = 'full/';
export const LOG_FOLDER = 'log/';
export const MERGED_FOLDER = 'merged/';
export const PRUNED_NAME = 'pruned.json';
export const RUN_TIMES_NAME = 'run-times.json';
export const GENERATIONS_FOLDER = 'generations/';
export const FORK_NAME = `${GENERATIONS_FOLDER}forked`;

/** A point in the history of a cluster. The index of an entry is the revision of its writes. */
export interface Moment {
  readonly index: Index;
  /** Milliseconds since 1970. */
  readonly timeMs: number;
}

/** A snapshot, as `GET /snapshot` returns it. None of its writes is later than `timeMs`. */
export interface FullBackup extends StoredObject, Position, Moment {}

/** Consecutive log entries. `index`, `term` and `timeMs` belong to the last entry. */
export interface SegmentObject extends StoredObject, Position, Moment {
  readonly firstIndex: Index;
}

export interface Hold {
  readonly name: string;
  /** The index of the full backup that the restore started from. */
  readonly index: Index;
}

const STEM = String.raw`(\d{16})-(\d{1,16})-(\d{8}T\d{6}\.\d{3}Z)`;
const FULL_NAME = new RegExp(String.raw`^full/${STEM}\.snap$`);
const SEGMENT_NAME = new RegExp(String.raw`^(?:log|merged)/\d{10}/\d{3}/${STEM}-([1-9]\d{0,15})\.seg$`);

export function fullBackupName(full: Position & Moment): string {
  return `${FULL_FOLDER}${formatStem(full)}.snap`;
}

export function segmentName(segment: Omit<SegmentObject, keyof StoredObject>, folder = LOG_FOLDER): string {
  const count = segment.index - segment.firstIndex + 1;
  return `${segmentFolder(folder, segment.index)}${formatStem(segment)}-${count}.seg`;
}

/** Sorts after the segments that end at or before `index`, and before all others. */
export function nameAfterSegments(index: Index, folder = LOG_FOLDER): string {
  return `${segmentFolder(folder, index + 1)}${formatIndex(index + 1)}`;
}

/** Undefined for any other object. */
export function parseFullBackup(object: StoredObject): FullBackup | undefined {
  const stem = parseStem(FULL_NAME.exec(object.name));
  return stem && fullBackupName(stem) === object.name ? { ...object, ...stem } : undefined;
}

/** Undefined for any other object. */
export function parseSegment(object: StoredObject): SegmentObject | undefined {
  const match = SEGMENT_NAME.exec(object.name);
  const stem = parseStem(match);
  if (stem === undefined) return undefined;
  const segment = { ...object, ...stem, firstIndex: stem.index - Number(match?.[4]) + 1 };
  const folder = object.name.startsWith(LOG_FOLDER) ? LOG_FOLDER : MERGED_FOLDER;
  return segment.firstIndex > 0 && segmentName(segment, folder) === object.name ? segment : undefined;
}

export function holdName(index: Index, hexId: string): string {
  return `${FULL_FOLDER}${formatIndex(index)}-${hexId}.hold`;
}

/** Undefined for any other object. */
export function parseHold(name: string): Hold | undefined {
  const index = /^full\/(\d{16})-[0-9a-f]+\.hold$/.exec(name)?.[1];
  return index === undefined ? undefined : { name, index: Number(index) };
}

export function generationName(firstIndex: Index): string {
  return `${GENERATIONS_FOLDER}${formatIndex(firstIndex)}.json`;
}

export function ownerRecordName(firstIndex: Index): string {
  return `${GENERATIONS_FOLDER}${formatIndex(firstIndex)}.owner`;
}

/** The first index of the generation; undefined for any other object. */
export function parseGeneration(name: string): Index | undefined {
  const firstIndex = /^generations\/(\d{16})\.json$/.exec(name)?.[1];
  return firstIndex === undefined ? undefined : Number(firstIndex);
}

/**
 * A new node writes a probe to ask whether the archive's owner is alive. The owner replies by
 * deleting it.
 */
export function probeName(incarnation: string): string {
  return `${GENERATIONS_FOLDER}${incarnation}.probe`;
}

export function isProbe(name: string): boolean {
  return /^generations\/[\w-]+\.probe$/.test(name);
}

function segmentFolder(folder: string, index: Index): string {
  const digits = formatIndex(index);
  return `${folder}${digits.slice(0, 10)}/${digits.slice(10, 13)}/`;
}

function formatIndex(index: Index): string {
  return String(index).padStart(16, '0');
}

/** The time has no colons, which some file systems refuse. */
function formatStem({ index, term, timeMs }: Position & Moment): string {
  return `${formatIndex(index)}-${term}-${new Date(timeMs).toISOString().replace(/[-:]/g, '')}`;
}

function parseStem(match: RegExpExecArray | null): (Position & Moment) | undefined {
  const [, index, term, time] = match ?? [];
  const timeMs = Date.parse(time?.replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:') ?? '');
  return Number.isNaN(timeMs) ? undefined : { index: Number(index), term: Number(term), timeMs };
}
