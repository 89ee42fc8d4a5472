import type { ExecutionContext } from 'ava';
import test from 'ava';
import fc from 'fast-check';
import { TTL_MS_MAX } from '../../../api/limits.js';
import type { Command } from '../../../state-machine/command.js';
import { historyBytesOf, revisionOfHistoryRow } from '../../../state-machine/kv/layout/change-rows.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from '../../../state-machine/kv/layout/floor.js';
import {
  INLINE_BYTES_MAX,
  decodeHeader,
  blobRowOf,
  inlineValue,
  type BlobRef,
} from '../../../state-machine/kv/layout/records.js';
import {
  blobsOf,
  decodeChanges,
  type HistoryChange,
} from '../../../state-machine/kv/older-formats/history.js';
import { HISTORY_TRIMMED_ROW, PREVIOUS_SINCE_ROW, type Row } from '../../../state-machine/kv/rows.js';
import { Machine } from '../machine.js';
import { bySize } from '../../support/size.js';

const LEASE = 1;

interface Held {
  readonly revision: number;
  readonly bytes: number;
  readonly values: readonly BlobRef[];
}
type Found = readonly Held[];

function historyOf(machine: Machine): Found {
  return machine.rowsOf('h').map((row) => {
    const record = machine.rows.get(row)!;
    const revision = revisionOfHistoryRow(row);
    return { revision, bytes: historyBytesOf(record), values: blobsOf(revision, record) };
  });
}

/** The command that a leader would propose for this history. */
function trim(found: Found, count: number): Command {
  const oldest = found.slice(0, count);
  return {
    op: 'trim-history',
    revisions: oldest.map(({ revision }) => revision),
    bytes: oldest.reduce((sum, { bytes }) => sum + bytes, 0),
    values: oldest.flatMap(({ values }) => values),
  };
}

function blobOf(record: Buffer | undefined): Row[] {
  return record === undefined || record.length === 0 ? [] : [blobRowOf(decodeHeader(record)) ?? []].flat();
}

function changesOf(machine: Machine, row: Row): readonly HistoryChange[] {
  return decodeChanges(revisionOfHistoryRow(row), machine.rows.get(row)!);
}

/** The rows of the blobs that keys or the history refer to. */
function referredTo(machine: Machine): Row[] {
  const ofKeys = machine.rowsOf('k').flatMap((row) => blobOf(machine.rows.get(row)));
  const ofHistory = machine
    .rowsOf('h')
    .flatMap((row) => changesOf(machine, row))
    .flatMap(({ blobRow, previous }) => [...(blobRow === undefined ? [] : [blobRow]), ...blobOf(previous)]);
  return [...new Set([...ofKeys, ...ofHistory])].toSorted();
}

// Some are large enough to be blobs.
const lengths = fc.oneof(fc.nat(40), fc.integer({ min: INLINE_BYTES_MAX, max: INLINE_BYTES_MAX + 3 }));
const fewKeys = fc.constantFrom('a', 'b');
const act = fc.oneof(
  fc.record({
    ...{ do: fc.constant('set' as const), key: fewKeys, bytes: lengths },
    life: fc.constantFrom({}, { ttlMs: 1 }, { lease: LEASE }),
  }),
  fc.record({ do: fc.constant('delete' as const), key: fewKeys }),
  // Delete keys, too.
  fc.record({ do: fc.constantFrom('delete-prefix' as const, 'expire' as const, 'end-lease' as const) }),
  fc.record({ do: fc.constant('keep-previous' as const) }),
  // The same key more than once, too.
  fc.record({
    do: fc.constant('txn' as const),
    ops: fc.array(fc.record({ key: fewKeys, bytes: lengths }), { minLength: 1, maxLength: 3 }),
  }),
  // Based on the history this many steps ago: a former leader's proposal may still be in flight.
  fc.record({ do: fc.constant('trim' as const), count: fc.nat(4), lateness: fc.nat(4) }),
);

type Act = typeof act extends fc.Arbitrary<infer T> ? T : never;

