/** Each verdict of `npm run bench -- ageing` can fail. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type { Figures, Sample } from '../../../scripts/bench/ageing/samples.js';
import { BOUNDS, judgeRun } from '../../../scripts/bench/ageing/verdicts.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';

const ROUNDS = 7200;
const HEALTHY = { failures: 0, isLockHeld: true, isLeaseAlive: true };

function findFailures(name: string, measure: (round: number) => Figures, outcome = HEALTHY): string {
  const samples = [2400, 4800, 5400, ROUNDS].map((round): Sample => ({
    round,
    name,
    figures: measure(round),
    ...(name !== 'program' && { role: 'leader' }),
  }));
  const failed = judgeRun(samples, ROUNDS, outcome).filter(({ isMet }) => !isMet);
  return failed.map(({ text }) => text).join('\n');
}

test('an ageing node may fill its log and its caches', (t) => {
  t.is(
    findFailures('node1', (round) => ({ log: 5000 * round, buffers: 1000 * round })),
    '',
  );
});

test('an ageing run fails at growth that no bound explains', (t) => {
  for (const [name, measure, expected] of [
    ['node1', () => ({ peak: 301 * 2 ** 20 }), /the peak is 301 MiB/],
    [
      'node1',
      (round) => ({ buffers: round === 4800 ? 2400 * 8192 : 0 }),
      /is down.*19,200 KiB in 2,400 writes/,
    ],
    ['node1', (round) => ({ heap: 4096 * round }), /last quarter.*heap of node1/],
    ['node1', (round) => ({ descriptors: round / 100 }), /descriptors of node1: \+18 /],
    ['node1', (round) => ({ other: 100 * round }), /other of node1/],
    ['program', (round) => ({ buffers: 1000 * round }), /buffers of program/],
  ] satisfies [string, (round: number) => Figures, RegExp][])
    t.regex(findFailures(name, measure), expected);
});

test('an ageing run fails at a lost lock, a lost lease or a failed call', (t) => {
  const outcome = { failures: 1, isLockHeld: false, isLeaseAlive: false };
  t.regex(
    findFailures('node1', () => ({}), outcome),
    /lock.*\n.*lease.*\n.*1 failures/,
  );
});

test('the manual names each bound that an ageing run cites', (t) => {
  const page = readFileSync(path.join(ROOT, 'docs/internals/bounds.md'), 'utf8');
  for (const name of Object.values(BOUNDS).flatMap((names) => names.split(', ')))
    t.true(page.includes(name), name);
});
