/** Puts the samples of several nodes on a common time axis. */

import { mergeSamples, type VitalsSample } from '../../../../api/observability.js';

export interface Range {
  readonly name: string;
  readonly ms: number;
  /** The distance of two points. */
  readonly stepMs: number;
}

export interface TimeGrid {
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly nodes: readonly GridNode[];
}

interface GridNode {
  readonly id: string;
  /** One for each time; undefined where the node has none. */
  readonly points: readonly (VitalsSample | undefined)[];
  /** Undefined if its newest sample is out of date. */
  readonly current: VitalsSample | undefined;
}

/** The samples of different nodes arrive some seconds apart; older ones are out of date. */
const CURRENT_MS_MAX = 6_000;

/** The axis ends with the newest sample, so it does not depend on the browser's clock. */
export function createGrid(
  nodes: readonly { readonly id: string; readonly samples: readonly VitalsSample[] }[],
  { ms, stepMs }: Range,
): TimeGrid {
  const newestMs = Math.max(0, ...nodes.map(({ samples }) => samples.at(-1)?.time ?? 0));
  const stepOf = (timeMs: number): number => Math.round(timeMs / stepMs);
  const firstStep = stepOf(newestMs - ms);
  const times = Array.from({ length: ms / stepMs + 1 }, (_, at) => ((firstStep + at) * stepMs) / 1000);
  const place = ({ id, samples }: (typeof nodes)[number]): GridNode => {
    const groups = times.map((): VitalsSample[] => []);
    for (const sample of samples) {
      // A late sample covers several steps, and leaves no gap in the line.
      const last = stepOf(sample.time);
      const first = Math.min(last, stepOf(sample.time - sample.intervalMs) + 1);
      for (let step = Math.max(first, firstStep); step <= last; step += 1)
        groups[step - firstStep]?.push(sample);
    }
    const newest = samples.at(-1);
    const isCurrent = newest !== undefined && newestMs - newest.time <= CURRENT_MS_MAX;
    return { id, points: groups.map(mergeSamples), current: isCurrent ? newest : undefined };
  };
  return { times, nodes: nodes.map(place).sort((a, b) => (a.id < b.id ? -1 : 1)) };
}
