/** Makes many writes at once. Each must take effect once, and in the order of the calls. */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

export const burst: Actor = {
  name: 'burst',
  weight: 2.5,
  async run(context) {
    const { random, tenant, swarm } = context;
    // More than the window of a session.
    const bulk = tenant.isLimited ? [1500, 3000] : [1100];
    const count = random.choose('calls', swarm.plan.has('bulk') ? bulk : [60, 200]);
    const keyCount = random.choose('keys', count > 200 ? [20, 300] : [1, 20, 300]);
    const keys = Array.from({ length: count }, () => `k${random.integer(1, keyCount)}`);
    const write = random.choose('op', ['set', 'increment']) === 'set' ? setAll : incrementAll;
    await context.sleepUpTo(0.3);
    await write(context, keys);
  },
};

async function setAll(context: ActorContext, keys: readonly string[]): Promise<void> {
  const { random, swarm } = context;
  const bytes = random.choose('bytes', keys.length > 200 ? [0, 50] : [0, 50, 5000]);
  const results = await Promise.all(keys.map((key) => context.set(key, {}, bytes)));
  if (!swarm.plan.has('unbatched-calls')) swarm.ledger.checkOrder(results.map(({ write }) => write));
}

async function incrementAll(context: ActorContext, keys: readonly string[]): Promise<void> {
  const { kv, prefix, swarm } = context;
  const results = await Promise.all(
    keys.map((key) => context.call('increment', (options) => kv.increment(key, 1, options))),
  );
  for (const key of new Set(keys)) {
    const own = results.filter((_, at) => keys[at] === key);
    const numbers = own.flatMap(({ value }) => value ?? []);
    const possible = own.filter(({ outcome }) => outcome !== 'not-applied').length;
    const stored = Number(swarm.ledger.get(prefix + key) ?? 0);
    invariant(
      stored <= possible,
      `a write is applied too often: ${key} is ${stored} after ${possible} increments`,
    );
    invariant(
      new Set(numbers).size === numbers.length && numbers.every((number) => number <= stored),
      `an acknowledged write is missing: ${key} is ${stored}`,
    );
    const isOrdered = numbers.every((number, at) => number > (numbers[at - 1] ?? 0));
    invariant(
      isOrdered || swarm.plan.has('unbatched-calls'),
      `a write has overtaken an earlier one: on ${key}`,
    );
  }
}
