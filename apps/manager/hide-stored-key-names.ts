/** Masks the deleted prefixes that a manager of 0.14.0 has written to its database and files. */

import { createReadStream, existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setImmediate } from 'node:timers/promises';
import { DELETE_EVENT, hideKeyNames } from '../../api/hide-key-names.js';
import type { ClusterEvent } from '../../api/observability.js';
import { replaceFile } from '../../persistence/files.js';
import type { EventDatabase } from './event-database.js';

/** Requests are served between two steps. */
const STEP_ROWS = 1_000;
/** A rebuild blocks all requests, so a larger database is left to its operator. */
const VACUUM_BYTES_MAX = 256 * 1024 * 1024;

const SELECT_STEP = `SELECT EventId, Timestamp, Details, Event FROM rpc_events INDEXED BY rpc_events_by_type
  WHERE Type = '${DELETE_EVENT}' AND (Timestamp, EventId) > (?, ?) ORDER BY Timestamp, EventId LIMIT ${STEP_ROWS}`;

type Row = Readonly<Record<'EventId' | 'Timestamp' | 'Details' | 'Event', string>>;

/**
 * Checks every stored delete, because the manager may have been rolled back since its last run.
 * A day's file is rewritten before its rows, so that an interrupted run is finished by the next.
 * No events may be added meanwhile.
 */
export async function hideStoredKeyNames(
  database: EventDatabase,
  locateDayFile: (time: string) => string,
  signal: AbortSignal,
): Promise<void> {
  const rewritten = new Set<string>();
  let after = ['', ''];
  while (!signal.aborted) {
    const rows = database.use((connection) => connection.prepare(SELECT_STEP).all(...after) as Row[]);
    const last = rows.at(-1);
    if (last === undefined) break;
    after = [last.Timestamp, last.EventId];
    const exposed = rows.filter(({ Details }) => hideInDetails(Details) !== Details);
    for (const file of exposed.map(({ Timestamp }) => locateDayFile(Timestamp))) {
      if (!rewritten.has(file) && existsSync(file)) await rewriteFile(file);
      rewritten.add(file);
    }
    if (exposed.length > 0) rewriteRows(database, exposed);
    await setImmediate();
  }
  if (rewritten.size > 0) wipeFreeSpace(database);
}

/** Copies of the old rows stay in the file's free space until it is rebuilt. */
function wipeFreeSpace(database: EventDatabase): void {
  database.use((connection) => {
    const size = connection.prepare(
      'SELECT page_count * page_size AS bytes FROM pragma_page_count, pragma_page_size',
    );
    if ((size.get() as { bytes: number }).bytes > VACUUM_BYTES_MAX) return;
    try {
      connection.exec('VACUUM');
    } finally {
      // If the rebuild ran out of space, its write-ahead log has filled the disk.
      connection.exec('PRAGMA wal_checkpoint(TRUNCATE)');
    }
  });
}

/** The column `Details` has an event's message and details in one object. */
function hideInDetails(json: string): string {
  const fields = JSON.parse(json) as Record<string, unknown>;
  const { message, details } = hideKeyNames({ type: DELETE_EVENT, message: '', details: fields });
  return JSON.stringify({ ...details, message });
}

function rewriteRows(database: EventDatabase, rows: readonly Row[]): void {
  database.transaction((connection) => {
    const update = connection.prepare('UPDATE rpc_events SET Details = ?, Event = ? WHERE EventId = ?');
    for (const { EventId, Details, Event } of rows)
      update.run(
        hideInDetails(Details),
        JSON.stringify(hideKeyNames(JSON.parse(Event) as ClusterEvent)),
        EventId,
      );
  });
}

async function rewriteFile(file: string): Promise<void> {
  const { mode } = await stat(file);
  await replaceFile(file, readHiddenLines(file), { mode });
}

async function* readHiddenLines(file: string): AsyncGenerator<string, void> {
  for await (const line of createInterface({ input: createReadStream(file) }))
    yield line.includes(`"Type":"${DELETE_EVENT}"`) ? hideInLine(line) : `${line}\n`;
}

/** Drops a line that a crash has cut off, since its key names can't be located. */
function hideInLine(line: string): string {
  try {
    const record = JSON.parse(line) as Pick<Row, 'Details'>;
    return `${JSON.stringify({ ...record, Details: hideInDetails(record.Details) })}\n`;
  } catch {
    return '';
  }
}
