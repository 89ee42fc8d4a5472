import test from 'ava';
import fc from 'fast-check';
import { SESSION_WINDOW } from '../../../api/limits.js';
import type { Command, CommandResult, Update } from '../../../state-machine/command.js';
import type { Write } from '../../../state-machine/kv/commands/command.js';
import {
  RESULTS_PER_ROW,
  ResultBucket,
  resultBucketOf,
  resultsRow,
  SESSION_COUNT_ROW,
  type SessionTag,
} from '../../../state-machine/kv/layout/session-rows.js';
import { commands, fewKeys, updates } from '../arbitraries.js';
import { Machine } from '../machine.js';
import { bySize, longTest } from '../../support/size.js';

const TTL_MS = 1000;

function put(key: string, value: string, session?: SessionTag): Write {
  return { op: 'set', key, value: Buffer.from(value), ...(session === undefined ? {} : { session }) };
}

test('a repeated write gets the first result and changes nothing', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  const tag = { clientId, seq: 0, lowestPending: 0 };
  const [first] = machine.apply(1, put('a', '1', tag));
  machine.apply(2, put('a', '2'));
  t.deepEqual(machine.apply(3, put('a', '1', tag)), [first!]);
  t.deepEqual(machine.apply(4, { op: 'delete', key: 'a', ifRevision: 3 }), [
    { status: 'deleted', revision: 5 },
  ]);
});

test('a session can be opened and used within one batch', (t) => {
  const machine = new Machine();
  const tagged = put('a', '1', { clientId: 1, seq: 0, lowestPending: 0 });
  const results = machine.apply(1, { op: 'register', ttlMs: TTL_MS, sessionsMax: 1 }, tagged, tagged);
  const set = { status: 'set', revision: 2 } as const;
  t.deepEqual(results, [{ status: 'registered', clientId: 1 }, set, set]);
});

test('a repeat within one batch, and of a refused condition, gets the first result too', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  const refused: Write = { ...put('a', '1', { clientId, seq: 0, lowestPending: 0 }), ifRevision: 7 };
  const [one, two] = machine.apply(1, refused, refused);
  t.deepEqual(one, { status: 'revision-mismatch', currentRevision: 0 });
  t.deepEqual(two, one);
  machine.apply(2, put('a', 'x'));
  t.deepEqual(machine.apply(3, refused), [one!]);
});

test('an unknown session, and an acknowledged or reused number, are refused and change nothing', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  machine.apply(1, put('a', '1', { clientId, seq: 3, lowestPending: 3 }));
  const before = [...machine.rows];
  const expired = [{ status: 'session-expired' }];
  const conflict = [{ status: 'session-conflict' }];
  t.deepEqual(machine.apply(1, put('a', '2', { clientId: 99, seq: 0, lowestPending: 0 })), expired);
  t.deepEqual(machine.apply(1, put('a', '2', { clientId, seq: 2, lowestPending: 0 })), expired);
  t.deepEqual(machine.apply(1, put('a', '2', { clientId, seq: 3, lowestPending: 3 })), conflict);
  t.deepEqual(machine.apply(1, put('b', '1', { clientId, seq: 3, lowestPending: 3 })), conflict);
  t.deepEqual(
    machine.apply(1, put('a', '1', { clientId, seq: 3 + SESSION_WINDOW, lowestPending: 3 })),
    conflict,
  );
  t.deepEqual([...machine.rows], before);
});

test('results below the lowest pending number are dropped, the others kept', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  const kept = (): number[] =>
    numbers(0, 3 * RESULTS_PER_ROW).filter((seq) => {
      const bucket = resultBucketOf(seq);
      return new ResultBucket(bucket, machine.rows.get(resultsRow(clientId, bucket))).get(seq) !== undefined;
    });
  const numbers = (from: number, end: number): number[] =>
    Array.from({ length: end - from }, (_, at) => from + at);
  const last = 2 * RESULTS_PER_ROW;
  for (const seq of numbers(0, last))
    machine.apply(1, put('a', `${seq}`, { clientId, seq, lowestPending: 0 }));
  t.deepEqual(kept(), numbers(0, last));
  t.is(machine.rowsOf('r').length, 2);
  machine.apply(1, put('a', 'x', { clientId, seq: last, lowestPending: last - 2 }));
  t.like(machine.apply(1, put('a', `${last - 2}`, { clientId, seq: last - 2, lowestPending: last - 2 }))[0], {
    status: 'set',
    revision: last,
  });
  // Acknowledged results are dropped with their bucket, or else the next time it is written.
  machine.apply(1, put('a', 'y', { clientId, seq: last + 1, lowestPending: last + 1 }));
  t.deepEqual(kept(), [last + 1]);
  t.is(machine.rowsOf('r').length, 1);
});

