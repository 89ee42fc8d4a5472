/** What the ranges of a transaction cost, and that saving reads changes no result. */

import test from 'ava';
import fc from 'fast-check';
import { factsOf, readFrom } from '../../apps/testing/invariants/apply-to-rows.js';
import { applyBatch } from '../../state-machine/kv/apply.js';
import { BYTE_ORDER, rangeContains } from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { StretchCutter, type Stretch } from '../../state-machine/kv/layout/stretches.js';
import { NUMBER_TARGETS, OPERATORS, type Compare } from '../../state-machine/kv/operations/compares.js';
import type { TxnEntry } from '../../state-machine/kv/operations/operation.js';
import type { RowReads, RowPage } from '../../state-machine/kv/row-reads.js';
import { KEY_ROWS } from '../../state-machine/kv/rows.js';
import type { Branches, CompareTxnCommand, NestedTxn } from '../../state-machine/compare-txn.js';
import { MACHINE } from '../../state-machine/machine.js';
import type { KeyOp } from '../../state-machine/operation.js';
import { bySize, longTest } from '../support/size.js';
import { Machine } from './machine.js';

const NOW_MS = 1000;

const keyAt = (at: number): string => `k${String(at).padStart(5, '0')}`;
const times = <T>(count: number, create: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => create(at));
const set = (key: string, value = 'v') => ({ op: 'set', key, value: Buffer.from(value) }) as const;
const txn = (parts: Partial<Branches>): CompareTxnCommand => ({
  op: 'compare-txn',
  ...{ compares: [], then: [], else: [], ...parts },
});
const nest = (parts: Partial<Branches>): NestedTxn => ({ ...txn(parts), op: 'txn' });

function fill(count: number, value = 'v'): Machine {
  const machine = new Machine();
  for (let from = 0; from < count; from += 1000)
    machine.apply(
      0,
      txn({ then: times(Math.min(1000, count - from), (at) => set(keyAt(from + at), value)) }),
    );
  return machine;
}

function cutStretches(machine: Machine, stretchKeys: number): Stretch[] {
  const cutter = new StretchCutter(KEY_ROWS, BYTE_ORDER, stretchKeys);
  for (const row of machine.rowsOf('k')) cutter.add([row, machine.rows.get(row)!]);
  return cutter.finish();
}

/** Leaves the machine as it is. */
function evaluate(machine: Machine, command: CompareTxnCommand, stretches: readonly Stretch[] = []) {
  let scannedRows = 0;
  function* count<T>(reading: RowReads<T>): RowReads<T> {
    for (let step = reading.next(); ; step = reading.next()) {
      if (step.done === true) return step.value;
      const request = step.value;
      if ('rows' in request) yield request;
      else
        yield {
          range: request.range,
          take(page: RowPage): void {
            scannedRows += page.entries.length;
            request.take(page);
          },
        };
    }
  }
  const entries = [{ commands: [command], index: machine.index + 1, stampMs: NOW_MS }];
  const facts = { ...factsOf(machine.rows), stretches };
  const { results, workingSet } = readFrom(machine.rows, count(applyBatch(MACHINE, entries, facts)));
  return { result: results[0]![0]!, workingSet, scannedRows };
}

const KEYS = 5000;
const large = fill(KEYS);
const exists = (at: number): Compare => ({ start: keyAt(at), target: 'version', operator: '>', operand: 0 });

longTest('thirty compares of overlapping ranges read each key once', (t) => {
  const hasValue = (at: number): Compare => ({ ...exists(at), target: 'value', operand: Buffer.from('a') });
  for (const create of [exists, hasValue]) {
    const compares = times(30, create);
    const nested = compares.map((compare) => nest({ compares: [compare] }));
    for (const parts of [{ compares, then: [set('l')] }, { then: [...nested, set('l')] }])
      t.like(evaluate(large, txn(parts)), { result: { succeeded: true }, scannedRows: KEYS });
  }
});

