/** An actor is a program that uses one feature, and checks what it was promised. */

import type { Outcome } from '../../../../api/errors.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { KVClient } from '../../../../client/client.js';
import { KVError, type KVErrorCode } from '../../../../client/errors.js';
import type { CallOptions } from '../../../../client/options.js';
import { DEFAULTS } from '../../../../client/settings.js';
import { invariant } from '../../../../raft/invariant.js';
import { EXCUSES, SHORT_LIMIT_MS, mayHaveRunOut, mayHaveTimedOut } from './checks/excuses.js';
import type { Ledger, Write } from './checks/ledger.js';
import { type Outages, PROBE_MS } from './checks/outages.js';
import type { ClientProcess } from './client-process.js';
import { scheduleAbort } from './draws/aborts.js';
import { RANGES } from './draws/options.js';
import { drawNear, drawNumber } from './draws/ranges.js';
import type { Draws, Plan } from './plan.js';
import type { Servers } from './servers/servers.js';
import type { Tenant, Tenants } from './tenants.js';

export interface Actor {
  /** Its name as a feature. */
  readonly name: string;
  /** How much likelier a seed draws it than others. Default: 1. */
  readonly weight?: number;
  /** What some of its runs must reach, or they would prove nothing. */
  readonly cases?: readonly string[];
  /** Works while `context.isActive`. Resolves when it has ended its work, and checked it. */
  run(context: ActorContext): Promise<void>;
}

/** What all actors of a run share. */
export interface Swarm {
  readonly plan: Plan;
  readonly cluster: SimulatedCluster;
  readonly servers: Servers;
  readonly tenants: Tenants;
  readonly ledger: Ledger;
  readonly outages: Outages;
  readonly cases: Map<string, number>;
  readonly calls: { started: number; answered: number };
  /** Aborted when the actors must start no further work. */
  readonly ended: AbortSignal;
}

export type CallResult<T> =
  | { readonly outcome: 'applied'; readonly value: T }
  | { readonly outcome: Outcome; readonly value?: undefined; readonly error: KVError };

export interface CallRules {
  /** Errors that are a proper answer to this call. */
  readonly expected?: readonly KVErrorCode[];
  /** It never gets a time limit or a signal. */
  readonly isPatient?: boolean;
  /** Its own `waitMs`, which a limit or an outage may use up. */
  readonly waitMs?: number;
  /** It starts over after a conflict, and reports that if its time runs out. */
  readonly isContended?: boolean;
  /** It fails if the nodes have lost that part of their history. */
  readonly readsHistory?: boolean;
  /** The writes that the call makes. */
  readonly writes?: readonly Write[];
}

/** How late a call may end after its own time limit, or its signal. */
export const LATE_MS_MAX = 50;
/** No CPU time passes in a simulation, so a call takes milliseconds unless something holds it. */
const PROMPT_MS_MAX = 1500;
/** A call gives up this long before its own limit if its next attempt is due only after that. */
const EARLY_MS_MAX = 6000;

export class ActorContext {
  readonly swarm: Swarm;
  readonly random: Draws;
  readonly tenant: Tenant;
  /** The keys of this actor begin with it. */
  readonly prefix: string;
  /** Other actors use it too. */
  readonly process: ClientProcess;
  readonly client: KVClient;
  /** Its namespace with that prefix. */
  readonly kv: KVClient;
  /** The calls that have not ended. */
  readonly pending = new Set<{ readonly what: string }>();
  readonly #name: string;
  #values = 0;

  constructor(swarm: Swarm, name: string, random: Draws) {
    this.swarm = swarm;
    this.random = random;
    this.#name = name;
    const isApart = swarm.plan.has('several-clients');
    this.tenant = swarm.tenants.get(isApart ? random.choose('tenant', ['ann', 'bob']) : 'ann');
    this.prefix = `${this.tenant.name}/${name}/`;
    this.process = this.tenant.process(isApart ? random.choose('client', [1, 2]) : 1);
    this.client = this.process.kv;
    this.kv = this.client.namespace(this.prefix);
  }

  get isActive(): boolean {
    return !this.swarm.ended.aborted;
  }

  /** Whether a node may have got its state from a snapshot, which has no history. */
  get mayLackHistory(): boolean {
    return EXCUSES.shortHistory.applies(this.swarm);
  }

