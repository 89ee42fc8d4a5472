/** SIGSTOP and SIGCONT for a simulated client: its timers and responses wait, but time goes on. */

import type { World } from '../../../../apps/testing/world.js';
import type { ClientContext } from '../../../../client/calls/context.js';

export function makePausable({ clock, transport }: ClientContext, world: World) {
  let pausedUntilMs = 0;
  const whenRunning = (task: () => void): void => {
    if (world.nowMs >= pausedUntilMs) task();
    else world.after(pausedUntilMs - world.nowMs, () => whenRunning(task));
  };
  /** Settles like the promise, but not during a pause. */
  const hold = <T>(promise: Promise<T>): Promise<T> => promise.finally(() => new Promise<void>(whenRunning));

  const exchange = transport.exchange.bind(transport);
  transport.exchange = (request) => hold(exchange(request));
  const after = clock.after.bind(clock);
  clock.after = (ms, task, unref) => {
    let pending: (() => void) | undefined = task;
    const cancel = after(ms, () => whenRunning(() => pending?.()), unref);
    return () => {
      pending = undefined;
      cancel();
    };
  };
  return { hold, pause: (ms: number) => void (pausedUntilMs = world.nowMs + ms) };
}
