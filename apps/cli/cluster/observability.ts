/** `kv events …` and `kv latency stats`. */

import { PATHS } from '../../../api/paths.js';
import type { CallStats, ClusterEvent, EventsResponse, VitalsResponse } from '../../../api/observability.js';
import type { Context } from '../context.js';
import { writeText } from '../files/output-file.js';
import { getFromAny } from '../http.js';
import { formatOf } from '../options.js';
import { jsonLine, print, warn } from '../output.js';

const EVENTS_DEFAULT = 20;
/** The most events that one request returns. */
const EVENTS_MAX = 10_000;

interface EventFilter {
  readonly type?: string | undefined;
  readonly limit?: number | undefined;
  /** Whether to include the calls between nodes. Default: true. */
  readonly calls?: boolean;
}

async function fetchEvents(
  context: Context,
  { type, limit, calls = true }: EventFilter,
): Promise<readonly ClusterEvent[]> {
  const query = new URLSearchParams({ limit: String(limit ?? EVENTS_DEFAULT) });
  if (type !== undefined) query.set('type', type);
  if (!calls) query.set('calls', 'false');
  const path = `${PATHS.clusterEvents}?${query.toString()}`;
  const { events, unreachable = [], warning } = (await getFromAny(context, path)) as EventsResponse;
  if (unreachable.length > 0) warn(`the events of unreachable nodes are missing: ${unreachable.join(', ')}`);
  if (warning !== undefined) warn(warning);
  return events;
}

/** Prints the latest events, newest last, without heartbeats. */
export async function listEvents(context: Context, filter: EventFilter): Promise<void> {
  // The calls between nodes would push all other events off the screen.
  const calls = context.format !== 'table' || filter.type !== undefined;
  const events = await fetchEvents(context, { calls, ...filter });
  const rows = events.map(({ time, node, type, durationMs, error, message, client }) => {
    const by =
      client === undefined ? '' : `, by ${client.name ?? 'an anonymous client'} from ${client.address}`;
    return [time, node, type, durationMs?.toFixed(2), `${error ?? message}${by}`];
  });
  await print(context.format, events, ['time', 'node', 'type', 'ms', 'message'], rows);
}

export async function eventStats(context: Context): Promise<void> {
  const events = await fetchEvents(context, { limit: EVENTS_MAX });
  const durations = events.flatMap(({ durationMs }) => durationMs ?? []);
  const types: Record<string, number> = {};
  for (const { type, calls = 1 } of events) types[type] = (types[type] ?? 0) + calls;
  const stats = {
    avg_duration_ms: durations.reduce((sum, ms) => sum + ms, 0) / Math.max(durations.length, 1),
    total_events: Object.values(types).reduce((sum, count) => sum + count, 0),
    event_types: types,
    error_count: events.filter(({ error }) => error !== undefined).length,
  };
  const rows = [
    ['avg_duration_ms', stats.avg_duration_ms.toFixed(2)],
    ['total_events', stats.total_events],
    ['error_count', stats.error_count],
    ...Object.entries(types).map(([type, count]) => [`event_types.${type}`, count]),
  ];
  await print(context.format, [stats], ['statistic', 'value'], rows);
}

/** The columns of `kv-manager`; the duration is in nanoseconds. */
const COLUMNS: Readonly<Record<string, (event: ClusterEvent) => string | undefined>> = {
  Timestamp: ({ time }) => time,
  Node: ({ node }) => node,
  Type: ({ type }) => type,
  From: ({ from }) => from,
  To: ({ to }) => to,
  IsHeartbeat: ({ isHeartbeat = false }) => String(isHeartbeat),
  Duration: ({ durationMs }) => (durationMs === undefined ? '' : String(Math.round(durationMs * 1e6))),
  Error: ({ error }) => error,
  Message: ({ message }) => message,
  Details: ({ details }) => details && JSON.stringify(details),
};

/** CSV for spreadsheets, or JSON lines. */
export async function exportEvents(context: Context, file: string): Promise<void> {
  const events = await fetchEvents(context, { limit: EVENTS_MAX });
  const format = formatOf(file);
  const { tableLine } = await import('../files/csv/write.js');
  const lineOf = (cells: string[]): string => tableLine(cells, format === 'tsv' ? '\t' : ',');
  const cellsOf = (event: ClusterEvent) => Object.values(COLUMNS).map((cell) => cell(event) ?? '');
  const lines =
    format === 'jsonl' ? events.map(jsonLine) : [Object.keys(COLUMNS), ...events.map(cellsOf)].map(lineOf);
  await writeText(file, lines);
  process.stderr.write(`exported ${events.length} events\n`);
}

const LATENCY_HEAD = ['call', 'from', 'to', 'calls', 'errors', 'mean ms', 'p50 ms', 'p99 ms', 'max ms'];

/** Prints latencies by kind of call and pair of nodes. */
export async function latencyStats(context: Context): Promise<void> {
  const path = `${PATHS.vitals}?since=${Date.now()}`;
  const { nodes, unreachable = [] } = (await getFromAny(context, path)) as VitalsResponse;
  if (unreachable.length > 0) warn(`the calls of these nodes are missing: ${unreachable.join(', ')}`);
  const keyOf = ({ type, isHeartbeat, from, to }: CallStats): string =>
    [type, isHeartbeat === true ? 1 : 0, from, to].join(' ');
  const calls = nodes
    .flatMap((node) => node.calls)
    .sort((a, b) => keyOf(a).localeCompare(keyOf(b), 'en', { numeric: true }));
  const rows = calls.map((call) => [
    call.isHeartbeat === true ? `${call.type} (heartbeat)` : call.type,
    call.from,
    call.to,
    call.calls,
    call.errors,
    ...[call.meanMs, call.p50Ms, call.p99Ms, call.maxMs].map((ms) => ms.toFixed(2)),
  ]);
  await print(context.format, [{ calls }], LATENCY_HEAD, rows, ['mean ms', 'max ms', 'calls', 'p50 ms']);
}
