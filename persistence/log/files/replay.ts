/**
 * Rebuilds the log from its files, write by write. A write torn by a crash is dropped, and removed
 * from disk before anything is written over it, so that none of it can reappear. Any other damage
 * is an error.
 */

import { setImmediate } from 'node:timers/promises';
import { ORIGIN } from '../../../raft/entry.js';
import { damaged, StorageError } from '../../errors.js';
import { decodeBatchHead, forEachEntry } from './batch.js';
import { LogContents } from './log-contents.js';
import type { LogDirectory } from './log-directory.js';
import { Extents } from './extents.js';
import { hasLaterRecord, HEADER_BYTES, KINDS, recordAt } from './record.js';
import type { VerifiedRecord, SegmentId } from './record.js';
import { segmentName, segmentsIn, type LogContext, type Segment } from './segments.js';
import { decodeSegmentHeader, type SegmentHeader } from './segment-header.js';
import { hardStateFault, withCommittedBase } from '../log-shape.js';
import type { RecoveredLog } from '../../log-store.js';
import { reusedMemory } from '../../reused-memory.js';
import { readEntries } from './entry-reader.js';

/** Verified per turn of the event loop, about a millisecond. */
const TURN_BYTES = 256 * 1024;

/** Minimum number of extents per file: 64 KiB each in a file of 8 MiB. */
const EXTENTS_PER_SEGMENT = 128;

/** The log as of the writes replayed so far. */
export interface Replayed {
  header: SegmentHeader;
  readonly extents: Extents;
  readonly contents: LogContents;
  /** All existing files, oldest first; the last one is written to. */
  readonly segments: Segment[];
  /** Offset of the last write in the last file. */
  lastWriteAt: number;
  /** Offset of the next write in the last file. */
  end: number;
  /**
   * The number of writes so far. Undefined until the first write is found, which may have any
   * number.
   */
  writes: number | undefined;
}

/** @throws StorageError `damaged` names the file and offset; then nothing was changed */
export async function replay({ directory, owner, segmentBytes }: LogContext): Promise<Replayed> {
  const segments = await segmentsIn(directory);
  // Compaction deletes file by file, and after a crash any deleted file may reappear: only the
  // files after the last gap are valid.
  const from = segments.findLastIndex(({ number }, i) => number - 1 !== segments[i - 1]?.number);
  const log: Replayed = {
    header: { base: undefined, last: 0, hardState: undefined },
    extents: new Extents(segmentBytes / EXTENTS_PER_SEGMENT),
    contents: new LogContents(),
    segments,
    lastWriteAt: 0,
    end: 0,
    writes: undefined,
  };
  const memory = reusedMemory(Infinity);
  let torn: number | undefined;
  for (const segment of segments.slice(Math.max(0, from))) {
    const id = { owner, segment: segment.number };
    const buffer = memory(segment.bytes);
    const bytes = buffer.subarray(0, await directory.read(segmentName(segment.number), 0, buffer));
    const intactEnd = await replaySegment(bytes, id, log);
    if (intactEnd > 0) log.end = intactEnd;
    if (intactEnd > 0 && isZero(bytes, intactEnd)) continue;
    // A crash can tear only the last write. If that write was starting a new file, then an earlier
    // valid file must exist, unless this is the log's very first file.
    const isFirst = log.writes === undefined && segment.number > 1;
    const isLast = segment === segments.at(-1);
    if (isFirst || !isLast || hasLaterRecord(bytes, intactEnd, id, (log.writes ?? 0) + 1))
      throw damaged(
        segmentName(segment.number),
        `invalid data at byte ${intactEnd} that is not a torn write`,
      );
    torn = intactEnd;
  }
  checkComplete(log, segments[from]?.number);
  if (torn !== undefined) await removeEnd(directory, segments, torn);
  return log;
}

/** Returns the offset of the first incomplete write. */
async function replaySegment(bytes: Buffer, id: SegmentId, log: Replayed): Promise<number> {
  const records: VerifiedRecord[] = [];
  let at = 0;
  let turnEnd = TURN_BYTES;
  for (;;) {
    records.length = 0;
    if (!findWrite(bytes, at, id, log.writes, records)) return at;
    log.lastWriteAt = at;
    for (const record of records) {
      replayRecord(bytes, record, log);
      at = record.end;
      log.writes = record.write;
    }
    if (at < turnEnd) continue;
    await setImmediate();
    turnEnd = at + TURN_BYTES;
  }
}

