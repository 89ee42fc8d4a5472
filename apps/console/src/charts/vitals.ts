import { useEffect, useRef } from 'preact/hooks';
import type { NodeVitals, VitalsResponse } from '../../../../api/observability.js';
import { call } from '../api.js';
import { usePolled } from '../hooks.js';

const POLL_MS = 2_000;
/** The browser's clock may be ahead of those of the nodes. */
const CLOCK_MARGIN_MS = 120_000;

/** A node that is unreachable keeps its samples, but has no `status`. */
export type KnownVitals = Omit<NodeVitals, 'status'> & Partial<NodeVitals>;
export type Vitals = ReadonlyMap<string, KnownVitals>;

/** The vitals of all nodes for at least the last `rangeMs`; undefined before the first answer. */
export function useVitals(rangeMs: number): Vitals | undefined {
  const known = useRef({ rangeMs, vitals: new Map() as Vitals, responders: [] as readonly string[] });
  const { value, refresh } = usePolled(async (signal) => {
    const { vitals, responders } = known.current;
    // A longer range begins before the known samples, so everything is fetched again.
    const isComplete = rangeMs <= known.current.rangeMs && responders.length > 0;
    const newest = responders.map((id) => vitals.get(id)?.samples.at(-1)?.time ?? 0);
    const since = isComplete ? Math.min(...newest) : Date.now() - rangeMs - CLOCK_MARGIN_MS;
    const { nodes } = await call<VitalsResponse>('cluster/vitals', { query: { since }, signal });
    const next = new Map<string, KnownVitals>(
      [...vitals].map(([id, { samples }]) => [id, { id, samples, calls: [] }]),
    );
    for (const node of nodes) {
      const first = node.samples[0]?.time ?? Infinity;
      const start = (node.samples.at(-1)?.time ?? 0) - rangeMs - CLOCK_MARGIN_MS;
      const older = vitals.get(node.id)?.samples.filter(({ time }) => start < time && time < first) ?? [];
      next.set(node.id, { ...node, samples: [...older, ...node.samples] });
    }
    known.current = { rangeMs, vitals: next, responders: nodes.map(({ id }) => id) };
    return next;
  }, POLL_MS);
  useEffect(() => {
    if (rangeMs !== known.current.rangeMs) refresh();
  }, [rangeMs]);
  return value;
}
