/** A tenant that stays within every limit. Its calls succeed promptly, whatever the others do. */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';
import { GATEWAY } from '../servers/servers.js';

export const neighbour: Actor = {
  name: 'neighbour',
  weight: 1.5,
  async run(context) {
    const { plan, tenants, ledger } = context.swarm;
    // Without users, all clients behind the gateway are one tenant.
    const route = plan.has('users') && plan.has('gateway') ? { endpoints: [GATEWAY], discovery: false } : {};
    const { kv } = tenants.get('eve').connect('neighbour', route);
    const key = 'eve/neighbour';
    while (context.isActive) {
      const startMs = context.nowMs;
      const write = ledger.expect(key, context.nextValue());
      await context.call('set', () => kv.set(key, write.value), { isPatient: true, writes: [write] });
      const since = ledger.revision;
      const read = await context.call('get', () => kv.get(key), { isPatient: true });
      invariant(
        'error' in read || ledger.hasHad(key, read.value, since),
        `a read is stale: ${key} is ${read.value}`,
      );
      context.checkPrompt('a set and a get', startMs);
      await context.sleep(context.random.between(700, 1500));
    }
  },
};