/** Adds the records of the write at `start` to `records`. False when one of them is damaged. */
function findWrite(
  bytes: Buffer,
  start: number,
  { owner, segment }: SegmentId,
  writesBefore: number | undefined,
  records: VerifiedRecord[],
): boolean {
  let found = recordAt(bytes, start);
  const write = writesBefore === undefined ? found?.write : writesBefore + 1;
  for (; found !== undefined; found = recordAt(bytes, found.end)) {
    const isMisplaced = found.owner !== owner || found.segment !== segment || found.write !== write;
    if (isMisplaced || (found.start === 0 && found.kind !== KINDS.header))
      throw damaged(segmentName(segment), `the record at byte ${found.start} is out of place`);
    records.push(found);
    if (found.kind !== KINDS.part) return true;
  }
  return false;
}

function replayRecord(bytes: Buffer, { segment, start, end, kind }: VerifiedRecord, log: Replayed): void {
  if (kind === KINDS.header) {
    log.header = decodeSegmentHeader(bytes.subarray(start + HEADER_BYTES, end));
    const { base, last } = log.header;
    for (const part of [log.extents, log.contents]) part.keep(base?.index ?? 0, last);
    return;
  }
  const head = decodeBatchHead(bytes, start);
  const { first, last, hardState } = head;
  const { contents, extents, header } = log;
  log.header = {
    base: header.base,
    last: last < first ? header.last : last,
    hardState: hardState ?? header.hardState,
  };
  if (last < first) return;
  if (first <= header.last) contents.keep(0, first - 1);
  forEachEntry(bytes, head, end, (index, term, type, from, to) => {
    contents.add(index, term, to - from);
    if (type === 'configuration') contents.addConfiguration(index, bytes.subarray(from, to));
  });
  extents.put({ segment, at: start, end, first, last });
}

function isZero(bytes: Buffer, from: number): boolean {
  for (let at = from; at < bytes.length; at += 1) if (bytes[at] !== 0) return false;
  return true;
}

/** @param first the number of the first valid file */
function checkComplete({ header: { base, last }, extents }: Replayed, first = 1): void {
  const begin = (base?.index ?? 0) + 1;
  if ((extents.all[0]?.first ?? last + 1) <= begin) return;
  throw new StorageError('damaged', `log entry ${begin} is missing: there is no ${segmentName(first - 1)}`);
}

/** Ensures that only zeros follow the next write. */
async function removeEnd(directory: LogDirectory, segments: Segment[], end: number): Promise<void> {
  const segment = segments.at(-1);
  if (segment === undefined) return;
  if (end === 0) {
    await directory.remove(segmentName(segment.number));
    segments.pop();
  } else {
    await directory.truncate(segmentName(segment.number), end);
    segment.bytes = end;
  }
}

/**
 * Builds a `RecoveredLog` from the replayed files.
 * @param tailBytesMax bound of `tail`
 * @throws StorageError `damaged`
 */
export async function recover(
  files: LogContext,
  { header, extents, contents }: Replayed,
  tailBytesMax: number,
): Promise<RecoveredLog> {
  const { last: lastIndex, hardState } = header;
  const { index, term } = header.base ?? ORIGIN;
  const { termRuns, configurations, bytes } = contents.recovered({ index, term });
  const shape = withCommittedBase({ base: { index, term }, lastIndex, termRuns, hardState });
  const fault = hardStateFault(shape);
  if (fault !== undefined) throw damaged('the log', fault);
  const { configurationIndex = 0, configuration } = header.base ?? {};
  const from = contents.tailFrom(tailBytesMax);
  const range = { from, to: lastIndex, bytesMax: Infinity };
  return {
    ...shape,
    configurations:
      configuration === undefined
        ? configurations
        : [{ index: configurationIndex, configuration }, ...configurations],
    bytes,
    tail: from > lastIndex ? [] : await readEntries(files, extents.holding(from, lastIndex), range),
  };
}
