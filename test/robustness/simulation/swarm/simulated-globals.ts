/**
 * Puts the timers, clocks and random numbers of this process on the simulated world. Nodes and
 * clients are given theirs, but the HTTP routes, the adapters and BullMQ use those of Node.js.
 */

import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import type { Random } from '../../../../apps/testing/random.js';
import type { World } from '../../../../apps/testing/world.js';
import { onAbort } from '../../../../client/transport/signals.js';

type Task = (...values: unknown[]) => void;

class Timer {
  cancel: () => void = () => undefined;
  readonly ref = (): this => this;
  readonly unref = this.ref;
}

/** Runs all promise callbacks and ticks of an event, without a turn of the real event loop. */
export function drainTicks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}

/** `run` must wait for nothing but the world, so that no other code of the process sees them. */
export async function withSimulatedGlobals<T>(
  world: World,
  random: Random,
  run: () => Promise<T>,
): Promise<T> {
  const immediates = new Set<() => void>();
  const start =
    (isRepeated: boolean) =>
    (task: Task, ms = 1, ...values: unknown[]) => {
      const timer = new Timer();
      const fire = (): void => {
        if (isRepeated) timer.cancel = world.after(Math.max(1, ms), fire);
        task(...values);
      };
      timer.cancel = world.after(Math.max(1, ms), fire);
      return timer;
    };
  const clear = (timer?: Timer): void => timer?.cancel();
  const soon = (task: () => void): void => {
    const fire = (): void => {
      if (immediates.delete(fire)) task();
    };
    immediates.add(fire);
    world.after(0.01, fire);
  };
  const sleep = (ms: number, value: unknown, { signal }: { readonly signal?: AbortSignal } = {}) =>
    new Promise((resolve, reject) => {
      world.after(Math.max(1, ms), () => resolve(value));
      if (signal !== undefined) onAbort(signal, () => reject(new Error('the sleep is aborted')));
    });
  const randomUUID = (): string =>
    'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replaceAll('x', () => random.integer(0, 15).toString(16));
  const restores = [
    replace(globalThis, { setTimeout: start(false), setInterval: start(true), setImmediate: soon }),
    replace(globalThis, { clearTimeout: clear, clearInterval: clear }),
    replace(timers, { setImmediate: () => new Promise<void>(soon), setTimeout: sleep }),
    replace(crypto, { randomUUID }),
    replace(Date, { now: () => Math.floor(world.wallMs) }),
    replace(performance, { now: () => world.nowMs }),
    replace(Math, { random: () => random.next() }),
  ];
  syncBuiltinESMExports();
  try {
    return await run();
  } finally {
    // Modules count their work in each turn. The next run must find them at the start of one.
    do {
      for (const fire of immediates) fire();
      await drainTicks();
    } while (immediates.size > 0);
    for (const restore of restores) restore();
    syncBuiltinESMExports();
  }
}

/** Returns a function that undoes it. */
function replace(target: object, properties: Readonly<Record<string, unknown>>): () => void {
  const originals = Object.keys(properties).map((name) => [name, Reflect.get(target, name) as unknown]);
  Object.assign(target, properties);
  return () => void Object.assign(target, Object.fromEntries(originals));
}
