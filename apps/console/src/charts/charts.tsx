import { useMemo } from 'preact/hooks';
import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import type { VitalsSample } from '../../../../api/observability.js';
import { colourVariable } from '../cluster/node-name.js';
import { count } from '../format.js';
import { linkTo, useRoute } from '../hooks.js';
import { Chart, type ChartProps } from './chart.js';
import { createGrid, type Range } from './time-grid.js';
import type { Vitals } from './vitals.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** A node keeps a sample every two seconds for 15 minutes, and one a minute for a day. */
const RANGES = [
  { name: '5m', ms: 5 * MINUTE_MS, stepMs: 2_000 },
  { name: '15m', ms: 15 * MINUTE_MS, stepMs: 6_000 },
  { name: '1h', ms: HOUR_MS, stepMs: MINUTE_MS },
  { name: '6h', ms: 6 * HOUR_MS, stepMs: 2 * MINUTE_MS },
  { name: '24h', ms: 24 * HOUR_MS, stepMs: 5 * MINUTE_MS },
] as const satisfies readonly Range[];

const rate = (value: number): string => (value < 10 ? String(Math.round(value * 10) / 10) : count(value));
const percent = (value: number): string => `${value.toFixed(0)} %`;

interface Measure extends Omit<ChartProps, 'times' | 'lines'> {
  readonly pick: (sample: VitalsSample) => number | null;
}

const MEASURES: readonly Measure[] = [
  { title: 'Requests per second', pick: (sample) => sample.requestsPerSecond, format: rate },
  { title: 'Latency, p99', pick: (sample) => sample.p99Ms, format: formatDuration },
  { title: 'Server errors per second', pick: (sample) => sample.errorsPerSecond, format: rate },
  { title: 'Keys', pick: (sample) => sample.keys, format: count },
  { title: 'CPU, % of one core', pick: (sample) => sample.cpu * 100, format: percent },
  { title: 'Memory', pick: (sample) => sample.memoryBytes, format: formatSize, isBinary: true },
  { title: 'Data on disk', pick: (sample) => sample.dataBytes, format: formatSize, isBinary: true },
  { title: 'Free disk', pick: (sample) => sample.diskFreeBytes, format: formatSize, isBinary: true },
];

/** The range is part of the URL. */
export function useRange(): Range {
  const name = useRoute().params.get('range');
  return RANGES.find((range) => range.name === name) ?? RANGES[0];
}

interface ChartsProps {
  readonly vitals: Vitals | undefined;
  readonly range: Range;
  /** Absent: all nodes. */
  readonly node?: string;
}

export function Charts({ vitals, range, node }: ChartsProps) {
  const { page, params } = useRoute();
  // Redrawn only for new samples, not for every status update.
  const charts = useMemo(() => {
    if (vitals === undefined) return undefined;
    const { times, nodes } = createGrid([...vitals.values()], range);
    const shown = nodes.filter(({ id }) => node === undefined || id === node);
    if (shown.every(({ points }) => points.every((point) => point === undefined)))
      return (
        <p class="muted">
          No data for this time range. Each node keeps its own measurements, and loses them when it restarts.
        </p>
      );
    return MEASURES.map(({ pick, ...measure }) => {
      const lines = shown.map(({ id, points, current }) => ({
        name: id,
        colour: colourVariable(id),
        values: points.map((point) => (point ? pick(point) : null)),
        summary: current ? pick(current) : null,
      }));
      return <Chart key={measure.title} {...measure} times={times} lines={lines} />;
    });
  }, [vitals, range, node]);
  return (
    <section aria-label="Charts">
      <div class="heading">
        <h2>Load and resources</h2>
        <nav class="choice" aria-label="Time range">
          {RANGES.map(({ name }) => (
            <a
              key={name}
              href={linkTo(page, { ...Object.fromEntries(params), range: name })}
              aria-current={name === range.name ? 'true' : undefined}
            >
              {name}
            </a>
          ))}
        </nav>
      </div>
      <div class="charts">{charts}</div>
    </section>
  );
}
