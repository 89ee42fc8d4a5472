/** What transactions read from state format 5 on. */

import test from 'ava';
import { PREFIX_KEYS_MAX } from '../../state-machine/kv/operations/range-budget.js';
import type { Command } from '../../state-machine/command.js';
import type { CompareTxnCommand } from '../../state-machine/compare-txn.js';
import { applyToRows } from '../../apps/testing/invariants/apply-to-rows.js';
import { longTest } from '../support/size.js';
import { Machine } from './machine.js';

const set = (key: string, bytes = 1) => ({ op: 'set', key, value: Buffer.alloc(bytes, 'v') }) as const;

function txn(parts: Partial<CompareTxnCommand>): CompareTxnCommand {
  return { op: 'compare-txn', compares: [], then: [], else: [], ...parts };
}

longTest('a range with a limit keeps only that many keys, and counts and compares the others', (t) => {
  const count = PREFIX_KEYS_MAX + 1;
  const keys = Array.from({ length: count }, (_, at) => `k${String(at).padStart(5, '0')}`);
  const command = txn({
    compares: [{ start: 'k', target: 'version', operator: '=', operand: 1 }],
    then: [{ op: 'delete', key: 'k00000' }, set('l'), { op: 'get', start: 'k', limit: 1 }],
  });
  const [older, newer] = [4, 5].map((format) => {
    const machine = new Machine(format);
    machine.apply(0, ...keys.map((key) => set(key)));
    return applyToRows(machine.rows, [{ commands: [command], index: count + 1, stampMs: 0 }]);
  });
  t.deepEqual(older!.results, [[{ status: 'too-large' }]]);
  t.like(newer!.results[0]![0], {
    succeeded: true,
    results: { 2: { count, entries: { length: 1, 0: { key: 'k00001' } } } },
  });
  t.deepEqual(
    keys.filter((key) => newer!.workingSet.has(`k${key}`)),
    ['k00000', 'k00001'],
  );
});

test('a session keeps a large result in a row of its own, until the client has it', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, 1000);
  machine.apply(0, set('big', 20_000));
  const read = (seq: number, lowestPending: number): Command => ({
    op: 'txn',
    checks: [],
    ops: [set('small'), { op: 'get', key: 'big' }],
    session: { clientId, seq, lowestPending },
  });
  const largeRows = (): number =>
    machine.rowsOf('r').filter((row) => machine.rows.get(row)!.length > 20_000).length;
  const first = machine.apply(0, read(0, 0), read(1, 0));
  t.like(first, [{ results: { 1: { status: 'got', value: { length: 20_000 } } } }]);
  machine.apply(0, set('big'));
  t.deepEqual(machine.apply(0, read(0, 0), read(1, 0)), first);
  t.is(largeRows(), 2);
  machine.apply(0, read(2, 1));
  t.is(largeRows(), 1);
  machine.apply(2000, { op: 'expire-sessions', clientIds: [clientId] });
  t.deepEqual(machine.rowsOf('r'), []);
});

test('a transaction returns up to 32 MiB, 4 MiB under a session, and beyond that changes nothing', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, 1000);
  const keys = Array.from({ length: 33 }, (_, at) => `k${at + 10}`);
  machine.apply(0, ...keys.map((key) => set(key, 1024 * 1024 - 1024)));
  let seq = 0;
  for (const [mebibytes, hasSession] of [
    [32, false],
    [4, true],
  ] as const) {
    const read = (limit: number) => {
      const session = hasSession && { session: { clientId, seq: seq++, lowestPending: 0 } };
      const then = [set(`done${limit}`), { op: 'get', start: 'k', limit }] as const;
      return machine.apply(0, txn({ then, ...session }))[0];
    };
    t.like(read(mebibytes), { results: { 1: { entries: { length: mebibytes } } } });
    t.like(read(mebibytes + 1), { status: 'too-large' });
    t.deepEqual(
      [mebibytes, mebibytes + 1].map((limit) => machine.rows.has(`kdone${limit}`)),
      [true, false],
    );
  }
});
