import test from 'ava';
import fc from 'fast-check';
import { EMPTY_HEADS_MAX, withEmptyHeads } from '../../../persistence/state/cache/empty-heads.js';
import type { Range, StateStore } from '../../../persistence/state-store.js';
import { StateReads } from '../../../store/reads/state-reads.js';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { appliedAt } from '../../support/contracts/state-store.js';
import { bySize, longTest } from '../../support/size.js';

/** A store that calls back only in `finish`, so that its operations may overlap. */
function openStore() {
  const tasks: (() => void)[] = [];
  const starts: (string | undefined)[] = [];
  const under = openMemoryStateStore({ disk: memoryStateDisk(), defer: (task) => void tasks.push(task) });
  const scan: StateStore['scan'] = (range, done) => {
    starts.push(range.gte);
    under.scan(range, done);
  };
  const store = withEmptyHeads({ ...under, scan });
  let [index, isWriting] = [0, false];
  const finish = (): void => {
    while (tasks.length > 0) tasks.shift()?.();
  };
  const write = (puts: readonly string[], deletes: readonly string[] = []): void => {
    if (isWriting) finish();
    isWriting = true;
    const rows = puts.map((key) => [key, Buffer.from(key)] as const);
    store.write({ applied: appliedAt((index += 1)), puts: rows, deletes }, () => (isWriting = false));
  };
  return { store, under, starts, write, finish };
}

const HEAD: Range = { gte: 'ka', lt: 'kz', limit: 1, bytesMax: 100, isHead: true };

test('a scan of a head begins at the row that the last one found, or at an earlier new row', (t) => {
  const { store, starts, write, finish } = openStore();
  for (const change of [['km', 'kx'], [], ['kf'], ['ky']]) {
    write(change);
    finish();
    store.scan(HEAD, () => undefined);
    finish();
  }
  t.deepEqual(starts, ['ka', 'km', 'kf', 'kf']);
});

test('a head is found although rows are written before and during its scan', (t) => {
  const { store, starts, write, finish } = openStore();
  write(['km']);
  store.scan(HEAD, () => undefined);
  finish();
  write([], ['km']);
  finish();
  store.scan(HEAD, () => undefined);
  write(['kx']);
  finish();
  store.scan(HEAD, () => undefined);
  t.deepEqual(starts, ['ka', 'km', 'kx']);
});

test('a listing skips what the last one of its range has found empty', async (t) => {
  const { store, starts, write, finish } = openStore();
  const reads = new StateReads(store, { isStopped: false });
  write(['kz']);
  finish();
  for (const lt of ['kc', 'l', 'l']) {
    const scan = reads.scanKeys({ gte: 'ka', lt, limit: 1, bytesMax: 100 }, []);
    finish();
    await scan;
  }
  t.deepEqual(starts, ['ka', 'kc', 'kz']);
});

test('a scan that begins inside a head skips it too, until later heads have displaced it', (t) => {
  const { store, starts, write, finish } = openStore();
  write(['km']);
  finish();
  const scan = (gte: string, lt = 'kz') => {
    store.scan({ ...HEAD, gte, lt }, () => undefined);
    finish();
    return starts.at(-1);
  };
  t.deepEqual([scan('ka'), scan('kf'), scan('ka')], ['ka', 'km', 'km']);
  for (let at = 0; at < EMPTY_HEADS_MAX; at += 1) scan(`l${at}/`, `l${at}0`);
  t.deepEqual([scan('l0/', 'l00'), scan('ka')], ['l00', 'ka']);
});

test('a restore forgets the heads, also that of a scan in flight', (t) => {
  const { store, write, finish } = openStore();
  write(['km']);
  finish();
  store.scan(HEAD, () => undefined);
  store.beginRestore((restore) =>
    restore.write([['kb', Buffer.from('restored')]], () => {
      store.scan(HEAD, () => undefined);
      restore.finish(appliedAt(9), () => undefined);
    }),
  );
  finish();
  let first: string | undefined;
  store.scan(HEAD, ({ entries }) => (first = entries[0]?.[0]));
  finish();
  t.is(first, 'kb');
});

longTest('skipping empty heads changes no scan, however scans and writes overlap', (t) => {
  const keys = fc.subarray(['ka', 'kb', 'kc', 'kd', 'l', 'la']);
  const range = fc.record({
    ...{ gte: fc.constantFrom('k', 'kb', 'kd'), lt: fc.constantFrom('kc', 'l', 'm') },
    ...{ limit: fc.nat(2), reverse: fc.boolean(), isHead: fc.constant(true), bytesMax: fc.constant(100) },
  });
  const step = fc.record({ puts: keys, deletes: keys, range, order: fc.shuffledSubarray([0, 1, 2]) });
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const { store, under, write, finish } = openStore();
      const [found, expected]: [unknown[], unknown[]] = [[], []];
      for (const one of steps) {
        const scan = (): void => {
          store.scan(one.range, ({ entries, more }) => found.push([entries, more]));
          under.scan(one.range, ({ entries, more }) => expected.push([entries, more]));
        };
        const actions = [() => write(one.puts.slice(-1), one.deletes), scan, finish];
        for (const at of one.order) actions[at]?.();
      }
      finish();
      t.deepEqual(found, expected);
    }),
    { numRuns: bySize({ short: 100, long: 1000 }) },
  );
});
