/** Finds the latest incident, and puts its slow calls beside what each node measured meanwhile. */

import { formatDuration } from '../../../api/format/format-duration.js';
import type { Measurement, SlowCallsResponse } from '../../../api/inspection/slow-calls.js';
import { mergeSamples, type VitalsSample } from '../../../api/observability.js';
import { PERIOD_MS, type SlowCallLog, type StalledMs } from './slow-call-log.js';
import { describeStalls, isStalled, stallAlarms, type StallFacts, sumStalls } from './stall-alarms.js';

/** So long without a slow call or a stalled node separates two incidents. */
const INCIDENT_GAP_MS = 30_000;
const CHECK_HEALTH = 'Run kv health check.';

type Period = ReturnType<typeof reportNode>['periods'][number];
type Span = readonly [fromMs: number, durationMs: number];

export interface NodeSlowCalls extends StallFacts {
  readonly isLeader: boolean;
  /** Nodes before 0.19.0 don't measure stalls. */
  readonly periods: readonly (Omit<Period, 'stalledMs'> & { readonly stalledMs?: StalledMs })[];
}

/** Adds the CPU time that the vitals have measured in each period. */
export function reportNode(id: string, isLeader: boolean, log: SlowCallLog, vitals: readonly VitalsSample[]) {
  const periods = log.report().map((period) => {
    const samples = vitals.filter(({ time, intervalMs }) => overlaps(period, time - intervalMs, intervalMs));
    return { ...period, cpu: mergeSamples(samples)?.cpu ?? null };
  });
  return { id, isLeader, periods, stalls: log.summarize().stalls };
}

export function mergeReports(
  all: readonly NodeSlowCalls[],
  limit: number,
  nowMs: number,
  unreachable: readonly string[] = [],
): SlowCallsResponse {
  const listed = all.flatMap(({ periods }) => periods.flatMap((period) => period.listed));
  const calls = listed.sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, limit);
  const span = findIncident(all, nowMs);
  const findings = [...stallAlarms({ nodes: all })].map(({ node, message, remedy }) => ({
    node,
    message,
    remedy,
  }));
  // A badly stalled node can't report it, and must not leave the findings to healthier nodes.
  const isAlone = all.length === 1 && unreachable.length > 1;
  for (const node of isAlone ? [] : unreachable)
    findings.push({ node, message: `${node} is stalled, down or cut off.`, remedy: CHECK_HEALTH });
  const measurements: Measurement[] = [];
  const nodes = all.map(({ id, isLeader, periods }) => {
    const shown = periods.filter((period) => overlaps(period, ...(span ?? [nowMs - 60_000, 60_000])));
    const stalls = shown.flatMap(({ stalledMs }) => stalledMs ?? []);
    if (stalls.some(isStalled) && !findings.some(({ node }) => node === id))
      findings.push(describeStalls(id, stalls, (ms) => `${formatDuration(ms)} in the latest incident`));
    // If all the other nodes are silent, the bad link may be this node's own.
    if (isAlone)
      findings.push({
        node: id,
        message: `${id} can't reach ${unreachable.join(', ')}.`,
        remedy: CHECK_HEALTH,
      });
    const durations = shown.flatMap((period) => period.durations);
    for (const name of new Set(durations.map((one) => one.name))) {
      const parts = durations.filter((one) => one.name === name);
      const count = sum(parts, (one) => one.count);
      const meanMs = round(sum(parts, ({ sumMs }) => sumMs) / count);
      measurements.push({
        node: id,
        name,
        count,
        meanMs,
        maxMs: round(Math.max(...parts.map((one) => one.maxMs))),
      });
    }
    const cpus = shown.flatMap(({ cpu }) => cpu ?? []);
    const cpu = cpus.length === 0 ? null : round(sum(cpus, Number) / cpus.length);
    const load = {
      calls: sum(shown, ({ counts }) => counts.calls),
      slowCalls: sum(shown, ({ counts }) => counts.slow),
    };
    return { id, isLeader, ...load, cpu, ...(stalls.length > 0 && { stalledMs: sumStalls(stalls) }) };
  });
  measurements.sort((a, b) => b.meanMs - a.meanMs);
  const incident = span && { start: new Date(span[0]).toISOString(), durationMs: Math.round(span[1]) };
  return { findings, ...(incident && { incident }), calls, measurements, nodes };
}

/** The latest run of slow calls and stalled periods, on any nodes. */
function findIncident(all: readonly NodeSlowCalls[], nowMs: number): Span | undefined {
  const spans = all.flatMap(({ periods }) =>
    periods.flatMap(({ listed, startMs, stalledMs }): Span[] => [
      ...listed.map(({ time, durationMs }): Span => [Date.parse(time), durationMs]),
      ...(stalledMs && isStalled(stalledMs)
        ? [[startMs, Math.min(PERIOD_MS - 1, nowMs - startMs)] as const]
        : []),
    ]),
  );
  const [latest, ...earlier] = spans.sort((a, b) => b[0] + b[1] - (a[0] + a[1]));
  if (latest === undefined) return undefined;
  let [startMs] = latest;
  for (const [fromMs, durationMs] of earlier)
    if (startMs - (fromMs + durationMs) < INCIDENT_GAP_MS) startMs = Math.min(startMs, fromMs);
  return [startMs, latest[0] + latest[1] - startMs];
}

function overlaps({ startMs }: { readonly startMs: number }, fromMs: number, durationMs: number): boolean {
  return fromMs < startMs + PERIOD_MS && fromMs + durationMs >= startMs;
}

const sum = <T>(items: readonly T[], read: (item: T) => number): number =>
  items.reduce((total, item) => total + read(item), 0);

const round = (value: number): number => Math.round(value * 100) / 100;
