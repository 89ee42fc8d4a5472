/**
 * The recent events of a node, in memory and in a few files that survive a restart. Both are
 * bounded, and nothing is synced: the events are for people, and no guarantee to clients depends on
 * them.
 */

import { appendFile, mkdir, readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import type { ClusterEvent } from '../../api/observability.js';
import { ifExists, makeSubdirectory } from '../../persistence/files.js';

/** Up to 25 % more are kept between trims; that total is the largest `limit` of a request. */
const EVENTS_MAX = 8_000;
const FILES_MAX = 4;
const FILE_BYTES_MAX = 2 * 1024 * 1024;
/** Longer details are omitted. */
const DETAILS_CHARS_MAX = 4_096;
const FLUSH_MS = 1_000;

const FILE = /^events-(\d{8})\.jsonl$/;

export type NewEvent = Omit<ClusterEvent, 'id' | 'time' | 'node'>;

export interface EventQuery {
  /** Returns at most this many, the latest ones. */
  readonly limit: number;
  readonly type?: string | undefined;
  /** Only events after this id, or after this time in milliseconds since 1970. */
  readonly since?: { readonly number: number } | { readonly timeMs: number } | undefined;
  readonly heartbeats?: boolean | undefined;
  /** False omits calls between nodes. */
  readonly calls?: boolean | undefined;
}

/** Whether the event matches the filters. */
export function matchesFilter(
  event: ClusterEvent,
  query: Pick<EventQuery, 'type' | 'heartbeats' | 'calls'>,
): boolean {
  const { type, heartbeats = false, calls = true } = query;
  if (type !== undefined && event.type !== type) return false;
  return (heartbeats || event.isHeartbeat !== true) && (calls || event.from === undefined);
}

export interface EventLogOptions {
  readonly node: string;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Called once if a file can't be read or written. */
  readonly onError: (error: unknown) => void;
}

/** Encrypts the files line by line. */
export interface LineEncryption {
  sealLine(text: string): string;
  /** Undefined if the line can't be decrypted. */
  openLine(line: string): string | undefined;
}

export class EventLog {
  readonly #options: EventLogOptions;
  #events: ClusterEvent[] = [];
  readonly #listeners = new Set<(event: ClusterEvent) => void>();
  #lastNumber = 0;
  #isLoaded = false;
  /** Undefined: in memory only. */
  #directory: string | undefined;
  #encryption: LineEncryption | undefined;
  #file = { number: 1, bytes: 0 };
  #lines: string[] = [];
  #timer: NodeJS.Timeout | undefined;
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(options: EventLogOptions) {
    this.#options = options;
  }

  /** Loads the events from this directory, and writes further ones there. */
  async open(directory: string, encryption?: LineEncryption): Promise<void> {
    this.#encryption = encryption;
    // A node that rejoins its cluster starts again in the same process.
    if (this.#isLoaded) return;
    this.#isLoaded = true;
    const recent = this.#events;
    try {
      await mkdir(directory, { recursive: true });
      const numbers = await fileNumbers(directory);
      const stored: ClusterEvent[] = [];
      let text = '';
      for (const number of numbers) {
        text = await readFile(fileOf(directory, number), 'utf8');
        stored.push(...parseEvents(text, encryption));
      }
      this.#events = [...stored.slice(-EVENTS_MAX), ...recent];
      this.#lastNumber = Math.max(this.#lastNumber, eventNumberOf(stored.at(-1)?.id ?? '') ?? 0);
      // Continues the last file, so that restarts neither add files nor push out the history.
      this.#file = { number: numbers.at(-1) ?? 1, bytes: Buffer.byteLength(text) };
      // A crash may have left an incomplete line.
      if (text !== '' && !text.endsWith('\n')) this.#lines.push('\n');
      this.#directory = directory;
      for (const event of recent) this.#enqueue(event);
    } catch (error) {
      this.#options.onError(error);
    }
  }

  record(event: NewEvent): void {
    const { node, now } = this.#options;
    const timeMs = now();
    // Derived from the clock, in microseconds, so that numbers are not reused when the latest
    // events were lost in a crash.
    this.#lastNumber = Math.max(this.#lastNumber + 1, timeMs * 1000);
    const { details, ...rest } = event;
    const recorded: ClusterEvent = {
      id: `${node}:${this.#lastNumber}`,
      time: new Date(timeMs).toISOString(),
      node,
      ...rest,
      ...(details !== undefined && JSON.stringify(details).length <= DETAILS_CHARS_MAX && { details }),
    };
    this.#events.push(recorded);
    // Trims only now and then, since that copies the array.
    if (this.#events.length > EVENTS_MAX * 1.25) this.#events = this.#events.slice(-EVENTS_MAX);
    this.#enqueue(recorded);
    for (const listener of this.#listeners) listener(recorded);
  }

  /** The matching events, oldest first. */
  find(query: EventQuery): readonly ClusterEvent[] {
    const { limit, since } = query;
    const found: ClusterEvent[] = [];
    for (let at = this.#events.length - 1; at >= 0 && found.length < limit; at -= 1) {
      const event = this.#events[at];
      if (event === undefined || (since !== undefined && !isAfter(event, since))) break;
      if (matchesFilter(event, query)) found.push(event);
    }
    return found.reverse();
  }

  /** Calls back for each new event, until the returned function is called. */
  subscribe(listener: (event: ClusterEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Writes the pending events. */
  async flush(): Promise<void> {
    clearTimeout(this.#timer);
    this.#writePending();
    await this.#lastWrite;
  }

  #enqueue(event: ClusterEvent): void {
    if (this.#directory === undefined) return;
    const line = JSON.stringify(event);
    this.#lines.push(`${this.#encryption?.sealLine(line) ?? line}\n`);
    this.#timer ??= setTimeout(() => this.#writePending(), FLUSH_MS).unref();
  }

  #writePending(): void {
    this.#timer = undefined;
    const text = this.#lines.join('');
    this.#lines = [];
    if (text === '') return;
    this.#lastWrite = this.#lastWrite.then(async () => {
      try {
        // A missing data directory is reported elsewhere, and may come back.
        if (this.#directory !== undefined) await ifExists(this.#append(this.#directory, text));
      } catch (error) {
        this.#directory = undefined;
        this.#options.onError(error);
      }
    });
  }

  async #append(directory: string, text: string): Promise<void> {
    // An operator may have removed the directory to free space.
    await makeSubdirectory(directory);
    if (this.#file.bytes >= FILE_BYTES_MAX) {
      this.#file = { number: this.#file.number + 1, bytes: 0 };
      for (const number of (await fileNumbers(directory)).slice(0, -(FILES_MAX - 1)))
        await rm(fileOf(directory, number), { force: true });
    }
    await appendFile(fileOf(directory, this.#file.number), text);
    this.#file.bytes += Buffer.byteLength(text);
  }
}

/** The increasing part of an id. */
export function eventNumberOf(id: string): number | undefined {
  const digits = /:(\d{1,16})$/.exec(id)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

function isAfter(event: ClusterEvent, since: NonNullable<EventQuery['since']>): boolean {
  if ('number' in since) return (eventNumberOf(event.id) ?? 0) > since.number;
  return Date.parse(event.time) >= since.timeMs;
}

function fileOf(directory: string, number: number): string {
  return path.join(directory, `events-${String(number).padStart(8, '0')}.jsonl`);
}

async function fileNumbers(directory: string): Promise<readonly number[]> {
  const numbers = (await readdir(directory)).flatMap((name) => {
    const digits = FILE.exec(name)?.[1];
    return digits === undefined ? [] : [Number(digits)];
  });
  return numbers.sort((a, b) => a - b);
}

/** Skips lines that a crash has truncated or filled with zeros. */
function parseEvents(text: string, encryption: LineEncryption | undefined): readonly ClusterEvent[] {
  return text.split('\n').flatMap((line) => {
    try {
      const event = JSON.parse(
        encryption === undefined ? line : (encryption.openLine(line) ?? ''),
      ) as Partial<ClusterEvent> | null;
      return typeof event?.id === 'string' && typeof event.time === 'string' ? [event as ClusterEvent] : [];
    } catch {
      return [];
    }
  });
}

/** Log levels of pino. */
const INFO = 30;
const WARN = 40;
const ERROR = 50;

/** A log line, with the fields that the event uses. */
interface LogLine extends Record<string, unknown> {
  readonly level: number;
  readonly msg?: string;
  /** The type of the event; default: `log`. */
  readonly event?: string;
  /** The client that caused it, or just its name, with its address in `remote`. */
  readonly client?: ClusterEvent['client'] | string;
  readonly remote?: string;
}

/** Records a line of the log as an event. */
export function recordLogLine(events: EventLog, text: string): void {
  const line = JSON.parse(text) as LogLine;
  const { level, msg = '', event = 'log', client, time: _time, node: _node, ...details } = line;
  if (level < INFO) return;
  events.record({
    type: event,
    level: level >= ERROR ? 'error' : level >= WARN ? 'warning' : 'info',
    message: msg,
    ...(client !== undefined && {
      client: typeof client === 'string' ? { name: client, address: line.remote ?? '' } : client,
    }),
    ...(Object.keys(details).length > 0 && { details }),
  });
}
