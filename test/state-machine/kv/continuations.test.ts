/**
 * Entries that are applied with continuations: large range deletes, and the move of keys to byte
 * order.
 */

import test from 'ava';
import fc from 'fast-check';
import { bytesOfKey, keyFromBytes } from '../../../api/byte-keys.js';
import type { Command } from '../../../state-machine/command.js';
import { CHAIN_ROW } from '../../../state-machine/kv/hash-chain.js';
import { hasPrefix } from '../../../state-machine/kv/key-order.js';
import { keyOfExpiryRow } from '../../../state-machine/kv/layout/deadlines.js';
import { leaseKeysRow } from '../../../state-machine/kv/keys/leases.js';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import { DATA_BYTES_ROW, KEY_COUNT_ROW } from '../../../state-machine/kv/rows.js';
import { Machine } from '../machine.js';
import { bySize, longTest } from '../../support/size.js';

/** From the next one on, large deletes are pending (`pending-deletes.test.ts`). */
const CONTINUATIONS_FORMAT = 5;
const LEASE = 7;
const value = Buffer.from('v');
const numbered = (at: number): string => `p/${String(at).padStart(4, '0')}`;
const binary = (bytes: string): string => keyFromBytes(Buffer.from(bytes, 'latin1'));
const escaped = (byte: number): string => String.fromCodePoint(0x10fe00 + byte);
const keysOf = (machine: Machine): string[] => machine.entries().map(({ key }) => key);
const chainOf = (machine: Machine): string | undefined => machine.rows.get(CHAIN_ROW)?.toString('hex');

/** In turn: attached to a lease, with a deadline, with a blob, and plain. */
function setOf(key: string, at: number): Command {
  const variants = [{ lease: LEASE }, { ttlMs: 1000 }, { value: Buffer.alloc(3000, at) }, {}];
  return { op: 'set', key, value, ...variants[at % variants.length] };
}

function machineWith(
  keys: readonly string[],
  quotas: readonly string[],
  format = CONTINUATIONS_FORMAT,
): Machine {
  const machine = new Machine(format);
  machine.apply(1, { op: 'grant-lease', id: LEASE, ttlMs: 1000 });
  for (const prefix of quotas) machine.apply(1, { op: 'quota', prefix, keysMax: 1e6, bytesMax: 0 });
  machine.apply(1, ...keys.map(setOf));
  return machine;
}

function copyOf(original: Machine, continuationRows: number): Machine {
  const machine = Object.assign(new Machine(), { index: original.index, continuationRows });
  for (const [row, record] of original.rows) machine.rows.set(row, record);
  return machine;
}

/** What the counters and the quotas say, and what they should say. */
function usageOf(machine: Machine): [counted: unknown, expected: unknown] {
  const entries = machine.entries();
  const under = (prefix: string): number[] => {
    const covered = entries.filter(({ key }) => hasPrefix(key, prefix));
    const sizes = covered.map((entry) => Buffer.byteLength(entry.key) + entry.value.length / 2);
    return [covered.length, sizes.reduce((sum, size) => sum + size, 0)];
  };
  const quotas = listQuotas(machine.rows);
  return [
    [
      [machine.count(KEY_COUNT_ROW), machine.count(DATA_BYTES_ROW)],
      ...quotas.map(({ keys, bytes }) => [keys, bytes]),
    ],
    [under(''), ...quotas.map(({ prefix }) => under(prefix))],
  ];
}

const MANY = Array.from({ length: 1400 }, (_, at) => numbered(at));

longTest(
  'a prefix delete with continuations leaves counters, leases and deadlines right, and one chain for any continuation size',
  (t) => {
    const before = machineWith(['a', 'b', ...MANY, 'q'], ['p', 'p/13']);
    const chains = [37, 500].map((continuationRows) => {
      const machine = copyOf(before, continuationRows);
      const [result] = machine.apply(2, { op: 'delete-prefix', prefix: 'p/' });
      t.deepEqual(result, { status: 'prefix-deleted', revision: machine.index, deleted: MANY.length });
      t.deepEqual(keysOf(machine), ['a', 'b', 'q']);
      t.deepEqual(...usageOf(machine));
      t.is(machine.count(leaseKeysRow(LEASE)), 1);
      t.is(machine.rowsOf('a').length, 1);
      t.deepEqual(
        machine.rowsOf('x').map((row) => keyOfExpiryRow(row)),
        ['b'],
      );
      machine.apply(3, { op: 'set', key: 'later', value });
      return chainOf(machine);
    });
    t.is(chains[0], chains[1]);
  },
);

