/** Publishes to a channel. A subscriber in another client gets each message once, and in order. */

import { isDeepStrictEqual } from 'node:util';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

export const publisher: Actor = {
  name: 'publisher',
  async run(context) {
    const { kv, random, tenant, prefix, swarm } = context;
    const listener = tenant.client(2).namespace(prefix);
    const { value: subscription } = await context.call('subscribe', () => listener.subscribe('news'), {
      isPatient: true,
      readsHistory: true,
    });
    if (subscription === undefined) return;
    const published = () => swarm.ledger.versions(`${prefix}pubsub/news`).flatMap(({ value }) => value ?? []);
    const received: string[] = [];
    const hasEnded = context.follow('subscribe', subscription, ({ value }) => {
      received.push(value);
      invariant(
        isDeepStrictEqual(received, published().slice(0, received.length)),
        `a subscriber skips or repeats a message: ${value}`,
      );
    });
    const atOnce = random.choose('atOnce', [1, 5]);
    await context.repeat(8, async () => {
      const writes = Array.from({ length: atOnce }, () => context.expectWrite('pubsub/news'));
      await Promise.all(
        writes.map((write) =>
          context.call('publish', (options) => kv.publish('news', write.value, options), { writes: [write] }),
        ),
      );
      if (!swarm.plan.has('unbatched-calls')) swarm.ledger.checkOrder(writes);
    });
    await context.until('a message', () => hasEnded() || received.length === published().length);
    await subscription.close();
  },
};
