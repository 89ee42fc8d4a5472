/** How the applier reports errors, and who gets a turn while it applies. */

import test from 'ava';
import { encodeCommand } from '../../state-machine/codec/commands.js';
import { BATCH_RECORD_BYTES_MAX, METADATA_ROWS } from '../../state-machine/kv/apply.js';
import type { Command } from '../../state-machine/command.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { BufferedStateStore } from '../../persistence/state/cache/buffered-state-store.js';
import { memoryStateDisk, openMemoryStateStore } from '../../apps/testing/memory/state-store.js';
import { NOTHING_APPLIED, type StateBatch } from '../../persistence/state-store.js';
import { SharedState } from '../../persistence/state/shared-state.js';
import type { Entry } from '../../raft/entry.js';
import { Applier, type GatedState } from '../../store/apply/applier.js';
import type { AppliedEntry } from '../../store/store.js';
import { longTest } from '../support/size.js';

interface Setup {
  readonly applier: Applier;
  /** The indexes that `applier` reported as failed. */
  readonly failures: readonly number[];
  /** Its calls of the store. */
  readonly fetches: (readonly string[])[];
  readonly writes: StateBatch[];
}

async function openApplier(): Promise<Setup> {
  const failures: number[] = [];
  const disk = openMemoryStateStore({ disk: memoryStateDisk(), defer: setImmediate });
  const store = new BufferedStateStore(disk, {
    pendingBytesMax: 1024 ** 2,
    pendingRowsMax: 10_000,
    delayMs: 1,
    flushBytes: 1024,
    flushRows: 1000,
    cacheBytes: 1024 ** 2,
    isLikelyRead: () => true,
  });
  const gated: GatedState = new SharedState(store);
  const fetches: Setup['fetches'] = [];
  const writes: StateBatch[] = [];
  const stateStore: GatedState = {
    ...gated,
    getMany(rows, done) {
      fetches.push(rows);
      gated.getMany(rows, done);
    },
    write(batch, done) {
      writes.push(batch);
      gated.write(batch, done);
    },
  };
  const applier = new Applier(stateStore, NOTHING_APPLIED, {
    clock: { soon: setImmediate },
    applyFailed: (index) => void failures.push(index),
  });
  await new Promise<void>((done) => applier.open(done));
  return { applier, failures, fetches, writes };
}

function setOf(index: number, valueBytes: number): Entry {
  const command = { op: 'set', key: `k${index}`, value: Buffer.alloc(valueBytes) } as const;
  return { index, term: 1, type: 'command', data: encodeCommand(command) };
}

const applied = (applier: Applier, ...entries: readonly Entry[]): Promise<readonly AppliedEntry[]> =>
  new Promise((resolve) => applier.apply(entries, resolve));

async function statusesOf(applier: Applier, ...commands: readonly Command[]): Promise<string[]> {
  const first = applier.applied.index + 1;
  const entries = commands.map((command, at): Entry => ({
    index: first + at,
    term: 1,
    type: 'command',
    data: encodeCommand(command),
  }));
  return (await applied(applier, ...entries)).map(({ results }) => results[0]!.status);
}

const UPGRADE: Command = { op: 'upgrade', format: STATE_FORMAT };

test('a batch of any writes takes one fetch, without the metadata, and one write', async (t) => {
  const { applier, fetches, writes } = await openApplier();
  const [key, value] = ['queues/q/', Buffer.from('v')];
  const job = { value, delayMs: 0, keepIdMs: 9, maxAttempts: 1, backoffMs: 0, backoffMaxMs: 0 };
  const set = { op: 'set', key: 'k', value } as const;
  const jobs = ['a', 'b'].map((id) => ({ ...job, id }));
  await statusesOf(applier, UPGRADE, { op: 'enqueue', key, jobs }, { op: 'claim', key, limit: 2, ttlMs: 99 });
  fetches.length = writes.length = 0;
  const statuses = await statusesOf(
    applier,
    set,
    { op: 'expire', key: 'k', ttlMs: 5 },
    { op: 'increment', key: 'n', by: 1 },
    { op: 'enqueue', key, jobs: [job, { ...job, delayMs: 5 }, { ...job, id: 'c' }] },
    { op: 'txn', checks: [], ops: [set, { op: 'enqueue', key, ...job }] },
    { op: 'txn', checks: [], ops: [set, { op: 'complete', key, id: 'a', claim: 3 }] },
    { op: 'txn', checks: [], ops: [{ op: 'get', key: 'k' }] },
    { op: 'settle', key, jobs: [{ action: 'complete', id: 'b', claim: 3 }] },
  );
  t.deepEqual(statuses, ['set', 'set', 'incremented', 'enqueued', 'txn', 'txn', 'txn', 'settled']);
  t.deepEqual([fetches.length, writes.length], [1, 1]);
  t.false(fetches[0]!.some((row) => METADATA_ROWS.includes(row)));
});

test('short commands that copy large values end their batch early', async (t) => {
  const { applier, writes } = await openApplier();
  const value = Buffer.alloc(BATCH_RECORD_BYTES_MAX / 4);
  await statusesOf(applier, UPGRADE, { op: 'set', key: 'k', value });
  writes.length = 0;
  const expires = Array.from({ length: 7 }, (): Command => ({ op: 'expire', key: 'k', ttlMs: 5 }));
  t.deepEqual(
    await statusesOf(applier, ...expires),
    expires.map(() => 'set'),
  );
  // Each batch reads the value once, and writes it three times.
  t.deepEqual(
    writes.map((batch) => batch.applied.index),
    [5, 8, 9],
  );
});

test('an invalid entry is reported when it is applied', async (t) => {
  const { applier, failures } = await openApplier();
  const entry: Entry = { index: 1, term: 1, type: 'command', data: Buffer.from('no command') };
  t.throws(() => applier.apply([entry], () => t.fail()));
  t.deepEqual(failures, [1]);
});

longTest('many transactions that read leave others their turns of the event loop', async (t) => {
  const { applier } = await openApplier();
  await applied(applier, setOf(1, 10));
  const entries = Array.from({ length: 1_000 }, (_, at): Entry => {
    const command = { op: 'txn', checks: [], ops: [{ op: 'get', key: 'k1' }] } as const;
    return { index: at + 2, term: 1, type: 'command', data: encodeCommand(command) };
  });
  let turns = 0;
  const timer = setInterval(() => undefined, 1);
  const count = (): void => {
    turns += 1;
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  t.is((await applied(applier, ...entries)).length, 1_000);
  clearInterval(timer);
  clearImmediate(next);
  t.true(turns >= 5, `${turns} turns`);
});