test('compares stop at the page with the key that fails one', (t) => {
  const run = (...compares: Compare[]) => evaluate(large, txn({ compares, else: [set('l')] }));
  t.like(run(exists(0), { ...exists(0), operator: '=' }), {
    result: { succeeded: false },
    scannedRows: 1000,
  });
  t.like(run(exists(0), { key: 'missing', target: 'version', operator: '>', operand: 0 }), {
    result: { succeeded: false },
    scannedRows: 0,
  });
});

test('the compares of a branch that is not taken read nothing', (t) => {
  t.is(evaluate(large, txn({ then: [set('l')], else: [nest({ compares: [exists(0)] })] })).scannedRows, 0);
});

test('a count in a transaction reads only the ends of its range', (t) => {
  const get = { op: 'get', start: keyAt(10), end: keyAt(KEYS - 10), limit: 1 } as const;
  const then = [
    { op: 'delete', key: keyAt(2000) },
    set(`${keyAt(3000)}a`),
    set(`${keyAt(3000)}b`),
    get,
  ] as const;
  const { result, scannedRows } = evaluate(large, txn({ then }), cutStretches(large, 100));
  t.like(result, { results: { 3: { count: KEYS - 19, entries: { length: 1, 0: { key: keyAt(10) } } } } });
  t.true(scannedRows <= 300, `${scannedRows} rows`);
});

longTest('a count leaves out expired keys, also if there are more than a page of them', (t) => {
  for (const expired of [900, 1100]) {
    const machine = fill(KEYS);
    machine.apply(0, ...times(expired, (at) => ({ ...set(keyAt(2000 + at)), ttlMs: NOW_MS })));
    const then = [set('a'), { op: 'get', start: 'k', limit: 0 }] as const;
    const { result } = evaluate(machine, txn({ then }), cutStretches(machine, 100));
    t.like(result, { results: { 1: { count: KEYS - expired } } });
  }
});

longTest('a compared count deletes the same expired keys in the same order with any stretches', (t) => {
  const machine = fill(KEYS);
  // The index by deadline has these keys in reverse order.
  machine.apply(0, ...times(40, (at) => ({ ...set(keyAt(at * 125)), ttlMs: NOW_MS - at })));
  // This becomes a pending delete, which hides 8 of the 16 expired keys in its range.
  machine.apply(0, txn({ then: [{ op: 'delete', start: keyAt(3000) }] }));
  const command = txn({
    compares: [{ start: 'k', target: 'count', operator: '=', operand: 3000 - 24 }],
    then: [{ op: 'delete', start: keyAt(500) }],
  });
  const plain = evaluate(machine, command);
  const quick = evaluate(machine, command, cutStretches(machine, 100));
  t.like(plain.result, { succeeded: true, results: { 0: { count: 2500 - 20 } } });
  t.true(quick.scannedRows < plain.scannedRows);
  t.deepEqual(quick.result, plain.result);
  t.deepEqual(quick.workingSet.entryChanges, plain.workingSet.entryChanges);
  t.deepEqual(quick.workingSet.chain, plain.workingSet.chain);
});

test('each compare of values counts towards the bounds, though its keys are read once', (t) => {
  const differs = (start: string, end?: string): Compare => ({
    ...{ start, end, target: 'value', operator: '!=', operand: Buffer.from('a') },
  });
  const machine = fill(8, 'v'.repeat(1024 * 1024));
  const clientId = machine.register(0, 2 * NOW_MS);
  const run = (compares: Compare[], session?: CompareTxnCommand['session']): string =>
    evaluate(machine, { ...txn({ compares }), ...(session && { session }) }).result.status;
  const all = times(4, () => differs('k'));
  t.is(run(all), 'compared');
  t.is(run([...all, differs(keyAt(7))]), 'too-large');
  t.is(run([{ ...exists(0), operator: '=' }, ...all, differs(keyAt(7))]), 'too-large');
  // Under a session, one range may have 4 MiB with its keys.
  const session = { clientId, seq: 0, lowestPending: 0 };
  const first = differs(keyAt(0), keyAt(3));
  t.is(run([first, differs(keyAt(2), keyAt(5))], session), 'compared');
  t.is(run([first, differs(keyAt(1), keyAt(5))], session), 'too-large');
});

