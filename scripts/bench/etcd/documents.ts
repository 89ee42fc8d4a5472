/**
 * `npm run bench -- report`: draws the chart and writes the tables of docs/performance.md from
 * `scripts/bench/results/etcd.json`, and quotes that page in the README. `npm run bench -- etcd`
 * does too.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../launcher/cluster.js';
import { quoteHeadlines } from '../report/headlines.js';
import { drawChart } from './chart.js';
import { readMeasurements, toRows, type Measurement } from './measurements.js';
import { fullTables } from './tables.js';

/** Formatters ignore the text between them. */
export const MARKERS = ['<!-- prettier-ignore-start -->\n', '<!-- prettier-ignore-end -->'] as const;

/** The document with `block` between its markers; throws unless there is exactly one pair. */
export function withBlock(document: string, block: string): string {
  const [begin, end] = MARKERS;
  const [before = '', rest = '', ...more] = document.split(begin);
  const [, ...after] = rest.split(end);
  if (more.length > 0 || after.length !== 1) throw new Error('the document does not have the markers once');
  return [before, begin, block, end, ...after].join('');
}

/** The contents of the files that show the measurements, by their paths in the project. */
export function renderFiles(measurements: readonly Measurement[]): Record<string, string> {
  const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8');
  const page = withBlock(read('docs/performance.md'), fullTables(measurements));
  return {
    'scripts/bench/results/etcd.json': `${JSON.stringify(measurements)}\n`,
    'scripts/bench/results/etcd.svg': drawChart(toRows(measurements)),
    'README.md': withBlock(read('README.md'), quoteHeadlines(page)),
    'docs/performance.md': page,
  };
}

export function publish(measurements: readonly Measurement[]): void {
  for (const [file, content] of Object.entries(renderFiles(measurements)))
    writeFileSync(path.join(ROOT, file), content);
}

if (process.argv[1] === import.meta.filename) {
  publish(readMeasurements());
  console.log('the chart, README.md and docs/performance.md agree with scripts/bench/results/etcd.json');
}
