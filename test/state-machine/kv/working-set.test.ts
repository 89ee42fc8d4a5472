import { MACHINE } from '../../../state-machine/machine.js';
import test from 'ava';
import { WorkingSet } from '../../../state-machine/kv/working-set.js';

const bytes = (text: string): Buffer => Buffer.from(text);

test('reads see the latest change, and each row is written once', (t) => {
  const workingSet = new WorkingSet(
    ['a', 'b', 'c'],
    [bytes('1'), undefined, bytes('3')],
    MACHINE.createHooks,
  );
  workingSet.put('a', bytes('2'));
  workingSet.put('a', bytes('4'));
  workingSet.put('b', bytes('5'));
  workingSet.delete('b');
  t.is(workingSet.get('a')?.toString(), '4');
  t.is(workingSet.get('b'), undefined);
  t.is(workingSet.get('c')?.toString(), '3');
  const { puts, deletes } = workingSet.changes();
  t.deepEqual(puts.map(String), ['a,4,false']);
  // Created and deleted in the same batch.
  t.deepEqual(deletes.map(String), []);
});

test('a row is new only if it was fetched and found missing', (t) => {
  const workingSet = new WorkingSet(['a', 'b'], [undefined, bytes('1')], MACHINE.createHooks);
  workingSet.put('a', bytes('2'));
  workingSet.delete('b');
  workingSet.put('c', bytes('3'));
  workingSet.delete('d');
  const { puts, deletes } = workingSet.changes();
  t.deepEqual(puts.map(String), ['a,2,true', 'c,3,false']);
  t.deepEqual(deletes.map(String), ['b', 'd']);
});

test('rows that were only read are not written', (t) => {
  const workingSet = new WorkingSet(['a'], [bytes('1')], MACHINE.createHooks);
  workingSet.get('a');
  t.deepEqual(workingSet.changes(), { puts: [], deletes: [] });
});

test('rows that differ in any byte are distinct, even if they are not UTF-8', (t) => {
  const rows = ['\xff', '\xfe', '\xc3\xbf'];
  const workingSet = new WorkingSet(rows, [bytes('1'), bytes('2'), bytes('3')], MACHINE.createHooks);
  t.deepEqual(
    rows.map((key) => workingSet.get(key)?.toString()),
    ['1', '2', '3'],
  );
});

test('a row that was not fetched is never mistaken for a missing one', (t) => {
  const workingSet = new WorkingSet(['a'], [undefined], MACHINE.createHooks);
  t.throws(() => workingSet.get('b'), { message: /not fetched/ });
});
