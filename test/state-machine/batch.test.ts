import test from 'ava';
import fc from 'fast-check';
import { HEADER_BYTES, encodeCommand, readStamp, writeStamp } from '../../state-machine/codec/commands.js';
import type { Command } from '../../state-machine/command.js';
import type { Write } from '../../state-machine/kv/commands/command.js';
import { CommandFormatError } from '../../state-machine/kv/codec/cursor.js';
import { commandsOf, encodeBatch, bytesInBatch } from '../../state-machine/codec/batch.js';
import { bySize, longTest } from '../support/size.js';
import { commands, fewKeys, keys } from './arbitraries.js';
import { Machine } from './machine.js';

const session = fc.record({
  clientId: fc.integer({ min: 1, max: 3 }),
  seq: fc.nat(20),
  lowestPending: fc.nat(20),
});

function writes(key: fc.Arbitrary<string>): fc.Arbitrary<Write[]> {
  const write = fc
    .tuple(commands(key, fc.nat(12)), fc.option(session))
    .map(([command, tag]): Write => (tag === null ? command : { ...command, session: tag }));
  return fc.uniqueArray(write, { selector: (one) => one.key, minLength: 2, maxLength: 6 });
}

const plain = (command: Command): object =>
  'value' in command ? { ...command, value: Buffer.from(command.value).toString('hex') } : command;

test('any batch of writes survives encoding and decoding', (t) => {
  fc.assert(
    fc.property(writes(keys), (shared) => {
      const bytes = encodeBatch(shared.map((write) => encodeCommand(write)));
      writeStamp(bytes, 3.5);
      t.is(readStamp(bytes), 3.5);
      t.deepEqual(commandsOf(bytes).map(plain), shared.map(plain));
      const overhead = bytes.length - shared.reduce((sum, one) => sum + bytesInBatch(encodeCommand(one)), 0);
      t.is(overhead, 10);
    }),
  );
});

test('an entry with a single command decodes to that command', (t) => {
  const command = { op: 'set', key: 'k', value: Buffer.from('v') } as const;
  t.deepEqual(commandsOf(encodeCommand(command)).map(plain), [plain(command)]);
});

/** Makes the first key extend into the next write. */
function keyTooLong(entry: Buffer): Buffer {
  const bytes = Buffer.from(entry);
  const lengthAt = HEADER_BYTES + 4 + 2 + 1;
  bytes.writeUInt16BE(bytes.readUInt16BE(lengthAt) + 100, lengthAt);
  return Buffer.concat([bytes, Buffer.alloc(200, 'x')]);
}

test('malformed batches are refused', (t) => {
  const set = (key: string): Buffer => encodeCommand({ op: 'set', key, value: Buffer.from('v') });
  const unlock = (key: string, permits?: number): Buffer =>
    encodeCommand({ op: 'unlock', key, ...(permits !== undefined && { permits }) });
  const good = encodeBatch([set('a'), set('b')]);
  const faults: readonly [string, Buffer, RegExp][] = [
    ['one write', encodeBatch([set('a')]), /needs 2 writes, not 1/],
    ['no write', encodeBatch([]), /needs 2 writes, not 0/],
    ['a key twice', encodeBatch([set('a'), set('a')]), /occurs twice/],
    ['another command', encodeBatch([set('a'), encodeCommand({ op: 'mark' })]), /may only contain writes/],
    ['a semaphore', encodeBatch([set('a'), unlock('b', 2)]), /may not contain a semaphore/],
    ['a key and its lock', encodeBatch([set('a'), unlock('a')]), /occurs twice/],
    ['a key beyond the end of its write', keyTooLong(good), /ends in the middle of its key/],
    ['a nested batch', encodeBatch([set('a'), good]), /may only contain writes/],
  ];
  for (const [what, bytes, message] of faults)
    t.throws(() => commandsOf(bytes), { instanceOf: CommandFormatError, message }, what);
  for (let end = 10; end < good.length; end += 1)
    t.throws(() => commandsOf(good.subarray(0, end)), { instanceOf: CommandFormatError }, `cut at ${end}`);
});

longTest('batched writes have the same effect as separate entries, except for the revision', (t) => {
  fc.assert(
    fc.property(fc.array(writes(fewKeys), { maxLength: 5 }), (entries) => {
      const machine = new Machine();
      const model = new Machine();
      for (const one of [machine, model]) for (let at = 0; at < 3; at += 1) one.register(0, 50);
      const statuses = entries.map((shared) => machine.applyEntries(1, [shared]).map(({ status }) => status));
      // Without conditions on revisions, they don't affect the results.
      fc.pre(entries.flat().every(({ ifRevision }) => ifRevision === undefined));
      const alone = entries.map((shared) => model.apply(1, ...shared).map(({ status }) => status));
      t.deepEqual(statuses, alone);
      const bare = (one: Machine): object[] => one.entries().map(({ key, value }) => ({ key, value }));
      t.deepEqual(bare(machine), bare(model));
    }),
  );
});

longTest('the hash chain does not depend on which entries are applied together', (t) => {
  fc.assert(
    fc.property(fc.array(writes(fewKeys), { minLength: 1, maxLength: 6 }), (entries) => {
      const together = new Machine();
      const separate = new Machine();
      for (const one of [together, separate]) for (let at = 0; at < 3; at += 1) one.register(0, 50);
      const results = together.applyEntries(1, entries);
      t.deepEqual(
        results,
        entries.flatMap((entry) => separate.applyEntries(1, [entry])),
      );
      const rowsOf = ({ rows }: Machine): object => [...rows].toSorted(([a], [b]) => (a < b ? -1 : 1));
      t.deepEqual(rowsOf(together), rowsOf(separate));
    }),
    { numRuns: bySize({ short: 30, long: 300 }) },
  );
});
