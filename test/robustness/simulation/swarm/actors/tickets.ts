/** Two clients race to redeem each ticket with `getAndDelete`. Exactly one may get it. */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

export const tickets: Actor = {
  name: 'tickets',
  async run(context) {
    const { kv, tenant, prefix, swarm } = context;
    const clients = [kv, tenant.client(2).namespace(prefix)];
    let count = 0;
    await context.repeat(8, async () => {
      const key = String((count += 1));
      const { outcome, write } = await context.set(key);
      if (outcome !== 'applied') return;
      const results = await Promise.all(
        clients.map((client) => context.call('getAndDelete', (options) => client.getAndDelete(key, options))),
      );
      const winners = results.filter(({ value }) => value !== undefined);
      const isGone = swarm.ledger.get(write.key) === undefined;
      const isCertain = results.every((result) => result.outcome !== 'unknown');
      const isAnswered = results.some((result) => result.outcome === 'applied');
      invariant(
        winners.length <= Number(isGone) &&
          winners.every(({ value }) => value === write.value) &&
          (!isCertain || (isGone === isAnswered && winners.length === Number(isGone))),
        `a ticket is not redeemed once: ${winners.length} clients have got ${key}, which ${isGone ? 'is gone' : 'still exists'}`,
      );
    });
  },
};
