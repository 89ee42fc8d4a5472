/** Runs what an event has started in the application, before simulated time moves on. */

import { systemClock } from '../../client/clock.js';

/** An application may poll with `setImmediate` for something that only a later event brings. */
const TURNS_PER_EVENT_MAX = 100;

/** Other runtimes may lack the function. */
const runtime: Partial<Pick<NodeJS.Process, 'getActiveResourcesInfo'>> = process;

/** The immediates of the simulations in this process, which must not wait for each other. */
let ownImmediates = 0;

export function listActiveResources(): readonly string[] {
  return runtime.getActiveResourcesInfo?.() ?? [];
}

/**
 * Runs all promise callbacks and immediates. The event loop turns only if an immediate is pending,
 * since a turn also ends real timers and I/O, whose timing depends on the machine.
 */
export async function runCallbacks(): Promise<void> {
  await wait('afterMicrotasks');
  for (let turns = 0; turns < TURNS_PER_EVENT_MAX && hasPendingImmediate(); turns += 1) {
    await wait('soon');
    await wait('afterMicrotasks');
  }
}

function hasPendingImmediate(): boolean {
  return listActiveResources().filter((name) => name === 'Immediate').length > ownImmediates;
}

/** Both methods of the clock hold one immediate until they call back. */
function wait(method: 'soon' | 'afterMicrotasks'): Promise<void> {
  ownImmediates += 1;
  return new Promise((resolve) => {
    systemClock[method](() => {
      ownImmediates -= 1;
      resolve();
    });
  });
}
