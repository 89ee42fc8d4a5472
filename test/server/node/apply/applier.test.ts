/** What the applier reads before it is needed, and who gets a turn while it applies. */

import test from 'ava';
import { encodeCommand } from '../../../../kv/codec/commands.js';
import { keyRow } from '../../../../kv/rows.js';
import { BufferedStateStore } from '../../../../persistence/state/cache/buffered-state-store.js';
import { memoryStateDisk, openMemoryStateStore } from '../../../memory/state-store.js';
import type { StateStore } from '../../../../persistence/state-store.js';
import { NOTHING_APPLIED } from '../../../../persistence/state-store.js';
import type { Entry } from '../../../../raft/entry.js';
import type { AppliedEntry } from '../../../../server/node/apply/applier.js';
import { Applier } from '../../../../server/node/apply/applier.js';

interface Setup {
  readonly applier: Applier;
  readonly store: StateStore;
  /** The rows that were asked of the store under the buffer. */
  readonly asked: readonly string[];
  /** The indexes that `applier` reported as failed. */
  readonly unappliable: readonly number[];
  /** Resolves when everything is answered that was asked of the store. */
  readonly idle: () => Promise<void>;
}

async function opened(): Promise<Setup> {
  const asked: string[] = [];
  const unappliable: number[] = [];
  const inFlight = new Set<Promise<void>>();
  const under = openMemoryStateStore({ disk: memoryStateDisk(), defer: setImmediate });
  const spied: StateStore = {
    ...under,
    getMany(keys, done) {
      asked.push(...keys);
      const answer = new Promise<void>((resolve) => {
        under.getMany(keys, (values) => {
          done(values);
          resolve();
        });
      });
      inFlight.add(answer);
      void answer.then(() => inFlight.delete(answer));
    },
  };
  const store = new BufferedStateStore(spied, {
    pendingBytesMax: 1024 ** 2,
    pendingRowsMax: 10_000,
    delayMs: 1,
    flushBytes: 1024,
    flushRows: 1000,
    cacheBytes: 1024 ** 2,
    isLikelyRead: () => true,
  });
  const applier = new Applier(store, NOTHING_APPLIED, { soon: setImmediate }, (index) =>
    unappliable.push(index),
  );
  await new Promise<void>((done) => applier.open(done));
  const idle = async (): Promise<void> => {
    await Promise.all(inFlight);
  };
  return { applier, store, asked, unappliable, idle };
}

function setOf(index: number, valueBytes: number): Entry {
  const command = { op: 'set', key: `k${index}`, value: Buffer.alloc(valueBytes) } as const;
  return { index, term: 1, type: 'command', data: encodeCommand(command) };
}

const applied = (applier: Applier, ...entries: readonly Entry[]): Promise<readonly AppliedEntry[]> =>
  new Promise((resolve) => applier.apply(entries, resolve));

test('the rows of a few writes are in memory when they are applied', async (t) => {
  const { applier, asked, idle } = await opened();
  const entry = setOf(1, 100);
  applier.prefetch([entry]);
  t.true(asked.includes(keyRow('k1')));
  await idle();
  const before = asked.length;
  await applied(applier, entry);
  t.is(asked.length, before);
});

test('the rows of a large write, or of many, are read when they are applied', async (t) => {
  const { applier, asked } = await opened();
  const before = asked.length;
  applier.prefetch([setOf(1, 5_000)]);
  applier.prefetch([1, 2, 3, 4, 5].map((index) => setOf(index, 1_000)));
  t.is(asked.length, before);
  await applied(applier, setOf(1, 5_000));
  t.true(asked.includes(keyRow('k1')));
});

test('an invalid entry is reported when it is applied, not before', async (t) => {
  const { applier, unappliable } = await opened();
  const entry: Entry = { index: 1, term: 1, type: 'command', data: Buffer.from('no command') };
  applier.prefetch([entry]);
  t.deepEqual(unappliable, []);
  t.throws(() => applier.apply([entry], () => t.fail()));
  t.deepEqual(unappliable, [1]);
});

test('many transactions that read leave others their turns of the event loop', async (t) => {
  const { applier } = await opened();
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

test('nothing is prefetched after the stop', async (t) => {
  const { applier, asked } = await opened();
  const before = asked.length;
  applier.stop();
  applier.prefetch([setOf(1, 100)]);
  t.is(asked.length, before);
});
