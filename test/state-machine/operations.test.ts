import test from 'ava';
import fc from 'fast-check';
import { JOB_DEFAULTS } from '../../api/queues.js';
import { decodeCommand, encodeCommand } from '../../state-machine/codec/commands.js';
import { decodeResult, encodeResult } from '../../state-machine/codec/results.js';
import { TXN_WRITE_BYTES_MAX } from '../../state-machine/kv/operations/operation.js';
import type { Command } from '../../state-machine/command.js';
import { formatOf } from '../../state-machine/commands.js';
import type { KeyOp } from '../../state-machine/operation.js';
import { KEY_COUNT_ROW } from '../../state-machine/kv/rows.js';
import { FIRST_FORMAT } from '../../state-machine/kv/state-format.js';
import { FIRST_BATCH_KEYS_MAX } from '../../state-machine/kv/large-entries/deferred-deletes.js';
import { bySize, longTest } from '../support/size.js';
import { fewKeys as key } from './arbitraries.js';
import { Machine } from './machine.js';

const QUEUE = 'queues/q/';
const JOB = { op: 'enqueue', key: QUEUE, value: Buffer.from('job'), delayMs: 0, ...JOB_DEFAULTS } as const;

const withChecks = (...ops: readonly KeyOp[]): Command => ({ op: 'txn', checks: [], ops });
const withCompares = (...then: readonly KeyOp[]): Command => ({
  op: 'compare-txn',
  compares: [],
  then,
  else: [],
});

const named = <const Name, Options>(
  name: Name,
  options: { [Option in keyof Options]: fc.Arbitrary<Options[Option]> },
) => fc.record(options, { requiredKeys: [] }).map((given) => ({ op: name, ...given }));
const join = <A, B>(a: fc.Arbitrary<A>, b: fc.Arbitrary<B>) =>
  fc.tuple(a, b).map(([one, other]) => ({ ...one, ...other }));

const yes = fc.constant(true);
const ttlMs = fc.constantFrom(1000, 2000);
const keys = fc.oneof(fc.record({ key }), fc.record({ start: key }));
const value = fc.constantFrom('5', '-1', 'v'.repeat(3000)).map((text) => Buffer.from(text));

const plainOp: fc.Arbitrary<KeyOp> = fc.oneof(
  join(named('get', { limit: fc.nat(2) }), keys),
  join(named('set', { ttlMs, keepTtl: yes, previous: yes }), fc.record({ key, value })),
  join(named('delete', { previous: yes }), keys),
  join(named('increment', { ttlMs, max: fc.constant(7) }), fc.record({ key, by: fc.nat(3) })),
  join(named('expire', { ttlMs }), fc.record({ key })),
);
const anyOp: fc.Arbitrary<KeyOp> = fc.oneof(
  { weight: 6, arbitrary: plainOp },
  join(
    named('set', {
      ifAbsent: yes,
      ifExists: yes,
      ifRevision: fc.nat(2),
      lease: fc.constantFrom<7 | 'kept'>(7, 'kept'),
      value,
    }),
    fc.record({ key }),
  ),
  join(named('delete', { ifExists: yes, ifRevision: fc.nat(2) }), fc.record({ key })),
  fc.constantFrom<KeyOp>(
    JOB,
    { ...JOB, id: 'a', delayMs: 1 },
    { op: 'complete', key: QUEUE, id: 'a', claim: 2 },
  ),
);

longTest(
  'both forms of a transaction keep every operation through their codecs, and leave the same rows',
  (t) => {
    fc.assert(
      fc.property(fc.array(fc.array(anyOp, { maxLength: 4 })), (lists) => {
        const [one, other] = [withChecks, withCompares].map((form) => {
          const machine = new Machine();
          for (const [at, ops] of lists.entries()) {
            const command = form(...ops);
            t.deepEqual(decodeCommand(encodeCommand(command)), command);
            const [result] = machine.apply(at * 600, command);
            t.deepEqual(decodeResult(encodeResult(result!)), result);
          }
          return machine.rows;
        });
        t.deepEqual(one, other);
      }),
      { seed: 1 },
    );
  },
);

test('a transaction does what its operations do one by one, or nothing', (t) => {
  const contentOf = (machine: Machine) => machine.entries().map((entry) => ({ ...entry, revision: 0 }));
  fc.assert(
    fc.property(fc.array(plainOp), fc.array(plainOp), (first, ops) => {
      const [whole, single] = [new Machine(), new Machine()];
      for (const machine of [whole, single]) machine.apply(0, ...first.map((op) => withChecks(op)));
      const before = contentOf(whole);
      const isDone = single
        .apply(1, ...ops.map((op) => withChecks(op)))
        .every(({ status }) => status === 'txn');
      t.is(whole.apply(1, withChecks(...ops))[0]?.status === 'txn', isDone);
      t.deepEqual(contentOf(whole), isDone ? contentOf(single) : before);
    }),
    { seed: 1, numRuns: bySize({ short: 30, long: 300 }) },
  );
});

test('only what older members could not read waits for their upgrade', (t) => {
  const set = { op: 'set', key: 'k', value: Buffer.from('v') } as const;
  const range = { op: 'delete', start: 'a' } as const;
  const older = [withChecks({ ...set, ifExists: true, ifAbsent: false }, JOB), withCompares(range, set)];
  for (const command of older) t.true(formatOf(command) < FIRST_FORMAT.operations);
  const newer = [
    withChecks(range),
    withChecks({ op: 'expire', key: 'k' }),
    withCompares(JOB),
    withCompares({ ...set, ifExists: true }),
  ];
  for (const command of newer) t.is(formatOf(command), FIRST_FORMAT.operations);
});

longTest('a transaction empties a large queue, and enqueues an id that it had', (t) => {
  const machine = new Machine();
  const jobs = Array.from({ length: FIRST_BATCH_KEYS_MAX }, (_, at) => ({ ...JOB, id: `a${at}` }));
  const last = { ...JOB, id: 'z' };
  machine.apply(0, withChecks(...jobs), withChecks(last));
  const [result] = machine.apply(0, withChecks(last, { op: 'delete', start: QUEUE }));
  t.like(result, { results: [{ duplicate: false }, { deleted: FIRST_BATCH_KEYS_MAX + 2 }] });
  machine.purge();
  t.deepEqual([machine.entries().length, machine.count(KEY_COUNT_ROW)], [2, 2]);
});

test('the values that the expiries of a transaction copy are bounded', (t) => {
  const machine = new Machine();
  machine.apply(0, { op: 'set', key: 'k', value: Buffer.alloc(TXN_WRITE_BYTES_MAX / 512) });
  const ops = Array<KeyOp>(513).fill({ op: 'expire', key: 'k' });
  t.deepEqual(machine.apply(0, withChecks(...ops)), [{ status: 'too-large' }]);
});