  get nowMs(): number {
    return this.swarm.cluster.world.nowMs;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.swarm.cluster.world.after(ms, resolve));
  }

  /** Sleeps for a random part of the active time. */
  sleepUpTo(share: number): Promise<void> {
    return this.sleep(this.random.between(0, share * this.swarm.plan.activeMs));
  }

  /** For an actor that is too costly to work all the time. */
  sleepUntilFaults(): Promise<void> {
    return this.sleep((this.swarm.plan.faults[0]?.atMs ?? 0) - this.random.between(0, 500));
  }

  /** Runs `step` again and again while it is active, about `times` times. */
  async repeat(times: number, step: () => Promise<unknown>): Promise<void> {
    await this.sleepUpTo(1 / times);
    while (this.isActive) {
      await step();
      await this.sleepUpTo(2 / times);
    }
  }

  /** The report of a run that does not end names `what`. */
  waitFor<T>(what: string, work: PromiseLike<T>): Promise<T> {
    const wait = { what };
    this.pending.add(wait);
    return Promise.resolve(work).finally(() => this.pending.delete(wait));
  }

  until(what: string, holds: () => boolean): Promise<void> {
    const poll = async (): Promise<void> => {
      while (!holds()) await this.sleep(50);
    };
    return this.waitFor(what, poll());
  }

  /** A value that no other write has. */
  nextValue(): string {
    return `${this.#name}-${(this.#values += 1)}`;
  }

  /** Announces a write of a new value to this key of `kv`. */
  expectWrite(key: string, bytes = 0): Write {
    return this.swarm.ledger.expect(this.prefix + key, this.nextValue().padEnd(bytes));
  }

  /** Counts a case that some runs must reach, or they would prove nothing. */
  reached(what: string, count = 1): void {
    const { cases } = this.swarm;
    cases.set(what, (cases.get(what) ?? 0) + count);
  }

  /**
   * Makes a call, now and then with a time limit or a signal. Without these, it may fail only after
   * a long outage.
   */
  async call<T>(
    what: string,
    send: (options: CallOptions) => Promise<T>,
    rules: CallRules = {},
  ): Promise<CallResult<T>> {
    const { calls, ledger } = this.swarm;
    const limit = this.#drawLimit(rules);
    const startMs = this.nowMs;
    calls.started += 1;
    const result = await this.waitFor(what, send(limit.options)).then(
      (value): CallResult<T> => ({ outcome: 'applied', value }),
      (thrown: unknown): CallResult<T> => {
        const error = findCause(thrown);
        if (error === undefined) throw thrown;
        return { outcome: error.outcome, error };
      },
    );
    const lateMs = this.nowMs - limit.endMs;
    invariant(lateMs <= LATE_MS_MAX, () => `a call outlasts its own limit: ${what}, by ${lateMs} ms`);
    if (result.outcome !== 'unknown') calls.answered += 1;
    for (const write of rules.writes ?? []) ledger.settle(write, result.outcome);
    // A call that starts over gives up as soon as it lacks the time for two more runs.
    const isOver = lateMs >= -EARLY_MS_MAX || (rules.isContended === true && lateMs > -Infinity);
    if (!('error' in result)) return result;
    const mayHaveWaited =
      rules.waitMs !== undefined &&
      (EXCUSES.ownWait.applies(this.tenant, result.error.code, this.nowMs - startMs, rules.waitMs) ||
        mayHaveTimedOut(this.swarm, startMs, rules.waitMs));
    this.#checkError(what, result.error, rules, isOver || mayHaveWaited);
    return result;
  }

  /** Sets a key of `kv` to a new value. */
  async set(
    key: string,
    rules: CallRules = {},
    bytes = 0,
  ): Promise<CallResult<unknown> & { readonly write: Write }> {
    const write = this.expectWrite(key, bytes);
    const result = await this.call('set', (options) => this.kv.set(key, write.value, options), {
      ...rules,
      writes: [write],
    });
    return { write, ...result };
  }

  /**
   * Makes a call of the operator, and returns whether it has succeeded. Any outage may fail a call
   * that the SDK doesn't retry.
   */
  async administer(what: string, send: () => Promise<unknown>, { isRetried = true } = {}): Promise<boolean> {
    const startMs = this.nowMs;
    try {
      await send();
      return true;
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      const isExcused = !isRetried && EXCUSES.administration.applies(this.swarm, startMs - 1);
      if (error.code !== 'membership-conflict' && !isExcused) this.#checkError(what, error, {});
      return false;
    }
  }

  /** Reads a stream in the background. Returns a function that tells whether it has ended. */
  follow<T>(what: string, stream: AsyncIterable<T>, onItem: (item: T) => void): () => boolean {
    let hasEnded = false;
    const read = async (): Promise<void> => {
      for await (const item of stream) onItem(item);
    };
    read()
      .catch((error: unknown) => this.#checkError(what, error, { readsHistory: true }))
      .then(
        () => (hasEnded = true),
        (error: unknown) => this.swarm.cluster.fail(error),
      );
    return () => hasEnded;
  }

  /** Throws unless an outage, or a limit that the caller has set, explains the error. */
  #checkError(what: string, error: unknown, rules: CallRules, hasOwnLimit = false): void {
    if (!(error instanceof KVError)) throw error;
    if (rules.expected?.includes(error.code) === true) return;
    if (rules.readsHistory === true && error.code === 'revision-compacted' && this.mayLackHistory) return;
    const isConflict = rules.isContended === true && error.name === 'ConflictError';
    const isTransient = error.retryable || error.name === 'SessionExpiredError' || isConflict;
    const isExcused =
      (hasOwnLimit && (isTransient || error.code === 'aborted')) ||
      (isTransient && this.#excusesFailure(isConflict)) ||
      (error.code === 'session-expired' &&
        error.outcome === 'unknown' &&
        EXCUSES.expiredSession.applies(this.swarm));
    invariant(isExcused, () => `a call fails with ${error.code}: ${what} of ${this.#name}: ${error.message}`);
    this.reached(hasOwnLimit ? 'a call gave up' : 'a call failed in an outage');
  }

  #excusesFailure(isConflict: boolean): boolean {
    const { failFast } = this.process.namespace.settings;
    const timeoutMs = Math.min(this.process.timeoutMs, DEFAULTS.timeoutMs);
    // With `failFast`, calls fail until a probe is answered, which has a time limit of its own.
    const windowMs = failFast ? 2 * timeoutMs + PROBE_MS : timeoutMs;
    // It starts over only with time for two more runs, so its first may take only a third.
    return mayHaveTimedOut(this.swarm, this.nowMs - windowMs, timeoutMs, isConflict ? 1 / 3 : 1);
  }

  /** For a call of a tenant that is within its limits, which has just ended. */
  checkPrompt(what: string, startMs: number): void {
    const tookMs = this.nowMs - startMs;
    const { outages } = this.swarm;
    invariant(
      tookMs - outages.measure(tookMs) <= PROMPT_MS_MAX || outages.hadFault(tookMs),
      () => `a tenant within its limits is held up: ${what} took ${Math.round(tookMs)} ms`,
    );
  }

  /** Fails the run if the signal tells of a loss that no outage explains. */
  checkKept(what: string, signal: AbortSignal, ttlMs: number): void {
    const onLoss = (): void => {
      if ((signal.reason as KVError).code === 'released') return;
      if (mayHaveRunOut(this.swarm, this.nowMs - ttlMs, ttlMs)) this.reached(`${what} was lost in an outage`);
      else this.swarm.cluster.fail(new Error(`${what} is lost without an outage: ${String(signal.reason)}`));
    };
    if (signal.aborted) onLoss();
    else signal.addEventListener('abort', onLoss);
  }

  /** `endMs` is when its caller gives the call up. That of a signal is known once it is aborted. */
  #drawLimit({ isPatient = false }: CallRules): { readonly options: CallOptions; endMs: number } {
    const random = this.swarm.plan.find('impatience');
    const { limitsMs } = this.process;
    if (isPatient || random?.chance(0.2) !== true) return { options: {}, endMs: Infinity };
    if (random.chance(0.5)) {
      const timeoutMs = random.chance(0.7)
        ? drawNumber(random, RANGES.timeoutMs)
        : Math.max(1, drawNear(random, limitsMs, SHORT_LIMIT_MS));
      return { options: { timeoutMs }, endMs: this.nowMs + timeoutMs };
    }
    const abort = new AbortController();
    const limit = { options: { signal: abort.signal }, endMs: Infinity };
    scheduleAbort(this.swarm.cluster.world, random, limitsMs, () => {
      limit.endMs = this.nowMs;
      abort.abort();
    });
    return limit;
  }
}

/** BullMQ's backend reports the error of a call as the cause of one that BullMQ knows. */
export function findCause(error: unknown): KVError | undefined {
  const cause = error instanceof Error && error.name === 'ConnectionClosedError' ? error.cause : error;
  return cause instanceof KVError ? cause : undefined;
}
