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

const MIB = 1024 * 1024;

function spared(process = { mib: 50 }, isEmbedded = false): Spared {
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
    isEmbedded,
    measure: { heapBytes: () => process.mib * MIB, residentBytes: () => 2 * process.mib * MIB },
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

test('a large node frees no memory while it is busy, but does once it is idle', async (t) => {
  const { clock, given, work } = spared({ mib: 400 });
  clock.every(500, () => work(clock.nowMs() < 70_000 ? 1000 : 0));
  await clock.run(85_000);
  t.deepEqual(given, ['80 entries', '81 garbage', '82 garbage', '84 blocks']);
});

test('a large live heap is collected again only after it has grown', async (t) => {
  const process = { mib: 900 };
  const { clock, given, work } = spared(process);
  clock.every(20_000, () => work(1000));
  await clock.run(15_000);
  process.mib = 400;
  await clock.run(25_000);
  process.mib = 700;
  await clock.run(15_000);
  t.deepEqual(
    given.filter((what) => what.endsWith('garbage')),
    ['11 garbage', '12 garbage', '51 garbage', '52 garbage'],
  );
});

test('an embedded node never pauses an application with a large heap', async (t) => {
  const { clock, given } = spared({ mib: 200 }, true);
  await clock.run(100_000);
  t.deepEqual(given, ['10 entries']);
});
