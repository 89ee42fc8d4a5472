/** Writes to the newest segment file, and starts the next file when that one is full. */

import type { EncodedWrite } from './batch.js';
import { ZEROS_MAX, type LogFile } from './log-directory.js';
import { writeRecordHeader } from './record.js';
import type { Replayed } from './replay.js';
import { segmentName, type LogContext, type Segment } from './segments.js';

/**
 * A file is extended with zeros in steps that double its size, within these bounds. Most writes
 * then go to allocated blocks and need no metadata update, which would contend with all other
 * processes for the file system's journal.
 */
const STEP_BYTES_MIN = 4 * 1024;
const STEP_BYTES_MAX = ZEROS_MAX;
/**
 * The step after a write larger than `STEP_BYTES_MAX`: room for the small writes that often follow.
 */
const STEP_BYTES_AFTER_LARGE = 64 * 1024;

/** Where a write starts. */
export interface WritePosition {
  readonly segment: number;
  readonly at: number;
}

export class SegmentWriter {
  readonly #files: LogContext;
  /** Existing files; the last one is written to. New ones are added. */
  readonly #segments: Segment[];
  readonly #head: () => EncodedWrite;
  #file: LogFile | undefined;
  #end: number;
  #writes: number;
  #newest: number;

  /**
   * @param file the last one, open; undefined for a log without files
   * @param head header of a new file: the log as of the last completed write
   */
  constructor(
    files: LogContext,
    { segments, end, writes }: Pick<Replayed, 'segments' | 'end' | 'writes'>,
    file: LogFile | undefined,
    head: () => EncodedWrite,
  ) {
    this.#files = files;
    this.#segments = segments;
    this.#head = head;
    this.#file = file;
    this.#end = end;
    this.#writes = writes ?? 0;
    this.#newest = segments.at(-1)?.number ?? 0;
  }

  /**
   * The number of the newest file whose header is durable. It must not be deleted, even while the
   * next file is being started, or no file would describe the log.
   */
  get newest(): number {
    return this.#newest;
  }

  /** Resolves once the whole write is on disk. Only one write may be in progress. */
  write(encoded: EncodedWrite): Promise<WritePosition> {
    if (this.#file !== undefined && this.#end < this.#files.segmentBytes) return this.#put(encoded);
    return this.#beginSegment().then(() => this.#put(encoded));
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  /**
   * The file is valid once its header is written and its name is durable; nothing else is written
   * to it before.
   */
  async #beginSegment(): Promise<void> {
    const { directory } = this.#files;
    const number = (this.#segments.at(-1)?.number ?? 0) + 1;
    const last = this.#file;
    this.#file = undefined;
    await last?.close();
    this.#file = await directory.create(segmentName(number));
    this.#segments.push({ number, bytes: 0 });
    this.#end = 0;
    await this.#put(this.#head());
    await directory.sync();
    this.#newest = number;
  }

  async #put({ bytes, records }: EncodedWrite): Promise<WritePosition> {
    const segment = this.#segments.at(-1);
    if (segment === undefined || this.#file === undefined) throw new Error('there is no file to write to');
    const id = { owner: this.#files.owner, segment: segment.number };
    const at = this.#end;
    this.#writes += 1;
    for (const { start, end, kind } of records) writeRecordHeader(bytes, start, end, id, this.#writes, kind);
    const end = at + bytes.length;
    const stepMax = bytes.length < STEP_BYTES_MAX ? STEP_BYTES_MAX : STEP_BYTES_AFTER_LARGE;
    const zeros = end > segment.bytes ? paddingAfter(end, segment.bytes, stepMax) : 0;
    await this.#file.write(bytes, zeros, at);
    this.#end = end;
    segment.bytes = Math.max(segment.bytes, end + zeros);
    return { segment: segment.number, at };
  }
}

/** @param bytes previous size of the file */
function paddingAfter(end: number, bytes: number, stepMax: number): number {
  const step = Math.min(stepMax, Math.max(STEP_BYTES_MIN, 2 ** Math.floor(Math.log2(bytes))));
  return (step - (end % step)) % step;
}
