/** The short form of the search, for tests: fixed seeds, so that the result is reproducible. */

import '../v8-flags.js';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { SimulationFailure, describeFailure, shrink, simulate } from '../run.js';

/** A test takes a few seconds, so that progress is visible. */
const SEEDS_A_TEST = 25;

/** Declares tests for the seeds `from`..`to`, inclusive. */
export function testSeeds(from: number, to: number): void {
  for (let first = from; first <= to; first += SEEDS_A_TEST) {
    const last = Math.min(to, first + SEEDS_A_TEST - 1);
    // Serial, since they share a process.
    test.serial(`seeds ${first} to ${last} keep every invariant, are linearizable, and converge`, (t) =>
      checkSeeds(t, first, last),
    );
  }
}

/** A failure shows its seed, the faults that it needs and its log. */
async function checkSeeds(t: ExecutionContext, from: number, to: number): Promise<void> {
  let acknowledged = 0;
  for (let seed = from; seed <= to; seed += 1) {
    try {
      acknowledged += (await simulate({ seed })).acknowledged;
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(await shrink(error, 50), 200));
    }
  }
  // A search in which nothing was ever served would find nothing.
  t.true(acknowledged > (to - from + 1) * 30, `${acknowledged} operations were acknowledged`);
}

/** Like `testSeeds`, for the workload `liveness`. */
export function testLivenessSeeds(from: number, to: number): void {
  for (let first = from; first <= to; first += SEEDS_A_TEST) {
    const last = Math.min(to, first + SEEDS_A_TEST - 1);
    test.serial(`seeds ${first} to ${last} make progress while their faults last`, async (t) => {
      for (let seed = first; seed <= last; seed += 1) {
        try {
          t.true((await simulate({ seed, workload: 'liveness' })).acknowledged > 0);
        } catch (error) {
          if (!(error instanceof SimulationFailure)) throw error;
          t.fail(describeFailure(error, 200));
        }
      }
    });
  }
}
