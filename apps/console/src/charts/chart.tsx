import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

export interface Line {
  readonly name: string;
  /** The name of a CSS variable. */
  readonly colour: string;
  /** One for each time; null leaves a gap. */
  readonly values: readonly (number | null)[];
  /** What the legend shows while the pointer is elsewhere. */
  readonly summary: number | null;
}

export interface ChartProps {
  readonly title: string;
  /** Says what the summaries are, unless they are the latest values. */
  readonly note?: string;
  readonly format: (value: number) => string;
  /** Values are bytes: axis labels are powers of two. */
  readonly isBinary?: boolean;
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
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

function plotOptions(element: HTMLElement, { format, isBinary, lines }: ChartProps): uPlot.Options {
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
        values: (_, ticks) => ticks.map((tick) => format(tick).replace('.0 ', ' ')),
        ...(isBinary === true && { incrs: BINARY_STEPS }),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour }) => {
        const stroke = resolveColour(element, colour);
        return { stroke, width: 1.5, points: { show: true, size: 4, fill: stroke, filter: isolatedPoints } };
      }),
    ],
  };
}

/** Lines over time. */
export function Chart(props: ChartProps) {
  const { times, lines } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  /** The index of the time under the pointer, synchronised between the charts. */
  const [hovered, setHovered] = useState<number | null>();
  const data = useRef<uPlot.AlignedData>([[]]);
  data.current = [[...times], ...lines.map(({ values }) => [...values])];

  useEffect(() => {
    const { current: element } = container;
    if (element === null) return undefined;
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const hooks = { setCursor: [(chart: uPlot) => setHovered(chart.cursor.idx)] };
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot({ ...plotOptions(element, props), hooks }, data.current, element);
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
  }, [lines.map(({ name, colour }) => name + colour).join(' ')]);
  useEffect(() => plot.current?.setData(data.current), [lines]);

  return (
    <figure class="chart">
      <Caption {...props} hovered={hovered ?? undefined} />
      <div ref={container} style={{ height: HEIGHT }} />
    </figure>
  );
}

/** The values at the pointer, or the summaries. */
function Caption({
  title,
  note,
  format,
  times,
  lines,
  hovered,
}: ChartProps & { readonly hovered: number | undefined }) {
  const time = hovered === undefined ? undefined : times[hovered];
  return (
    <figcaption>
      <strong>
        {title} <small>{time === undefined ? note : `at ${clockTime(time, 'medium')}`}</small>
      </strong>
      {lines.map(({ name, colour, values, summary }) => {
        const value = hovered === undefined ? summary : values[hovered];
        return (
          <span key={name} class="legend" style={{ '--node': `var(${colour})` }}>
            {name}: <b>{typeof value === 'number' ? format(value) : '–'}</b>
          </span>
        );
      })}
    </figcaption>
  );
}