longTest('a lease with many keys ends with continuations, unless it was kept alive', (t) => {
  const machine = machineWith([], ['p']);
  machine.apply(1, ...MANY.map((key) => ({ op: 'set', key, value, lease: LEASE }) as const), {
    op: 'set',
    key: `${numbered(1200)}/free`,
    value,
  });
  const expiry = { op: 'end-lease', id: LEASE, isExpired: true } as const;
  t.deepEqual(machine.apply(2, expiry), [{ status: 'no-lease' }]);
  t.is(machine.count(KEY_COUNT_ROW), MANY.length + 1);
  t.like(machine.apply(2000, expiry)[0], { status: 'lease-ended', deleted: MANY.length });
  t.deepEqual(keysOf(machine), [`${numbered(1200)}/free`]);
  t.deepEqual(...usageOf(machine));
  t.deepEqual(machine.rowsOf('a'), []);
  t.false(machine.rows.has(leaseKeysRow(LEASE)));
});

longTest(
  'a large delete that is repeated under its session gets its first result, and deletes nothing',
  (t) => {
    const machine = machineWith(MANY, []);
    const session = { clientId: machine.register(1, 1000), seq: 0, lowestPending: 0 };
    const command = { op: 'delete-prefix', prefix: 'p/', session } as const;
    const [first, , second] = machine.apply(2, command, { op: 'set', key: numbered(1399), value }, command);
    t.like(first, { deleted: MANY.length });
    t.deepEqual(second, first);
    t.deepEqual(keysOf(machine), [numbered(1399)]);
  },
);

longTest('the operations of a transaction see large range deletes in order', (t) => {
  const before = new Machine(CONTINUATIONS_FORMAT);
  before.apply(
    1,
    ...MANY.filter((_, at) => at % 100 !== 50).map((key) => ({ op: 'set', key, value }) as const),
  );
  const key = fc.constantFrom(5, 1150, 1200, 1250, 1300, 1399).map(numbered);
  const range = fc.record({
    start: fc.constantFrom('p/', numbered(20), numbered(1200)),
    end: fc.oneof(key, fc.constant('q')),
  });
  const op: fc.Arbitrary<KeyOp> = fc.oneof(
    range.map((keys) => ({ op: 'delete', ...keys }) as const),
    range.map((keys) => ({ op: 'get', ...keys, limit: 2 }) as const),
    fc.record({ op: fc.constantFrom('get', 'delete'), key }),
    key.map((name) => ({ op: 'set', key: name, value }) as const),
  );
  const large: KeyOp = { op: 'delete', start: 'p/', end: numbered(1300) };
  const ops = fc.array(op, { maxLength: 4 });
  const agrees = fc.property(ops, ops, (earlier, later) => {
    const then = [...earlier, large, ...later];
    const model = new Set(keysOf(before));
    const expected = then.map((one) => {
      const isIn = (name: string): boolean =>
        'key' in one ? name === one.key : name >= one.start! && name < one.end!;
      const found = [...model].filter(isIn).toSorted();
      if (one.op === 'delete') for (const name of found) model.delete(name);
      if (one.op === 'set') model.add(one.key);
      return [found.length, one.op === 'get' ? found.slice(0, 2) : []];
    });
    const machine = copyOf(before, 200);
    const [result] = machine.apply(2, { op: 'compare-txn', compares: [], then, else: [] });
    const results = result?.status === 'compared' ? result.results : [];
    t.deepEqual(
      results.map(({ count, entries }) => [count, entries.map((entry) => entry.key)]),
      expected,
    );
    t.deepEqual(keysOf(machine), [...model].toSorted());
    t.is(machine.count(KEY_COUNT_ROW), model.size);
  });
  fc.assert(agrees, { seed: 42, numRuns: bySize({ short: 6, long: 30 }) });
});

