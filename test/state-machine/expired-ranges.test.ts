/** A delete of a range counts no expired key, however many keys it leaves to purges. */

import { createHash } from 'node:crypto';
import test from 'ava';
import fc from 'fast-check';
import type { Command } from '../../state-machine/command.js';
import type { KeyOp } from '../../state-machine/operation.js';
import { bySize, longTest } from '../support/size.js';
import { Machine } from './machine.js';

const NOW_MS = 1000;
const DELETE_ALL = { op: 'delete', start: 'k', end: 'l' } as const;

const keyAt = (at: number, prefix = 'k'): string => `${prefix}${String(at).padStart(5, '0')}`;
const set = (key: string) => ({ op: 'set', key, value: Buffer.from('v') }) as const;
const txn = (then: readonly KeyOp[]) => ({ op: 'compare-txn', compares: [], then, else: [] }) as const;

function fill(machine: Machine, count: number, isExpired: (at: number) => boolean, prefix = 'k'): Machine {
  const sets = Array.from({ length: count }, (_, at) => ({
    ...set(keyAt(at, prefix)),
    ttlMs: isExpired(at) ? NOW_MS : NOW_MS + 1,
  }));
  for (let from = 0; from < count; from += 1000) machine.apply(0, txn(sets.slice(from, from + 1000)));
  return machine;
}

const COMMANDS: readonly (readonly [
  command: Command & { op: 'delete-prefix' | 'txn' | 'compare-txn' },
  result: object,
])[] = [
  [{ op: 'delete-prefix', prefix: 'k' }, { deleted: 7 }],
  [{ op: 'txn', checks: [], ops: [DELETE_ALL] }, { results: [{ deleted: 7 }] }],
  [
    txn([{ op: 'get', start: 'k', end: 'l', limit: 0 }, DELETE_ALL]),
    { results: [{ count: 7 }, { count: 7 }] },
  ],
];

longTest('each kind of delete counts 7 keys beside 4,000 expired ones, and stores what 0.7.0 stores', (t) => {
  const digest = createHash('sha256');
  for (const [command, result] of COMMANDS) {
    const machine = fill(new Machine(10), 4007, (at) => at % 600 !== 0);
    const session = { clientId: machine.register(0, 2 * NOW_MS), seq: 0, lowestPending: 0 };
    t.like(machine.apply(NOW_MS, { ...command, session })[0], result, command.op);
    for (const row of machine.rowsOf('')) digest.update(row).update(machine.rows.get(row)!);
  }
  // Nodes of both releases share a cluster, and compare their states.
  t.is(digest.digest('hex').slice(0, 16), '1fdd81a0aca759ae');
});

test('property: a delete counts the keys that a get before it counts', (t) => {
  const range = fc
    .tuple(fc.nat(1500), fc.integer({ min: 1, max: 3000 }))
    .map(([from, count]) => ({ start: keyAt(from), end: keyAt(from + count) }));
  const step = fc.tuple(fc.nat(3000), range);
  const state = fc.record({
    period: fc.constantFrom(2, 7, 500),
    expiredElsewhere: fc.constantFrom(0, 2500),
    isPending: fc.boolean(),
  });
  fc.assert(
    fc.property(state, fc.array(step, { minLength: 1, maxLength: 3 }), (shape, steps) => {
      const isExpired = (at: number): boolean => at % shape.period === 0;
      const machine = fill(fill(new Machine(), 3000, isExpired), shape.expiredElsewhere, () => true, 'a');
      if (shape.isPending) machine.apply(0, txn([{ op: 'delete', start: keyAt(1200), end: keyAt(2600) }]));
      const ops = steps.flatMap(([at, keys]): KeyOp[] => [
        set(keyAt(at)),
        { op: 'get', ...keys, limit: 0 },
        { op: 'delete', ...keys },
      ]);
      const [result] = machine.apply(NOW_MS, txn(ops));
      if (result?.status !== 'compared') throw new Error(result?.status);
      const countsOf = (place: number) => steps.map((_, at) => result.results[3 * at + place]!.count);
      t.deepEqual(countsOf(2), countsOf(1));
    }),
    { seed: 1, numRuns: bySize({ short: 2, long: 12 }) },
  );
});
