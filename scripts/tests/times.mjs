/**
 * Each list records the times of its runs in `dist/test-times/`. `npm run test:times` prints them,
 * and copies them to `durations.json`, by which later lists start their longest runs first.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { formatTimes } from './report.mjs';
import { sumTimes } from './stopwatch.mjs';

/** The seconds that each run takes, by its list and its name. */
const DURATIONS = path.join(import.meta.dirname, 'durations.json');
const ROWS_MAX = 40;

const readJson = (file) => (existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {});
const locateRecord = (root, list) => path.join(root, `dist/test-times/${list}.json`);

/** A run without a known duration comes first, since it may be long. */
export function sortLongestFirst(list, runs) {
  const durations = readJson(DURATIONS)[list] ?? {};
  const getSeconds = ({ name }) => durations[name] ?? Number.MAX_SAFE_INTEGER;
  return runs.toSorted((one, other) => getSeconds(other) - getSeconds(one));
}

/** A lap is `{ file, title, wallMs, cpuMs }`. */
export function recordTimes(root, list, run, laps) {
  const file = locateRecord(root, list);
  mkdirSync(path.dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify({ ...readJson(file), [run.name]: laps }));
}

function printCostliest(heading, laps, nameLap) {
  const groups = new Map(laps.map((lap) => [nameLap(lap), []]));
  for (const lap of laps) groups.get(nameLap(lap)).push(lap);
  const rows = [...groups].map(([name, group]) => ({ name, ...sumTimes(group) }));
  rows.sort((one, other) => other.cpuMs - one.cpuMs || other.wallMs - one.wallMs);
  console.log(`\n${heading}`);
  for (const row of rows.slice(0, ROWS_MAX)) console.log(`  ${formatTimes(row).padEnd(32)}${row.name}`);
}

/** Prints and saves what the clone in `root` has recorded. Returns false if it has no record. */
export function adoptTimes(root, list, runs) {
  const record = readJson(locateRecord(root, list));
  const laps = runs.flatMap(({ name }) => (record[name] ?? []).map((lap) => ({ run: name, ...lap })));
  if (laps.length === 0) return false;
  printCostliest(`The costliest runs of the ${list} list:`, laps, ({ run }) => run);
  printCostliest('Its costliest files:', laps, ({ file, run }) => file ?? run);
  printCostliest('Its costliest tests:', laps, ({ file, run, title }) => `${file ?? run}: ${title}`);

  const durations = readJson(DURATIONS);
  const getSeconds = (name) =>
    name in record ? Math.ceil(sumTimes(record[name]).wallMs / 1000) : durations[list]?.[name];
  const names = runs.map(({ name }) => name).sort();
  durations[list] = Object.fromEntries(names.map((name) => [name, getSeconds(name)]));
  writeFileSync(DURATIONS, `${JSON.stringify(durations, undefined, 2)}\n`);
  return true;
}
