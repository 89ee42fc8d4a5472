/**
 * `npm run bench -- readme`: generates `latest.md`, and the tables of docs/performance.md and the
 * README between their markers, from `bench/results/latest.json`. `npm run bench` does the same
 * when it saves its results.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { saveResults, RESULTS } from '../command.js';
import { ROOT } from '../systems/cluster.js';
import { compare, type Comparison, type SystemFigures } from './compare.js';
import { integer, tableHead, tableRow } from './format.js';
import { markdown, PEER_NOTES, ratioText, type Results } from './report.js';
import { TITLES } from '../load/workloads.js';

/** Formatters ignore the text between them. */
export const MARKERS = ['<!-- prettier-ignore-start -->\n', '<!-- prettier-ignore-end -->'] as const;

const README = path.join(ROOT, 'README.md');
const PERFORMANCE = path.join(ROOT, 'docs/performance.md');

/** The rows in the README: those with many clients, and how quorumkv gets their requests. */
const HEADLINES = [
  { workload: 'put', connections: 64, requests: 'single HTTP requests' },
  { workload: 'get', connections: 64, requests: 'single HTTP requests' },
  { workload: 'sdk-put', connections: 256, requests: 'batches of the SDK' },
  { workload: 'sdk-get', connections: 256, requests: 'batches of the SDK' },
] as const;

export function latestResults(): Results {
  return JSON.parse(readFileSync(path.join(RESULTS, 'latest.json'), 'utf8')) as Results;
}

/** The text between the markers of the README. Each ratio says what it compares. */
export function headlineBlock({ runs, peer, machine, date }: Results): string {
  const rows = compare(runs).flatMap(({ workload, connections, systems, ratio }) =>
    HEADLINES.filter((wanted) => wanted.workload === workload && wanted.connections === connections).map(
      ({ requests }) =>
        tableRow([
          `${TITLES[workload]}, ${connections} at once`,
          integer(systems.quorumkv?.perSecond.median ?? 0),
          ...(peer === undefined
            ? []
            : [ratioText(ratio), `${requests} against single requests to ${peer} (${PEER_NOTES[peer]})`]),
        ]),
    ),
  );
  const ratioColumns = peer === undefined ? [] : [`relative to ${peer}`, 'what is compared'];
  return [
    '',
    ...tableHead(['3 nodes, values of 256 B, fsync on', 'per second', ...ratioColumns]),
    ...rows,
    '',
    `Measured on ${date.slice(0, 10)}: ${machine}.`,
    '',
    '',
  ].join('\n');
}

/** The text between the markers of docs/performance.md: the figures and their origin. */
export function performanceBlock({ runs, peer, machine, command, date, nodes, keys }: Results): string {
  const of = (name: string): string[] => [`${name}/s`, 'p99 ms'];
  const names = [
    ...['', 'value', 'connections', ...of('quorumkv')],
    ...(peer === undefined ? [] : [...of(peer), 'ratio', 'ratio of p99']),
  ];
  return [
    '',
    `\`${command}\`, ${date.slice(0, 10)}: ${nodes} nodes, ${integer(keys)} keys, fsync on; ${machine}.`,
    '',
    ...tableHead(names),
    ...compare(runs).map((one) => row(one, peer)),
    '',
    '',
  ].join('\n');
}

function row(
  { workload, valueBytes, connections, systems, ratio, p99Ratio }: Comparison,
  peer?: string,
): string {
  const figures = (of: SystemFigures | undefined): string[] =>
    of === undefined ? ['', ''] : [integer(of.perSecond.median), of.p99Ms.median.toFixed(1)];
  const cells = [
    ...[TITLES[workload], `${valueBytes} B`, `${connections}`, ...figures(systems.quorumkv)],
    ...(peer === undefined ? [] : [...figures(systems.etcd), ratioText(ratio), ratioText(p99Ratio)]),
  ];
  return tableRow(cells);
}

/** The text between the markers of `document`; throws unless there is exactly one pair. */
export function blockIn(document: string): string {
  const [begin, end] = MARKERS;
  const [, rest = '', ...more] = document.split(begin);
  const [block = '', ...after] = rest.split(end);
  if (more.length > 0 || after.length !== 1) throw new Error('the document does not have the markers once');
  return block;
}

/** The document with `block` between its markers. */
export function withBlock(document: string, block: string): string {
  const [begin, end] = MARKERS;
  return document.replace(`${begin}${blockIn(document)}${end}`, () => `${begin}${block}${end}`);
}

/** Rewrites the documents from the last saved results. */
export function updateReadme(): void {
  const results = latestResults();
  saveResults('latest', markdown(results), results);
  for (const [file, block] of [
    [README, headlineBlock(results)],
    [PERFORMANCE, performanceBlock(results)],
  ] as const)
    writeFileSync(file, withBlock(readFileSync(file, 'utf8'), block));
}

if (process.argv[1] === import.meta.filename) {
  updateReadme();
  console.log('latest.md, docs/performance.md and README.md agree with bench/results/latest.json');
}
