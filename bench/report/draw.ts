/** `npm run bench -- report`: draws plots of `bench/results/latest.json`, in the same folder. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { RESULTS } from '../command.js';
import { compare, type Comparison, type Spread, type SystemFigures } from './compare.js';
import { barChart, type Bar } from './plot.js';
import type { Results } from './report.js';
import { systemsToMeasure } from '../load/options.js';
import { TITLES } from '../load/workloads.js';

/**
 * One chart per workload and size, with a group of bars for each number of connections. Maps file
 * names to SVG.
 */
function charts({ runs, peer }: Pick<Results, 'runs' | 'peer'>): Map<string, string> {
  const comparisons = compare(runs);
  const series = systemsToMeasure(peer);
  const files = new Map<string, string>();
  for (const kind of new Set(comparisons.map(kindOf))) {
    const cells = comparisons.filter((one) => kindOf(one) === kind);
    const [first] = cells;
    if (first === undefined) continue;
    const chart = (unit: string, of: (figures: SystemFigures) => Spread): string =>
      barChart({
        title: `${TITLES[first.workload]}, ${first.valueBytes} B`,
        unit,
        series,
        groups: cells.map(({ connections, systems }) => ({
          label: `${connections}`,
          bars: series.map((name) => barOf(systems[name], of)),
        })),
      });
    files.set(
      `${kind}-per-second.svg`,
      chart('per second by connections', ({ perSecond }) => perSecond),
    );
    files.set(
      `${kind}-p99.svg`,
      chart('p99 in ms by connections', ({ p99Ms }) => p99Ms),
    );
  }
  return files;
}

const kindOf = ({ workload, valueBytes }: Comparison): string => `${workload}-${valueBytes}`;

function barOf(figures: SystemFigures | undefined, of: (figures: SystemFigures) => Spread): Bar | undefined {
  if (figures === undefined) return undefined;
  const { median, min, max } = of(figures);
  return { label: median.toLocaleString('en'), value: median, min, max };
}

/** Writes the plots of the results in `directory`, and returns their names. */
export function draw(directory: string): string[] {
  const results = JSON.parse(readFileSync(path.join(directory, 'latest.json'), 'utf8')) as Results;
  const all = charts(results);
  for (const [name, svg] of all) writeFileSync(path.join(directory, name), svg);
  return [...all.keys()];
}

if (process.argv[1] === import.meta.filename) {
  for (const name of draw(RESULTS)) console.log(`bench/results/${name}`);
}
