/** The figures of `docs/operations/regions.md` are those that the simulator gives. */

import '../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { readTable, TABLES } from '../../robustness/simulation/regions/tables.js';

/** Fewer than for the page, so their outages can only be checked against its range. */
const RUNS = 2;
/** A change of the product may shift the random draws of a run, and its figures with them. */
const TOLERANCE = 0.15;

const LATENCY = /^(\d+) ms$/;
const OUTAGES = /^[\d.]+ s \(([\d.]+) to ([\d.]+)\)$/;

function agrees(found: string, stated: string): boolean {
  const pattern = LATENCY.test(found) ? LATENCY : OUTAGES;
  const [figures, bounds] = [found, stated].map((cell) => pattern.exec(cell)?.slice(1).map(Number));
  if (figures === undefined || bounds === undefined) return false;
  const [least, most] = [Math.min(...bounds) * (1 - TOLERANCE), Math.max(...bounds) * (1 + TOLERANCE)];
  return figures.every((figure) => least <= figure && figure <= most);
}

for (const [name, simulate] of Object.entries(TABLES))
  test.serial(`docs/operations/regions.md has the simulated figures: ${name}`, async (t) => {
    const stated = readTable(name);
    const found = (await simulate(RUNS)).map((cells, row) =>
      cells.map((cell, column) => {
        const statedCell = stated[row]?.[column] ?? '';
        return agrees(cell, statedCell) ? statedCell : cell;
      }),
    );
    t.deepEqual<unknown, unknown>(found, stated, 'npm run simulate -- --regions --write updates the page');
  });
