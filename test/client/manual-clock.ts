/** Clients whose long waits end when the test says so. */

import type { ExecutionContext } from 'ava';
import { KVClient } from '../../client/client.js';
import { type Clock, systemClock } from '../../client/clock.js';
import { createContext, Namespace } from '../../client/namespace.js';
import type { KVClientOptions } from '../../client/options.js';
import { systemPlatform } from '../../client/platform.js';
import { settingsOf } from '../../client/settings.js';
import { QUICK } from './helpers.js';

/** Shorter waits take real time. */
const MANUAL_MS_MIN = 10_000;

export interface ManualClock extends Clock {
  /** Every wait that was asked for. */
  readonly waitsMs: number[];
  /** Skips this time, and runs the tasks of the long waits that end within it. */
  tick(ms: number): void;
}

/** Like `clientOf`. */
export function clientWithClock(t: ExecutionContext, endpoints: KVClientOptions['endpoints']) {
  const timers = new Set<{ leftMs: number; readonly task: () => void }>();
  let skippedMs = 0;
  const clock: ManualClock = {
    ...systemClock,
    nowMs: () => systemClock.nowMs() + skippedMs,
    waitsMs: [],
    after(ms, task, unref) {
      clock.waitsMs.push(ms);
      if (ms < MANUAL_MS_MIN) return systemClock.after(ms, task, unref);
      const timer = { leftMs: ms, task };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    tick(ms) {
      skippedMs += ms;
      for (const timer of [...timers]) {
        timer.leftMs -= ms;
        if (timer.leftMs <= 0 && timers.delete(timer)) timer.task();
      }
    },
  };
  const settings = settingsOf<string>({ endpoints, retry: QUICK, timeoutMs: 20_000, autoPipeline: false });
  const kv = new KVClient(new Namespace(settings, createContext(settings, { ...systemPlatform, clock })));
  t.teardown(() => kv.close());
  return { kv, clock };
}
