/** Large deletes that take effect at once, compared with a plain map of keys. */

import test from 'ava';
import fc from 'fast-check';
import type { Command, CommandResult } from '../../../state-machine/command.js';
import { opsOf } from '../../../state-machine/compare-txn.js';
import { CHAIN_ROW } from '../../../state-machine/kv/hash-chain.js';
import { leaseKeysRow } from '../../../state-machine/kv/keys/leases.js';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import { HISTORY_TRIMMED_ROW, KEY_COUNT_ROW, encodeCount } from '../../../state-machine/kv/rows.js';
import {
  PENDING_RANGES_MAX,
  countKeysLeft,
  splitRange,
  type PendingDelete,
} from '../../../state-machine/kv/layout/pending-deletes.js';
import { changesAt } from '../../../apps/testing/invariants/history-rows.js';
import { Machine } from '../machine.js';
import { bySize, longTest } from '../../support/size.js';

const LEASE = 7;
const KEY_COUNT = 3300;
const value = Buffer.from('v');
const GRANT = { op: 'grant-lease', id: LEASE, ttlMs: 1000 } as const;
const END_LEASE = { op: 'end-lease', id: LEASE, isExpired: false } as const;
const numbered = (at: number): string => `p/${String(at).padStart(4, '0')}`;
const quotaOf = (prefix: string): Command => ({ op: 'quota', prefix, keysMax: 1e6, bytesMax: 0 });
const txnOf = (...then: KeyOp[]): Command => ({ op: 'compare-txn', compares: [], then, else: [] });

/** Two of three keys have the lease, some a deadline, and some a blob. */
const FILL = Array.from({ length: KEY_COUNT }, (_, at): Command => ({
  op: 'set',
  key: numbered(at),
  value: at % 100 === 0 ? Buffer.alloc(3000) : value,
  ...(at % 3 > 0 && { lease: LEASE }),
  ...(at % 30 === 0 && { ttlMs: 1000 }),
}));
const SETUP = [GRANT, quotaOf('p/'), quotaOf('p/32'), ...FILL];

let filled: Machine | undefined;

function createFilled(): Machine {
  if (filled === undefined) (filled = new Machine()).apply(1, ...SETUP);
  const machine = Object.assign(new Machine(), { index: filled.index });
  for (const [row, record] of filled.rows) machine.rows.set(row, record);
  return machine;
}

/** The keys as a map. `apply` returns the numbers of keys that the command finds. */
class Model {
  readonly keys = new Map<string, { readonly bytes: number; readonly isLeased: boolean }>();
  /** The changed keys of each entry. */
  readonly changes: string[][] = [];
  #hasLease = false;

