import assert from 'node:assert/strict';
import test from 'ava';
import fc from 'fast-check';
import { JOB_DEFAULTS, JOB_STATES } from '../../../api/queues.js';
import { applyBatch } from '../../../kv/apply.js';
import type { Command } from '../../../kv/command.js';
import { decodeListed, listRows, readyRows } from '../../../kv/queues/index-rows.js';
import { keyIn } from '../../../kv/queues/layout.js';
import {
  decodeFailures,
  decodeSettings,
  decodeStoredJob,
  encodeStoredJob,
  type StoredJob,
} from '../../../kv/queues/records.js';
import { decodeSteps, encodeSteps } from '../../../kv/queues/step-records.js';
import type { Reading } from '../../../kv/reads.js';
import type { RowBounds } from '../../../kv/rows.js';
import { FIRST_FORMAT } from '../../../kv/state-format.js';
import { factsOf, readFrom } from '../../../apps/testing/invariants/apply-to-rows.js';
import { Machine } from '../machine.js';
import { TestQueue, job, key, set } from './test-queue.js';

const IDS = ['a', 'b', 'c', 'd/%', 'é'];
const BASE = { attempt: 0, enqueuedAt: 0, ...JOB_DEFAULTS };

const anyId = fc.constantFrom(...IDS);
const anyOptions = fc.record(
  {
    group: fc.constantFrom('g', 'g', 'gg'),
    priority: fc.integer({ min: -1, max: 1 }),
    keepResultMs: fc.constant(20),
    delayMs: fc.constantFrom(0, 10),
    replace: fc.boolean(),
  },
  { requiredKeys: [] },
);
const anyField = fc.tuple(
  fc.constantFrom(
    'sequence',
    'attempt',
    'group',
    'steps',
    'stepBuckets',
    'wakeOn',
    'hasValueKey',
    'value',
    'position',
  ),
  fc.oneof(
    fc.integer({ min: -2, max: 5 }),
    fc.constantFrom(2 ** 52 - 1, 2 ** 53 - 1, true),
    fc.jsonValue({ maxDepth: 1 }),
  ),
);
const anyMove = fc.record({
  choice: fc.noBias(fc.nat(999)),
  id: anyId,
  options: anyOptions,
  field: anyField,
  state: fc.constantFrom(...JOB_STATES),
});
type Move = typeof anyMove extends fc.Arbitrary<infer T> ? T : never;

/** What clients do, and what an import, a delete or a write by hand does. */
function chooseCommand(queue: TestQueue, { choice, id, options, field, state }: Move): Command {
  const claim = { id, claim: queue.get(id)?.claim ?? 0 };
  const record = keyIn(key, 'records', id);
  const json = JSON.stringify({ ...BASE, id, state, valueBytes: 0, ...options, [field[0]]: field[1] });
  const input = job(state === 'dead' ? 'x'.repeat(3000) : 'v', {
    id,
    maxAttempts: 3,
    backoffMs: 10,
    keepIdMs: 0,
    ...options,
  });
  const actions = [
    ...(['complete', 'release', 'retry', 'remove', 'cancel'] as const).map((action) => ({
      action,
      ...(action === 'complete' || action === 'release' ? claim : { id }),
    })),
    { action: 'fail', ...claim, error: '\u0001'.repeat(500) },
    { action: 'snooze', ...claim, wakeOn: [state] },
  ];
  const commands: Command[] = [
    ...Array<Command>(5).fill({ op: 'enqueue', key, jobs: [input] }),
    ...Array<Command>(3).fill({ op: 'claim', key, limit: 2, ttlMs: 30, worker: 'w' }),
    ...actions.map((action) => ({ op: 'settle', key, jobs: [action] }) as Command),
    {
      op: 'txn',
      checks: [],
      ops: [
        { op: 'step', key, ...claim, name: state },
        { op: 'complete', key, ...claim },
        { op: 'enqueue', key, ...input },
      ],
    },
    {
      op: 'txn',
      checks: [],
      ops: [
        { op: 'expire', key: record, ttlMs: 5 },
        { op: 'send', key, id, name: state },
      ],
    },
    { op: 'expire-keys', keys: queue.machine.entries() },
    { op: 'convert-jobs', key },
    set(record, `${json}\n`, 10),
    set(`${key}records/${id.replace('/', '%2F')}`, `${json}\n`),
    set(keyIn(key, state, id), json, 10),
    { op: 'delete', key: state === 'dead' ? key : record },
  ];
  return commands[choice % commands.length]!;
}

