/** Records of users and roles: strict decoding, and one change at a time. */

import test from 'ava';
import fc from 'fast-check';
import { decodeAuthRecord, authRow } from '../../../state-machine/kv/commands/auth-rows.js';
import { decodeCommand, encodeCommand } from '../../../state-machine/codec/commands.js';
import { CommandFormatError } from '../../../state-machine/kv/codec/cursor.js';
import { AUTH_RECORD_BYTES_MAX, type AuthCommand } from '../../../state-machine/kv/commands/auth.js';
import { authCommands } from '../arbitraries.js';
import { Machine } from '../machine.js';

const plain = ({ record, ...command }: AuthCommand): object => ({
  ...command,
  ...(record !== undefined && { record: Buffer.from(record).toString('hex') }),
});

test('an auth command survives encoding; a truncated or oversized one is refused', (t) => {
  fc.assert(
    fc.property(authCommands, (command) => {
      const bytes = encodeCommand(command);
      t.deepEqual(plain(decodeCommand(bytes) as AuthCommand), plain(command));
      const end = bytes.length - (command.record?.length ?? 0);
      t.throws(() => decodeCommand(bytes.subarray(0, end - 1)), { instanceOf: CommandFormatError });
      if (command.record === undefined)
        t.throws(() => decodeCommand(Buffer.concat([bytes, Buffer.of(0)])), {
          instanceOf: CommandFormatError,
        });
    }),
  );
  const record = Buffer.alloc(AUTH_RECORD_BYTES_MAX + 1);
  const long = { op: 'auth', kind: 'user', name: 'a', ifRevision: 0 } as const;
  t.throws(() => encodeCommand({ ...long, record }), { instanceOf: CommandFormatError });
  const most = encodeCommand({ ...long, record: record.subarray(1) });
  t.throws(() => decodeCommand(Buffer.concat([most, Buffer.of(0)])), { instanceOf: CommandFormatError });
});

test('a record changes only if its revision matches, and does not count as a key', (t) => {
  const machine = new Machine();
  const alice = { op: 'auth', kind: 'user', name: 'alice' } as const;
  const change = (ifRevision: number, text?: string) =>
    machine.apply(0, { ...alice, ifRevision, ...(text !== undefined && { record: Buffer.from(text) }) })[0];
  t.deepEqual(change(0, 'one'), { status: 'set', revision: 1 });
  t.deepEqual(change(0, 'two'), { status: 'revision-mismatch', currentRevision: 1 });
  t.deepEqual(change(1, 'three'), { status: 'set', revision: 3 });
  const row = authRow(alice);
  const { kind, name, revision, record } = decodeAuthRecord(row, machine.rows.get(row)!);
  t.deepEqual([kind, name, revision, record.toString()], ['user', 'alice', 3, 'three']);
  t.deepEqual(change(1), { status: 'revision-mismatch', currentRevision: 3 });
  t.deepEqual(change(3), { status: 'deleted', revision: 5 });
  t.false(machine.rows.has(row));
  t.deepEqual(machine.apply(0, { op: 'delete', key: 'alice' })[0], { status: 'not-found', revision: 6 });
});
