import { MACHINE } from '../../../state-machine/machine.js';
import test from 'ava';
import fc from 'fast-check';
import { rowsToFetch } from '../../../state-machine/kv/apply.js';
import {
  TXN_READ_BYTES_MAX,
  TXN_SESSION_READ_BYTES_MAX,
  type Command,
  type CommandResult,
} from '../../../state-machine/command.js';
import type { TxnOpResult, KeyOp } from '../../../state-machine/operation.js';
import { formatOf } from '../../../state-machine/commands.js';
import { FIRST_TTL_MS, expiryRow } from '../../../state-machine/kv/layout/deadlines.js';
import { DATA_BYTES_ROW, KEY_COUNT_ROW } from '../../../state-machine/kv/rows.js';
import { fewKeys, updates } from '../arbitraries.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { Machine } from '../machine.js';
import { bySize, longTest } from '../../support/size.js';

interface Known {
  readonly revision: number;
  readonly value: string;
  readonly deadlineMs: number;
}

/** A naive model of the commands. */
class Model {
  readonly known = new Map<string, Known>();
  readonly #format: number;

  constructor(format: number) {
    this.#format = format;
  }

  apply(command: Command, index: number, nowMs: number): CommandResult {
    switch (command.op) {
      case 'set':
      case 'delete': {
        this.#dropExpired([command], nowMs);
        const currentRevision = this.#revision(command.key);
        const wanted = command.ifRevision ?? currentRevision;
        const mustBeAbsent = command.op === 'set' && command.ifAbsent === true;
        const mustBePresent = command.ifExists === true;
        if (
          wanted !== currentRevision ||
          (mustBeAbsent && currentRevision !== 0) ||
          (mustBePresent && currentRevision === 0)
        )
          return { status: 'revision-mismatch', currentRevision };
        const { status } = this.#change(command, index, nowMs);
        if (status !== 'set' && status !== 'deleted' && status !== 'not-found')
          throw new Error('a write reads');
        return { status, revision: index };
      }
      case 'txn': {
        this.#dropExpired([...command.checks, ...command.ops.filter((op) => 'key' in op)], nowMs);
        const failed = command.checks.flatMap(({ key, revision }, at) =>
          this.#revision(key) === revision ? [] : [at],
        );
        if (failed.length > 0) return { status: 'check-failed', failed };
        return {
          status: 'txn',
          revision: index,
          results: command.ops.map((op) => this.#change(op, index, nowMs)),
        };
      }
      case 'delete-prefix': {
        const keys = [...this.known.keys()].filter((key) => key.startsWith(command.prefix));
        if (this.#format >= FIRST_FORMAT.liveRanges)
          this.#dropExpired(
            keys.map((key) => ({ key })),
            nowMs,
          );
        const deleted = keys.filter((key) => this.known.delete(key)).length;
        return { status: 'prefix-deleted', revision: index, deleted };
      }
      case 'expire': {
        const { key, ttlMs } = command;
        const before = this.known.get(key);
        if (before === undefined || (before.deadlineMs > 0 && before.deadlineMs <= nowMs)) {
          this.known.delete(key);
          return { status: 'not-found', revision: index };
        }
        this.known.set(key, {
          ...before,
          revision: index,
          deadlineMs: ttlMs === undefined ? 0 : nowMs + ttlMs,
        });
        return { status: 'set', revision: index };
      }
      case 'expire-keys': {
        const due = command.keys.filter(({ key, revision }) => {
          const { deadlineMs = 0 } = this.known.get(key) ?? {};
          if (this.#format < FIRST_FORMAT.keepTtl && this.#revision(key) !== revision) return false;
          if (deadlineMs === 0 || deadlineMs > nowMs) return false;
          return this.known.delete(key);
        });
        return { status: 'expired', count: due.length };
      }
      default:
        throw new Error(`${command.op} is not modelled`);
    }
  }

  #dropExpired(named: readonly { readonly key: string }[], nowMs: number): void {
    if (this.#format < FIRST_FORMAT.dates) return;
    for (const { key } of named) {
      const { deadlineMs = 0 } = this.known.get(key) ?? {};
      if (deadlineMs > 0 && deadlineMs <= nowMs) this.known.delete(key);
    }
  }

  #revision(key: string): number {
    return this.known.get(key)?.revision ?? 0;
  }

  #change(op: KeyOp, revision: number, nowMs: number): TxnOpResult {
    if (!('key' in op)) throw new Error('the model has no ranges');
    const before = this.known.get(op.key);
    if (op.op === 'delete') return { status: this.known.delete(op.key) ? 'deleted' : 'not-found' };
    if (op.op === 'get') {
      if (before === undefined) return { status: 'missing' };
      const ttl = before.deadlineMs === 0 ? {} : { ttlMs: Math.max(0, Math.ceil(before.deadlineMs - nowMs)) };
      return { status: 'got', revision: before.revision, value: Buffer.from(before.value, 'hex'), ...ttl };
    }
    if (op.op !== 'set') throw new Error(`the model has no ${op.op}`);
    const keptMs = op.keepTtl === true ? (before?.deadlineMs ?? 0) : 0;
    const deadlineMs = keptMs || (op.ttlMs === undefined ? 0 : nowMs + op.ttlMs);
    this.known.set(op.key, { revision, value: Buffer.from(op.value!).toString('hex'), deadlineMs });
    return { status: 'set' };
  }

