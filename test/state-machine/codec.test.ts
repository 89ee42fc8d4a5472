import test from 'ava';
import fc from 'fast-check';
import { KEY_BYTES_MAX, TTL_MS_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import { commandsOf, encodeBatch } from '../../state-machine/codec/batch.js';
import { decodeCommand, encodeCommand, readStamp, writeStamp } from '../../state-machine/codec/commands.js';
import type { Command } from '../../state-machine/command.js';
import { CommandFormatError } from '../../state-machine/kv/codec/cursor.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { longTest } from '../support/size.js';
import { allCommands, commands, keys } from './arbitraries.js';

/** Converts bytes to strings, so that Buffers and other arrays compare equal. */
function comparable(command: Command): unknown {
  return JSON.parse(
    JSON.stringify(command, (_, value: unknown) => {
      if (typeof value === 'bigint') return `${value}n`;
      if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
      const isBuffer = typeof value === 'object' && value !== null && 'data' in value;
      return isBuffer ? Buffer.from(value.data as number[]).toString('hex') : value;
    }),
  );
}

test('every command survives encoding and decoding', (t) => {
  fc.assert(
    fc.property(allCommands(keys), (command) => {
      t.deepEqual(comparable(decodeCommand(encodeCommand(command))), comparable(command));
    }),
    { numRuns: 500 },
  );
});

longTest('an auth revision survives encoding, alone and in a batch of writes with and without one', (t) => {
  const revisions = fc.option(fc.maxSafeNat(), { nil: undefined });
  const logged = (command: Command, authRevision: number | undefined) =>
    authRevision === undefined ? command : { ...command, authRevision };
  fc.assert(
    fc.property(allCommands(keys), revisions, revisions, (command, one, other) => {
      const plain = decodeCommand(encodeCommand(command));
      t.deepEqual(decodeCommand(encodeCommand(command, one)), logged(plain, one));
      if (plain.op !== 'set' && plain.op !== 'delete') return;
      const second = { op: 'delete', key: plain.key === 'a' ? 'b' : 'a' } as const;
      const writes = [encodeCommand(plain, one), encodeCommand(second, other)];
      t.deepEqual(commandsOf(encodeBatch(writes)), [logged(plain, one), logged(second, other)]);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test('a command within a larger buffer is decoded from its own bytes', (t) => {
  const bytes = encodeCommand({ op: 'set', key: 'k', value: Buffer.from('v') });
  const around = Buffer.concat([Buffer.from('xx'), bytes, Buffer.from('yy')]);
  const within = new Uint8Array(around.buffer, around.byteOffset + 2, bytes.length);
  t.deepEqual(comparable(decodeCommand(within)), { op: 'set', key: 'k', value: '76' });
});

const NO_STAMP = '00'.repeat(8);

test('the layout is the documented one, so that existing logs stay readable', (t) => {
  const set = { op: 'set', key: 'é', value: Buffer.from('v'), ifRevision: 7, ifAbsent: true } as const;
  t.is(encodeCommand(set).toString('hex'), NO_STAMP + '010103' + '0000000000000007' + '0002' + 'c3a9' + '76');
  t.is(encodeCommand({ op: 'delete', key: 'k' }).toString('hex'), NO_STAMP + '010200' + '0001' + '6b');
  const session = { clientId: 1, seq: 2, lowestPending: 3 };
  const tag = '0000000000000001' + '0000000000000002' + '0000000000000003';
  t.is(
    encodeCommand({ op: 'delete', key: 'k', session }).toString('hex'),
    NO_STAMP + '010204' + tag + '0001' + '6b',
  );
  const register = encodeCommand({ op: 'register', ttlMs: 5, sessionsMax: 6 });
  t.is(register.toString('hex'), NO_STAMP + '0103' + '0000000000000005' + '0000000000000006');
  const expire = encodeCommand({ op: 'expire-sessions', clientIds: [7] });
  t.is(expire.toString('hex'), NO_STAMP + '0104' + '0000000000000007');
  writeStamp(expire, 1.5);
  t.is(readStamp(expire), 1.5);
  t.deepEqual(decodeCommand(expire), { op: 'expire-sessions', clientIds: [7] });
});

test('a command that is truncated anywhere is refused', (t) => {
  fc.assert(
    fc.property(commands(keys), fc.nat(), (command, at) => {
      const bytes = encodeCommand(command);
      const minimum = bytes.length - (command.op === 'set' ? command.value.length : 0);
      const cut = bytes.subarray(0, at % minimum);
      t.throws(() => decodeCommand(cut), { instanceOf: CommandFormatError });
    }),
  );
});

test('arbitrary bytes either decode or throw a CommandFormatError', (t) => {
  const likely = fc
    .tuple(
      fc.constantFrom(1, 1, 1, 2, 3),
      fc.constantFrom(1, 2, 3, 4, 5, 6, 7, 8, 9, 14, 15, 16, 17, 22),
      fc.nat(8),
      fc.uint8Array({ maxLength: 20 }),
    )
    .map(([format, op, flags, rest]) => Uint8Array.from([...Buffer.alloc(8), format, op, flags, ...rest]));
  fc.assert(
    fc.property(fc.oneof(likely, fc.uint8Array({ maxLength: 30 })), (bytes) => {
      try {
        const again = encodeCommand(decodeCommand(bytes));
        writeStamp(again, readStamp(bytes));
        t.deepEqual(again, Buffer.from(bytes));
      } catch (error) {
        t.true(error instanceof CommandFormatError, String(error));
      }
    }),
    { numRuns: 1000 },
  );
});

function hex8(value: number): string {
  return value.toString(16).padStart(16, '0');
}

const MALFORMED: readonly [what: string, hex: string, message: RegExp][] = [
  ['no bytes', '', /ends after 0 bytes/],
  ['another format', '0201000001' + '6b', /unknown command 1 of format 2/],
  ['another operation', '01ff000001' + '6b', /unknown command 255 of format 1/],
  ['bytes after a mark', '010900', /has trailing bytes/],
  ['an attestation that ends early', '010a' + hex8(1) + '00112233', /in the middle of its bytes/],
  ['a key beyond the end', '0101000005' + '6b', /ends in the middle of its key/],
  // An older node that ignored these would diverge from the others.
  ['an unknown flag', '0101800001' + '6b', /unknown flags 128/],
  ['a registration of one number', '0103' + '0000000000000001', /in the middle of a number/],
  ['an expiry that ends within a number', '0104' + '00000001', /in the middle of a number/],
  ['a condition that its operation does not have', '0102020001' + '6b', /unknown flags 2/],
  ['bytes after a delete', '0102000001' + '6b' + '00', /has trailing bytes/],
  ['a key that is not UTF-8', '0101000001' + 'ff', /key is not UTF-8/],
  ['an empty key', '0102000000', /key length of 0 bytes/],
  ['a key that is too long', '01020010' + '01' + '6b'.repeat(KEY_BYTES_MAX + 1), /key length of 4097 bytes/],
  ['a time to live of 0', '010108' + '0000000000000000' + '0001' + '6b', /invalid time to live 0/],
  ['a time to live above the limit', '010108' + hex8(TTL_MS_MAX + 1) + '0001' + '6b', /invalid time to live/],
  ['a time to live of a delete', '010208' + hex8(1) + '0001' + '6b', /unknown flags 8/],
  ['an unknown operation of a transaction', '0106000000' + '05' + '0001' + '6b', /unknown op 5/],
  [
    'a value beyond the end',
    '0106000000' + '0100' + '0001' + '6b' + '00000002' + '76',
    /in the middle of its bytes/,
  ],
  [
    'a transaction with too many operations',
    '0106000000' + '02' + ('0001' + '6b' + '02').repeat(TXN_OPS_MAX) + '0001' + '6b',
    /more than 1000 elements/,
  ],
  ['too many checks', '010600' + '03e9', /1001 elements exceed the limit of 1000/],
  ['an expiry of too many keys', '0105' + (hex8(1) + '0001' + '6b').repeat(257), /more than 256 elements/],
  ['bytes after a prefix', '010700' + '0001' + '6b' + '00', /has trailing bytes/],
  [
    'an unknown state format',
    '020e' + hex8(STATE_FORMAT + 1),
    new RegExp(`unknown state format ${STATE_FORMAT + 1}`),
  ],
  ['a revision that is not a safe integer', '010101' + '0020000000000001' + '0001' + '6b', /beyond 2\^53/],
];
for (const [what, hex, message] of MALFORMED) {
  test(`refused: ${what}`, (t) => {
    t.throws(() => decodeCommand(Buffer.from(hex === '' ? '' : NO_STAMP + hex, 'hex')), {
      instanceOf: CommandFormatError,
      message,
    });
  });
}
