import test from 'ava';
import fc from 'fast-check';
import { LEASE_KEYS_MAX } from '../../../api/limits.js';
import type { LeaseId } from '../../../state-machine/kv/codec/integers.js';
import type { Command } from '../../../state-machine/command.js';
import { LEASE_COUNT_ROW, leaseKeysRow } from '../../../state-machine/kv/keys/leases.js';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import { restoreFilter } from '../../../state-machine/kv/restore.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { changesAt } from '../../../apps/testing/invariants/history-rows.js';
import { Machine } from '../machine.js';
import { longTest } from '../../support/size.js';

const value = Buffer.from('v');
const set = (key: string, lease?: number): Command => ({
  ...{ op: 'set', key, value },
  ...(lease !== undefined && { lease }),
});
const end = (id: number, isExpired: boolean): Command => ({ op: 'end-lease', id, isExpired });
const keysOf = (machine: Machine): string[] => machine.entries().map(({ key }) => key);

test('the keys of a lease expire at one revision, never early, and not after a keep-alive', (t) => {
  const machine = new Machine();
  t.deepEqual(machine.apply(0, { op: 'grant-lease', id: 1, ttlMs: 100 }), [
    { status: 'granted', id: 1, ttlMs: 100 },
  ]);
  machine.apply(10, { op: 'quota', prefix: 'a', keysMax: 9, bytesMax: 0 });
  machine.apply(10, set('a', 1), set('b', 1), set('c'));
  t.like(listQuotas(machine.rows)[0], { keys: 1, bytes: 2 });
  const isKept = restoreFilter();
  for (const row of [...machine.rows].toSorted()) if (/^(l|a|y|mlease)/.test(row[0])) t.true(isKept(row));
  t.deepEqual(machine.apply(99, end(1, true)), [{ status: 'no-lease' }]);
  t.deepEqual(machine.apply(99, { op: 'keep-alive', id: 1 }), [{ status: 'kept-alive', ttlMs: 100 }]);
  t.deepEqual(machine.apply(198, end(1, true)), [{ status: 'no-lease' }]);
  t.deepEqual(keysOf(machine), ['a', 'b', 'c']);
  // It has expired, and can't be revived even though its keys still exist.
  t.deepEqual(machine.apply(199, { op: 'keep-alive', id: 1 }, set('d', 1)), [
    { status: 'no-lease' },
    { status: 'no-lease' },
  ]);
  t.deepEqual(machine.apply(199, end(1, true)), [{ status: 'lease-ended', revision: 11, deleted: 2 }]);
  t.deepEqual(keysOf(machine), ['c']);
  t.like(listQuotas(machine.rows)[0], { keys: 0, bytes: 0 });
  const changes = changesAt(machine.rows, 11);
  t.deepEqual(
    changes.map(({ kind, key }) => [kind, key]),
    [
      ['expired', 'a'],
      ['expired', 'b'],
    ],
  );
  t.deepEqual([...machine.rowsOf('l'), ...machine.rowsOf('a'), ...machine.rowsOf('y')], []);
  t.is(machine.count(LEASE_COUNT_ROW), 0);
});

longTest('a lease takes any number of keys, and its end deletes them at one revision', (t) => {
  const machine = new Machine();
  machine.apply(0, { op: 'grant-lease', ttlMs: 5, id: 77 });
  machine.apply(0, ...Array.from({ length: LEASE_KEYS_MAX + 1 }, (_, at) => set(`k${at}`, 77)));
  t.like(machine.apply(0, end(77, false))[0], { deleted: LEASE_KEYS_MAX + 1 });
  machine.purge();
  t.deepEqual(keysOf(machine), []);
});

longTest('lease ids are unique, and leases of the previous format have limits', (t) => {
  const machine = new Machine(FIRST_FORMAT.largeLeases - 1);
  t.like(machine.apply(0, { op: 'grant-lease', ttlMs: 5, id: 77 })[0], { id: 77 });
  t.deepEqual(machine.apply(0, { op: 'grant-lease', ttlMs: 5, id: 77 }), [{ status: 'lease-exists' }]);
  const txn: Command = { op: 'txn', checks: [], ops: [{ op: 'set', key: 'a', value, lease: 8 }] };
  t.deepEqual(machine.apply(0, txn, set('a', 8)), [{ status: 'no-lease' }, { status: 'no-lease' }]);
  machine.apply(0, ...Array.from({ length: LEASE_KEYS_MAX }, (_, at) => set(`k${at}`, 77)));
  t.deepEqual(machine.apply(0, set('more', 77)), [{ status: 'lease-full' }]);
  t.like(machine.apply(0, set('k0', 77))[0], { status: 'set' });
  t.like(machine.apply(0, end(77, false))[0], { deleted: LEASE_KEYS_MAX });
  t.deepEqual(machine.apply(0, end(77, false)), [{ status: 'no-lease' }]);
});

const key = fc.constantFrom('a', 'b', 'c', 'ab');
const lease = fc.option(fc.constantFrom(101, 102), { nil: undefined });
const act = fc.oneof(
  fc.tuple(key, lease).map(([name, id]) => set(name, id)),
  fc.record({ op: fc.constant('delete' as const), key }),
  fc.record({ op: fc.constant('delete-prefix' as const), prefix: key }),
  fc.constantFrom(101, 102).map((id): Command => ({ op: 'grant-lease', ttlMs: 1000, id })),
  fc.constantFrom(101, 102).map((id) => end(id, false)),
);

test('a lease tracks its keys through any commands, however entries are batched', (t) => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 30 }), (acts) => {
      const [machine, together] = [new Machine(), new Machine()];
      const leases = new Set<LeaseId>();
      const known = new Map<string, LeaseId | undefined>();
      for (const command of acts) {
        const [result] = machine.apply(0, command);
        if (command.op === 'grant-lease') leases.add(command.id);
        else if (command.op === 'delete') known.delete(command.key);
        else if (command.op === 'set' && (command.lease === undefined || leases.has(command.lease)))
          known.set(command.key, command.lease);
        else if (command.op === 'set') t.deepEqual(result, { status: 'no-lease' });
        else if (command.op === 'delete-prefix') {
          for (const name of known.keys()) if (name.startsWith(command.prefix)) known.delete(name);
        } else if (command.op === 'end-lease' && leases.delete(command.id)) {
          for (const [name, id] of known) if (id === command.id) known.delete(name);
        }
        t.deepEqual(keysOf(machine), [...known.keys()].toSorted());
        for (const id of [101, 102])
          t.is(machine.count(leaseKeysRow(id)), [...known.values()].filter((each) => each === id).length);
      }
      together.apply(0, ...acts);
      const sorted = ({ rows }: Machine): unknown[] => [...rows].toSorted(([a], [b]) => (a < b ? -1 : 1));
      t.deepEqual(sorted(together), sorted(machine));
    }),
  );
});
