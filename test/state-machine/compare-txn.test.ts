import test from 'ava';
import fc from 'fast-check';
import { decodeCommand, encodeCommand } from '../../state-machine/codec/commands.js';
import { TXN_SESSION_READ_BYTES_MAX, type Command } from '../../state-machine/command.js';
import {
  COMPARE_TXN_READ_BYTES_MAX,
  type Branches,
  type CompareTxnCommand,
  type CompareTxnResult,
} from '../../state-machine/compare-txn.js';
import type { Compare } from '../../state-machine/kv/operations/compares.js';
import { decodeCompareTxnResult, encodeCompareTxnResult } from '../../state-machine/codec/results.js';
import type { KeyOp } from '../../state-machine/operation.js';
import type { KeyOrRange } from '../../state-machine/kv/operations/operation.js';
import { bySize } from '../support/size.js';
import { compareTxns } from './arbitraries.js';
import { changesAt } from '../../apps/testing/invariants/history-rows.js';
import { Machine } from './machine.js';

interface Known {
  readonly value: Buffer;
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: number;
}
const MISSING: Known = { value: Buffer.alloc(0), revision: 0, createRevision: 0, version: 0, lease: 0 };

/** A naive model of etcd's transactions. */
class Model {
  readonly known = new Map<string, Known>();

  put(key: string, value: Uint8Array, revision: number, lease = 0): void {
    const before = this.known.get(key);
    const createRevision = before?.createRevision ?? revision;
    const version = (before?.version ?? 0) + 1;
    this.known.set(key, { value: Buffer.from(value), revision, createRevision, version, lease });
  }