longTest('a transaction that fails after a large range delete deletes nothing', (t) => {
  const machine = machineWith(MANY, []);
  const then = [
    { op: 'delete', start: 'p/' },
    { op: 'set', key: 'a', value, lease: LEASE + 1 },
  ] as const;
  t.deepEqual(machine.apply(2, { op: 'compare-txn', compares: [], then, else: [] }), [
    { status: 'no-lease' },
  ]);
  t.deepEqual(keysOf(machine), MANY);
});

/**
 * Among them keys whose new row is the old row of another, and texts that no bytes are escaped as.
 */
const PARTS = [
  'a',
  'é',
  '\u{10fe41}',
  escaped(0x81),
  escaped(0xc3),
  escaped(0xa9),
  escaped(0xff),
  binary('\xf4\x8f\xba\x81'),
  binary('\xf4\x8f\xbb\xbf'),
];
const anyKey = fc
  .array(fc.constantFrom(...PARTS), { minLength: 1, maxLength: 2 })
  .map((parts) => parts.join(''));

longTest(
  'the upgrade to format 5 puts all keys in byte order, with their deadlines, leases and quotas',
  (t) => {
    const keeps = fc.property(fc.uniqueArray(anyKey, { minLength: 1, size: 'medium' }), (keys) => {
      const before = machineWith(keys, ['a', escaped(0xc3), escaped(0xf4)], 4);
      const sorted = before.entries().toSorted((a, b) => bytesOfKey(a.key).compare(bytesOfKey(b.key)));
      const [machine, other] = [copyOf(before, 3), copyOf(before, 500)];
      for (const one of [machine, other]) one.apply(2, { op: 'upgrade', format: 5 });
      t.deepEqual(machine.entries(), sorted);
      t.deepEqual(machine.rows, other.rows);
      t.deepEqual(machine.rowsOf('t'), []);
      t.deepEqual(...usageOf(machine));
      const expiring = keys.filter((_, at) => at % 4 === 1);
      t.deepEqual(
        machine
          .rowsOf('x')
          .map((row) => keyOfExpiryRow(row))
          .toSorted(),
        expiring.toSorted(),
      );
      machine.apply(3, { op: 'end-lease', id: LEASE, isExpired: false });
      t.deepEqual(keysOf(machine).toSorted(), keys.filter((_, at) => at % 4 !== 0).toSorted());
      t.deepEqual(machine.rowsOf('a'), []);
    });
    fc.assert(keeps, { seed: 42, numRuns: bySize({ short: 6, long: 30 }) });
  },
);

test('ranges and prefixes of binary keys are those of their bytes from format 5 on', (t) => {
  const keys = ['\x00\x81', '\x00\xc3', 'n\xc3\x7fx', 'n\xc3\xa9'].map(binary);
  const machine = machineWith(keys, []);
  const then = [{ op: 'delete', start: binary('\x00\xc2\x80'), end: '\x01' }] as const;
  machine.apply(2, { op: 'compare-txn', compares: [], then, else: [] });
  machine.apply(2, { op: 'delete-prefix', prefix: binary('n\xc3\x7f') });
  t.deepEqual(keysOf(machine), [keys[0], keys[3]]);
});

test('before format 5, every release computes the same chain for binary keys', (t) => {
  const machine = machineWith([...PARTS, escaped(0xc3) + escaped(0xa9)], ['a', escaped(0xc3)], 4);
  const then = [{ op: 'delete', start: '\u0080', end: escaped(0xa0) }] as const;
  machine.apply(2, { op: 'compare-txn', compares: [], then, else: [] });
  machine.apply(2, { op: 'delete-prefix', prefix: escaped(0xc3) });
  machine.apply(2, { op: 'end-lease', id: LEASE, isExpired: false });
  t.is(chainOf(machine), '04ce13d5717b9e48');
});
