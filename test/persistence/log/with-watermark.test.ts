import test from 'ava';
import fc from 'fast-check';
import { checkLog, latestHardState } from '../../../persistence/log/check-log.js';
import { lastPositionOf } from '../../../persistence/log/log-shape.js';
import { withWatermark } from '../../../persistence/log/with-watermark.js';
import type { LogBatch, LogStore, RecoveredLog } from '../../../persistence/log-store.js';
import type { MemoryLogDisk } from '../../../apps/testing/memory/log-store.js';
import { memoryLogDisk, openMemoryLogStore } from '../../../apps/testing/memory/log-store.js';
import type { MemoryWatermarkDisk } from '../../../apps/testing/memory/watermark.js';
import { memoryWatermarkDisk, openMemoryWatermark } from '../../../apps/testing/memory/watermark.js';
import type { RecoveredWatermark } from '../../../persistence/watermark.js';
import { endsBefore } from '../../../persistence/watermark.js';
import type { Position } from '../../../raft/entry.js';
import { ORIGIN } from '../../../raft/entry.js';
import { entriesOf, hardState, logStoreContract } from '../../support/contracts/log-store.js';
import { longTest } from '../../support/size.js';

interface Machine {
  readonly log: MemoryLogDisk;
  readonly mark: MemoryWatermarkDisk;
  readonly defer: (task: () => void) => void;
  readonly lag: (task: () => void) => void;
}

function open(
  machine: Machine,
  tailBytesMax = 0,
): { store: LogStore; recovered: RecoveredLog; mark: RecoveredWatermark } {
  const { store, recovered } = openMemoryLogStore({ disk: machine.log, tailBytesMax, defer: machine.defer });
  const { watermark, recovered: mark } = openMemoryWatermark({ ...machine, disk: machine.mark });
  return { store: withWatermark(store, recovered, watermark, mark), recovered, mark };
}

logStoreContract(test, 'marked', {
  runs: 200,
  harness: () => {
    const defer = (task: () => void): void => void setImmediate(task);
    const machine: Machine = { log: memoryLogDisk(), mark: memoryWatermarkDisk(), defer, lag: defer };
    return Promise.resolve({
      open: (tailBytesMax) => Promise.resolve(open(machine, tailBytesMax)),
      dispose: () => Promise.resolve(),
    });
  },
});

/**
 * Appends of several leaders: `back` entries are overwritten, possibly by entries of an earlier
 * term.
 */
const append = fc.record({
  back: fc.nat(3),
  count: fc.nat(4),
  termGrowth: fc.constantFrom(0, 0, 0, 1, 2),
  oldTerm: fc.boolean(),
  vote: fc.constantFrom(undefined, 'n1', 'n2'),
});

longTest(
  'after a crash at any point, the log counts as complete, and completed votes are in both files',
  (t) => {
    fc.assert(
      fc.property(
        fc.array(append, { minLength: 1, maxLength: 12 }),
        fc.nat(200),
        fc.infiniteStream(fc.boolean()),
        (appends, crashAt, lags) => {
          const queue: (() => void)[] = [];
          const lagging: (() => void)[] = [];
          const machine: Machine = {
            log: memoryLogDisk(),
            mark: memoryWatermarkDisk(),
            defer: (task) => void queue.push(task),
            lag: (task) => void lagging.push(task),
          };
          const { store } = open(machine);
          let done = { term: 0, vote: undefined as string | undefined };
          /** The append that is under way, or was the last. */
          let begun = done;
          let endDone: Position = ORIGIN;
          let next = 0;
          const go = (): void => {
            const each = appends[next];
            next += 1;
            if (each === undefined) return;
            const before = machine.log.hardState;
            const grown = (before?.term ?? 1) + each.termGrowth;
            const vote = grown === before?.term ? (before.vote ?? each.vote) : each.vote;
            const last = machine.log.entries.length;
            const first = Math.max(1, last + 1 - each.back);
            const floor = machine.log.entries[first - 2]?.term ?? 1;
            const entries = entriesOf(first, first + each.count - 1, each.oldTerm ? floor : grown);
            begun = { term: grown, vote };
            store.append({ entries, hardState: hardState(grown, vote) }, () => {
              done = { term: grown, vote };
              endDone = lastPositionOf(open(machine).recovered);
              go();
            });
          };
          go();
          for (let step = 0; step < crashAt; step += 1) {
            const task = queue.shift();
            if (task === undefined) break;
            task();
            if (lags.next().value) lagging.shift()?.();
          }
          // The crash: queued tasks are lost, and both disks stay as they are.
          const after = open({ ...machine, defer: setImmediate, lag: setImmediate });
          // A false alarm is only allowed while an append that shortens the log is in flight.
          if (!endsBefore(lastPositionOf(after.recovered), endDone)) {
            t.deepEqual(checkLog(after.recovered, after.mark), { kind: 'intact' });
          }
          t.true((machine.mark.mark?.term ?? 0) >= done.term);
          // A vote may be written but not reported yet, in a term without an earlier vote.
          const { mark } = machine.mark;
          const isUnreported =
            done.vote === undefined && begun.term === done.term && mark?.vote === begun.vote;
          if (mark?.term === done.term && !isUnreported) t.is(mark.vote, done.vote);
        },
      ),
      { numRuns: 500 },
    );
  },
);

test('the first append writes the vote to log or watermark, whichever lacks it', async (t) => {
  const defer = (task: () => void): void => void setImmediate(task);
  const appended = (store: LogStore, batch: LogBatch): Promise<void> =>
    new Promise((done) => store.append(batch, done));
  const machine: Machine = { log: memoryLogDisk(), mark: memoryWatermarkDisk(), defer, lag: defer };
  await appended(open(machine).store, { entries: entriesOf(1, 2, 4), hardState: hardState(4) });
  const before = machine.mark.mark;
  // A process that ends once the log has the vote, and before the watermark does.
  machine.log.hardState = hardState(5, 'n2');
  await appended(open(machine).store, { entries: [], hardState: hardState(5, 'n2') });
  t.like(machine.mark.mark, { term: 5, vote: 'n2', last: { index: 2, term: 4 } });
  t.like(before, { term: 4 });
  // The disk has lost it again, and the log continues anyway.
  machine.log.hardState = hardState(4);
  const { store, recovered, mark } = open(machine);
  const promise = latestHardState(recovered, mark);
  t.like(promise, { term: 5, vote: 'n2' });
  await appended(store, { entries: [], hardState: { ...hardState(5, 'n2') } });
  await appended(store, { entries: entriesOf(3, 3, 5) });
  t.is(machine.log.hardState.vote, 'n2');
});