const VALUES = ['', 'a', 'b', 'b'.repeat(3000)];

/** Commands on the keys at these positions, which are close enough to meet. */
function createArbitraries(positions: fc.Arbitrary<number>, expiries: readonly object[]) {
  const key = positions.map(keyAt);
  const bound = fc.option(key, { nil: undefined });
  const range = fc.oneof(
    fc.record({ start: bound, end: bound }),
    fc.tuple(positions, fc.nat(4)).map(([at, width]) => ({ start: keyAt(at), end: keyAt(at + width) })),
  );
  const keys = fc.oneof({ arbitrary: range, weight: 4 }, { arbitrary: fc.record({ key }), weight: 1 });
  const value = fc.constantFrom(...VALUES);
  const operator = fc.constantFrom(...OPERATORS, '!=', '!=');
  const operand = fc.oneof(
    fc.nat(3),
    fc.nat(30),
    fc.nat(30).map((at) => at * 1024),
    fc.constant(2n ** 62n),
  );
  const condition = fc.oneof(
    fc.record({ operator, target: fc.constantFrom(...NUMBER_TARGETS), operand }),
    fc.record({
      operator,
      target: fc.constant('value' as const),
      operand: value.map((one) => Buffer.from(one)),
    }),
  );
  const compare = fc.tuple(keys, condition).map(([one, other]): Compare => ({ ...one, ...other }));
  const compares = fc.array(compare, { maxLength: 3 });
  const write = fc
    .tuple(key, value, fc.constantFrom({}, ...expiries))
    .map(([name, text, expiry]) => ({ ...set(name, text), ...expiry }));
  const get = fc
    .tuple(range, fc.constantFrom(0, 1, 3, 200))
    .map(([one, limit]): KeyOp => ({ op: 'get', ...one, limit }));
  const remove = fc.oneof(keys, fc.record({ key })).map((one): KeyOp => ({ op: 'delete', ...one }));
  const branches = (depth: number): fc.Arbitrary<Branches> => {
    const nested = depth === 0 ? [] : times(3, () => branches(depth - 1).map(nest));
    const ops = fc.array(fc.oneof<fc.Arbitrary<KeyOp | NestedTxn>[]>(write, get, remove, ...nested), {
      maxLength: 6,
    });
    return fc.record({ compares, then: ops, else: ops });
  };
  return { key, compare, write, get, remove, branches };
}

/** Expired at `NOW_MS` by log time, alive then, and expired by the calendar. */
const EXPIRIES = [{ ttlMs: NOW_MS }, { ttlMs: NOW_MS + 1 }, { expiresAt: 1 }];

function holds(compare: Compare, entries: readonly TxnEntry[]): boolean {
  const found = entries.filter(({ key }) =>
    'key' in compare ? key === compare.key : rangeContains(compare, key),
  );
  const check = (actual: number | bigint, operand: number | bigint): boolean =>
    ({ '=': actual === operand, '!=': actual !== operand, '<': actual < operand, '>': actual > operand })[
      compare.operator
    ];
  if (compare.target === 'value')
    return found.length > 0 && found.every(({ value }) => check(value.compare(compare.operand), 0));
  const { target } = compare;
  if (target === 'count') return check(found.length, compare.operand);
  const numbers = found.map((entry) => {
    const etcd = { etcdRevision: etcdRevisionOf(entry), etcdCreateRevision: etcdRevisionOf(entry.created) };
    return { ...entry, ...etcd, createRevision: entry.created.revision }[target];
  });
  return (found.length === 0 ? [0] : numbers).every((actual) => check(actual, compare.operand));
}

/** Evaluates each compare by itself. Returns them, and the branches that they choose. */
function choosePlainly(branches: Branches, entries: readonly TxnEntry[], evaluated: Compare[]): boolean[] {
  evaluated.push(...branches.compares);
  const succeeded = branches.compares.every((compare) => holds(compare, entries));
  const nested = (succeeded ? branches.then : branches.else).filter((op) => op.op === 'txn');
  return [succeeded, ...nested.flatMap((one) => choosePlainly(one, entries, evaluated))];
}

