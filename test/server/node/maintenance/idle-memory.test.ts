import test from 'ava';
import { freeIdleMemory } from '../../../../server/node/maintenance/idle-memory.js';
import { Scheduler } from '../../../../server/node/scheduler.js';
import type { VirtualClock } from '../../virtual-clock.js';
import { virtualClock } from '../../virtual-clock.js';

interface Spared {
  readonly clock: VirtualClock;
  /** What was given back, with the second in which it was. */
  readonly given: string[];
  /** Reads or writes this number of rows. */
  readonly work: (rows: number) => void;
}

function spared(): Spared {
  const clock = virtualClock(() => undefined);
  const given: string[] = [];
  const give = (what: string) => (): void => void given.push(`${Math.round(clock.nowMs() / 1000)} ${what}`);
  const scheduler = new Scheduler(clock);
  let rowsUsed = 0;
  freeIdleMemory({
    rows: {
      get rowsUsed() {
        return rowsUsed;
      },
    },
    clock,
    node: { schedule: (ms, task) => scheduler.schedule(ms, task), evictEntries: give('entries') },
    collectGarbage: give('garbage'),
    trimMalloc: () => {
      give('blocks')();
      return Promise.resolve();
    },
  });
  return { clock, given, work: (rows) => void (rowsUsed += rows) };
}

test('an idle node frees memory once, and later occasionally', async (t) => {
  const { clock, given, work } = spared();
  clock.every(500, () => work(40));
  await clock.run(19_000);
  t.deepEqual(given, ['10 entries', '11 garbage', '12 garbage', '14 blocks', '16 blocks', '18 blocks']);
});

test('a node that has long been idle checks rarely, and still notices reads', async (t) => {
  const { clock, given, work } = spared();
  await clock.run(20_500);
  given.length = 0;
  await clock.run(60_000);
  t.deepEqual(given, ['50 blocks', '80 blocks']);
  work(10_000);
  await clock.run(25_000);
  t.is(given.at(-1), '105 entries');
});

test('a busy node keeps its entries, but returns garbage and the free blocks of malloc', async (t) => {
  const { clock, given, work } = spared();
  clock.every(4000, () => work(1000));
  await clock.run(100_000);
  t.deepEqual(given, ['30 blocks', '59 garbage', '60 blocks', '90 blocks']);
});

test('a node frees memory after each period of load', async (t) => {
  const { clock, given, work } = spared();
  clock.every(20_000, () => work(1000));
  await clock.run(51_000);
  t.deepEqual(
    given.filter((what) => what.endsWith('entries')),
    ['10 entries', '30 entries', '50 entries'],
  );
});
