/** Quotas track the exact usage through any sequence of changes. */

import { encodeCount } from '../../../state-machine/kv/rows.js';
import { quotaRow, encodeQuotas, QUOTA_COUNT_ROW } from '../../../state-machine/kv/layout/quota-rows.js';
import { QUOTAS_MAX } from '../../../api/limits.js';
import type { Command } from '../../../state-machine/command.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import test from 'ava';
import fc from 'fast-check';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import { decodeHeader } from '../../../state-machine/kv/layout/records.js';
import { fewKeys, updates } from '../arbitraries.js';
import { Replica } from '../generator/replica.js';
import { Machine } from '../machine.js';
import { longTest } from '../../support/size.js';

const quotasOf = (machine: Machine) => listQuotas(machine.rows);

test('after any commands, a quota counts the keys and bytes that begin with its prefix', (t) => {
  const commands = fc.array(updates(fewKeys, fc.nat(5), fc.constantFrom(1, 1000)), { maxLength: 20 });
  fc.assert(
    fc.property(
      commands,
      commands,
      fc.constantFrom(FIRST_FORMAT.timerOrder, STATE_FORMAT),
      fc.boolean(),
      (before, after, format, upgrades) => {
        const machine = new Machine(format);
        let timeMs = 0;
        for (const command of before) machine.apply((timeMs += 1), command);
        for (const prefix of ['a', '\u{10000}'])
          machine.apply(timeMs, { op: 'quota', prefix, keysMax: 1, bytesMax: 0 });
        if (upgrades) machine.apply(timeMs, { op: 'upgrade', format: STATE_FORMAT });
        for (const command of after) machine.apply((timeMs += 1), command);
        for (const { prefix, keys, bytes } of quotasOf(machine)) {
          const rows = machine.rowsUnder(prefix);
          const sizes = rows.map((row) => row.length - 1 + decodeHeader(machine.rows.get(row)!).valueBytes);
          t.deepEqual([keys, bytes], [rows.length, sizes.reduce((sum, size) => sum + size, 0)]);
        }
        t.is(quotasOf(machine).length, 2);
      },
    ),
  );
});

test('a quota without limits is deleted', (t) => {
  const machine = new Machine();
  const quota = { op: 'quota', prefix: 'app/' } as const;
  t.like(machine.apply(0, { ...quota, keysMax: 0, bytesMax: 0 })[0], { status: 'not-found' });
  t.like(machine.apply(0, { ...quota, keysMax: 1, bytesMax: 10 })[0], { status: 'set' });
  t.like(machine.apply(0, { ...quota, keysMax: 0, bytesMax: 0 })[0], { status: 'deleted' });
  t.deepEqual(machine.rowsOf('o'), []);
});

longTest('there may be 10,000 quotas, and a write under one of them changes only its own row', (t) => {
  const replica = new Replica();
  const apply = (command: Command) =>
    replica.applyBatch([{ commands: [command], index: replica.index + 1, stampMs: 0 }])[0]?.[0]?.status;
  const quota = (name: number) => ({ op: 'quota', prefix: `t${name}/`, keysMax: 9, bytesMax: 0 }) as const;
  apply({ op: 'upgrade', format: STATE_FORMAT });
  // Each of these commands would scan the map of all rows.
  for (let name = 1; name < QUOTAS_MAX; name += 1)
    replica.rows.set(quotaRow(`t${name}/`), encodeQuotas([{ ...quota(name), keys: 0, bytes: 0 }]));
  replica.rows.set(QUOTA_COUNT_ROW, encodeCount(QUOTAS_MAX - 1));
  replica.restart();
  t.deepEqual(
    [0, QUOTAS_MAX, 7].map((name) => apply(quota(name))),
    ['set', 'too-large', 'set'],
  );

  const before = new Map(replica.rows);
  apply({ op: 'set', key: 't77/a', value: Buffer.alloc(5) });
  const written = [...replica.rows].filter(([row, record]) => before.get(row) !== record);
  t.true(written.reduce((sum, [, { length }]) => sum + length, 0) < 300);
  t.like(
    listQuotas(replica.rows).filter(({ keys }) => keys > 0),
    [{ prefix: 't77/', keys: 1, bytes: 10 }],
  );
});