/** Log time advances by more than the TTL of a key. */
function applyAct(machine: Machine, each: Act, seen: readonly Found[]): void {
  const stampMs = machine.index * 2;
  if (machine.rowsOf('l').length === 0)
    machine.apply(stampMs, { op: 'grant-lease', id: LEASE, ttlMs: TTL_MS_MAX });
  machine.apply(stampMs, commandOf(machine, each, seen));
}

function commandOf(machine: Machine, each: Act, seen: readonly Found[]): Command {
  switch (each.do) {
    case 'set':
      // The value identifies its write.
      return { op: 'set', key: each.key, value: Buffer.alloc(each.bytes, machine.index), ...each.life };
    case 'delete':
      return { op: 'delete', key: each.key };
    case 'txn':
      return {
        op: 'txn',
        checks: [],
        ops: each.ops.map(({ key, bytes }) => ({ op: 'set', key, value: Buffer.alloc(bytes, key) })),
      };
    case 'trim':
      return trim(seen.at(-1 - each.lateness) ?? [], each.count);
    case 'delete-prefix':
      return { op: 'delete-prefix', prefix: 'a' };
    case 'expire':
      return { op: 'expire-keys', keys: machine.entries() };
    case 'end-lease':
      return { op: 'end-lease', id: LEASE, isExpired: false };
    case 'keep-previous':
      return { op: 'keep-previous' };
  }
}

/** The counters match the history, and so does the newest trimmed revision. */
function checkCounts(t: ExecutionContext, machine: Machine, before: Found): void {
  const held = historyOf(machine);
  const lost = machine.count(HISTORY_TRIMMED_ROW);
  t.is(machine.count(HISTORY_COUNT_ROW), held.length);
  const bytes = held.reduce((sum, one) => sum + one.bytes, 0);
  t.is(machine.count(HISTORY_BYTES_ROW), bytes);
  t.true(held.every(({ revision }) => revision > lost));
  const gone = before.filter(({ revision }) => !held.some((other) => other.revision === revision));
  t.true(gone.every(({ revision }) => revision <= lost));
}

/** From `keep-previous` on; only blobs that were written before may be unknown. */
function checkPrevious(t: ExecutionContext, machine: Machine, entries: Entries, index: number): number {
  const before = new Map(entries.map((entry) => [entry.key, entry]));
  const since = machine.count(PREVIOUS_SINCE_ROW);
  const valueOf = (record: Buffer): string =>
    (machine.rows.get(blobOf(record)[0] ?? '') ?? inlineValue(record)).toString('hex');
  let known = 0;
  for (const row of machine.rowsOf('h').filter((one) => revisionOfHistoryRow(one) > index)) {
    const revision = revisionOfHistoryRow(row);
    for (const { key, previous, record } of changesOf(machine, row)) {
      const expected = before.get(key);
      if (since === 0) t.is(previous, undefined);
      else if (previous === undefined) t.true(expected!.revision <= since && isBlob(expected!.value));
      else {
        t.is(previous.length === 0 ? undefined : valueOf(previous), expected?.value);
        known += 1;
      }
      if (record === undefined) before.delete(key);
      else before.set(key, { key, value: valueOf(record), revision, deadlineMs: 0 });
    }
  }
  return known;
}
type Entries = ReturnType<Machine['entries']>;
const isBlob = (hex: string): boolean => hex.length > 2 * INLINE_BYTES_MAX;

test('after any sequence of commands, a history of format 4 has correct counters and previous values, and exactly the blobs it refers to', (t) => {
  let most = 0;
  let known = 0;
  fc.assert(
    fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
      const machine = new Machine(4);
      const seen: Found[] = [];
      for (const each of acts) {
        const entries = machine.entries();
        const { index } = machine;
        const before = historyOf(machine);
        seen.push(before);
        applyAct(machine, each, seen);
        checkCounts(t, machine, before);
        known += checkPrevious(t, machine, entries, index);
        const there = machine.rowsOf('v');
        t.deepEqual(there, referredTo(machine));
        most = Math.max(most, there.length);
      }
    }),
    { numRuns: bySize({ short: 250, long: 500 }) },
  );
  t.true(most > 3);
  t.true(known > 100);
});
