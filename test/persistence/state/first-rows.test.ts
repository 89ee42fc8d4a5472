import test from 'ava';
import fc from 'fast-check';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { READ_AHEAD_ROWS, withFirstRows } from '../../../persistence/state/cache/first-rows.js';
import type { Range, Scan, StateStore } from '../../../persistence/state-store.js';
import { appliedAt } from '../../support/contracts/state-store.js';
import { longTest } from '../../support/size.js';

const HEAD: Range = { gte: 'j', lt: 'k', limit: 1, bytesMax: 1000, readsAhead: true };
const toKey = (number: number) => `j${String(number).padStart(3, '0')}`;
const listKeys = (from: number, length: number) => Array.from({ length }, (_, at) => toKey(from + at));

/** A store that calls back only in `finish`, so that its operations may overlap. */
function openStore() {
  const tasks: (() => void)[] = [];
  const under = openMemoryStateStore({ disk: memoryStateDisk(), defer: (task) => void tasks.push(task) });
  let [scans, index, isWriting] = [0, 0, false];
  const scan: StateStore['scan'] = (range, done) => {
    scans += 1;
    under.scan(range, done);
  };
  const store = withFirstRows({ ...under, scan });
  const finish = (): void => {
    while (tasks.length > 0) tasks.shift()?.();
  };
  const write = (puts: readonly string[], deletes: readonly string[] = []): void => {
    if (isWriting) finish();
    isWriting = true;
    index += 1;
    const rows = puts.map((key) => [key, Buffer.from(String(index))] as const);
    store.write({ applied: appliedAt(index), puts: rows, deletes }, () => (isWriting = false));
  };
  const readFirst = (): string | undefined => {
    let first: string | undefined;
    finish();
    store.scan(HEAD, ({ entries }) => (first = entries[0]?.[0]));
    finish();
    return first;
  };
  return { store, under, write, finish, readFirst, countScans: () => scans };
}

test('rows that are taken one by one are read from the engine by the dozen', (t) => {
  const { write, readFirst, countScans } = openStore();
  const keys = listKeys(0, 200);
  write(keys);
  for (const key of keys) {
    t.is(readFirst(), key);
    write([], [key]);
  }
  t.is(countScans(), Math.ceil(keys.length / (READ_AHEAD_ROWS - 1)));
});

test('a restore forgets the first rows, also those of a scan in flight', (t) => {
  const { store, write, readFirst } = openStore();
  write(['jm']);
  readFirst();
  store.beginRestore((restore) =>
    restore.write([['jb', Buffer.from('restored')]], () => {
      store.scan({ ...HEAD, gte: 'ja' }, () => undefined);
      restore.finish(appliedAt(9), () => undefined);
    }),
  );
  t.is(readFirst(), 'jb');
});

longTest('keeping the first rows changes no scan, however scans and writes overlap', (t) => {
  const keys = fc.tuple(fc.nat(150), fc.constantFrom(0, 1, 1, 5, 70)).map((run) => listKeys(...run));
  const range = fc.record({
    gte: fc.constantFrom('j', 'j', 'j040'),
    lt: fc.constantFrom('j050', 'k', 'k'),
    limit: fc.constantFrom(1, 2, 30, 40),
  });
  const step = fc.record({ puts: keys, deletes: keys, range, order: fc.shuffledSubarray([0, 1, 2, 2]) });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
      const { store, under, write, finish } = openStore();
      const [found, expected]: [string[], string[]] = [[], []];
      const describe = ({ entries, more, applied }: Scan) => String([entries, more, applied.index]);
      for (const [at, one] of steps.entries()) {
        const scan = (): void => {
          store.scan({ ...HEAD, ...one.range }, (page) => (found[at] = describe(page)));
          under.scan({ ...HEAD, ...one.range }, (page) => (expected[at] = describe(page)));
        };
        const actions = [() => write(one.puts, one.deletes), scan, finish];
        for (const action of one.order) actions[action]?.();
      }
      finish();
      t.deepEqual(found, expected);
    }),
    { seed: 42, numRuns: 200 },
  );
});
