import fc from 'fast-check';
import { toInt64 } from '../../state-machine/kv/codec/integers.js';
import type { Command, Update } from '../../state-machine/command.js';
import type { Write } from '../../state-machine/kv/commands/command.js';
import type { AuthCommand } from '../../state-machine/kv/commands/auth.js';
import { NUMBER_TARGETS, OPERATORS, type Compare } from '../../state-machine/kv/operations/compares.js';
import type { CompareTxnCommand } from '../../state-machine/compare-txn.js';
import { INLINE_BYTES_MAX } from '../../state-machine/kv/layout/records.js';
import type { KeyOp } from '../../state-machine/operation.js';
import type { KeyOrRange } from '../../state-machine/kv/operations/operation.js';
import { anyCharacter } from '../support/any-character.js';

/**
 * Whole code points, many above U+FFFF: those sort before U+E000 in UTF-16, but after it in UTF-8.
 */
export const keys = fc.string({
  unit: fc.oneof(
    fc.constantFrom(
      'a',
      'b',
      '/',
      '\u0000',
      '\u007f',
      '\u0080',
      '\ue000',
      '\uffff',
      '\u{10000}',
      '\u{10ffff}',
    ),
    anyCharacter,
  ),
  minLength: 1,
  maxLength: 8,
});

/** Few enough that commands collide. */
export const fewKeys = fc.constantFrom('a', 'b', '\u{10000}');

/** Most are short, some are blobs. */
export const values: fc.Arbitrary<Uint8Array> = fc.oneof(
  { weight: 4, arbitrary: fc.uint8Array({ maxLength: 40 }) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(fc.integer({ min: INLINE_BYTES_MAX, max: INLINE_BYTES_MAX + 4 }), fc.nat(255))
      .map(([bytes, fill]) => new Uint8Array(bytes).fill(fill)),
  },
);

/** 0 is the revision of a missing key. */
export function commands(
  key: fc.Arbitrary<string>,
  revision: fc.Arbitrary<number> = fc.maxSafeNat(),
): fc.Arbitrary<Write> {
  return fc.oneof(
    fc.record(
      {
        op: fc.constant('set' as const),
        key,
        value: values,
        ifRevision: revision,
        ifAbsent: fc.constant(true),
        ifExists: fc.constant(true),
        keepTtl: fc.constant(true),
      },
      { requiredKeys: ['op', 'key', 'value'] },
    ),
    fc.record(
      { op: fc.constant('delete' as const), key, ifRevision: revision, ifExists: fc.constant(true) },
      { requiredKeys: ['op', 'key'] },
    ),
  );
}

export const authCommands: fc.Arbitrary<AuthCommand> = fc.record(
  {
    op: fc.constant('auth' as const),
    kind: fc.constantFrom('user' as const, 'role' as const, 'setting' as const),
    name: keys,
    record: fc.uint8Array({ maxLength: 40 }),
    ifRevision: fc.nat(3),
  },
  { requiredKeys: ['op', 'kind', 'name', 'ifRevision'] },
);

const ttls = fc.integer({ min: 1, max: 1_000_000_000_000 });

function txnOps(key: fc.Arbitrary<string>, ttlMs: fc.Arbitrary<number>): fc.Arbitrary<KeyOp> {
  return fc.oneof(
    fc.record(
      { op: fc.constant('set' as const), key, value: values, ttlMs },
      { requiredKeys: ['op', 'key', 'value'] },
    ),
    fc.record({ op: fc.constantFrom('delete' as const, 'get' as const), key }),
  );
}

const leases = fc.integer({ min: 1 });

function keysNamed(key: fc.Arbitrary<string>): fc.Arbitrary<KeyOrRange> {
  const bounds = fc.record({ start: fc.oneof(fc.constant(''), key), end: key }, { requiredKeys: [] });
  return fc.oneof({ weight: 2, arbitrary: fc.record({ key }) }, { weight: 1, arbitrary: bounds });
}

/** @param number the operands of compares */
export function compareTxns(
  key: fc.Arbitrary<string>,
  number: fc.Arbitrary<number> = fc.maxSafeNat(),
  value: fc.Arbitrary<Uint8Array> = values,
  lease: fc.Arbitrary<number> = leases,
): fc.Arbitrary<CompareTxnCommand> {
  const named = keysNamed(key);
  const operator = fc.constantFrom(...OPERATORS);
  const previous = fc.constant(true);
  const compare = fc.oneof(
    fc.record({ target: fc.constantFrom(...NUMBER_TARGETS), operator, operand: number }),
    fc.record({ target: fc.constant('value' as const), operator, operand: value }),
  );
  const op = fc.oneof(
    fc
      .tuple(named, fc.record({ limit: fc.nat(2) }, { requiredKeys: [] }))
      .map(([keys, options]): KeyOp => ({ op: 'get', ...keys, ...options })),
    fc
      .tuple(named, fc.record({ previous }, { requiredKeys: [] }))
      .map(([keys, options]): KeyOp => ({ op: 'delete', ...keys, ...options })),
    fc.record(
      {
        ...{ op: fc.constant('set' as const), key, value, previous },
        ...{ ttlMs: ttls, lease: fc.oneof(fc.constant('kept' as const), lease) },
      },
      { requiredKeys: ['op', 'key'] },
    ),
  );
  const compares = fc.array(
    fc.tuple(named, compare).map(([keys, one]): Compare => ({ ...keys, ...one })),
    { maxLength: 2 },
  );
  const inner = fc.array(op, { maxLength: 2 });
  const nested = fc.record({ op: fc.constant('txn' as const), compares, then: inner, else: inner });
  const branch = fc.array(fc.oneof({ weight: 6, arbitrary: op }, { weight: 1, arbitrary: nested }), {
    maxLength: 4,
  });
  return fc.record({ op: fc.constant('compare-txn' as const), compares, then: branch, else: branch });
}

