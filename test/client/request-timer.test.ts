/** The one timer of a request. */

import test from 'ava';
import { type Clock, systemClock } from '../../client/clock.js';
import { Timeouts } from '../../client/transport/http.js';

/** Node.js runs a timer with a longer delay at once. `kv backup` has this limit. */
const DELAY_MS_MAX = 2 ** 31 - 1;

test("a request's timer has exactly its limit, whatever the fraction of the clock", (t) => {
  for (const limitMs of [20_000, DELAY_MS_MAX]) {
    const delays = new Set<number>();
    for (let step = 1; step <= 1000; step += 1) {
      const clock: Clock = {
        ...systemClock,
        nowMs: () => step * 61.803_398_875,
        after(ms) {
          delays.add(ms);
          return () => undefined;
        },
      };
      const { signal } = new AbortController();
      new Timeouts({ signal, remainingMs: limitMs, phaseMs: limitMs }, clock).end();
    }
    t.deepEqual([...delays], [limitMs]);
  }
});
