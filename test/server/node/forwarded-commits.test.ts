/** Whole nodes: a follower learns the commit of a forwarded write from the write's outcome. */

import test from 'ava';
import { FEATURES, SPECIFIED_FEATURES } from '../../../server/members/address-book.js';
import { CLIENTS_MS } from '../../../server/node/lazy-apply.js';
import { startCluster } from '../cluster.js';
import { write } from '../requests.js';
import { longTest } from '../../support/size.js';

/** Writes through a follower, and counts the messages that only carry the commit index. */
async function writeThroughFollower(features: readonly string[]) {
  const cluster = await startCluster({ features });
  await cluster.leader();
  await cluster.clock.run(2 * CLIENTS_MS);
  const [follower] = cluster.followers();
  // The first write makes the leader stop treating this follower as a spare.
  await write(cluster, follower!, 'k', 'first');
  await cluster.clock.run(100);
  const { node, service } = follower!;
  const receive = node.receive.bind(node);
  let commitMessages = 0;
  node.receive = (message) => {
    if (message.type === 'appendEntries' && message.entries.length === 0) commitMessages += 1;
    receive(message);
  };
  const seen: string[] = [];
  const startMs = cluster.clock.nowMs();
  for (const value of ['a', 'b', 'c']) {
    await write(cluster, follower!, 'k', value);
    const { entries } = await cluster.clock.until(service.read(['k'], 'stale'), 'a stale read');
    seen.push(String(entries[0]?.value));
  }
  await cluster.clock.run(0);
  return { commitMessages, seen, tookMs: cluster.clock.nowMs() - startMs };
}

test('a forwarded write takes four messages, and later reads on its node include it', async (t) => {
  t.deepEqual(await writeThroughFollower(FEATURES), { commitMessages: 0, seen: ['a', 'b', 'c'], tookMs: 12 });
});

longTest(
  'a traced follower, or one of the previous release, gets the commit index in a message',
  async (t) => {
    const features = SPECIFIED_FEATURES;
    t.deepEqual(await writeThroughFollower(features), {
      commitMessages: 3,
      seen: ['a', 'b', 'c'],
      tookMs: 12,
    });
  },
);