  apply(command: Command): number[] {
    this.changes.push([]);
    if (command.op === 'grant-lease') this.#hasLease = true;
    if (command.op === 'set' && (command.lease === undefined || this.#hasLease)) this.#execute(command);
    if (command.op === 'delete') return [this.#execute(command)];
    if (command.op === 'compare-txn') return opsOf(command).map((op) => this.#execute(op));
    if (command.op === 'delete-prefix') return [this.#delete(this.under(command.prefix))];
    if (command.op !== 'end-lease' || !this.#hasLease) return [];
    this.#hasLease = false;
    return [this.#delete(this.leased)];
  }

  get leased(): string[] {
    return [...this.keys].flatMap(([key, { isLeased }]) => (isLeased ? key : []));
  }

  under(prefix: string): string[] {
    return [...this.keys.keys()].filter((key) => key.startsWith(prefix));
  }

  #execute(op: KeyOp): number {
    const all =
      'key' in op ? [op.key] : [...this.keys.keys()].filter((key) => key >= op.start! && key < op.end!);
    const found = all.filter((key) => this.keys.has(key));
    if (op.op === 'delete') this.#delete(found);
    if (op.op === 'set') {
      this.keys.set(op.key, { bytes: op.key.length + op.value!.length, isLeased: op.lease === LEASE });
      this.changes.at(-1)!.push(op.key);
    }
    return found.length;
  }

  #delete(keys: readonly string[]): number {
    for (const key of keys) this.keys.delete(key);
    this.changes.at(-1)!.push(...keys);
    return keys.length;
  }
}

function countsOf(result: CommandResult | undefined): number[] {
  if (result?.status === 'compared') return result.results.map(({ count }) => count);
  if (result?.status === 'prefix-deleted' || result?.status === 'lease-ended') return [result.deleted];
  if (result?.status === 'deleted' || result?.status === 'not-found')
    return [Number(result.status === 'deleted')];
  return [];
}

const key = fc.constantFrom(4, 1400, 1501, 2200, 2500, 3210, 3299, 3400).map(numbered);
const range = fc.record({
  start: fc.constantFrom('p/', numbered(1200), numbered(2100)),
  end: fc.oneof(key, fc.constant('q')),
});
const op: fc.Arbitrary<KeyOp> = fc.oneof(
  range.map((keys) => ({ op: 'delete', ...keys }) as const),
  range.map((keys) => ({ op: 'get', ...keys, limit: 2 }) as const),
  fc.record({ op: fc.constantFrom('get', 'delete'), key }),
  key.map((name) => ({ op: 'set', key: name, value }) as const),
);
/** Enough keys for a second large delete within the first. */
const REFILL = [1500, 2100].map((from) =>
  txnOf(...Array.from({ length: 600 }, (_, at) => ({ op: 'set', key: numbered(from + at), value }) as const)),
);
const large = fc.constantFrom<Command[]>(
  [END_LEASE],
  [{ op: 'delete-prefix', prefix: 'p/' }],
  [txnOf({ op: 'delete', start: numbered(1900), end: 'q' }, { op: 'set', key: numbered(3210), value })],
);
/** A number purges the pending delete at that position. */
const step: fc.Arbitrary<Command[] | number> = fc.oneof(
  large,
  fc.constantFrom<Command[]>(REFILL, [GRANT], [quotaOf('p/3')]),
  fc.array(op, { minLength: 1, maxLength: 4 }).map((ops) => [txnOf(...ops)]),
  fc.array(
    fc.oneof(
      fc.record(
        { op: fc.constant('set' as const), key, value: fc.constant(value), lease: fc.constant(LEASE) },
        { requiredKeys: ['op', 'key', 'value'] },
      ),
      fc.record({ op: fc.constant('delete' as const), key }),
    ),
    { minLength: 2, maxLength: 4 },
  ),
  fc.nat(1),
);

longTest(
  'beside pending deletes, results, quotas and the history are those of a plain map, however entries are batched',
  (t) => {
    let mostPending = 0;
    const agrees = fc.property(large, fc.array(step, { minLength: 4, maxLength: 8 }), (first, later) => {
      const [machine, batched, model] = [createFilled(), createFilled(), new Model()];
      for (const command of SETUP) model.apply(command);
      for (const next of [first, ...later]) {
        const revision = typeof next === 'number' ? (machine.pendingDeletes[next]?.revision ?? 0) : 0;
        const commands = typeof next === 'number' ? [{ op: 'purge', revision, rowsMax: 300 } as const] : next;
        for (const command of commands)
          t.deepEqual(countsOf(machine.apply(2, command)[0]), model.apply(command));
        batched.apply(2, ...commands);
        t.deepEqual(batched.rows.get(CHAIN_ROW), machine.rows.get(CHAIN_ROW));
        t.is(machine.count(KEY_COUNT_ROW) - countKeysLeft(machine.pendingDeletes), model.keys.size);
        for (const { prefix, keys, bytes } of listQuotas(machine.rows)) {
          const sizes = model.under(prefix).map((name) => model.keys.get(name)!.bytes);
          t.deepEqual([keys, bytes], [sizes.length, sizes.reduce((sum, size) => sum + size, 0)]);
        }
        mostPending = Math.max(mostPending, machine.pendingDeletes.length);
      }
      machine.purge();
      t.is(
        machine
          .entries()
          .map((entry) => entry.key)
          .join(),
        [...model.keys.keys()].sort().join(),
      );
      t.deepEqual(
        [machine.count(leaseKeysRow(LEASE)), machine.rowsOf('a').length],
        [model.leased.length, model.leased.length],
      );
      t.is(machine.rowsOf('x').length, machine.entries().filter(({ deadlineMs }) => deadlineMs > 0).length);
      for (const [at, changed] of [...model.changes.entries()].slice(SETUP.length))
        t.is(
          changesAt(machine.rows, at + 1)
            .map((change) => change.key)
            .sort()
            .join(),
          changed.sort().join(),
        );
    });
    fc.assert(agrees, { seed: 42, numRuns: bySize({ short: 4, long: 20 }) });
    t.true(mostPending > 1);
  },
);

longTest('a large delete removes only its first keys, and a key that is set again is a new one', (t) => {
  const machine = createFilled();
  machine.apply(2, { op: 'delete-prefix', prefix: 'p/' });
  t.is(machine.rowsOf('k').length, KEY_COUNT - 1000);
  const last = numbered(KEY_COUNT - 1);
  t.like(machine.apply(2, { op: 'expire', key: numbered(2000), ttlMs: 5 })[0], { status: 'not-found' });
  t.like(machine.apply(2, { op: 'increment', key: numbered(2001), by: 3 })[0], { value: 3 });
  t.like(machine.apply(2, { op: 'set', key: last, value, ifAbsent: true })[0], { status: 'set' });
  machine.purge();
  t.like(machine.apply(2, txnOf({ op: 'get', key: last }))[0], {
    results: [{ entries: [{ version: 1, lease: 0 }] }],
  });
});

longTest(
  'beyond the limit of pending ranges, a delete takes continuations, which leave the pending keys alone',
  (t) => {
    const chains = [37, 500].map((continuationRows) => {
      const machine = Object.assign(createFilled(), { continuationRows });
      const ranges = Array.from(
        { length: PENDING_RANGES_MAX },
        (_, at) => ({ op: 'delete', start: numbered(3000 + at), end: numbered(3001 + at) }) as const,
      );
      machine.apply(2, txnOf({ op: 'delete', start: 'p/', end: numbered(1000) }, ...ranges));
      t.like(machine.apply(2, END_LEASE)[0], { deleted: 1364 });
      t.like(machine.pendingDeletes, [{ keysLeft: PENDING_RANGES_MAX }]);
      t.is(machine.rowsOf('k').length, KEY_COUNT - 1000 - 1364);
      return machine.rows.get(CHAIN_ROW);
    });
    t.deepEqual(chains[0], chains[1]);
  },
);

longTest(
  'a node whose floor is beyond a pending delete keeps no history of it, and has the same chain',
  (t) => {
    const [machine, restored] = [createFilled(), createFilled()];
    for (const one of [machine, restored])
      one.apply(2, { op: 'delete-prefix', prefix: 'p/' }, { op: 'mark' });
    restored.rows.set(HISTORY_TRIMMED_ROW, encodeCount(restored.index));
    for (const one of [machine, restored]) one.purge();
    t.deepEqual(
      ['p', 'v'].map((table) => machine.rowsOf(table).length),
      [KEY_COUNT, 33],
    );
    t.deepEqual(
      ['p', 'v'].map((table) => restored.rowsOf(table).length),
      [1000, 10],
    );
    t.deepEqual(restored.rows.get(CHAIN_ROW), machine.rows.get(CHAIN_ROW));
  },
);

test('a range is split into the parts that may have keys', (t) => {
  const ranges = [{ gte: 'kc', lt: 'kx', next: 'kh', refilled: { gte: 'ke', lt: 'km' } }];
  const pending = { revision: 5, kind: 'delete', changeCount: 0, keysLeft: 1, ranges } as const;
  const split = (one: PendingDelete, revision: number): string =>
    splitRange([one], { gte: 'ka', lt: 'kz' }, revision)
      .map(({ gte, lt, isMixed }) => `${gte[1]}${isMixed ? '~' : '-'}${lt[1]}`)
      .join(' ');
  t.is(split(pending, 5), 'a-c e-h h~m x-z');
  t.is(split(pending, 4), 'a-h h~x x-z');
  t.is(split({ ...pending, lease: LEASE }, 5), 'a-h h~x x-z');
});