function checkIndexes(queue: TestQueue): void {
  const holds = queue.machine.entries().flatMap((entry) => /records\/(@.*)/.exec(entry.key)?.[1] ?? []);
  const jobs = [
    ...holds.toSorted().map((id): StoredJob => ({ ...queue.get(id)!, state: 'active' })),
    ...IDS.flatMap((id) => queue.get(id) ?? []),
  ];
  const list = ({ gte, lt }: RowBounds) =>
    [...queue.machine.rows]
      .flatMap(([row, record]) => (row >= gte && row < lt ? decodeListed(record).id : []))
      .toSorted();
  for (const state of JOB_STATES) {
    const ids = jobs.filter((one) => one.state === state).map(({ id }) => id);
    assert.deepEqual([list(listRows(key, state)), queue.summary.counts[state]], [ids, ids.length]);
  }
  const placed = jobs
    .filter(
      ({ state, sequence }) =>
        state === 'waiting' || state === 'active' || (state === 'delayed' && sequence !== undefined),
    )
    .toSorted((one, other) => (one.sequence ?? 0) - (other.sequence ?? 0));
  const isBlocked = ({ group }: StoredJob, at: number) =>
    group !== undefined &&
    placed.some((other, place) => other.group === group && (place < at || other.state === 'active'));
  const ready = placed.filter((one, at) => one.state === 'waiting' && !isBlocked(one, at));
  for (const priority of [1, 0, -1]) {
    const ids = ready.filter((one) => (one.priority ?? 0) === priority).map(({ id }) => id);
    assert.deepEqual(
      [list(readyRows(key, priority)), new Map(queue.summary.ready).get(priority) ?? 0],
      [ids.toSorted(), ids.length],
    );
  }
}

test('the indexes follow the records, whoever writes them and however entries are batched', (t) => {
  fc.assert(
    fc.property(fc.array(fc.array(anyMove, { minLength: 6 }), { minLength: 6 }), (rounds) => {
      const [queue, batched] = [new TestQueue(), new Machine()];
      batched.usesCaches = true;
      for (const moves of rounds) {
        queue.nowMs += 10;
        const commands = moves.map((move) => {
          const command = chooseCommand(queue, move);
          queue.run(command);
          checkIndexes(queue);
          return command;
        });
        batched.apply(queue.nowMs, ...commands);
      }
      assert.deepEqual(batched.rows, queue.machine.rows);
      queue.run({ op: 'delete-prefix', prefix: key });
      queue.run({ op: 'convert-jobs', key });
      t.deepEqual(
        ['j', 'q', 'x'].flatMap((table) => queue.machine.rowsOf(table)),
        [],
      );
    }),
    { numRuns: 40, seed: 1 },
  );
});

test('a record from before the upgrade, which is in no index, is taken off no count', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  queue.run(set(`${key}records/a`, encodeStoredJob({ ...BASE, id: 'a', state: 'waiting', group: 'g' })));
  queue.run({ op: 'upgrade', format: FIRST_FORMAT.jobRecords });
  queue.enqueue(job('b', { id: 'b', group: 'g' }));
  queue.run({ op: 'delete', key: `${key}records/a` });
  checkIndexes(queue);
  t.deepEqual(queue.claimValues(), ['b']);
});

/** Applies the command, and returns the number of rows that it asks for and writes. */
function countRows({ machine }: TestQueue, command: Command): number {
  let count = 0;
  function* observe(): Reading {
    const reading = applyBatch(
      [{ commands: [command], index: machine.index + 1, stampMs: 0 }],
      factsOf(machine.rows),
    );
    let step = reading.next();
    for (; step.done !== true; step = reading.next()) {
      count += 'rows' in step.value ? step.value.rows.length : step.value.range.limit;
      yield step.value;
    }
    count += Object.values(step.value.set.changes()).flat().length;
  }
  readFrom(machine.rows, observe());
  machine.apply(0, command);
  return count;
}

test('a claim and a completion cost the same with few or many groups and blocked jobs', (t) => {
  const [few, many] = [3, 1000].map((length) => {
    const queue = new TestQueue();
    queue.enqueue(...Array.from({ length }, () => job('', { group: 'long' })));
    const claim = queue.take();
    queue.enqueue(...Array.from({ length }, (_, at) => job('', { group: String(at) })));
    return [
      countRows(queue, { op: 'claim', key, limit: 1, ttlMs: 1 }),
      countRows(queue, { op: 'settle', key, jobs: [{ action: 'complete', ...claim }] }),
    ];
  });
  t.deepEqual(many, few);
});

test('jobs and steps are decoded as they were encoded, and never from a part of their bytes', (t) => {
  const bytes = fc.uint8Array({ max: 12 }).map((array) => Buffer.from(array));
  fc.assert(
    fc.property(bytes, bytes, fc.nat(), fc.json(), (value, result, cut, json) => {
      const stored = { ...BASE, id: 'a', state: 'completed', value, result } as const;
      const record = encodeStoredJob(stored);
      t.like(decodeStoredJob('a', record), stored);
      t.is(decodeStoredJob('a', record.subarray(0, cut % record.length)), undefined);
      const steps = [value, result].map(
        (one, number) => ({ name: 'n', kind: 'step', number, startedAt: 0, value: one }) as const,
      );
      const bucket = encodeSteps(steps);
      t.deepEqual(decodeSteps(bucket), steps);
      const part = decodeSteps(bucket.subarray(0, cut % bucket.length));
      t.deepEqual(part, steps.slice(0, Math.min(1, part.length)));
      const other = Buffer.from(`${json}\n`);
      t.deepEqual([decodeSteps(other), decodeFailures(other), decodeSettings(other)], [[], [], {}]);
    }),
    { seed: 1 },
  );
});
