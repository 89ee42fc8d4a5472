/** A user whose right comes and goes. It is served while it has the right, and only then. */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

export const guest: Actor = {
  name: 'guest',
  cases: ['a revoked right was refused'],
  async run(context) {
    const { random, swarm } = context;
    const { plan, tenants, ledger } = swarm;
    if (!plan.has('users')) return;
    const { auth } = tenants.admin;
    const { kv } = tenants.get('guest').connect('guest');
    for (let isAllowed = false; context.isActive; isAllowed = !isAllowed) {
      const rules = [
        { prefix: 'guest/', right: isAllowed ? 'write' : random.pick(['deny', 'read'] as const) },
      ] as const;
      // After an unknown outcome, an earlier change may take effect at any time.
      if (!(await context.administer('setRole', () => auth.setRole('guest', { rules })))) return;
      const write = ledger.expect('guest/key', context.nextValue());
      const expected = isAllowed ? [] : (['forbidden'] as const);
      const send = random.pick<() => Promise<unknown>>([
        () => kv.set(write.key, write.value),
        () => kv.atomic().set(write.key, write.value).commit(),
      ]);
      const { outcome } = await context.call('set', send, { isPatient: true, expected, writes: [write] });
      invariant(isAllowed || outcome !== 'applied', 'a user writes without the right: after its revocation');
      if (!isAllowed) context.reached('a revoked right was refused');
      if (outcome === 'unknown') return;
      await context.sleepUpTo(0.2);
    }
  },
};
