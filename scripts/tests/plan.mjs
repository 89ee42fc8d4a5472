/**
 * Turns the lists into runs: `{ name, files, env, options }`. A run is one process of
 * ava. Its files are paths from the root of the repository, and share that process.
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { LONGEST, REDUCED_SIZES, SUITES, WHOLE } from './lists.mjs';

export const LONG_TEST_SUFFIX = ' [long]';

const toName = (file) => file.replace(/^test\/|\.test\.ts$/g, '');
const isIsolated = (file) => path.posix.dirname(file).endsWith('/isolated');
const isReal = (file) => /^test\/(real|release)\//.test(file);
const without = (files, others) => files.filter((file) => !others.includes(file));

export function findTestFiles(root) {
  return readdirSync(path.join(root, 'test'), { recursive: true })
    .map((name) => `test/${name.replaceAll(path.sep, '/')}`)
    .filter((file) => file.endsWith('.test.ts'))
    .sort();
}

/** The files of these names, and those in the folders of these names. */
export function selectFiles(files, names) {
  return names.flatMap((name) => files.filter((file) => `${toName(file)}/`.startsWith(`${name}/`)));
}

/** The variables that set the sizes of a list's tests. Those of the caller take precedence. */
export function chooseSizes(list) {
  const reduced = process.env.FULL_SIZES === 'true' ? {} : REDUCED_SIZES;
  const sizes = {
    short: {},
    long: { ...reduced, MATRIX: 'reduced' },
    release: reduced,
    real: {},
  }[list];
  return Object.fromEntries(Object.entries(sizes).map(([name, size]) => [name, process.env[name] ?? size]));
}

/** The environment of one file's tests, if they run as a part of this list. */
export function chooseEnvironment(list, file) {
  if (isReal(file)) return { ...chooseSizes(list), WITH_ROCKSDB: 'true' };
  return list === 'long' || list === 'release' ? { TEST_SIZE: 'long' } : {};
}

/** Leaves out of a run what `npm test` has already run: all but the tests of `longTest`. */
function keepLongTests(run) {
  return { ...run, env: { ...run.env, LONG_TEST_SUFFIX }, options: [`--match=*${LONG_TEST_SUFFIX}`] };
}

function nameRun(file, suiteByFile) {
  const folder = path.posix.dirname(file);
  if (isIsolated(file)) return toName(file);
  if (!isReal(file)) return suiteByFile.get(file);
  return toName(folder.includes('/slow/') ? folder : file);
}

function groupIntoRuns(list, files, suiteByFile) {
  const runs = new Map();
  for (const file of new Set(files)) {
    const name = nameRun(file, suiteByFile);
    if (!runs.has(name)) runs.set(name, { name, files: [], env: chooseEnvironment(list, file), options: [] });
    runs.get(name).files.push(file);
  }
  return [...runs.values()];
}

/**
 * The runs of `short`, `long` or `release`. Those of `real` are the files and folders of
 * `test/real/` and `test/release/` that `names` has, or all of them.
 */
export function planRuns(root, list, names = []) {
  const all = findTestFiles(root);
  const select = (...folders) => selectFiles(all, folders);
  const suiteByFile = new Map();
  for (const [suite, members] of Object.entries(SUITES))
    for (const file of select(...members)) if (!suiteByFile.has(file)) suiteByFile.set(file, suite);
  const short = [...suiteByFile.keys()];
  const containing = (files, pattern) =>
    files.filter((file) => pattern.test(readFileSync(path.join(root, file), 'utf8')));
  const group = (files) => groupIntoRuns(list, files, suiteByFile);
  const selectReal = (name) => select(`real/${name}`, `release/${name}`);
  const whole = select(...WHOLE);
  const plan = {
    short: () => group(short),
    long: () => [
      ...group(select('real')),
      ...group(containing(without(short, whole), /^import .*\b(long|table)Test\b/m)).map(keepLongTests),
      ...group(whole).map((run) => ({ ...run, name: `${run.name}-whole` })),
    ],
    release: () =>
      group([
        ...containing(select('real'), /\.\/matrix\.js';/),
        ...select('release'),
        ...containing(short, /\/support\/size\.js';/),
      ]),
    real: () => group(names.length === 0 ? all.filter(isReal) : names.flatMap(selectReal)),
  };
  const rank = ({ name }) => (LONGEST.includes(name) ? LONGEST.indexOf(name) : LONGEST.length);
  return plan[list]().toSorted((one, other) => rank(one) - rank(other));
}