  #find(keys: KeyOrRange): readonly string[] {
    const { start = '', end } = 'key' in keys ? { start: keys.key, end: `${keys.key}\0` } : keys;
    return [...this.known.keys()]
      .toSorted()
      .filter((key) => key >= start && (end === undefined || key < end));
  }

  #holds(compare: Compare): boolean {
    const { target, operator } = compare;
    const found = this.#find(compare).map((key) => this.known.get(key) ?? MISSING);
    if (found.length === 0 && target === 'value') return false;
    if (target === 'count') throw new Error('these tests draw no count');
    return (found.length === 0 ? [MISSING] : found).every((one) => {
      const difference =
        target === 'value'
          ? Buffer.compare(one.value, compare.operand)
          : numberOf(one, target) - Number(compare.operand);
      return { '=': difference === 0, '!=': difference !== 0, '<': difference < 0, '>': difference > 0 }[
        operator
      ];
    });
  }

  /** Whether the compares hold, then the operations, with the same for nested transactions. */
  #choose(txn: Branches): readonly (boolean | KeyOp)[] {
    const succeeded = txn.compares.every((compare) => this.#holds(compare));
    return [
      succeeded,
      ...(succeeded ? txn.then : txn.else).flatMap((op) => (op.op === 'txn' ? this.#choose(op) : op)),
    ];
  }

  apply(txn: CompareTxnCommand, index: number): object {
    const [succeeded, ...ops] = this.#choose(txn);
    const before = new Map(this.known);
    const results: object[] = [];
    for (const op of ops) {
      if (typeof op === 'boolean') {
        results.push({ count: Number(op), entries: [] });
        continue;
      }
      const found = this.#find(op);
      const entries = found.map((key) => ({ key, ...this.known.get(key) }));
      const isKept = op.op === 'set' && (op.value === undefined || op.lease === 'kept');
      if (isKept && found.length === 0) {
        this.known.clear();
        for (const [key, known] of before) this.known.set(key, known);
        return { status: 'key-missing' };
      }
      if (op.op === 'delete') for (const key of found) this.known.delete(key);
      if (op.op === 'set') {
        const { value = MISSING.value, lease = 0 } = this.known.get(op.key) ?? {};
        this.put(op.key, op.value ?? value, index, op.lease === 'kept' ? lease : Number(op.lease ?? 0));
      }
      results.push({ count: found.length, entries: returned(op, entries) });
    }
    return { status: 'compared', succeeded, revision: index, results };
  }
}

function returned<T>(op: KeyOp, entries: readonly T[]): readonly T[] {
  if (op.op === 'get') return entries.slice(0, op.limit);
  return op.op === 'increment' || ('previous' in op && op.previous) ? entries : [];
}

function numberOf(known: Known, target: Exclude<Compare['target'], 'value' | 'count'>): number {
  if (target === 'etcdRevision') return known.revision * 1024;
  return target === 'etcdCreateRevision' ? known.createRevision * 1024 : known[target];
}

/** In the form that the model uses. */
function plain(result: unknown): object {
  const known = result as CompareTxnResult;
  if (known.status !== 'compared') return known;
  const { status, succeeded, revision, results } = known;
  const entries = results.map((one) => ({
    count: one.count,
    entries: one.entries.map(({ key, value, revision: at, created, version, lease }) => ({
      ...{ key, value: Buffer.from(value), revision: at },
      ...{ createRevision: created.revision, version, lease },
    })),
  }));
  return { status, succeeded, revision, results: entries };
}

const key = fc.constantFrom('a', 'aa', 'b', 'c');
const number = fc.oneof(
  fc.nat(12),
  fc.nat(12).map((index) => index * 1024),
);
/** Only a few, so that compares can hold; some are too long to be read with their header. */
const value = fc.constantFrom('', 'v', 'w'.repeat(100), 'x'.repeat(3000)).map((text) => Buffer.from(text));
const step = fc.oneof(
  { weight: 2, arbitrary: compareTxns(key, number, value, fc.constant(7)) },
  fc.record({ op: fc.constant('set' as const), key, value }),
);
/** The first entry grants a lease for the sets to use. */
const GRANT: Command = { op: 'grant-lease', id: 7, ttlMs: 1_000_000 };

test('transactions with compares match a naive model, however entries are batched', (t) => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 10 }), (steps) => {
      const [machine, together] = [new Machine(), new Machine()];
      const model = new Model();
      for (const one of [machine, together]) one.apply(0, GRANT);
      const results = steps.map((command) => {
        const [result] = machine.apply(0, command);
        if (command.op === 'set') model.put(command.key, command.value, machine.index);
        else t.deepEqual(plain(result), model.apply(command, machine.index));
        t.deepEqual(
          machine.entries().map((entry) => [entry.key, entry.value, entry.revision]),
          [...model.known]
            .map(([name, known]) => [name, known.value.toString('hex'), known.revision])
            .toSorted(([a = ''], [b = '']) => (a < b ? -1 : 1)),
        );
        return result;
      });
      t.deepEqual(together.apply(0, ...steps), results as object[]);
      const sorted = ({ rows }: Machine): unknown[] => [...rows].toSorted(([a], [b]) => (a < b ? -1 : 1));
      t.deepEqual(sorted(together), sorted(machine));
    }),
    { numRuns: bySize({ short: 40, long: 400 }) },
  );
});

test('every result survives being stored or sent', (t) => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 2, maxLength: 8 }), (steps) => {
      const machine = new Machine();
      machine.apply(0, GRANT);
      for (const result of machine.apply(0, ...steps))
        if (result.status === 'compared')
          t.deepEqual(decodeCompareTxnResult(encodeCompareTxnResult(result)), result);
    }),
    { numRuns: bySize({ short: 20, long: 100 }) },
  );
});

const ALL: KeyOrRange = {};
const set = (name: string, text = 'v'): Command => ({ op: 'set', key: name, value: Buffer.from(text) });
const txn = (then: readonly KeyOp[], rest: Partial<CompareTxnCommand> = {}): CompareTxnCommand => ({
  ...{ op: 'compare-txn', compares: [], then, else: [] },
  ...rest,
});

