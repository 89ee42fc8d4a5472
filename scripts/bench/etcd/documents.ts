/**
 * `npm run bench -- report`: draws the chart and writes the tables of docs/performance.md from
 * `scripts/bench/results/etcd.json`, and quotes that page in the README. `npm run bench -- etcd`
 * does too.
 */

import { renderPages, writeFiles } from '../report/pages.js';
import { drawChart } from './chart.js';
import { readMeasurements, toRows, type Measurement } from './measurements.js';
import { fullTables } from './tables.js';

/** The contents of the files that show the measurements, by their paths in the project. */
export function renderFiles(measurements: readonly Measurement[]): Record<string, string> {
  return {
    'scripts/bench/results/etcd.json': `${JSON.stringify(measurements)}\n`,
    'scripts/bench/results/etcd.svg': drawChart(toRows(measurements)),
    ...renderPages('etcd', fullTables(measurements)),
  };
}

export function publish(measurements: readonly Measurement[]): void {
  writeFiles(renderFiles(measurements));
}

if (process.argv[1] === import.meta.filename) {
  publish(readMeasurements());
  console.log('the chart, README.md and docs/performance.md agree with scripts/bench/results/etcd.json');
}
