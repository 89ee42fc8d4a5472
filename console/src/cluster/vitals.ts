/** The vitals of all nodes on a common time axis. */

import { useRef } from 'preact/hooks';
import type { VitalsResponse, VitalsSample } from '../../../api/observability.js';
import { call } from '../api.js';
import { usePolled } from '../hooks.js';
import type { Series } from './chart.js';

const POLL_MS = 2_000;
const HISTORY_MS = 15 * 60_000;

export type Vitals = ReadonlyMap<string, readonly VitalsSample[]>;

/** Undefined before the first answer. */
export function useVitals(): Vitals | undefined {
  const history = useRef(new Map<string, VitalsSample[]>());
  const responders = useRef<readonly string[]>([]);
  const { value } = usePolled(async (signal) => {
    const known = responders.current.map((id) => history.current.get(id)?.at(-1)?.time ?? 0);
    const since = known.length === 0 ? 0 : Math.min(...known);
    const { nodes } = await call<VitalsResponse>('cluster/vitals', { query: { since }, signal });
    responders.current = nodes.map(({ id }) => id);
    // An unreachable node keeps its samples.
    const next = new Map(history.current);
    for (const { id, samples } of nodes) {
      const before = history.current.get(id) ?? [];
      const last = before.at(-1)?.time ?? 0;
      const all = [...before, ...samples.filter(({ time }) => time > last)];
      const newest = all.at(-1)?.time ?? 0;
      const recent = all.filter(({ time }) => time > newest - HISTORY_MS);
      next.set(id, recent);
    }
    history.current = next;
    return next;
  }, POLL_MS);
  return value;
}

/** Rounds times, since the samples of different nodes are some milliseconds apart. */
export function linesOf(
  vitals: Vitals,
  pick: (sample: VitalsSample) => number | null,
): { readonly times: readonly number[]; readonly series: readonly Series[] } {
  const step = (time: number): number => Math.round(time / POLL_MS) * (POLL_MS / 1000);
  const times = [...new Set([...vitals.values()].flat().map(({ time }) => step(time)))].sort((a, b) => a - b);
  const series = [...vitals]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([label, samples]) => {
      const byTime = new Map(samples.map((sample) => [step(sample.time), pick(sample)]));
      return { label, values: times.map((time) => byTime.get(time) ?? null) };
    });
  return { times, series };
}
