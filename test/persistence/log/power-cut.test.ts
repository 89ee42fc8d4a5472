/**
 * Whatever a log is doing when its process is killed, or the power is lost, it opens as it was
 * before that or after, and nothing that was dropped ever comes back.
 */

import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import fc from 'fast-check';
import type { OpenedLog } from '../../../persistence/log/files/log-files.js';
import { openLogIn } from '../../../persistence/log/files/log-files.js';
import type { LogStore, RecoveredLog } from '../../../persistence/log-store.js';
import { ORIGIN } from '../../../raft/entry.js';
import type { Model, Step } from '../../support/contracts/log-model.js';
import {
  batchFor,
  compactionOf,
  lastIndexOf,
  recoveredOf,
  resetOf,
  runsOf,
  step,
} from '../../support/contracts/log-model.js';
import { ALL, appended, compacted, plain, readOf, reset } from '../../support/contracts/log-store.js';
import { unexpected } from '../directories.js';
import { bySize } from '../../support/size.js';
import type { Draw, Ending, SimulatedDisk } from './simulated-disk.js';
import { simulatedDisk } from './simulated-disk.js';

const RUNS = bySize({ short: 100, long: 500 });
/**
 * So that most histories have several files; and so that a record has several entries, and a batch
 * several records.
 */
const SIZES = [1500, 30_000];

type Open = (disk: SimulatedDisk) => Promise<OpenedLog>;

function openWith(segmentBytes: number): Open {
  const options = { owner: 'node1', tailBytesMax: ALL, fatal: unexpected, segmentBytes };
  return ({ directory }) => openLogIn(directory, options);
}

function summary({ tail, ...recovered }: RecoveredLog): unknown {
  return { ...recovered, tail: plain(tail) };
}

function summaryOf(model: Model): unknown {
  const { base, entries, hardState } = model;
  const shape = { base, hardState, lastIndex: lastIndexOf(model), termRuns: runsOf(entries) };
  return { ...shape, ...recoveredOf(model), tail: plain(entries) };
}

/** The valid contents of a log while an operation is in flight. */
type Possible = readonly [Model, ...Model[]];

/**
 * Starts a generated step. `models` are its possible results, in order; `done` resolves once the
 * last one is durable.
 */
function begin(
  store: LogStore,
  before: Model,
  drawn: Step,
): { models: readonly Model[]; done: Promise<unknown> } {
  const model = { ...before };
  const nothing = { models: [], done: Promise.resolve() };
  switch (drawn.do) {
    case 'append':
      return { done: appended(store, batchFor(model, drawn)), models: [model] };
    case 'reset': {
      const base = resetOf(model, drawn.to);
      return base === undefined ? nothing : { done: reset(store, base), models: [model] };
    }
    case 'compact': {
      const base = compactionOf(model, drawn.to);
      if (base === undefined) return nothing;
      const compacting = compacted(store, base);
      // Concurrent with an append, which waits for its turn.
      const appending = { ...model };
      const batch = batchFor(appending, { ...APPEND, sizes: [drawn.to % 200] });
      return { done: Promise.all([compacting, appended(store, batch)]), models: [model, appending] };
    }
    case 'read': {
      const { index } = model.base;
      const end = lastIndexOf(model);
      return end === index ? nothing : { done: readOf(store, index + 1, end), models: [] };
    }
    case 'reopen':
      return nothing;
  }
}

const APPEND = { do: 'append', back: 0, terms: [0], type: 'command', vote: undefined, commit: 1 } as const;

/** Opens the log and runs the generated steps until the process ends. */
async function liveOn(
  open: Open,
  disk: SimulatedDisk,
  before: Model,
  steps: readonly Step[],
): Promise<Possible> {
  let possible: Possible = [before];
  const living = async (): Promise<void> => {
    const { store } = await open(disk);
    for (const drawn of steps) {
      const [model] = possible;
      const { models, done } = begin(store, model, drawn);
      possible = [model, ...models];
      await done;
      possible = [models.at(-1) ?? model];
    }
  };
  await Promise.race([living(), disk.stopped]);
  return possible;
}

test('after repeated power failures, a log has the content before or after the last write', async (t) => {
  const life = fc.record({
    steps: fc.array(step, { minLength: 1, maxLength: 12 }),
    operations: fc.nat(80),
    ending: fc.constantFrom<Ending[]>('kill', 'power cut'),
  });
  let torn = 0;
  await fc.assert(
    fc.asyncProperty(fc.array(life, { minLength: 1, maxLength: 5 }), fc.nat(), async (lives, seed) => {
      const draw = drawing(seed);
      const open = openWith(SIZES[seed % SIZES.length]!);
      let disk = simulatedDisk();
      let model: Model = { base: ORIGIN, entries: [], hardState: undefined };
      for (const { steps, operations, ending } of lives) {
        disk.stopIn(operations);
        const possible = await liveOn(open, disk, model, steps);
        disk = disk.after(ending, draw);
        const { store, recovered } = await open(disk);
        const found = possible.find((each) => isDeepStrictEqual(summary(recovered), summaryOf(each)));
        if (found === undefined) {
          t.deepEqual(summary(recovered), summaryOf(possible[0]), `of ${possible.length} possible ones`);
          return;
        }
        if (possible.length > 1) torn += 1;
        model = found;
        await store.close();
      }
    }),
    { numRuns: RUNS },
  );
  t.true(torn > RUNS / 10, `only ${torn} times there was something under way`);
});

/** A seeded pseudo-random generator. */
function drawing(seed: number): Draw {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}
