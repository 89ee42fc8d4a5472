import test from 'ava';
import { searchSeeds } from '../../../robustness/simulation/search/seed-search.js';
import { World } from '../../../../apps/testing/world.js';

test('an endless run fails after a number of steps', (t) => {
  const world = new World({ stepsMax: 100, stepsAtOnceMax: 10 });
  const again = (): void => void world.after(1, again);
  again();
  t.throws(
    () => {
      while (world.step(Infinity));
    },
    { message: /stuck in a loop: after 100 steps, .* 101\.0 ms$/ },
  );
});

test('a run in which time does not advance fails', (t) => {
  const world = new World({ stepsMax: 1000, stepsAtOnceMax: 10 });
  const again = (): void => void world.after(0, again);
  world.after(5, again);
  t.throws(
    () => {
      while (world.step(Infinity));
    },
    { message: /stuck in a loop: 10 steps .* 5\.000 ms$/ },
  );
});

test('several processes search, and their reports are combined', async (t) => {
  const lines: string[] = [];
  t.true(await searchSeeds({ from: 1, minutes: 1e-3, jobs: 2, print: (line) => void lines.push(line) }));
  const [, seeds] = /^(\d+) seeds, \d+ steps/m.exec(lines.join('\n')) ?? [];
  t.true(Number(seeds) >= 2);
  t.is(lines.at(-1), `seeds 1 to ${seeds}`);
});
