/**
 * The same generated programs see the same on the previous release and on this build.
 * `PROGRAMS=1000` searches for longer.
 */

import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { shared } from '../../support/shared-fixture.js';
import { isFullMatrix, releaseTest } from '../matrix.js';
import { buildRelease, RELEASES } from '../releases.js';
import { isListed } from './differences.js';
import { compare, type CompareOptions, type Difference } from './generated/compare.js';
import { loadSimulator, type Simulator } from './generated/simulator.js';

const PROGRAMS = Number(process.env['PROGRAMS'] ?? (isFullMatrix ? 18 : 6));
const RUN_MS_MAX = 3_600_000;

const [version, commit] = Object.entries(RELEASES).at(-1)!;
const loadRelease = (one: string) =>
  shared(async (scope) => loadSimulator(scope, (await buildRelease(scope, one)).clone));
const [earlier, current] = [loadRelease(commit), shared((scope) => loadSimulator(scope, ROOT))];

type Found = Difference & { readonly seed: number };

async function search(
  t: ExecutionContext,
  builds: [Simulator, Simulator],
  seeds: readonly number[],
  options: CompareOptions = {},
): Promise<Found[]> {
  const found: Found[] = [];
  let compared = 0;
  for (const seed of seeds) {
    const { facts, differences } = await compare(...builds, seed, options);
    compared += facts;
    found.push(...differences.map((difference) => ({ seed, ...difference })));
  }
  t.log(`${compared} facts of ${seeds.length} programs were compared`);
  t.true(compared > 20 * seeds.length);
  return found;
}

const range = (first: number, length: number): number[] => Array.from({ length }, (_, at) => first + at);

for (const [name, hasLimit, firstSeed] of [
  ['without limits', false, 0],
  ['under a limit', true, 100_000],
] as const)
  test.serial(`generated programs see what they see on ${version}, ${name}`, async (t) => {
    t.timeout(RUN_MS_MAX);
    const options = { hasLimit, isListed: (label: string) => isListed(version, label) };
    t.deepEqual(await search(t, [await earlier(), await current()], range(firstSeed, PROGRAMS), options), []);
  });

const [before, after] = [loadRelease(RELEASES['0.7.0']), loadRelease(RELEASES['0.8.0'])];

releaseTest.serial('jobs run in the order of 0.7.0, since that of 0.8.0 is listed as wrong', async (t) => {
  t.timeout(RUN_MS_MAX);
  t.deepEqual(await search(t, [await before(), await current()], [1, 7, 13, 19, 25]), []);
});

releaseTest.serial('the programs find what 0.8.0 changed by mistake', async (t) => {
  t.timeout(RUN_MS_MAX);
  const found = await search(t, [await before(), await after()], [5, 14, 25]);
  const labels = found.map(({ label }) => label).join('\n');
  t.regex(labels, /^exits: the earlier job that forgetsProgress gives$/m);
  t.regex(labels, /^values: set with the codec json and the field null calls$/m);
  t.regex(labels, /^jobs: the order with one slot/m);
});
