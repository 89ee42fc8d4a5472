/**
 * Clients contend for a lock and a semaphore. They give up, abort and die. Whenever one believes
 * that it holds a key, the committed state must agree, so no key ever has two holders.
 */

import { encodeLockValue } from '../../../../../api/types/locks.js';
import type { KVClient } from '../../../../../client/client.js';
import { KVError } from '../../../../../client/errors.js';
import type { Lock } from '../../../../../client/lock-types.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { LockLedger } from '../checks/lock-ledger.js';
import { OPTIONS, RANGES, drawOptions } from '../draws/options.js';
import { drawNumber } from '../draws/ranges.js';

const CLIENTS = 4;
const CALLERS_PER_CLIENT = 2;
const PERMITS = 2;
/** The last one is longer than a waiter keeps its place. */
const TTLS_MS = [100, 100, 150, 300, 300, 600, 20_000];

const CONTENTION_MS = 2000;

export const contenders: Actor = {
  name: 'contenders',
  weight: 0.4,
  cases: [
    'handed over by a release',
    'taken after an expiry',
    'a place ended',
    'locked plainly',
    'all permits held',
    'a contender lost its lock',
    'a contender timed out',
    'a contender aborted',
    'a contender died',
  ],
  async run(context) {
    const contention = new Contention(context);
    await context.sleepUntilFaults();
    contention.start();
    await context.sleep(CONTENTION_MS);
    contention.stop();
  },
};

class Contention {
  readonly #context: ActorContext;
  readonly #ledger: LockLedger;
  /** With the name of each holder. */
  readonly #held = new Map<Lock, string>();
  readonly #tokens = new Map<string, number>();
  /** Each ends one client without a word to the cluster. */
  readonly #killers = new Set<() => void>();
  #names = 0;
  #isStopped = false;
  #startMs = 0;

  constructor(context: ActorContext) {
    this.#context = context;
    this.#ledger = new LockLedger(context.prefix, (what) => context.reached(what));
    context.swarm.ledger.follow((entry) => {
      this.#ledger.apply(entry);
      this.#checkHolders();
    });
  }

  start(): void {
    this.#startMs = this.#context.nowMs;
    for (let client = 0; client < CLIENTS; client += 1) this.#startClient();
  }

  stop(): void {
    this.#isStopped = true;
    for (const kill of this.#killers) kill();
  }

  #checkHolders(): void {
    for (const [lock, holder] of this.#held) {
      if (!lock.isHeld()) continue;
      const owner = this.#ledger.owners.get(this.#context.prefix + lock.key);
      invariant(
        owner?.holder === holder && owner.token === lock.token,
        `${holder} holds ${lock.key} with the token ${lock.token}, but the state has ${JSON.stringify(owner)}`,
      );
      invariant(
        !this.#ledger.isDue(this.#context.prefix + lock.key),
        `${holder} holds ${lock.key} beyond its deadline`,
      );
    }
  }

  #startClient(): void {
    const { random } = this.#context;
    const retry = { attemptTimeoutMs: random.pick([60, 400]), backoffBaseMs: 5, backoffMaxMs: 50 };
    const limits = random.chance(0.8)
      ? { retry, timeoutMs: random.pick([150, 2000]) }
      : { retry: drawOptions(OPTIONS.RetryOptions, random), timeoutMs: drawNumber(random, RANGES.timeoutMs) };
    const options = { ...limits, autoPipeline: random.chance(0.7) };
    const process = this.#context.tenant.connect(`contender${(this.#names += 1)}`, options);
    process.isUnreliable = true;
    const kv = process.kv.namespace(this.#context.prefix);
    const kill = (): void => {
      if (!this.#killers.delete(kill)) return;
      process.kill();
      if (this.#isStopped) return;
      this.#context.reached('a contender died');
      this.#startClient();
    };
    this.#killers.add(kill);
    this.#context.swarm.cluster.world.after(random.between(200, 3000), kill);
    const contend = async (): Promise<void> => {
      while (this.#killers.has(kill)) await this.#takeTurn(kv);
    };
    for (let caller = 0; caller < CALLERS_PER_CLIENT; caller += 1)
      contend().catch((error: unknown) => this.#context.swarm.cluster.fail(error));
  }

  async #takeTurn(kv: KVClient): Promise<void> {
    const { random } = this.#context;
    await this.#context.sleep(random.between(0, 20));
    const holder = `h${(this.#names += 1)}`;
    const abort = new AbortController();
    if (random.chance(0.15))
      this.#context.swarm.cluster.world.after(random.between(0, 60), () => abort.abort());
    // A long lock whose holder dies would end the contention for the rest of the run.
    const ttlMs = random.pick(this.#context.nowMs < this.#startMs + 1500 ? TTLS_MS.slice(0, -1) : TTLS_MS);
    const options = { holder, ttlMs, waitMs: random.pick([0, 40, 500, 2000]), signal: abort.signal };
    try {
      if (random.chance(0.1)) {
        await this.#lockPlainly(kv, holder);
        return;
      }
      const lock = await (random.chance(0.5)
        ? kv.lock('lock', options)
        : kv.semaphore('pool', PERMITS).acquire(options));
      this.#acquired(lock, holder);
      await this.#context.sleep(random.pick([0, 0, 5, 30, 150]));
      if (!lock.isHeld()) this.#context.reached('a contender lost its lock');
      await lock.release().finally(() => this.#held.delete(lock));
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      invariant(error.name !== 'InternalError' && error.name !== 'InvalidArgumentError', error.message);
      if (error.code === 'revision-mismatch') this.#context.reached('a contender timed out');
      if (error.code === 'aborted') this.#context.reached('a contender aborted');
    }
  }

  /** As a hand-made lock does. The ledger checks that it overwrites no holder. */
  async #lockPlainly(kv: KVClient, holder: string): Promise<void> {
    const { revision } = await kv.set('lock', encodeLockValue(holder, holder), {
      ifAbsent: true,
      ttlMs: 100,
    });
    await this.#context.sleep(this.#context.random.pick([0, 5, 30]));
    await kv.delete('lock', { ifRevision: revision });
  }

  #acquired(lock: Lock, holder: string): void {
    if (!lock.isHeld()) return;
    const others = [...this.#held].filter(([other]) => other.isHeld());
    const rival = others.find(([{ key }]) => key === lock.key);
    invariant(rival === undefined, `${holder} and ${rival?.[1]} both hold ${lock.key}`);
    const permits = [lock, ...others.map(([other]) => other)].filter(({ key }) => key !== 'lock').length;
    invariant(permits <= PERMITS, `${permits} clients hold a permit`);
    if (permits === PERMITS) this.#context.reached('all permits held');
    const last = this.#tokens.get(lock.key) ?? 0;
    invariant(lock.token > last, `${holder} got ${lock.key} with the token ${lock.token}, after ${last}`);
    this.#tokens.set(lock.key, lock.token);
    this.#held.set(lock, holder);
    this.#checkHolders();
  }
}
