/** The bounds of kept changes. The generator of commands compares their content with a model. */

import test from 'ava';
import { HISTORY_RULES_MAX } from '../../../api/types/history.js';
import { applyToRows } from '../../../apps/testing/invariants/apply-to-rows.js';
import { decode } from '../../../state-machine/kv/codec/fields.js';
import type { KeepLimits } from '../../../state-machine/kv/commands/kept.js';
import { isHistoryRow } from '../../../state-machine/kv/history.js';
import { ENTRY_COPY_BYTES_MAX } from '../../../state-machine/kv/kept/store-changes.js';
import { HISTORY_BYTES_ROW } from '../../../state-machine/kv/layout/floor.js';
import {
  KEEP_RULES_ROW,
  KEPT_CHANGE,
  REMAINDER_AUTHOR_ROW,
  decodeKeepRules,
} from '../../../state-machine/kv/layout/kept-rows.js';
import {
  PENDING_DELETES_ROW,
  PENDING_RANGES_MAX,
  encodePendingDeletes,
} from '../../../state-machine/kv/layout/pending-deletes.js';
import type { Command, LoggedCommand } from '../../../state-machine/command.js';
import { Machine } from '../machine.js';
import { numbered, setOf } from '../../server/requests.js';

const LARGE = Buffer.alloc(600_000);
const DELETE_ALL = { op: 'delete-prefix', prefix: 'p/' } as const;

const by = (user: string, command: Command): LoggedCommand => ({ ...command, author: { user } });
const listKept = (machine: Machine) =>
  machine.rowsOf('e').map((row) => decode(KEPT_CHANGE, machine.rows.get(row)!));
const listUsers = (machine: Machine) => listKept(machine).map(({ origin }) => origin.author?.user);
const listRules = (machine: Machine) => decodeKeepRules(machine.rows.get(KEEP_RULES_ROW));

/** The keys are older than the rule, and have the lease 1. */
function start(count: number, limits: Partial<KeepLimits> = {}, value = LARGE): Machine {
  const machine = new Machine();
  machine.apply(0, { op: 'grant-lease', id: 1, ttlMs: 1000 });
  for (const key of numbered(count)) machine.apply(0, { op: 'set', key, value, lease: 1 });
  machine.apply(0, { op: 'set-keep-rule', prefix: 'p/', ...limits });
  return machine;
}

for (const command of [DELETE_ALL, { op: 'end-lease', id: 1, isExpired: false }] as const) {
  test(`${command.op} copies large values in steps, each with the author and time of the delete`, (t) => {
    const machine = start(7);
    t.like(machine.apply(5, by('ann', command)), [{ deleted: 7 }]);
    const revision = machine.index;
    t.is(listKept(machine).length, 2);
    machine.apply(6, { op: 'purge', revision, rowsMax: 500 });
    t.is(listKept(machine).length, 4);
    machine.apply(7, by('bob', setOf('p/00006', 'again')));
    machine.purge();
    t.deepEqual(listUsers(machine), ['ann', 'ann', 'ann', 'ann', 'ann', 'bob', 'ann', 'ann']);
    t.like(listKept(machine).at(-1), { revision, origin: { timeMs: 5 }, hasValue: true });
  });

  test(`the continuations of ${command.op} keep its author, and their size changes no row`, (t) => {
    const [one, other] = [1, 500].map((rowsMax) => {
      const machine = start(7, { bytesMax: 2_000_000 });
      const ranges = Array.from({ length: PENDING_RANGES_MAX }, () => ({ gte: 'ky', next: 'ky', lt: 'kz' }));
      const full = { revision: 1, kind: 'delete', changeCount: 0, keysLeft: 0, ranges } as const;
      machine.rows.set(PENDING_DELETES_ROW, encodePendingDeletes([full])!);
      const historyRows = machine.rowsOf('h').length;
      applyToRows(machine.rows, [{ commands: [by('ann', command)], index: 100, stampMs: 0 }], rowsMax);
      t.is(machine.rowsOf('h').length - historyRows, rowsMax === 1 ? 6 : 4, 'one row for each batch');
      t.deepEqual(listUsers(machine), Array(7).fill('ann'));
      t.false(machine.rows.has(REMAINDER_AUTHOR_ROW));
      return machine.rows;
    });
    const differing = [...one!].filter(([row, record]) => other!.get(row)?.equals(record) !== true);
    t.deepEqual(
      differing.map(([row]) => row).filter((row) => !isHistoryRow(row) && row !== HISTORY_BYTES_ROW),
      [],
    );
  });
}