function keepCompares({ compares, then, else: otherwise }: Branches): Branches {
  const keep = (ops: Branches['then']) =>
    ops.flatMap((op) => (op.op === 'txn' ? nest(keepCompares(op)) : []));
  return { compares, then: keep(then), else: keep(otherwise) };
}

longTest('compares that are evaluated together choose the branches that each does by itself', (t) => {
  const { compare, write, branches } = createArbitraries(fc.nat(12), EXPIRIES);
  const writes = fc.array(write, { maxLength: 30, size: 'max' });
  // Alone in a nested transaction, each compare shows in the result.
  const singles = fc.array(
    compare.map((one) => nest({ compares: [one] })),
    { maxLength: 60, size: 'max' },
  );
  const property = fc.property(writes, singles, branches(2), (history, siblings, deep) => {
    const drawn = txn({ then: [...siblings, nest(deep)] });
    const machine = new Machine();
    machine.apply(0, ...history);
    const listed = evaluate(machine, txn({ then: [{ op: 'get' }] })).result;
    const entries = listed.status === 'compared' ? listed.results[0]!.entries : [];
    const evaluated: Compare[] = [];
    const expected = choosePlainly(drawn, entries, evaluated);
    const { result, workingSet } = evaluate(machine, txn(keepCompares(drawn)));
    t.deepEqual(
      result.status === 'compared' && [result.succeeded, ...result.results.map(({ count }) => count === 1)],
      expected,
    );
    // Which keys are in the working set decides the order in which a large delete takes them.
    const named = new Set(
      JSON.stringify(keepCompares(drawn), ['compares', 'then', 'else', 'key']).match(/k\d+/g),
    );
    for (const { key } of entries.filter((entry) => !named.has(entry.key)))
      t.is(
        workingSet.has(BYTE_ORDER.keyRow(key)),
        evaluated.some((one) => one.target === 'value' && !('key' in one) && rangeContains(one, key)),
      );
    // The writes of the transaction change none of its compares.
    const [whole] = choosePlainly(deep, entries, []);
    const before = history.map(({ key }) => set(key, 'changed'));
    const { result: mixed } = evaluate(machine, txn({ then: [...before, nest(deep)] }));
    t.like(mixed, { results: { [before.length]: { count: Number(whole) } } });
  });
  fc.assert(property, { numRuns: bySize({ short: 20, long: 100 }) });
});

longTest('a transaction has the same effect with any stretches as with none', (t) => {
  const base = fill(2600);
  const positions = fc.nat(13).map((at) => at * 200);
  const { key, write, get, remove, branches } = createArbitraries(positions, EXPIRIES);
  // Large enough to become a pending delete.
  const purge: KeyOp = { op: 'delete', start: keyAt(200), end: keyAt(2200) };
  const writes = fc.array(write);
  const history = fc.tuple(writes, fc.subarray([purge]), writes).map((parts) => parts.flat());
  const named = key.map((one): KeyOp => ({ op: 'get', key: one }));
  const ops = fc.array(fc.oneof(write, get, get, remove, named, branches(0).map(nest)), { minLength: 4 });
  let savedRows = 0;
  const property = fc.property(history, ops, fc.constantFrom(1, 7, 256), (before, then, stretchKeys) => {
    const machine = new Machine();
    for (const [row, record] of base.rows) machine.rows.set(row, record);
    machine.index = base.index;
    for (const op of before) machine.apply(0, txn({ then: [op] }));
    const command = txn({ then: [...then, { op: 'get', limit: 1 }] });
    const plain = evaluate(machine, command);
    const quick = evaluate(machine, command, cutStretches(machine, stretchKeys));
    t.deepEqual(quick.result, plain.result);
    t.deepEqual(quick.workingSet.chain, plain.workingSet.chain);
    savedRows += plain.scannedRows - quick.scannedRows;
  });
  fc.assert(property, { numRuns: bySize({ short: 8, long: 40 }) });
  t.true(savedRows > 0);
});
