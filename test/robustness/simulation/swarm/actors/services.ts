/** Registers a key and leads an election for the whole run, while an operator deletes both keys. */

import { KVError } from '../../../../../client/errors.js';
import { onAbort } from '../../../../../client/transport/signals.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

export const services: Actor = {
  name: 'services',
  async run(context) {
    const ttlMs = context.random.choose('ttlMs', [3000, 10_000]);
    context.process.ttlsMs.add(ttlMs);
    const deleteKeys = context.repeat(3, () => {
      const key = context.random.pick(['registered', 'leader']);
      return context.call('delete', (options) => context.kv.delete(key, options));
    });
    await Promise.all([register(context, ttlMs, deleteKeys), lead(context, ttlMs, deleteKeys)]);
  },
};

async function register(context: ActorContext, ttlMs: number, deletions: Promise<void>): Promise<void> {
  const { kv, swarm, prefix } = context;
  const rules = { isPatient: true, expected: ['lease-not-found'] } as const;
  const start = () => kv.register('registered', 'first', { ttlMs });
  const { value: registration } = await context.call('register', start, rules);
  if (registration === undefined) return;
  registration.onChange((isRegistered) => isRegistered && context.reached('a registration returned'));
  await context.sleepUpTo(0.5);
  await context.call('update', () => registration.update('second'), rules);
  await deletions;
  const isPresent = () => swarm.ledger.get(`${prefix}registered`) === 'second';
  await context.until('the registered key', () => registration.isRegistered && isPresent());
  await context.waitFor('close', registration.close());
  await context.until('the deletion of the registered key', () => !isPresent());
}

async function lead(context: ActorContext, ttlMs: number, deletions: Promise<void>): Promise<void> {
  const { kv, swarm, prefix } = context;
  const stop = new AbortController();
  let isRunning = false;
  let lastToken = 0;
  const onError = (error: unknown): void => {
    if (!(error instanceof KVError)) swarm.cluster.fail(error);
  };
  const leading = kv.election('leader').lead(
    'me',
    async ({ signal, token }) => {
      invariant(!isRunning, 'two runs of lead overlap');
      invariant(token > lastToken, 'a later leadership has no larger token');
      lastToken = token;
      isRunning = true;
      await new Promise<void>((resolve) => onAbort(signal, resolve));
      await context.sleepUpTo(0.1);
      isRunning = false;
    },
    { ttlMs, signal: stop.signal, onError },
  );
  const isLeading = () => isRunning && swarm.ledger.get(`${prefix}leader`) === 'me';
  const finish = async (): Promise<void> => {
    await deletions;
    await context.until('a leader', isLeading);
    stop.abort();
  };
  await Promise.all([context.waitFor('lead', leading), finish()]);
}
