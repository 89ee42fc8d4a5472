import test from 'ava';
import { PLACE_MS_MAX, WAITERS_MAX, decodeLockHolder } from '../../../api/types/locks.js';
import { commandsOf, encodeBatch } from '../../../state-machine/codec/batch.js';
import { decodeCommand, encodeCommand } from '../../../state-machine/codec/commands.js';
import type { Command } from '../../../state-machine/command.js';
import type { LockCommand } from '../../../state-machine/kv/commands/command.js';
import { Machine } from '../machine.js';
import { longTest } from '../../support/size.js';

function lock(id: string, options: Partial<LockCommand> = {}): LockCommand {
  return { op: 'lock', key: 'l', id, holder: id, ttlMs: 1000, wait: true, ...options };
}

const unlock = (id: string, options = {}): Command => ({ op: 'unlock', key: 'l', id, ...options });

function holdersOf(machine: Machine): (string | undefined)[] {
  return machine.entries().map(({ value }) => decodeLockHolder(Buffer.from(value, 'hex').toString()));
}

test('a release hands the lock to the first waiter, with the deadline of its place', (t) => {
  const machine = new Machine();
  t.deepEqual(
    machine.apply(0, lock('a'), lock('b', { ttlMs: 3_600_000 }), lock('c'), lock('d', { wait: false })),
    [
      { status: 'locked', revision: 1, key: 'l', token: 1 },
      ...[1, 2, 0].map((position, at) => ({
        status: 'not-locked',
        revision: 2 + at,
        position,
        currentRevision: 1,
      })),
    ],
  );
  t.like(machine.apply(100, unlock('a'), unlock('a')), [{ isReleased: true }, { isReleased: false }]);
  t.like(machine.entries(), [{ revision: 5, deadlineMs: PLACE_MS_MAX }]);
  t.like(machine.apply(200, lock('b', { ttlMs: 3_600_000 })), [{ revision: 7, token: 5 }]);
  t.like(machine.entries(), [{ deadlineMs: 3_600_200 }]);
  machine.apply(300, unlock('c'), unlock('b'));
  t.deepEqual([holdersOf(machine), machine.rowsOf('w')], [[], []]);
});

test('locks that share an entry are handed over as if each had its own', (t) => {
  const machine = new Machine();
  const other = { key: 'm' };
  const entries = [
    [lock('a'), lock('x', other)],
    [lock('y', other), lock('b')],
    [unlock('a'), unlock('x', other)],
    [lock('b'), lock('y', other)],
  ];
  const batches = entries.map((commands) => encodeBatch(commands.map((one) => encodeCommand(one))));
  const results = machine.applyEntries(0, batches.map(commandsOf));
  t.deepEqual(
    results.flatMap((result) => (result.status === 'locked' ? [result.token] : [])),
    [1, 1, 3, 3],
  );
  t.deepEqual([holdersOf(machine), machine.rowsOf('w')], [['b', 'y'], []]);
});

test('a key that was deleted by other means goes to the first live waiter, not to a newcomer', (t) => {
  const machine = new Machine();
  machine.apply(
    0,
    { op: 'set', key: 'l', value: Buffer.from('plain'), ttlMs: 60_000 },
    lock('dead'),
    lock('b'),
  );
  machine.apply(900, lock('b'), unlock('plain'), { op: 'delete', key: 'l' });
  t.like(machine.apply(1000, lock('new')), [{ status: 'not-locked', position: 1 }]);
  t.deepEqual(holdersOf(machine), ['b']);
});

test('a waiter gets only one of the permits that it knows of', (t) => {
  const machine = new Machine();
  const [two, three] = [{ permits: 2 }, { permits: 3 }];
  machine.apply(0, lock('a', three), lock('b', three), lock('c', three), lock('d', two), lock('e', three));
  machine.apply(0, unlock('c', three), unlock('a', three));
  t.deepEqual(holdersOf(machine), ['d', 'b', 'e']);
});

test('after a change of rights, a waiter keeps its place, but gets the lock only by asking again', (t) => {
  const machine = new Machine();
  const role = { op: 'auth', kind: 'role', name: 'r', record: Buffer.from('{}'), ifRevision: 0 } as const;
  machine.apply(0, lock('a'), lock('b'), lock('c'), role, unlock('a'), lock('c'));
  t.deepEqual(holdersOf(machine), []);
  t.like(machine.apply(0, lock('b')), [{ status: 'locked' }]);
});

longTest('a full queue gives no further place, and its waiters keep theirs', (t) => {
  const machine = new Machine();
  const results = machine.apply(0, ...Array.from({ length: WAITERS_MAX + 2 }, (_, at) => lock(`w${at}`)));
  t.like(results.slice(-2), [{ position: WAITERS_MAX }, { position: 0 }]);
  t.like(machine.apply(0, lock(`w${WAITERS_MAX}`)), [{ position: WAITERS_MAX }]);
});

test('the commands of locks survive their encoding, unless their keys or values would be invalid', (t) => {
  const session = { clientId: 1, seq: 2, lowestPending: 0 };
  const valid = [
    lock('a', { holder: '', permits: 256, session }),
    unlock('a'),
    { op: 'unlock', key: 'l' } as const,
  ];
  for (const command of valid) t.deepEqual(decodeCommand(encodeCommand(command)), command);
  const batch = encodeBatch([
    encodeCommand(lock('a', { session }), 7),
    encodeCommand(unlock('b', { key: 'm' })),
  ]);
  t.deepEqual(commandsOf(batch), [{ ...lock('a', { session }), authRevision: 7 }, unlock('b', { key: 'm' })]);
  const longKey = { key: 'k'.repeat(4096), permits: 1 };
  for (const options of [
    { id: 'a b' },
    { permits: 0 },
    { permits: 257 },
    { holder: 'h'.repeat(201) },
    longKey,
  ])
    t.throws(() => decodeCommand(encodeCommand(lock('a', options))), { name: 'CommandFormatError' });
});
