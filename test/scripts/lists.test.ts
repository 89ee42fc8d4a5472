/** Every test file belongs to a command. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';

interface Plan {
  findTestFiles(root: string): string[];
  selectFiles(files: readonly string[], names: readonly string[]): string[];
  planRuns(root: string, list: string): { name: string; files: string[] }[];
}
type Lists = Record<'LONGEST' | 'BACKGROUND' | 'WHOLE', string[]> & {
  SUITES: Record<string, string[]>;
};

const url = (name: string): string => pathToFileURL(path.join(ROOT, `scripts/tests/${name}.mjs`)).href;

async function load() {
  const [plan, lists] = [(await import(url('plan'))) as Plan, (await import(url('lists'))) as Lists];
  const all = plan.findTestFiles(ROOT);
  const real = all.filter((file) => /^test\/(real|release)\//.test(file));
  return { plan, lists, real, others: all.filter((file) => !real.includes(file)) };
}

test('npm test runs each file outside of test/real/ and test/release/ once', async (t) => {
  const { plan, others } = await load();
  t.true(others.includes('test/scripts/lists.test.ts'));
  const planned = plan.planRuns(ROOT, 'short').flatMap(({ files }) => files);
  t.deepEqual(planned.toSorted(), others, 'name the new folder in SUITES');
});

test('npm run test:long runs all of test/real/, and only a release runs test/release/', async (t) => {
  const { plan, real } = await load();
  const findPlanned = (list: string, folder: RegExp) =>
    plan
      .planRuns(ROOT, list)
      .flatMap(({ files }) => files.filter((file) => folder.test(file)))
      .toSorted();
  const isRelease = (file: string) => file.startsWith('test/release/');
  t.deepEqual(
    findPlanned('long', /^test\/(real|release)\//),
    real.filter((file) => !isRelease(file)),
  );
  t.deepEqual(findPlanned('release', /^test\/release\//), real.filter(isRelease));
});

test('each name in a list has tests', async (t) => {
  const { plan, lists, others } = await load();
  const findUnused = (files: string[], names: string[]) =>
    names.filter((name) => plan.selectFiles(files, [name]).length === 0);
  t.deepEqual(findUnused(others, [...Object.values(lists.SUITES).flat(), ...lists.WHOLE]), []);
});

test('the longest runs start first, and each listed run exists', async (t) => {
  const { plan, lists } = await load();
  const planned = ['short', 'long', 'release'].map((list) =>
    plan.planRuns(ROOT, list).map(({ name }) => name),
  );
  for (const names of planned) {
    const longest = lists.LONGEST.filter((name) => names.includes(name));
    t.deepEqual(names.slice(0, longest.length), longest);
  }
  t.deepEqual(
    [...lists.LONGEST, ...lists.BACKGROUND].filter((name) => !planned.flat().includes(name)),
    [],
  );
});

test('whatever has a longer size or more variants runs again in a later list', async (t) => {
  const { plan, real } = await load();
  const sources = readdirSync(path.join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `test/${name.replaceAll(path.sep, '/')}`);
  for (const [list, name] of [
    ['long', /^import .*\b(longTest|tableTest)\b/m],
    ['release', /^import .*\b(bySize|thinOut|longTest|tableTest)\b/m],
    ['release', /^import .*\b(isFullMatrix|firstOrAll|releaseTest)\b/m],
  ] as const) {
    const users = sources.filter((file) => name.test(readFileSync(path.join(ROOT, file), 'utf8')));
    const planned = plan.planRuns(ROOT, list).flatMap(({ files }) => files);
    t.deepEqual(
      users.filter(
        (file) => !planned.includes(file) || (name.source.includes('longTest') && real.includes(file)),
      ),
      [],
      'only test files may choose a size, and those of test/real/ use scaled()',
    );
  }
});
