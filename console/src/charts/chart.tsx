import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { VitalsSample } from '../../../api/observability.js';
import { colourVariable, nodeStyle } from '../cluster/node-name.js';
import type { TimeGrid } from './time-grid.js';

export interface Measure {
  readonly title: string;
  readonly pick: (sample: VitalsSample) => number | null;
  readonly format: (value: number) => string;
  /** Values are bytes: axis labels are powers of two. */
  readonly isBinary?: boolean;
}

interface ChartProps {
  readonly measure: Measure;
  readonly grid: TimeGrid;
}

const HEIGHT = 150;
const BINARY_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);
/** In seconds: steps at which ticks fall on round times. */
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * 60);

/** Values between two gaps get a dot, since their line would have no length. */
function isolatedPoints(chart: uPlot, series: number): number[] {
  const values = chart.data[series] ?? [];
  const has = (at: number): boolean => typeof values[at] === 'number';
  return [...values.keys()].filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

const clockTime = (seconds: number, timeStyle: 'short' | 'medium'): string =>
  new Date(seconds * 1000).toLocaleTimeString('en-GB', { timeStyle });

/** A canvas knows neither CSS variables nor `light-dark()`, so the element resolves them. */
function resolveColour(element: HTMLElement, variable: string): string {
  element.style.color = `var(${variable})`;
  return getComputedStyle(element).color;
}

function plotOptions(element: HTMLElement, { measure, grid }: ChartProps): uPlot.Options {
  const line = { stroke: resolveColour(element, '--line'), width: 1 };
  const axis = { stroke: resolveColour(element, '--muted'), grid: line, font: '11px system-ui' };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false }, sync: { key: 'charts' } },
    scales: { y: { range: (_, __, max) => [0, Math.max(max * 1.1, 5)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 45,
        incrs: TIME_STEPS,
        ticks: { ...line, size: 4 },
        values: (_, ticks) => ticks.map((tick) => clockTime(tick, 'short')),
      },
      {
        ...axis,
        size: 66,
        ticks: { show: false },
        values: (_, ticks) => ticks.map((tick) => measure.format(tick).replace('.0 ', ' ')),
        ...(measure.isBinary === true && { incrs: BINARY_STEPS }),
      },
    ],
    series: [
      {},
      ...grid.nodes.map(({ id }) => {
        const stroke = resolveColour(element, colourVariable(id));
        return { stroke, width: 1.5, points: { show: true, size: 4, fill: stroke, filter: isolatedPoints } };
      }),
    ],
  };
}

/** One line per node over time. */
export function Chart({ measure, grid }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  /** The index of the time under the pointer, synchronised between the charts. */
  const [hovered, setHovered] = useState<number | null>();
  const lines = grid.nodes.map(({ points }) => points.map((point) => (point ? measure.pick(point) : null)));
  const data = useRef<uPlot.AlignedData>([[]]);
  data.current = [[...grid.times], ...lines];

  useEffect(() => {
    const { current: element } = container;
    if (element === null) return undefined;
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const hooks = { setCursor: [(chart: uPlot) => setHovered(chart.cursor.idx)] };
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot({ ...plotOptions(element, { measure, grid }), hooks }, data.current, element);
    };
    draw();
    const observer = new ResizeObserver(() =>
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    observer.observe(element);
    scheme.addEventListener('change', draw);
    return () => {
      observer.disconnect();
      scheme.removeEventListener('change', draw);
      plot.current?.destroy();
      plot.current = null;
    };
    // The effect below updates the data; only a different set of lines needs a new chart.
  }, [grid.nodes.map(({ id }) => `${id}${colourVariable(id)}`).join(' ')]);
  useEffect(() => plot.current?.setData(data.current), [grid]);

  return (
    <figure class="chart">
      <Caption measure={measure} grid={grid} hovered={hovered ?? undefined} />
      <div ref={container} style={{ height: HEIGHT }} />
    </figure>
  );
}

/** The values at the pointer, or the latest ones. */
function Caption({ measure, grid, hovered }: ChartProps & { readonly hovered: number | undefined }) {
  const time = hovered === undefined ? undefined : grid.times[hovered];
  return (
    <figcaption>
      <strong>
        {measure.title} {time !== undefined && <small>at {clockTime(time, 'medium')}</small>}
      </strong>
      {grid.nodes.map(({ id, points, current }) => {
        const sample = hovered === undefined ? current : points[hovered];
        const value = sample && measure.pick(sample);
        return (
          <span key={id} class="legend" style={nodeStyle(id)}>
            {id}: <b>{typeof value === 'number' ? measure.format(value) : '–'}</b>
          </span>
        );
      })}
    </figcaption>
  );
}
