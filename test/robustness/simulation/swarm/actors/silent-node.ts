/**
 * One node goes silent for one client, but still gets its requests. The client's writes must take
 * effect once. If nothing else holds them up, they and its watch must move to another node in time.
 */

import { originOf } from '../../../../../apps/testing/http/transport.js';
import type { KVClient } from '../../../../../client/client.js';
import { KVError } from '../../../../../client/errors.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { EXCUSES } from '../checks/excuses.js';

/** Less than the attempt timeout. */
const WRITE_MS_MAX = 2500;
const EVENT_MS_MAX = 5000;

export const silentNode: Actor = {
  name: 'silent-node',
  cases: ['a write left a silent node', 'a watch left a silent node'],
  async run(context) {
    const { swarm, tenant, random } = context;
    if (swarm.plan.nodes < 3) return;
    const process = tenant.connect('silent-node', { failFast: false, timeoutMs: 10_000, retry: {} });
    process.isUnreliable = true;
    const kv = process.kv.namespace(context.prefix);
    const startMs = context.nowMs;
    const watch = kv.watch({ key: 'after' });
    const event = watch.next().then(
      () => true,
      () => false,
    );
    await set(context, kv, 'before');
    await context.sleepUpTo(0.5);
    const host = swarm.cluster.leader();
    const leader = host && originOf(host);
    const watched = process.namespace.context.streams.origin;
    const victim = random.chance(0.5) ? leader : watched;
    if (victim !== undefined) process.silentOrigins.add(victim);
    const silentMs = context.nowMs;
    const limit = context.sleep(EVENT_MS_MAX).then(() => false);
    const isApplied = await set(context, kv, 'after');
    const writeMs = context.nowMs - silentMs;
    const hasEvent = await Promise.race([event, limit]);
    process.silentOrigins.clear();
    await watch.return?.();
    const isHeldUp =
      tenant.isLimited || EXCUSES.fullNode.applies(swarm) || EXCUSES.anyOutage.applies(swarm, startMs);
    if (isHeldUp || EXCUSES.expiredSession.applies(swarm) || context.mayLackHistory) return;
    invariant(isApplied && writeMs < WRITE_MS_MAX, `a write waits for a silent node: ${writeMs} ms`);
    invariant(hasEvent, 'a watch stays on a silent node');
    if (victim === leader) context.reached('a write left a silent node');
    if (victim === watched) context.reached('a watch left a silent node');
  },
};

/** Resolves with whether the write has succeeded. The ledger checks its outcome. */
async function set(context: ActorContext, kv: KVClient, key: string): Promise<boolean> {
  const write = context.expectWrite(key);
  try {
    await kv.set(key, write.value);
    context.swarm.ledger.settle(write, 'applied');
    return true;
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    context.swarm.ledger.settle(write, error.outcome);
    return false;
  }
}