  entries(): object[] {
    return [...this.known]
      .map(([key, known]) => ({ key, ...known }))
      .toSorted((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
  }

  get bytes(): number {
    return [...this.known].reduce(
      (sum, [key, { value }]) => sum + Buffer.byteLength(key) + value.length / 2,
      0,
    );
  }

  /** The expiry rows, in order. */
  get expiryRows(): string[] {
    return [...this.known]
      .filter(([, { deadlineMs }]) => deadlineMs > 0)
      .map(([key, { deadlineMs }]) => expiryRow(deadlineMs, key))
      .toSorted();
  }
}

// Revisions that are likely to match those of the keys, and 0 for "must be missing".
const step = fc.record({
  commands: fc.array(updates(fewKeys, fc.nat(25), fc.integer({ min: 1, max: 60 })), {
    minLength: 1,
    maxLength: 6,
  }),
  passMs: fc.nat(50),
});
/** A state format, and steps with the commands that it supports. */
const histories = fc
  .tuple(
    fc.constantFrom(1, FIRST_FORMAT.dates - 1, FIRST_FORMAT.realTimeTtls - 1, STATE_FORMAT),
    fc.array(step, { maxLength: 8 }),
  )
  .map(([format, steps]) => ({
    format,
    steps: steps.map((one) => ({
      ...one,
      commands: one.commands.filter((command) => formatOf(command) <= format),
    })),
  }));

test('commands match a naive model after every batch: results, keys, counters and deadlines', (t) => {
  fc.assert(
    fc.property(histories, ({ steps, format }) => {
      const machine = new Machine(format);
      const model = new Model(format);
      let nowMs = 0;
      for (const { commands, passMs } of steps) {
        nowMs += passMs;
        const first = machine.index + 1;
        const results = machine.apply(nowMs, ...commands);
        const readingMs = nowMs + (format >= FIRST_FORMAT.realTimeTtls ? FIRST_TTL_MS : 0);
        t.deepEqual(
          results,
          commands.map((command, at) => model.apply(command, first + at, readingMs)),
        );
        t.deepEqual(machine.entries() as object[], model.entries());
        t.is(machine.count(KEY_COUNT_ROW), model.known.size);
        t.is(machine.count(DATA_BYTES_ROW), model.bytes);
        t.deepEqual(machine.rowsOf('x'), model.expiryRows);
      }
    }),
    { numRuns: bySize({ short: 50, long: 500 }) },
  );
});

longTest('the outcome does not depend on how commands are batched', (t) => {
  fc.assert(
    fc.property(histories, ({ steps, format }) => {
      const together = new Machine(format);
      const separate = new Machine(format);
      const all = steps.flatMap(({ commands }) => commands);
      const results = together.apply(7, ...all);
      t.deepEqual(
        all.flatMap((command) => separate.apply(7, command)),
        results,
      );
      t.deepEqual(
        [...separate.rows].toSorted(([a], [b]) => (a < b ? -1 : 1)),
        [...together.rows].toSorted(([a], [b]) => (a < b ? -1 : 1)),
      );
    }),
  );
});

test('each row is read once', (t) => {
  const commands = [
    { op: 'delete', key: 'a' },
    { op: 'set', key: 'a', value: Buffer.alloc(0) },
    { op: 'txn', checks: [{ key: 'b', revision: 0 }], ops: [{ op: 'get', key: 'c' }] },
    { op: 'expire-keys', keys: [{ key: 'd', revision: 1 }] },
  ] as const;
  t.deepEqual(rowsToFetch(MACHINE, [{ commands, index: 1 }]), ['mhistorylost', 'ka', 'kb', 'kc', 'kd']);
});

const value = Buffer.from('v');

test('a key expires by the stamps of entries, and never early', (t) => {
  const machine = new Machine();
  machine.apply(100, { op: 'set', key: 'a', value, ttlMs: 50 });
  const expire: Command = { op: 'expire-keys', keys: [{ key: 'a', revision: 1 }] };
  t.deepEqual(machine.apply(149.9, expire), [{ status: 'expired', count: 0 }]);
  // An earlier stamp does not turn log time back.
  t.deepEqual(machine.apply(10, expire), [{ status: 'expired', count: 0 }]);
  t.deepEqual(machine.apply(150, expire), [{ status: 'expired', count: 1 }]);
  t.deepEqual(machine.apply(151, expire), [{ status: 'expired', count: 0 }]);
  t.deepEqual([machine.entries(), machine.rowsOf('x'), machine.count(KEY_COUNT_ROW)], [[], [], 0]);
});

test('a key that was rewritten, with or without a TTL, survives an outdated expiry', (t) => {
  const machine = new Machine();
  machine.apply(0, { op: 'set', key: 'a', value, ttlMs: 10 }, { op: 'set', key: 'b', value, ttlMs: 10 });
  machine.apply(5, { op: 'set', key: 'a', value }, { op: 'set', key: 'b', value, ttlMs: 10 });
  const keys = ['a', 'b'].flatMap((key) => [1, 2, 3, 4].map((revision) => ({ key, revision })));
  t.deepEqual(machine.apply(14, { op: 'expire-keys', keys }), [{ status: 'expired', count: 0 }]);
  t.deepEqual(
    machine.entries().map(({ key, deadlineMs }) => [key, deadlineMs]),
    [
      ['a', 0],
      ['b', FIRST_TTL_MS + 15],
    ],
  );
  t.deepEqual(machine.apply(15, { op: 'expire-keys', keys }), [{ status: 'expired', count: 1 }]);
});

test('keepTtl treats a key that is due as missing, whether or not the leader has deleted it', (t) => {
  for (const swept of ['a', 'other']) {
    const machine = new Machine();
    machine.apply(0, { op: 'set', key: 'a', value, ttlMs: 10 });
    machine.apply(10, { op: 'expire-keys', keys: [{ key: swept, revision: 1 }] });
    machine.apply(11, { op: 'set', key: 'a', value, keepTtl: true, ttlMs: 5 });
    t.deepEqual(machine.rowsOf('x'), [expiryRow(FIRST_TTL_MS + 16, 'a')]);
    t.deepEqual(machine.apply(16, { op: 'set', key: 'a', value, keepTtl: true, ifExists: true }), [
      { status: 'revision-mismatch', currentRevision: 0 },
    ]);
    t.deepEqual([machine.entries(), machine.rowsOf('x')], [[], []]);
  }
});

test('keepTtl leaves a key due in the formats without dates, however often it is written', (t) => {
  const machine = new Machine(FIRST_FORMAT.dates - 1);
  machine.apply(0, { op: 'set', key: 'a', value, ttlMs: 10 });
  machine.apply(11, { op: 'set', key: 'a', value, keepTtl: true });
  t.like(machine.apply(12, { op: 'expire-keys', keys: [{ key: 'a', revision: 1 }] }), [{ count: 1 }]);
  t.deepEqual(machine.rowsOf('x'), []);
});

test('a transaction that would read too much does nothing; reads of its own writes count too', (t) => {
  const machine = new Machine(4);
  const long = Buffer.alloc(TXN_READ_BYTES_MAX / 2);
  const [a, b, c] = ['a', 'b', 'c'].map((key) => ({ op: 'get', key }) as const);
  const set = { op: 'set', key: 'c', value } as const;
  machine.apply(0, { op: 'set', key: 'a', value: long }, { op: 'set', key: 'b', value: long });
  t.like(machine.apply(0, { op: 'txn', checks: [], ops: [a!, b!] })[0], { status: 'txn' });
  const before = machine.entries();
  t.deepEqual(machine.apply(0, { op: 'txn', checks: [], ops: [set, a!, b!, c!] }), [{ status: 'too-large' }]);
  t.deepEqual(machine.entries(), before);
  t.like(machine.apply(0, { op: 'txn', checks: [], ops: [a!, b!, { op: 'delete', key: 'c' }, c!] })[0], {
    status: 'txn',
  });
  const clientId = machine.register(0, 1000);
  const session = { clientId, seq: 0, lowestPending: 0 };
  const short = Buffer.alloc(TXN_SESSION_READ_BYTES_MAX + 1);
  machine.apply(0, { op: 'set', key: 'd', value: short });
  const tagged: Command = { op: 'txn', checks: [], ops: [{ op: 'get', key: 'd' }], session };
  t.deepEqual(machine.apply(0, tagged), [{ status: 'too-large' }]);
});

test('the range of a prefix is exact, for the highest code points and for the prefix itself', (t) => {
  const machine = new Machine();
  const all = ['a', 'a\u{10ffff}', 'a\u{10ffff}b', 'b', '\u007f', '\u0080'];
  for (const key of all) machine.apply(0, { op: 'set', key, value });
  t.like(machine.apply(0, { op: 'delete-prefix', prefix: 'a\u{10ffff}' })[0], { deleted: 2 });
  t.like(machine.apply(0, { op: 'delete-prefix', prefix: '\u007f' })[0], { deleted: 1 });
  t.deepEqual(
    machine.entries().map(({ key }) => key),
    ['a', 'b', '\u0080'],
  );
});
