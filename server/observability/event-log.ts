/**
 * The recent events of a node, in memory and in a few files that survive a restart. Both are
 * bounded, and nothing is synced: the events are for people, and no guarantee to clients depends on
 * them.
 *
 * Even an idle leader records thousands of calls an hour, and a small store with few writes makes
 * two snapshots a minute. So that these routine events don't displace rare ones, such as a change
 * of rights, they have files of their own, and only a part of the memory. The same goes for deletes
 * of prefixes, which are rare in one application and constant in another.
 */

import { mkdir } from 'node:fs/promises';
import { DELETE_EVENT } from '../../api/hide-key-names.js';
import { EVENTS_LIMIT_MAX } from '../../api/limits.js';
import type { ClusterEvent } from '../../api/observability.js';
import { ifExists } from '../../persistence/files.js';
import { EventFiles } from './event-files.js';

/**
 * The most that a trim leaves. Up to `EVENTS_LIMIT_MAX` gather until the next, so one request gets
 * all.
 */
const KEPT_EVENTS = 9_000;
/** This many of the latest in the series `events` are among those kept, however old. */
const RESERVED_EVENTS = 4_000;
/** A trim keeps exactly the latest deletes, however old or frequent they are. */
const KEPT_DELETES = 1_000;
const OVERVIEW_DELETES_SHARE = 1 / 4;
/** The number of files of each series. Those of `events` from before 0.13.0 mix all kinds. */
const EVENT_FILES_MAX = { events: 4, routine: 3, deletes: 2 };
/** Longer details are omitted. */
const DETAILS_CHARS_MAX = 4_096;
const FLUSH_MS = 1_000;

type Series = keyof typeof EVENT_FILES_MAX;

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
  return (heartbeats || event.isHeartbeat !== true) && (calls || !isCall(event));
}

/**
 * Creates a filter for the events of one answer, which must be passed newest first. In an overview,
 * it limits the share of deletes, since frequent ones would hide an election.
 */
export function createOverviewFilter({
  limit,
  type,
  since,
  calls,
}: EventQuery): (event: ClusterEvent) => boolean {
  const isOverview = calls === false && type === undefined && since === undefined;
  let deletes = 0;
  return (event) => {
    if (!isOverview || event.type !== DELETE_EVENT) return true;
    deletes += 1;
    return deletes <= Math.ceil(limit * OVERVIEW_DELETES_SHARE);
  };
}

function isCall(event: ClusterEvent): boolean {
  return event.from !== undefined;
}

function chooseSeries(event: ClusterEvent): Series {
  if (event.type === DELETE_EVENT) return 'deletes';
  const isRoutine = isCall(event) || event.type === 'snapshot-made' || event.type === 'log-compacted';
  return isRoutine ? 'routine' : 'events';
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
  #files: ReadonlyMap<string, EventFiles> | undefined;
  #encryption: LineEncryption | undefined;
  #lines: Record<Series, string[]> = { events: [], routine: [], deletes: [] };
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
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const files = new Map(
        Object.entries(EVENT_FILES_MAX).map(([series, max]) => [
          series,
          new EventFiles(directory, series, max),
        ]),
      );
      const stored = await loadEvents([...files.values()], encryption);
      const recent = this.#events;
      this.#events = trimEvents([...stored, ...recent]);
      this.#lastNumber = Math.max(this.#lastNumber, eventNumberOf(stored.at(-1)?.id ?? '') ?? 0);
      this.#files = files;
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
    if (this.#events.length > EVENTS_LIMIT_MAX) this.#events = trimEvents(this.#events);
    this.#enqueue(recorded);
    for (const listener of this.#listeners) listener(recorded);
  }

  /** The matching events, oldest first. */
  find(query: EventQuery): readonly ClusterEvent[] {
    const { limit, since } = query;
    const found: ClusterEvent[] = [];
    const admit = createOverviewFilter(query);
    for (let at = this.#events.length - 1; at >= 0 && found.length < limit; at -= 1) {
      const event = this.#events[at];
      if (event === undefined || (since !== undefined && !isAfter(event, since))) break;
      if (matchesFilter(event, query) && admit(event)) found.push(event);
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
    if (this.#files === undefined) return;
    const line = JSON.stringify(event);
    this.#lines[chooseSeries(event)].push(this.#encryption?.sealLine(line) ?? line);
    this.#timer ??= setTimeout(() => this.#writePending(), FLUSH_MS).unref();
  }

  #writePending(): void {
    this.#timer = undefined;
    const lines: Readonly<Record<string, string[]>> = this.#lines;
    this.#lines = { events: [], routine: [], deletes: [] };
    this.#lastWrite = this.#lastWrite.then(async () => {
      if (this.#files === undefined) return;
      try {
        // A missing data directory is reported elsewhere, and may come back.
        for (const [series, files] of this.#files) await ifExists(files.append(lines[series] ?? []));
      } catch (error) {
        this.#files = undefined;
        this.#options.onError(error);
      }
    });
  }
}

/** Drops surplus deletes, and then the oldest unreserved events until `KEPT_EVENTS` are left. */
function trimEvents(all: readonly ClusterEvent[]): ClusterEvent[] {
  const findLatest = (series: Series, count: number) =>
    all.filter((event) => chooseSeries(event) === series).slice(-count);
  const reserved = new Set([
    ...findLatest('events', RESERVED_EVENTS),
    ...findLatest('deletes', KEPT_DELETES),
  ]);
  const events = all.filter((event) => event.type !== DELETE_EVENT || reserved.has(event));
  const kept: ClusterEvent[] = [];
  let excess = events.length - KEPT_EVENTS;
  for (const event of events) {
    if (excess > 0 && !reserved.has(event)) excess -= 1;
    else kept.push(event);
  }
  return kept;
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

/** The events of all these files, oldest first. */
async function loadEvents(
  series: readonly EventFiles[],
  encryption: LineEncryption | undefined,
): Promise<readonly ClusterEvent[]> {
  const loaded: { readonly number: number; readonly event: ClusterEvent }[] = [];
  for (const files of series)
    for await (const text of files.load())
      for (const event of parseEvents(text, encryption))
        loaded.push({ number: eventNumberOf(event.id) ?? 0, event });
  return loaded.sort((a, b) => a.number - b.number).map(({ event }) => event);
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
