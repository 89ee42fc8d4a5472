/** The Markdown of `npm run bench -- etcd`. All figures are medians of the rounds. */

import { medianOf, ratioText } from '../report/spread.js';
import { integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import { describeOrigins } from '../report/pages.js';
import type { Sample } from './go-load.js';
import { perSecond, toRows, type Measurement, type Row } from './measurements.js';
import { START_SECONDS } from './works.js';

/** A figure of quorumkv, and the same of etcd. */
function both(row: Row, figure: (sample: Sample) => number, format: (value: number) => string): string[] {
  return [row.quorumkv, row.etcd].map((samples) => format(medianOf(samples.map(figure))));
}

const decimal = (value: number): string => (value < 100 ? value.toFixed(1) : integer(value));
const rates = (row: Row): string[] => both(row, perSecond, decimal);
const memory = (row: Row): string[] => both(row, ({ residentBytes }) => residentBytes, mebibytes);

function fullRow(row: Row): string {
  // The load of Kubernetes is its control plane, which reports neither.
  const ofLoad = (figure: (sample: Sample) => number): string =>
    row.work.kind === 'kubernetes' ? '' : both(row, figure, decimal).join(' / ');
  return tableRow([
    row.work.title,
    ...rates(row),
    ratioText(row.ratio),
    ofLoad(({ p99Ms = 0 }) => p99Ms),
    both(row, ({ cpuSeconds, count }) => (cpuSeconds * 1e6) / count, decimal).join(' / '),
    ofLoad(({ loadCpuSeconds = 0, count }) => (loadCpuSeconds * 1e6) / count),
    memory(row).join(' / '),
  ]);
}

function startTable(row: Row): string[] {
  const seconds = Array.from({ length: START_SECONDS }, (_, at) => at);
  const columns = seconds.map((at) => both(row, ({ bySecond }) => bySecond?.[at] ?? 0, integer));
  return [
    ...tableHead(['puts in each second after startup', ...seconds.map((at) => String(at + 1))]),
    ...['quorumkv', 'etcd'].map((name, at) => tableRow([name, ...columns.map((column) => column[at] ?? '')])),
    '',
  ];
}

export function fullTables(measurements: readonly Measurement[]): string {
  const rows = toRows(measurements);
  return [
    '',
    ...tableHead([
      'workload',
      'quorumkv/s',
      'etcd/s',
      'ratio',
      'p99, ms',
      'server CPU, µs',
      'client CPU, µs',
      'memory, MiB',
    ]),
    ...rows.map(fullRow),
    '',
    ...rows.filter(({ work }) => work.kind === 'start').flatMap(startTable),
    ...describeOrigins(measurements.map(({ origin }) => origin)),
    '',
    '',
  ].join('\n');
}
