/** `kv events …` and `kv latency stats`. */

import { PATHS } from '../../../api/paths.js';
import type { CallStats, ClusterEvent, EventsResponse, VitalsResponse } from '../../../api/observability.js';
import type { Context } from '../context.js';
import { getFromAny } from '../http.js';
import { formatOf } from '../options.js';
import { jsonLine, print, warn, type Cell } from '../output.js';

const EVENTS_DEFAULT = 20;
/** The most events that one request returns. */
const EVENTS_MAX = 10_000;
/** The table finds its calls among this many of the latest events, unless its limit is higher. */
const CALL_EVENTS = 1_000;
const EVENTS_HEAD = ['time', 'node', 'type', 'ms', 'message'];

interface EventFilter {
  readonly type?: string | undefined;
  readonly limit?: number | undefined;
  /** Whether to include the calls between nodes. Default: true. */
  readonly calls?: boolean;
}

async function requestEvents(
  context: Context,
  { type, limit, calls = true }: EventFilter,
): Promise<EventsResponse> {
  const query = new URLSearchParams({ limit: String(limit ?? EVENTS_DEFAULT) });
  if (type !== undefined) query.set('type', type);
  if (!calls) query.set('calls', 'false');
  return (await getFromAny(context, `${PATHS.clusterEvents}?${query.toString()}`)) as EventsResponse;
}

/** Warns if events are missing. */
async function fetchEvents(context: Context, filter: EventFilter): Promise<readonly ClusterEvent[]> {
  const { events, unreachable = [], warning } = await requestEvents(context, filter);
  if (unreachable.length > 0) warn(`events from unreachable nodes are missing: ${unreachable.join(', ')}`);
  if (warning !== undefined) warn(warning);
  return events;
}

/** Prints the latest events, newest last, without heartbeats. */
export async function listEvents(context: Context, filter: EventFilter): Promise<void> {
  const isOverview = context.format === 'table' && filter.type === undefined;
  if (!isOverview || !process.stdout.isTTY) {
    const events = await fetchEvents(context, { calls: !isOverview, ...filter });
    return print(context.format, events, EVENTS_HEAD, events.map(formatEvent));
  }
  // The other events get a request of their own, since the calls of a busy cluster crowd them out.
  const { limit = EVENTS_DEFAULT } = filter;
  const [others, latest] = await Promise.all([
    fetchEvents(context, { limit, calls: false }),
    requestEvents(context, { limit: Math.max(limit, CALL_EVENTS) }),
  ]);
  // Take `prefix-deleted` events only from `others`, since the node caps their share of the list
  // only in that request.
  const recent = latest.events.filter(({ type }) => type !== 'prefix-deleted');
  const ids = new Set(recent.map(({ id }) => id));
  const events = [...others.filter(({ id }) => !ids.has(id)), ...recent];
  events.sort((a, b) => a.time.localeCompare(b.time, 'en'));
  return print('table', [], EVENTS_HEAD, groupCalls(events).slice(-limit).map(formatRun));
}

function formatEvent({ time, node, type, durationMs, error, message, client }: ClusterEvent): Cell[] {
  const by =
    client === undefined ? '' : `, by ${client.name ?? 'an anonymous client'} from ${client.address}`;
  return [time, node, type, durationMs?.toFixed(2), `${error ?? message}${by}`];
}

/** Consecutive calls between nodes, or one event of another kind. */
type EventRun = [ClusterEvent, ...ClusterEvent[]];

function groupCalls(events: readonly ClusterEvent[]): EventRun[] {
  const runs: EventRun[] = [];
  for (const event of events) {
    const run = runs.at(-1);
    if (event.from !== undefined && run?.[0].from !== undefined) run.push(event);
    else runs.push([event]);
  }
  return runs;
}

/** The row has the time of the last call, and the duration of the slowest one. */
function formatRun(run: EventRun): Cell[] {
  const [first] = run;
  if (run.length === 1) return formatEvent(first);
  const list = (field: 'node' | 'type' | 'to'): string =>
    [...new Set(run.flatMap((event) => event[field] ?? []))].sort().join(', ');
  const count = run.reduce((sum, { calls = 1 }) => sum + calls, 0);
  const slowestMs = Math.max(...run.map(({ durationMs = 0 }) => durationMs));
  const { error, to = '' } = run.findLast((event) => event.error !== undefined) ?? {};
  const failure = error === undefined ? '' : `; last error (to ${to}): ${error}`;
  const message = `${count} calls to ${list('to')} since ${first.time}${failure}`;
  return [run.at(-1)?.time, list('node'), list('type'), slowestMs.toFixed(2), message];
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
  const { writeText } = await import('../files/output-file.js');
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
  if (unreachable.length > 0)
    warn(`latency data from unreachable nodes is missing: ${unreachable.join(', ')}`);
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
