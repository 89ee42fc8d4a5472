import test from 'ava';
import { historyRow } from '../../../state-machine/kv/layout/change-rows.js';
import { keyRow } from '../../../state-machine/kv/key-order.js';
import { REVISION_ROW, readPosition } from '../../../state-machine/kv/layout/etcd-revision.js';
import { decodeHeader, decodeMetadata } from '../../../state-machine/kv/layout/records.js';
import { decodeChanges } from '../../../state-machine/kv/older-formats/history.js';
import type { Command } from '../../../state-machine/command.js';
import { changesAt } from '../../../apps/testing/invariants/history-rows.js';
import { Machine } from '../machine.js';

const set = (key: string): Command => ({ op: 'set', key, value: Buffer.from('v') });

function headerOf(machine: Machine, key: string): object {
  const record = machine.rows.get(keyRow(key))!;
  const { commandIndex, created, version } = decodeMetadata(record);
  return { revision: decodeHeader(record).revision, commandIndex, created, version };
}

test('versions and creations of keys, written before and after the upgrade', (t) => {
  const machine = new Machine(1);
  machine.applyEntries(0, [[set('a'), set('b')], [set('a')], [{ op: 'upgrade', format: 2 }]]);
  // A record of format 1 counts as a new key until it is written again.
  t.deepEqual(headerOf(machine, 'a'), {
    ...{ revision: 2, commandIndex: 0, version: 1 },
    created: { revision: 2, commandIndex: 0 },
  });
  t.false(machine.rows.has(REVISION_ROW));
  machine.applyEntries(0, [
    [set('c'), set('b'), set('a')],
    [{ op: 'delete', key: 'a' }, set('c')],
    [set('a')],
  ]);
  const created = { revision: 1, commandIndex: 1 };
  t.deepEqual(headerOf(machine, 'b'), { revision: 4, commandIndex: 1, created, version: 2 });
  t.deepEqual(headerOf(machine, 'a'), {
    ...{ revision: 6, commandIndex: 0, version: 1 },
    created: { revision: 6, commandIndex: 0 },
  });
  t.deepEqual(headerOf(machine, 'c'), {
    ...{ revision: 5, commandIndex: 1, version: 2 },
    created: { revision: 4, commandIndex: 0 },
  });
  t.deepEqual(readPosition(machine.rows.get(REVISION_ROW)!, 0), { revision: 6, commandIndex: 0 });
  const changes = changesAt(machine.rows, 5);
  t.deepEqual(
    changes.map(({ kind, key, commandIndex }) => [kind, key, commandIndex]),
    [
      ['delete', 'a', 0],
      ['put', 'c', 1],
    ],
  );
  t.is(decodeMetadata(decodeChanges(5, machine.rows.get(historyRow(5))!)[1]!.record!).version, 2);
});