/** All commands that change keys: those of clients, and expiry. */
export function updates(
  key: fc.Arbitrary<string>,
  revision: fc.Arbitrary<number> = fc.maxSafeNat(),
  ttlMs: fc.Arbitrary<number> = ttls,
): fc.Arbitrary<Command> {
  const checks = fc.array(fc.record({ key, revision }), { maxLength: 3 });
  return fc.oneof(
    { weight: 2, arbitrary: commands(key, revision) },
    { weight: 2, arbitrary: fc.record({ op: fc.constant('set' as const), key, value: values, ttlMs }) },
    fc.record({
      op: fc.constant('txn' as const),
      checks: fc.oneof(fc.constant([]), checks),
      ops: fc.array(txnOps(key, ttlMs), { maxLength: 5 }),
    }),
    fc.record({ op: fc.constant('delete-prefix' as const), prefix: key }),
    fc.record({ op: fc.constant('expire' as const), key, ttlMs }, { requiredKeys: ['op', 'key'] }),
    fc.record({ op: fc.constant('expire-keys' as const), keys: checks }),
  );
}

const wideLeases = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map((id) => toInt64(id || 1n));

/** Every kind of command, those of clients with and without a session. */
export function allCommands(key: fc.Arbitrary<string>): fc.Arbitrary<Command> {
  const number = fc.maxSafeNat();
  const session = fc.record({ clientId: number, seq: number, lowestPending: number });
  const tagged = fc
    .tuple(fc.oneof(updates(key), compareTxns(key)), session)
    .map(([command, tag]): Command =>
      'keys' in command ? command : { ...(command as Update), session: tag },
    );
  return fc.oneof(
    updates(key),
    compareTxns(key),
    tagged,
    fc.record({ op: fc.constant('register' as const), ttlMs: number, sessionsMax: number }),
    fc.constant<Command>({ op: 'mark' }),
    fc.constant<Command>({ op: 'upgrade', format: 2 }),
    fc.record({ op: fc.constant('upgrade' as const), format: fc.constant(5), wallClockOffsetMs: number }),
    fc.record({ op: fc.constant('compact' as const), etcdRevision: number }),
    fc.record({ op: fc.constant('close-session' as const), clientId: number }),
    fc.record({ op: fc.constant('wall-clock' as const), offsetMs: number }),
    fc.constant<Command>({ op: 'keep-previous' }),
    fc.record({ op: fc.constant('purge' as const), revision: number, rowsMax: fc.nat(0xffff) }),
    fc.record({ op: fc.constant('record-archive' as const), id: fc.stringMatching(/^[0-9a-f]{32}$/) }),
    fc.record({ op: fc.constant('set' as const), key, value: values, lease: wideLeases }),
    fc.record({ op: fc.constant('grant-lease' as const), id: wideLeases, ttlMs: ttls }),
    fc.record({
      op: fc.constant('renew-leases' as const),
      renewals: fc.array(fc.record({ id: wideLeases, ttlLeftMs: ttls }, { requiredKeys: ['id'] })),
    }),
    fc.record(
      {
        ...{ op: fc.constant('increment' as const), key, session, ttlMs: ttls },
        ...{ by: fc.maxSafeInteger(), min: fc.maxSafeInteger(), max: fc.maxSafeInteger() },
      },
      { requiredKeys: ['op', 'key', 'by'] },
    ),
    fc.record({ op: fc.constant('keep-alive' as const), id: wideLeases }),
    fc.record({ op: fc.constant('end-lease' as const), id: wideLeases, isExpired: fc.boolean() }),
    fc.record({
      op: fc.constant('attest' as const),
      node: key,
      index: number,
      chain: fc.uint8Array({ minLength: 8, maxLength: 8 }).map((bytes) => Buffer.from(bytes).toString('hex')),
    }),
    fc.record({
      op: fc.constant('trim-history' as const),
      revisions: fc.array(number, { maxLength: 4 }),
      bytes: number,
      values: fc.array(fc.record({ key, revision: number, changeIndex: fc.nat(0xffff_ffff) }), {
        maxLength: 4,
      }),
    }),
    fc.record({ op: fc.constant('expire-sessions' as const), clientIds: fc.array(number, { maxLength: 4 }) }),
  );
}
