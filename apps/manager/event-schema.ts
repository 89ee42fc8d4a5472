/**
 * The manager's tables. They hold millions of calls, and a query blocks the event loop, so none may
 * read rows that it does not return.
 */

export const TABLES = `
  CREATE TABLE IF NOT EXISTS rpc_events (
    EventId TEXT PRIMARY KEY,
    Timestamp TEXT NOT NULL,
    "From" TEXT NOT NULL,
    "To" TEXT NOT NULL,
    Type TEXT NOT NULL,
    IsHeartbeat INTEGER NOT NULL,
    Details TEXT NOT NULL,
    Duration INTEGER NOT NULL,
    Error TEXT NOT NULL,
    Event TEXT NOT NULL
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS rpc_events_by_time ON rpc_events (Timestamp);
  CREATE INDEX IF NOT EXISTS rpc_events_by_type ON rpc_events (Type, Timestamp);
  CREATE TABLE IF NOT EXISTS cursors (Node TEXT PRIMARY KEY, LastId TEXT NOT NULL) WITHOUT ROWID;`;

const PARTIAL_INDEXES = `
  CREATE INDEX IF NOT EXISTS rpc_events_by_time_no_heartbeats ON rpc_events (Timestamp)
    WHERE IsHeartbeat = 0;
  CREATE INDEX IF NOT EXISTS rpc_events_by_type_no_heartbeats ON rpc_events (Type, Timestamp)
    WHERE IsHeartbeat = 0;
  CREATE INDEX IF NOT EXISTS rpc_events_by_time_no_calls ON rpc_events (Timestamp) WHERE "To" = '';
  CREATE INDEX IF NOT EXISTS rpc_events_by_type_no_calls ON rpc_events (Type, Timestamp) WHERE "To" = '';`;

/** The index that has just the rows of this filter. SQLite lacks the statistics to choose it. */
export function chooseIndex(
  type: string | undefined,
  filter: { heartbeats: boolean; calls: boolean },
  hasPartialIndexes: boolean,
): string {
  const index = type === undefined ? 'rpc_events_by_time' : 'rpc_events_by_type';
  if (!hasPartialIndexes) return index;
  if (!filter.calls) return `${index}_no_calls`;
  return filter.heartbeats ? index : `${index}_no_heartbeats`;
}

const ADD_NEW = `
  INSERT INTO event_totals
    SELECT new.Type, 1, CAST(new.Duration AS REAL), new.Duration > 0, new.Error <> ''
    WHERE new.IsHeartbeat = 0
    ON CONFLICT (Type) DO UPDATE SET Total = Total + 1, Durations = Durations + excluded.Durations,
      Timed = Timed + excluded.Timed, Errors = Errors + excluded.Errors;`;

const SUBTRACT_OLD = `
  UPDATE event_totals SET Total = Total - 1, Durations = Durations - old.Duration,
      Timed = Timed - (old.Duration > 0), Errors = Errors - (old.Error <> '')
    WHERE Type = old.Type AND old.IsHeartbeat = 0;`;

export const COUNT_TOTALS = `
  SELECT Type, count(*) AS Total, total(Duration) AS Durations, sum(Duration > 0) AS Timed,
    sum(Error <> '') AS Errors
  FROM rpc_events WHERE IsHeartbeat = 0 GROUP BY Type`;

/**
 * Sums without heartbeats. They are counted once, in a file that lacks them. Then triggers keep
 * them, also while an earlier release or another program changes the events.
 */
const TOTALS = `
  CREATE TABLE IF NOT EXISTS event_totals AS ${COUNT_TOTALS};
  CREATE UNIQUE INDEX IF NOT EXISTS event_totals_by_type ON event_totals (Type);
  CREATE TRIGGER IF NOT EXISTS event_totals_insert AFTER INSERT ON rpc_events BEGIN ${ADD_NEW} END;
  CREATE TRIGGER IF NOT EXISTS event_totals_delete AFTER DELETE ON rpc_events BEGIN ${SUBTRACT_OLD} END;
  CREATE TRIGGER IF NOT EXISTS event_totals_update AFTER UPDATE ON rpc_events
    BEGIN ${SUBTRACT_OLD} ${ADD_NEW} END;`;

/** These only make queries fast, so the manager can serve a file that has no room for them. */
export const INDEXES = `${PARTIAL_INDEXES} ${TOTALS}`;
