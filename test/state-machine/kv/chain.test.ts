/** Within one state format, every release computes the same hash chain. */

import test from 'ava';
import { CHAIN_ROW } from '../../../state-machine/kv/hash-chain.js';
import { Machine } from '../machine.js';

function chainAfter(value: Buffer, format: 1 | 2): string | undefined {
  const machine = new Machine(format);
  machine.apply(1, { op: 'set', key: 'k', value });
  return machine.rows.get(CHAIN_ROW)?.toString('hex');
}

test('releases before format 2 compute the same chain', (t) => {
  t.is(chainAfter(Buffer.alloc(5000, 'v'), 1), 'd5cf5284098fd5bc');
});

test('one different byte in a large value changes the chain', (t) => {
  const value = Buffer.alloc(5000, 'v');
  for (const format of [1, 2] as const) {
    const chain = chainAfter(value, format);
    t.is(chainAfter(Buffer.from(value), format), chain);
    const other = Buffer.from(value);
    other[4321] = 0;
    t.not(chainAfter(other, format), chain);
    t.not(chainAfter(value.subarray(1), format), chain);
  }
});

test('every release computes the same chain for keys under quotas', (t) => {
  const machine = new Machine(2);
  for (const prefix of ['a', 'aé', 'aéé', 'b'.repeat(2000)])
    machine.apply(1, { op: 'quota', prefix, keysMax: 9, bytesMax: 0 });
  const keys = ['a', 'aé', 'aè', 'aéé!', 'b'.repeat(2001), 'c'];
  for (const key of keys) machine.apply(2, { op: 'set', key, value: Buffer.from(key) });
  for (const key of keys.slice(1, 4)) machine.apply(3, { op: 'delete', key });
  t.is(machine.rows.get(CHAIN_ROW)?.toString('hex'), '2497ee9b06e2b627');
});
