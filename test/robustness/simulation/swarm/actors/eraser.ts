/** Replaces a leaked secret, and erases it. No later read or watch may return it. */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

/** Outside the tenants' prefixes, since their watchers expect an event for every write. */
const PREFIX = 'eraser/';
const KEY = 'password';

export const eraser: Actor = {
  name: 'eraser',
  cases: ['an erased value was refused', 'a watch passed an erased value'],
  async run(context) {
    const { random, swarm } = context;
    const kv = swarm.tenants.admin.namespace(PREFIX);
    const hasRule = random.choose('rule', [false, true]);
    if (hasRule && !(await context.administer('keepHistory', () => kv.keepHistory('')))) return;
    const rules = { isPatient: true, expected: ['revision-compacted'] } as const;
    await context.repeat(4, async () => {
      const secret = `<${context.nextValue()}>`;
      const padded = secret.padEnd(random.pick([0, 2100]));
      const { value: leaked } = await context.call('set', () => kv.set(KEY, padded), rules);
      const { value: replaced } = await context.call('set', () => kv.set(KEY, 'harmless'), rules);
      if (leaked === undefined || replaced === undefined) return;
      if (!(await context.administer('eraseHistory', () => kv.eraseHistory(KEY)))) return;
      const { revision } = leaked;
      const check = (what: string, found: unknown): void =>
        invariant(!JSON.stringify([found]).includes(secret), `${what} returns an erased value`);
      const reads = {
        get: async () => check('a read', await kv.get(KEY, { revision })),
        async list() {
          for await (const entry of kv.list({ revision })) check('a listing', entry);
        },
        async history() {
          for await (const version of kv.history(KEY)) check('the history', version);
        },
        async watch() {
          // A node replays its history without asking the leader, so the erasure must have arrived.
          const erasedAt = swarm.ledger.revision;
          await context.sleep(100);
          if (swarm.cluster.hostList.some(({ node }) => node && node.appliedIndex < erasedAt)) return;
          const startMs = context.nowMs;
          for await (const event of kv.watch({ key: KEY }, { fromRevision: revision, previous: true })) {
            if (!swarm.outages.hadFault(context.nowMs - startMs)) check('a watch', event);
            if (Number(event.revision) >= Number(replaced.revision)) break;
          }
          context.reached('a watch passed an erased value');
        },
      };
      const calls = Object.entries(reads).map(([what, read]) => context.call(what, read, rules));
      for (const result of await Promise.all(calls))
        if ('error' in result && result.error.message.includes('erased'))
          context.reached('an erased value was refused');
    });
  },
};