test('a session expires by log time, which never goes back; only an entry ends it', (t) => {
  const machine = new Machine();
  const idle = machine.register(0, TTL_MS);
  const busy = machine.register(0, TTL_MS);
  machine.apply(TTL_MS, put('a', '1', { clientId: busy, seq: 0, lowestPending: 0 }));
  t.deepEqual(machine.apply(TTL_MS, { op: 'expire-sessions', clientIds: [idle, busy] }), [
    { status: 'expired', count: 0 },
  ]);
  machine.apply(TTL_MS + 1, put('b', '1'));
  // A new leader's clock may begin a little earlier.
  t.deepEqual(machine.apply(5, put('a', '1', { clientId: idle, seq: 0, lowestPending: 0 })), [
    { status: 'session-expired' },
  ]);
  t.is(machine.count(SESSION_COUNT_ROW), 2);
  t.deepEqual(machine.apply(5, { op: 'expire-sessions', clientIds: [idle, busy, 77] }), [
    { status: 'expired', count: 1 },
  ]);
  t.is(machine.count(SESSION_COUNT_ROW), 1);
  t.is(machine.rowsOf('s').length, 1);
  t.like(machine.apply(6, put('a', '2', { clientId: busy, seq: 1, lowestPending: 0 }))[0], { status: 'set' });
});

test('deleting a session deletes its results', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  for (const seq of [0, 3, 9]) machine.apply(0, put('a', `${seq}`, { clientId, seq, lowestPending: 0 }));
  machine.apply(TTL_MS + 1, { op: 'expire-sessions', clientIds: [clientId] });
  t.is(machine.rowsOf('r').length + machine.rowsOf('s').length + machine.count(SESSION_COUNT_ROW), 0);
});

test('a closed session leaves no rows, and none of its writes is applied again', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  const write = put('a', '1', { clientId, seq: 0, lowestPending: 0 });
  const close = { op: 'close-session', clientId } as const;
  const late = put('a', '2', { clientId, seq: 1, lowestPending: 0 });
  t.deepEqual(machine.apply(1, write, close, write, late, close), [
    { status: 'set', revision: 2 },
    { status: 'expired', count: 1 },
    { status: 'session-expired' },
    { status: 'session-expired' },
    { status: 'expired', count: 0 },
  ]);
  t.is(machine.rowsOf('r').length + machine.rowsOf('s').length + machine.count(SESSION_COUNT_ROW), 0);
});

test('sessions are bounded', (t) => {
  const machine = new Machine();
  machine.register(0, TTL_MS, 2);
  machine.register(0, TTL_MS, 2);
  t.deepEqual(machine.apply(0, { op: 'register', ttlMs: TTL_MS, sessionsMax: 2 }), [
    { status: 'sessions-full' },
  ]);
  t.is(machine.count(SESSION_COUNT_ROW), 2);
});

test('duplicated and reordered writes are each applied once', (t) => {
  const arrivals = fc.array(fc.tuple(fc.nat(9), fc.boolean()), { minLength: 1, maxLength: 40 });
  fc.assert(
    fc.property(fc.array(commands(fewKeys), { minLength: 10, maxLength: 10 }), arrivals, (writes, order) => {
      const machine = new Machine();
      const once = new Machine();
      const clientId = machine.register(0, TTL_MS);
      once.register(0, TTL_MS);
      const results = new Map<number, CommandResult>();
      for (const [seq] of order) {
        const write: Write = { ...writes[seq]!, session: { clientId, seq, lowestPending: 0 } };
        const [result] = machine.apply(0, write);
        const known = results.get(seq);
        if (known !== undefined) t.deepEqual(result, known);
        else results.set(seq, result!);
      }
      // Without the duplicates the keys are the same, except for their revisions.
      const firsts = [...results.keys()];
      for (const seq of firsts)
        once.apply(0, { ...writes[seq]!, session: { clientId, seq, lowestPending: 0 } });
      const noConditions = firsts.every((seq) => writes[seq]!.ifRevision === undefined);
      if (noConditions) t.is(machine.rowsOf('k').length, once.rowsOf('k').length);
    }),
    { numRuns: bySize({ short: 40, long: 200 }) },
  );
});

