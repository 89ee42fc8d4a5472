/** Stores the events of all nodes in SQLite, and all but heartbeats also in a file per day. */

import { appendFile, mkdir, readdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { hideKeyNames } from '../../api/hide-key-names.js';
import type { ClusterEvent } from '../../api/observability.js';
import { EventDatabase } from './event-database.js';
import { chooseIndex, COUNT_TOTALS, INDEXES, TABLES } from './event-schema.js';
import { hideStoredKeyNames } from './hide-stored-key-names.js';

/** Requests are served between two steps of a removal. */
const REMOVAL_STEP_ROWS = 1_000;

/** An event in the format of the earlier manager's files and table, which scripts of users read. */
export interface EventRecord {
  /** RFC 3339. */
  readonly Timestamp: string;
  /** Ids of nodes; `To` is empty unless the event is a call. */
  readonly From: string;
  readonly To: string;
  readonly Type: string;
  readonly IsHeartbeat: boolean;
  /** JSON. */
  readonly Details: string;
  /** Nanoseconds. */
  readonly Duration: number;
  /** Empty without an error. */
  readonly Error: string;
}

export function recordOf(event: ClusterEvent): EventRecord {
  const { time, node, type, from, to, isHeartbeat, durationMs, error, message, details, client, level } =
    event;
  return {
    Timestamp: time,
    From: from ?? node,
    To: to ?? '',
    Type: type,
    IsHeartbeat: isHeartbeat === true,
    Details: JSON.stringify({ level, message, ...details, ...(client && { client }) }),
    Duration: Math.round((durationMs ?? 0) * 1e6),
    Error: error ?? '',
  };
}

export interface EventQuery {
  /** Only this many of the latest events are returned. */
  readonly limit: number;
  readonly type: string | undefined;
  readonly heartbeats: boolean;
  /** Whether to include calls between nodes. */
  readonly calls: boolean;
  /** RFC 3339; may be empty. */
  readonly since: string;
}

type Row = Readonly<Record<string, unknown>>;

const DAY_FILE = /^events_(\d{4}-\d{2}-\d{2})\.log$/;

export class EventStore {
  readonly #database: EventDatabase;
  readonly #directory: string;

  private constructor(file: string, directory: string) {
    this.#database = new EventDatabase(file, TABLES, INDEXES);
    this.#directory = directory;
  }

  /** @param directory for files `events_*.log`, with a line of JSON for each event */
  static async open(file: string, directory: string): Promise<EventStore> {
    for (const folder of [path.dirname(path.resolve(file)), directory])
      await mkdir(folder, { recursive: true });
    return new EventStore(file, directory);
  }

  /** Set if the indexes could not be built. Queries then give the same results more slowly. */
  get indexError(): Error | undefined {
    return this.#database.indexError;
  }

  /** The id of the last event that was stored for a node, if any. */
  lastIdOf(node: string): string | undefined {
    const [row] = this.#select('SELECT LastId FROM cursors WHERE Node = ?', node);
    return row === undefined ? undefined : textOf(row['LastId']);
  }

  /**
   * Stores a node's events and the id of the last one in one transaction. New events are also
   * appended to the daily files.
   */
  async add(node: string, events: readonly ClusterEvent[]): Promise<void> {
    const last = events.at(-1);
    if (last === undefined) return;
    const linesByDay = new Map<string, string>();
    this.#database.transaction((connection) => {
      const insert = connection.prepare(
        'INSERT OR IGNORE INTO rpc_events VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
      );
      for (const event of events.map((one) => hideKeyNames(one))) {
        const record = recordOf(event);
        const columns = Object.values<string | number>({
          ...record,
          IsHeartbeat: Number(record.IsHeartbeat),
        });
        const { changes } = insert.run(event.id, ...columns, JSON.stringify(event));
        if (changes === 0 || record.IsHeartbeat) continue;
        const day = event.time.slice(0, 10);
        linesByDay.set(day, `${linesByDay.get(day) ?? ''}${JSON.stringify(record)}\n`);
      }
      connection.prepare('INSERT OR REPLACE INTO cursors VALUES (?, ?)').run(node, last.id);
    });
    for (const [day, lines] of linesByDay) await appendFile(this.#locateDayFile(day), lines);
  }

  /** See `hideStoredKeyNames`. */
  hideStoredKeyNames(signal: AbortSignal): Promise<void> {
    return hideStoredKeyNames(this.#database, (time) => this.#locateDayFile(time), signal);
  }

  /** The matching events, oldest first. */
  find({ limit, type, heartbeats, calls, since }: EventQuery): readonly ClusterEvent[] {
    const conditions = [
      'Timestamp >= ?',
      ...(type === undefined ? [] : ['Type = ?']),
      ...(heartbeats ? [] : ['IsHeartbeat = 0']),
      ...(calls ? [] : [`"To" = ''`]),
    ];
    const rows = this.#select(
      `SELECT Event FROM rpc_events INDEXED BY ${chooseIndex(type, { heartbeats, calls }, this.indexError === undefined)}
       WHERE ${conditions.join(' AND ')} ORDER BY Timestamp DESC, EventId DESC LIMIT ?`,
      since,
      ...(type === undefined ? [] : [type]),
      limit,
    );
    return rows.map((row) => JSON.parse(textOf(row['Event'])) as ClusterEvent).reverse();
  }

  /** Statistics without heartbeats. */
  stats(): object {
    const totals = this.indexError === undefined ? 'event_totals' : `(${COUNT_TOTALS})`;
    const rows = this.#select(`SELECT * FROM ${totals} WHERE Total > 0 ORDER BY Type`);
    const sum = (column: string): number => rows.reduce((total, row) => total + Number(row[column]), 0);
    return {
      total_events: sum('Total'),
      avg_duration_ms: Math.round(sum('Durations') / Math.max(1, sum('Timed')) / 1000) / 1000,
      error_count: sum('Errors'),
      event_types: Object.fromEntries(rows.map((row) => [textOf(row['Type']), Number(row['Total'])])),
    };
  }

  /** Removes earlier events, and the files of days that ended before this time. */
  async removeBefore(time: Date, signal?: AbortSignal): Promise<void> {
    const first = time.toISOString();
    const sql = `DELETE FROM rpc_events WHERE EventId IN
      (SELECT EventId FROM rpc_events WHERE Timestamp < ? ORDER BY Timestamp LIMIT ${REMOVAL_STEP_ROWS})`;
    while (this.#database.use((connection) => connection.prepare(sql).run(first)).changes > 0) {
      await setImmediate();
      if (signal?.aborted === true) return;
    }
    for (const name of await readdir(this.#directory)) {
      const day = DAY_FILE.exec(name)?.[1];
      if (day !== undefined && day < first.slice(0, 10))
        await rm(path.join(this.#directory, name), { force: true });
    }
  }

  close(): void {
    this.#database.close();
  }

  #locateDayFile(time: string): string {
    return path.join(this.#directory, `events_${time.slice(0, 10)}.log`);
  }

  #select(sql: string, ...parameters: readonly (string | number)[]): readonly Row[] {
    return this.#database.use((connection) => connection.prepare(sql).all(...parameters) as Row[]);
  }
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');