test('a repeated transaction gets its first result, though its compares would not hold any more', (t) => {
  const machine = new Machine();
  const session = { clientId: machine.register(0, 1000), seq: 0, lowestPending: 0 };
  const create = txn([{ op: 'set', key: 'a', value: Buffer.from('1') }], {
    compares: [{ key: 'a', target: 'version', operator: '=', operand: 0 }],
    else: [{ op: 'delete', ...ALL, previous: true }],
    session,
  });
  const [first] = machine.apply(0, create);
  t.like(first, { succeeded: true });
  t.deepEqual(machine.apply(0, create), [first]);
  t.is(machine.entries().length, 1);
  const other = { ...create, else: [] };
  t.deepEqual(machine.apply(0, other), [{ status: 'session-conflict' }]);
});

test('the newest change is that of the transaction, or the last one before it', (t) => {
  const machine = new Machine();
  const newest = (...results: readonly unknown[]): unknown => (results.at(-1) as { newest: unknown }).newest;
  const read = txn([{ op: 'get', key: 'a' }]);
  t.deepEqual(newest(...machine.apply(0, read)), { revision: 0, commandIndex: 0 });
  machine.applyEntries(0, [[set('a'), set('b')]]);
  t.deepEqual(newest(...machine.apply(0, txn([]))), { revision: 2, commandIndex: 1 });
  t.deepEqual(newest(...machine.apply(0, set('c'), txn([]))), { revision: 4, commandIndex: 0 });
  t.deepEqual(newest(...machine.apply(0, txn([{ op: 'delete', key: 'c' }]))), {
    revision: 6,
    commandIndex: 0,
  });
  const changes = changesAt(machine.rows, 6);
  t.like(changes, [{ kind: 'delete', key: 'c', commandIndex: 0 }]);
});

test('a transaction that reads too much changes nothing', (t) => {
  const machine = new Machine(4);
  const half = 'v'.repeat(COMPARE_TXN_READ_BYTES_MAX / 2);
  machine.apply(0, set('a', half), set('b', half));
  const change: KeyOp = { op: 'delete', ...ALL };
  t.deepEqual(machine.apply(0, txn([change, { op: 'delete', ...ALL }])).length, 1);
  machine.apply(0, set('a', half), set('b', half));
  t.deepEqual(machine.apply(0, txn([{ ...change, previous: true }])), [{ status: 'too-large' }]);
  const compare: Compare = { ...ALL, target: 'value', operator: '=', operand: Buffer.from(half) };
  t.like(machine.apply(0, txn([], { compares: [compare] }))[0], { succeeded: true });
  machine.apply(0, set('c'));
  t.deepEqual(machine.apply(0, txn([change], { compares: [compare] })), [{ status: 'too-large' }]);
  const session = { clientId: machine.register(0, 1000), seq: 0, lowestPending: 0 };
  machine.apply(0, set('d', 'v'.repeat(TXN_SESSION_READ_BYTES_MAX)));
  t.deepEqual(machine.apply(0, txn([{ op: 'get', key: 'd' }], { session })), [{ status: 'too-large' }]);
  t.is(machine.entries().length, 4);
});

test('a transaction that is truncated anywhere is refused, and so is an invalid key', (t) => {
  fc.assert(
    fc.property(compareTxns(key), fc.nat(), (command, at) => {
      const bytes = encodeCommand(command);
      t.throws(() => decodeCommand(bytes.subarray(0, at % bytes.length)), { name: 'CommandFormatError' });
    }),
  );
  const long = 'k'.repeat(4097);
  for (const command of [set(long), txn([{ op: 'get', key: long }]), txn([{ op: 'get', key: '' }])])
    t.throws(() => encodeCommand(command), { name: 'CommandFormatError' });
  t.notThrows(() => decodeCommand(encodeCommand(txn([{ op: 'get', start: long }]))));
});
