/** What a client has given back must not stay in memory. */

import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { KVClient } from '../../../client/client.js';
import { longTest } from '../../support/size.js';
import { setUpWired } from './wired-queue.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const HOLDS: Record<string, (kv: KVClient) => Promise<AsyncDisposable & { signal: AbortSignal }>> = {
  lock: (kv) => kv.lock('l'),
  lease: (kv) => kv.lease(),
  leadership: (kv) => kv.election('e').campaign('me'),
};

for (const [name, hold] of Object.entries(HOLDS))
  longTest.serial(`the listeners on the signal of a ${name} are collected after its end`, async (t) => {
    const { kv, until, sleep } = setUpWired();
    const use = async () => {
      const held = await hold(kv);
      const listener = () => t.like(held.signal.reason, { code: 'released' });
      held.signal.addEventListener('abort', listener);
      await held[Symbol.asyncDispose]();
      return new WeakRef(listener);
    };
    const listener = await until(use());
    await until(sleep(30_000));
    await setImmediate();
    collectGarbage();
    t.is(listener.deref(), undefined);
    await until(kv.close());
  });