test('transactions and prefix deletes are applied once, too, and their full results are stored', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, TTL_MS);
  machine.apply(0, { ...put('a', '1'), ttlMs: 100 } as Write, put('p/1', '1'), put('p/2', '1'));
  const txn: Update = {
    op: 'txn',
    checks: [],
    ops: [
      { op: 'get', key: 'a' },
      { op: 'get', key: 'none' },
      { op: 'set', key: 'a', value: Buffer.from('2') },
      { op: 'delete', key: 'p/1' },
      { op: 'delete', key: 'none' },
      { op: 'get', key: 'a' },
    ],
    session: { clientId, seq: 0, lowestPending: 0 },
  };
  const failing: Update = {
    op: 'txn',
    checks: [
      { key: 'a', revision: 5 },
      { key: 'a', revision: 99 },
    ],
    ops: [],
    session: { clientId, seq: 1, lowestPending: 0 },
  };
  const sweep: Update = {
    op: 'delete-prefix',
    prefix: 'p/',
    session: { clientId, seq: 2, lowestPending: 0 },
  };
  const first = machine.apply(10, txn, failing, sweep);
  t.deepEqual(first, [
    {
      status: 'txn',
      revision: 5,
      results: [
        { status: 'got', revision: 2, ttlMs: 90, value: Buffer.from('1') },
        { status: 'missing' },
        { status: 'set' },
        { status: 'deleted' },
        { status: 'not-found' },
        { status: 'got', revision: 5, value: Buffer.from('2') },
      ],
    },
    { status: 'check-failed', failed: [1] },
    { status: 'prefix-deleted', revision: 7, deleted: 1 },
  ]);
  machine.apply(11, put('a', '3'), put('p/3', '1'));
  const before = machine.entries();
  t.deepEqual(machine.apply(12, txn, failing, sweep), first);
  t.deepEqual(machine.entries(), before);
  const other: Update = { ...txn, ops: txn.ops.slice(1) };
  t.deepEqual(machine.apply(12, other), [{ status: 'session-conflict' }]);
});

const tag = fc
  .tuple(fc.nat(1), fc.nat(3 * RESULTS_PER_ROW), fc.nat(5))
  .map(([client, seq, pending]) => ({ client, seq, lowestPending: Math.max(0, seq - pending * 20) }));
const tagged = fc.tuple(updates(fewKeys, fc.nat(25)), fc.option(tag));

longTest('results and rows do not depend on how tagged updates are batched', (t) => {
  fc.assert(
    fc.property(fc.array(fc.array(tagged, { minLength: 1, maxLength: 8 }), { maxLength: 12 }), (batches) => {
      const [together, separate] = [new Machine(), new Machine()];
      const clients = [together, separate].map((machine) => [
        machine.register(0, TTL_MS),
        machine.register(0, TTL_MS),
      ])[0]!;
      for (const batch of batches) {
        const commands = batch.map(([command, given]): Command => {
          if (given === null || command.op === 'expire-keys') return command;
          const { client, ...session } = given;
          return { ...(command as Update), session: { clientId: clients[client]!, ...session } };
        });
        const results = together.apply(7, ...commands);
        t.deepEqual(
          commands.flatMap((command) => separate.apply(7, command)),
          results,
        );
      }
      const rowsIn = (machine: Machine): object[] =>
        [...machine.rows].toSorted(([a], [b]) => (a < b ? -1 : 1));
      t.deepEqual(rowsIn(separate), rowsIn(together));
    }),
    { numRuns: bySize({ short: 50, long: 500 }) },
  );
});
