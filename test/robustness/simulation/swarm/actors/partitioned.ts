/**
 * One client is cut off for longer than its time limit, while the cluster goes on. With `failFast`,
 * its calls must then reject at once, with a true outcome, and succeed again soon afterwards. It
 * must give up its lock before that expires.
 */

import type { KVClient } from '../../../../../client/client.js';
import { KVError } from '../../../../../client/errors.js';
import { ignoreKVError } from '../../../../../client/operations/renewer.js';
import type { Transport } from '../../../../../client/transport/transport.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { EXCUSES } from '../checks/excuses.js';

const TIMEOUT_MS = 3000;
/** Long enough for a call that starts within it to run out of time. */
const CUT_MS = TIMEOUT_MS + 800;
/** How long after a cut or an outage a call may fail: its own time, and that of a probe. */
const RECOVERY_MS = 2 * TIMEOUT_MS;

export const partitioned: Actor = {
  name: 'partitioned',
  weight: 0.6,
  cases: ['a call failed fast', 'a client that was cut off gave up its lock'],
  async run(context) {
    const client = new PartitionedClient(context);
    await Promise.all([client.write('a'), client.write('b'), client.holdLock()]);
  },
};

class PartitionedClient {
  readonly #context: ActorContext;
  readonly #kv: KVClient;
  readonly #cutFromMs: number;
  readonly #cutUntilMs: number;

  constructor(context: ActorContext) {
    const { random, tenant, prefix, swarm } = context;
    this.#context = context;
    this.#cutFromMs = context.nowMs + random.between(0, 0.5 * swarm.plan.activeMs);
    this.#cutUntilMs = this.#cutFromMs + CUT_MS;
    const process = tenant.connect('partitioned', { failFast: true, timeoutMs: TIMEOUT_MS, retry: {} });
    process.isUnreliable = true;
    this.#installCut(process.namespace.context.transport, random.choose('loses', ['requests', 'answers']));
    this.#kv = process.kv.namespace(prefix);
  }

  #isCut(): boolean {
    const { nowMs } = this.#context;
    return nowMs >= this.#cutFromMs && nowMs < this.#cutUntilMs;
  }

  /** Resolves after a write that has followed the cut, and the end of the active time. */
  async write(key: string): Promise<void> {
    const context = this.#context;
    for (;;) {
      await context.sleep(context.random.between(100, 700));
      const wasCut = this.#isCut();
      const error = await this.#set(key);
      if (error === undefined && !context.isActive && context.nowMs >= this.#cutUntilMs) return;
      if (!wasCut || !this.#isCut() || (error?.code !== 'timeout' && error?.code !== 'unavailable')) continue;
      const startMs = context.nowMs;
      const next = await this.#set(key);
      invariant(
        next?.outcome === 'not-applied' && context.nowMs === startMs,
        'a call with failFast waits for a cluster that is known to be down',
      );
      context.reached('a call failed fast');
    }
  }

  async holdLock(): Promise<void> {
    const context = this.#context;
    const kv = this.#kv.namespace('locks/', { failFast: false });
    const lock = await kv.lock('lock', { ttlMs: 1000 }).catch((error: unknown) => {
      if (!(error instanceof KVError)) throw error;
    });
    if (lock === undefined) return;
    await context.until('the end of the cut', () => {
      const exists = context.swarm.ledger.get(`${context.prefix}locks/lock`) !== undefined;
      invariant(exists || !lock.isHeld(), 'a holder has no key: it is cut off, and its lock has ended');
      return context.nowMs >= this.#cutUntilMs;
    });
    if (!lock.isHeld()) context.reached('a client that was cut off gave up its lock');
    await ignoreKVError(lock.release());
  }

  /** Resolves with its error. `context.call` would not excuse one in a cut. */
  async #set(key: string): Promise<KVError | undefined> {
    const context = this.#context;
    const { ledger } = context.swarm;
    const [write, startMs] = [context.expectWrite(key), context.nowMs];
    try {
      await this.#kv.set(key, write.value);
      ledger.settle(write, 'applied');
      return undefined;
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      ledger.settle(write, error.outcome);
      const { nowMs, swarm } = context;
      const isExcused =
        (nowMs >= this.#cutFromMs && startMs < this.#cutUntilMs + RECOVERY_MS) ||
        EXCUSES.anyOutage.applies(swarm, startMs - RECOVERY_MS) ||
        EXCUSES.heldProbe.applies(context.tenant, nowMs - startMs) ||
        EXCUSES.fullNode.applies(swarm) ||
        (error.code === 'session-expired' && EXCUSES.expiredSession.applies(swarm));
      invariant(isExcused, `a call with failFast fails with ${error.code}: ${error.message}`);
      return error;
    }
  }

  #installCut(transport: Transport, lost: 'requests' | 'answers'): void {
    const exchange = transport.exchange.bind(transport);
    const failure = {
      kind: 'failed',
      timedOutMs: undefined,
      cause: new Error('the client is cut off'),
    } as const;
    transport.exchange = async (request) => {
      if (this.#isCut() && lost === 'requests')
        return this.#context.sleep(1).then(() => ({ ...failure, sent: false }));
      const answer = await exchange(request);
      return this.#isCut() ? { ...failure, sent: true } : answer;
    };
  }
}
