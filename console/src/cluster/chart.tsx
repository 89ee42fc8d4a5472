import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

export interface Series {
  readonly label: string;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  readonly format: (value: number) => string;
  /** Values are bytes: axis labels are multiples of MiB. */
  readonly isBinary?: boolean;
}

const COLOURS = ['--accent', '--good', '--warn', '--violet', '--bad', '--cyan', '--muted'];
const HEIGHT = 150;
/** The samples of different nodes arrive up to two steps apart; older ones are out of date. */
const RECENT_SAMPLES = 3;

/** Values between two gaps get a dot, since their line would have no length. */
function isolatedPoints(chart: uPlot, series: number): number[] {
  const values = chart.data[series] ?? [];
  const has = (at: number): boolean => typeof values[at] === 'number';
  return [...values.keys()].filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

const BINARY_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);

const clockTime = (seconds: number): string =>
  new Date(seconds * 1000).toLocaleTimeString('en-GB', { timeStyle: 'medium' });

const colour = (name: string): string =>
  getComputedStyle(document.documentElement).getPropertyValue(name).trim();

/** The CSS variable with the colour of a line. */
const colourName = (at: number): string => COLOURS[at % COLOURS.length] ?? '';

/** One line per node over time. */
export function Chart({ title, times, series, format, isBinary = false }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  /** The index of the sample under the pointer, synchronised between the charts. */
  const [hovered, setHovered] = useState<number | null>();
  const data = [times, ...series.map(({ values }) => values)] as unknown as uPlot.AlignedData;
  const names = series.map(({ label }) => label).join(' ');

  useEffect(() => {
    const { current: element } = container;
    if (element === null) return undefined;
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const draw = (): void => {
      plot.current?.destroy();
      const axis = {
        stroke: colour('--muted'),
        grid: { stroke: colour('--line'), width: 1 },
        font: '11px system-ui',
      };
      plot.current = new uPlot(
        {
          width: element.clientWidth,
          height: HEIGHT,
          legend: { show: false },
          cursor: { y: false, points: { show: false }, sync: { key: 'charts' } },
          hooks: { setCursor: [(chart) => setHovered(chart.cursor.idx)] },
          scales: { y: { range: (_, __, max) => [0, Math.max(max * 1.1, 5)] } },
          axes: [
            { ...axis, size: 28, space: 70, values: (_, ticks) => ticks.map(clockTime) },
            {
              ...axis,
              size: 62,
              values: (_, ticks) => ticks.map(format),
              ...(isBinary && { incrs: BINARY_STEPS }),
            },
          ],
          series: [
            {},
            ...series.map(({ label }, at) => ({
              label,
              stroke: colour(colourName(at)),
              width: 1.5,
              points: { show: true, size: 4, filter: isolatedPoints },
            })),
          ],
        },
        data,
        element,
      );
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
  }, [names]);
  useEffect(() => plot.current?.setData(data));

  return (
    <figure class="chart">
      <Caption title={title} times={times} series={series} format={format} hovered={hovered ?? undefined} />
      <div ref={container} />
    </figure>
  );
}

type CaptionProps = Omit<ChartProps, 'isBinary'> & { readonly hovered: number | undefined };

/** The values at the pointer, or the latest ones. */
function Caption({ title, times, series, format, hovered }: CaptionProps) {
  const time = hovered === undefined ? undefined : times[hovered];
  return (
    <figcaption>
      <strong>
        {title} {time !== undefined && <small>at {clockTime(time)}</small>}
      </strong>
      {series.map(({ label, values }, at) => {
        const latest = values.slice(-RECENT_SAMPLES).findLast((value) => value !== null);
        const shown = time === undefined ? latest : values[hovered ?? 0];
        return (
          <span key={label} class="legend" style={{ '--state': `var(${colourName(at)})` }}>
            {label} <b>{typeof shown === 'number' ? format(shown) : '–'}</b>
          </span>
        );
      })}
    </figcaption>
  );
}
