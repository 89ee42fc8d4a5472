/** A client on real sockets whose time limits run out only when the test says so. */

import type { ExecutionContext } from 'ava';
import { KVClient } from '../../client/client.js';
import { systemClock, type Clock } from '../../client/clock.js';
import { createContext, Namespace } from '../../client/namespace.js';
import type { KVClientOptions } from '../../client/options.js';
import { systemPlatform } from '../../client/platform.js';
import { settingsOf } from '../../client/settings.js';
import { World } from '../../apps/testing/world.js';
import { CLIENT_DEFAULTS, QUICK } from './helpers.js';

/** Like `clientOf`, but only its backoffs and `advance` let time pass. */
export function clientWithStoppedClock(
  t: ExecutionContext,
  endpoints: string | string[],
  options: Omit<KVClientOptions, 'endpoints'> = {},
) {
  const world = new World();
  const advanceTo = (atMs: number): void => {
    while (world.step(atMs));
    world.skipTo(atMs);
  };
  /** The delay of each timer that the client has set. */
  const delaysMs: number[] = [];
  const clock: Clock = {
    ...systemClock,
    nowMs: () => world.nowMs,
    after(ms, task) {
      delaysMs.push(ms);
      if (ms <= QUICK.backoffMaxMs) setImmediate(advanceTo, world.nowMs + Math.max(0, ms));
      return world.after(ms, task);
    },
  };
  const settings = settingsOf<string>({ endpoints, ...CLIENT_DEFAULTS, ...options });
  const kv = new KVClient(new Namespace(settings, createContext(settings, { ...systemPlatform, clock })));
  t.teardown(() => kv.close(new Error('the test has ended')));
  return { kv, delaysMs, advance: (ms: number) => advanceTo(world.nowMs + ms) };
}
