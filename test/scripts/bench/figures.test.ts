/** The tables of the comparison with etcd, and that the documents show the saved results. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { drawChart } from '../../../scripts/bench/etcd/chart.js';
import { renderFiles } from '../../../scripts/bench/etcd/documents.js';
import { readMeasurements, toRows, type Measurement } from '../../../scripts/bench/etcd/measurements.js';
import { fullTables } from '../../../scripts/bench/etcd/tables.js';
import { HEADLINES, quoteHeadlines } from '../../../scripts/bench/report/headlines.js';
import {
  MARKERS,
  SECTIONS,
  describeOrigins,
  renderPages,
  withBlock,
} from '../../../scripts/bench/report/pages.js';

test('the README, docs/performance.md and the chart show the saved comparison with etcd', (t) => {
  for (const [file, content] of Object.entries(renderFiles(readMeasurements())))
    t.is(readFileSync(path.join(ROOT, file), 'utf8'), content, `npm run bench -- report updates ${file}`);
});

test('the README lacks none of its figures', (t) => {
  const readme = readFileSync(path.join(ROOT, 'README.md'), 'utf8');
  for (const [, work, title] of HEADLINES)
    t.true(readme.includes(`| ${title} |`), `docs/performance.md needs the row "${work}"`);
});

/** Rounds of two seconds, with these rates. */
function measurement(work: string, ours: number[], theirs: number[], machine = 'two cores'): Measurement {
  const samples = (rates: number[], p99Ms: number, residentBytes: number) =>
    rates.map((rate) => ({
      count: 2 * rate,
      seconds: 2,
      p99Ms,
      cpuSeconds: 1.2,
      loadCpuSeconds: 0.2,
      residentBytes,
    }));
  const origin = { machine, command: 'npm run bench -- etcd', date: '2026-01-02T03:04:05Z' };
  return { work, origin, quorumkv: samples(ours, 5, 2 ** 28), etcd: samples(theirs, 7, 2 ** 27) };
}

test('a ratio to etcd divides the rates that are shown, and its range is that of the rounds', (t) => {
  const measured = [
    measurement('put-64', [3000, 1000, 2000], [1000, 2000, 4000]),
    measurement('get-64', [1], [1]),
  ];
  const row =
    '| put, 64 callers | 2,000 | 2,000 | **1.00** (0.50 to 3.00) | 5.0 / 7.0 | 300 / 300 | 50.0 / 50.0 | 256 / 128 |';
  t.true(fullTables(measured).includes(row), fullTables(measured));
  const quoted = quoteHeadlines((section) => (section === 'etcd' ? fullTables(measured) : ''));
  t.true(quoted.includes('64 callers | 2,000/s | 2,000/s | 1.00 |'), quoted);
  t.true(quoted.includes('| 256 MiB | 128 MiB |'), quoted);
  t.false(quoted.includes('from Node.js'));
  t.regex(drawChart(toRows(measured)), /put, 64 callers<.*\n.*>1\.00</);
});

test('Performance names its machine once, and another machine beside its table', (t) => {
  const render = (host: string) => {
    const origin = { machine: `${host}; quorumkv 1.0.0`, command: 'npm run bench', date: '2026-01-02' };
    return renderPages('cold', `${describeOrigins([origin]).join('\n')}\n`)['docs/performance.md']!;
  };
  const findMachines = (page: string) => page.match(/(?<=^The machine: ).*(?=\.$)/gm)!;
  const machines = findMachines(render('one core'));
  t.true(machines.includes('one core'));
  t.deepEqual(
    findMachines(render(machines[0])),
    machines.filter((name) => name !== 'one core'),
  );
  t.true(render(machines[0]).includes('by `npm run bench`, with quorumkv 1.0.0.\n'));
});

test('each benchmark has a place for its figures in its own section', (t) => {
  for (const name of Object.keys(SECTIONS) as (keyof typeof SECTIONS)[]) {
    const [before] = renderPages(name, 'FIGURES')['docs/performance.md']!.split('FIGURES');
    t.is(before!.match(/^## .*/gm)!.at(-1), `## ${SECTIONS[name]}`);
  }
});

test('a document without markers is not changed', (t) => {
  const [begin, end] = MARKERS;
  t.is(withBlock(`a\n${begin}old\n${end}b`, 'new $& \n'), `a\n${begin}new $& \n${end}b`);
  t.throws(() => withBlock('nothing', 'new'), { message: /does not have the markers/ });
  t.throws(() => withBlock(`${begin}${end}${begin}${end}`, 'new'), { message: /does not have the markers/ });
});