test('erasing also takes the value of a key that awaits its purge', (t) => {
  const machine = start(3);
  t.like(machine.apply(0, DELETE_ALL, { op: 'erase-kept', key: 'p/00002' })[1], { count: 1 });
  machine.purge();
  t.is(machine.rowsOf('f').length, 2);
});

test('a removed rule is dropped in steps, and its successor gets nothing from before its time', (t) => {
  const machine = start(3);
  machine.apply(
    0,
    DELETE_ALL,
    { op: 'remove-keep-rule', prefix: 'p/' },
    { op: 'set-keep-rule', prefix: 'p/' },
  );
  machine.purge();
  machine.apply(0, by('bob', setOf('p/00000', '')), { op: 'trim-kept', changesMax: 1 });
  t.deepEqual(
    listRules(machine).map(({ changes }) => changes),
    [1, 1],
  );
  machine.apply(0, { op: 'trim-kept', changesMax: 200 });
  t.deepEqual([listRules(machine).length, listUsers(machine), machine.rowsOf('f')], [1, ['bob'], []]);
});

test('a full rule drops its oldest changes, and no more than it must', (t) => {
  const machine = start(10, { bytesMax: 4000 }, Buffer.alloc(1000));
  for (const key of numbered(10)) machine.apply(0, { op: 'delete', key });
  t.deepEqual(
    listKept(machine).map(({ key }) => key),
    numbered(10).slice(-3),
  );
});

test('a value that is larger than its rule takes only the changes of its own key with it', (t) => {
  const machine = start(0, { bytesMax: 4000 });
  machine.apply(0, setOf('p/a', ''), setOf('p/b', ''), setOf('p/b', 'x'.repeat(4000)), setOf('p/b', ''));
  t.deepEqual([listKept(machine).map(({ key }) => key), machine.rowsOf('f')], [['p/a', 'p/b'], []]);
});

test('a transaction deletes any keys, but copies only so much', (t) => {
  const machine = start(5, { bytesMax: 2 ** 40 }, Buffer.alloc(ENTRY_COPY_BYTES_MAX / 4));
  machine.apply(0, { op: 'txn', checks: [], ops: numbered(5).map((key) => ({ op: 'delete', key })) });
  t.deepEqual(
    ['k', 'e', 'f'].map((table) => machine.rowsOf(table).length),
    [0, 5, 4],
  );
});

test('a retry across a new rule is the same write, although it names its author', (t) => {
  const machine = new Machine();
  const clientId = machine.register(0, 1000);
  const writes = [setOf('p/a', ''), { op: 'increment', key: 'p/b', by: 1 } as const, DELETE_ALL].map(
    (write, seq) => ({ ...write, session: { clientId, seq, lowestPending: 0 } }),
  );
  const results = machine.apply(0, ...writes);
  machine.apply(0, { op: 'set-keep-rule', prefix: 'p/' });
  t.like(results, machine.apply(0, ...writes.map((write) => by('ann', write))));
  t.deepEqual(listKept(machine), []);
});

test('the number of rules is limited', (t) => {
  const prefixes = [...numbered(HISTORY_RULES_MAX + 1), 'p/00000'];
  const results = new Machine().apply(
    0,
    ...prefixes.map((prefix) => ({ op: 'set-keep-rule', prefix }) as const),
  );
  t.deepEqual(
    results.slice(-3).map(({ status }) => status),
    ['set', 'rules-full', 'set'],
  );
});
