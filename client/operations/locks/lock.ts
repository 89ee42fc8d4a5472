/**
 * Locks and semaphores. A client that has to wait takes a place in the lock's queue, and watches
 * the key. The release writes the value of the next waiter into that key.
 */

import {
  HOLDER_LENGTH_MAX,
  PERMITS_MAX,
  PLACE_MS_MAX,
  permitKey,
  permitPrefix,
} from '../../../api/types/locks.js';
import { stopError } from '../../calls/stop-error.js';
import { TimeLimit } from '../../calls/time-limit.js';
import { createError, invalidArgument, KVError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions, LockOptions } from '../../options.js';
import { checkOptions } from '../../settings.js';
import { onAbort, settlesBefore } from '../../transport/signals.js';
import { createLockCheck, registerHold } from '../checks.js';
import { fullKey } from '../encoding.js';
import { Hold } from '../hold.js';
import { ignoreKVError, ttlMsOf } from '../renewer.js';
import { type KeyChange, KeyWaiter, waitMsOf } from './key-waiter.js';
import { type Grant, LockRequests, type LockSpec, type Refusal } from './lock-requests.js';
import type { Lock, Semaphore } from '../../lock-types.js';
import { findOwnLocks } from './own-locks.js';

/** A waiter asks again after this fraction of the time for which it keeps its place. */
const ASK_FRACTION = 1 / 3;

/**
 * A lock that is handed over expires when the waiter's place in the queue would have. With less
 * than this fraction of `ttlMs` left, the waiter renews the lock before returning it.
 */
const FRESH_FRACTION = 0.9;

/**
 * If a waiter has to renew the lock that it is handed, the waiters behind it would have to as well.
 * This client's waiters within this many places therefore refresh their places early, in one
 * request. Waiters further back would have to renew anyway.
 */
const ASK_AHEAD = 16;

/** How often a waiter whose request has no answer looks whether the lock was handed over to it. */
const HANDOVER_CHECK_MS = 250;

export function createSemaphore(namespace: Namespace<unknown>, name: string, permits: number): Semaphore {
  if (!Number.isInteger(permits) || permits < 1 || permits > PERMITS_MAX)
    throw invalidArgument('permits', `permits must be a whole number from 1 to ${PERMITS_MAX}`);
  fullKey(namespace.prefix, name, 'name');
  fullKey(namespace.prefix, permitKey({ key: name, permits }, permits - 1), 'name');
  return Object.freeze<Semaphore>({
    name,
    permits,
    acquire: (options = {}) => acquireLock(namespace, { key: name, permits }, options),
  });
}

export async function acquireLock(
  namespace: Namespace<unknown>,
  target: Pick<LockSpec, 'key' | 'permits'>,
  options: LockOptions,
): Promise<Lock> {
  checkOptions('lock', options);
  const { context, settings } = namespace;
  const holder = checkHolder(options) ?? context.platform.processName().slice(0, HOLDER_LENGTH_MAX);
  const spec = { ...target, ttlMs: ttlMsOf(options), holder };
  const limit = new TimeLimit(context, waitMsOf(options, settings.timeoutMs), options.waitMs === undefined);
  const acquisition = new Acquisition(namespace, spec, options, limit);
  const lock = acquisition.run();
  namespace.addCleanup(lock.catch(() => acquisition.abandoned));
  return lock;
}

function checkHolder({ holder }: LockOptions): string | undefined {
  if (holder === undefined) return undefined;
  // A lone surrogate would be stored as another character, and the lock would not know its own key.
  if (typeof holder === 'string' && holder.length <= HOLDER_LENGTH_MAX && holder.isWellFormed())
    return holder;
  throw invalidArgument(
    'holder',
    `holder must be a well-formed string of at most ${HOLDER_LENGTH_MAX} characters`,
  );
}

/** One call of `lock` or `acquire`. */
class Acquisition {
  /** After a failure: resolves once its place, or a lock that it may have got, is given up. */
  abandoned: Promise<boolean> | undefined;
  readonly #namespace: Namespace<unknown>;
  readonly #spec: LockSpec;
  readonly #options: LockOptions;
  readonly #limit: TimeLimit;
  readonly #name: string;
  readonly #waiter: KeyWaiter;
  #requests: LockRequests;
  #mayBeQueued = false;
  #isHandedOver = false;

  constructor(namespace: Namespace<unknown>, spec: LockSpec, options: LockOptions, limit: TimeLimit) {
    const { key, permits } = spec;
    this.#namespace = namespace;
    this.#spec = spec;
    this.#options = options;
    this.#limit = limit;
    this.#name = `${permits === undefined ? 'the lock' : 'a permit of the semaphore'} ${JSON.stringify(key)}`;
    this.#requests = new LockRequests(namespace, spec);
    const target = permits === undefined ? { key } : { prefix: permitPrefix(key) };
    this.#waiter = new KeyWaiter(namespace, target, options.signal);
  }

  async run(): Promise<Lock> {
    try {
      for (;;) {
        const lock = await this.#takeTurn();
        if (lock !== undefined) return lock;
      }
    } catch (error) {
      // Gives up the place or the lock, so that other waiters need not wait until it expires.
      if (this.#mayBeQueued || (error instanceof KVError && error.outcome === 'unknown'))
        this.abandoned ??= this.#requests.abandon();
      throw error;
    } finally {
      this.#waiter.end();
    }
  }

  /** Asks once, and waits for the handover. Resolves with undefined if it is to ask again. */
  async #takeTurn(): Promise<Lock | undefined> {
    const { clock } = this.#namespace;
    const { signal } = this.#options;
    const { ttlMs } = this.#spec;
    const sentMs = clock.nowMs();
    const wait = this.#limit.leftMs() > 0;
    const answer = await this.#ask(wait);
    // The remaining time of a lock that was handed over is unknown, so it must be renewed.
    if ('value' in answer) return this.#hold(this.#toGrant(answer), -Infinity);
    if ('token' in answer) return this.#hold(answer, sentMs);
    this.#mayBeQueued = wait;
    // A request that does not wait also leaves the queue. While waiting, a key with ordinary data
    // counts as held, since a client may take a lock with a plain `set`.
    if (!wait && answer.holdsData === true) throw this.#occupied(answer.currentRevision);
    if (!wait) throw this.#conflict(answer.currentRevision);
    const placeMs = Math.min(ttlMs, PLACE_MS_MAX);
    const waitMs = Math.min(this.#limit.leftMs(), sentMs + placeMs * ASK_FRACTION - clock.nowMs());
    const place = { value: this.#requests.value, position: answer.position };
    const handover = await this.#waiter.wait(BigInt(answer.seen), waitMs, place);
    this.#isHandedOver = handover !== undefined;
    const isFresh = placeMs === ttlMs && clock.nowMs() - sentMs <= ttlMs * (1 - FRESH_FRACTION);
    // Refreshing places early doesn't help if the lock's TTL is longer than a place lasts.
    if (handover !== undefined && !isFresh && placeMs === ttlMs) this.#waiter.wakeNext(ASK_AHEAD);
    if (handover === undefined || !isFresh || signal?.aborted === true) return undefined;
    return this.#hold(this.#toGrant(handover), sentMs);
  }

  /**
   * Requests the lock. If a rate limit delays the request while the lock is handed over, this
   * resolves with the handover instead, so that the lock is used. Renewals aren't rate limited.
   */
  async #ask(wait: boolean): Promise<Grant | Refusal | KeyChange> {
    const { clock, context } = this.#namespace;
    const { signal } = this.#options;
    const requests = this.#requests;
    const timeoutMs = this.#waiter.calculateTimeoutMs(this.#options, this.#limit);
    if (!this.#mayBeQueued || signal?.aborted === true)
      return requests.ask(wait, { signal, timeoutMs }, this.#isHandedOver);
    const findHandover = () =>
      context.calls.throttledForMs() > 0 ? this.#waiter.findHandover(requests.value) : undefined;
    const known = findHandover();
    if (known !== undefined) return known;
    let handover = undefined as KeyChange | undefined;
    const stop = new AbortController();
    const removeListener = signal && onAbort(signal, () => stop.abort(signal.reason));
    const check = (): void => {
      handover = findHandover();
      if (handover === undefined) cancelCheck = clock.after(HANDOVER_CHECK_MS, check, true);
      else stop.abort();
    };
    let cancelCheck = clock.after(HANDOVER_CHECK_MS, check, true);
    try {
      return await requests.ask(wait, { signal: stop.signal, timeoutMs }, this.#isHandedOver);
    } catch (error) {
      if (handover === undefined) throw error;
      requests.recordOvertaken();
      return handover;
    } finally {
      cancelCheck();
      removeListener?.();
    }
  }

  #toGrant({ key, since, revision }: KeyChange): Grant {
    return {
      key: key.slice(this.#namespace.prefix.length),
      token: Number(since),
      revision: String(revision),
    };
  }

  /** @param askedMs the start of the call that has set the key's deadline; -Infinity if unknown */
  async #hold(grant: Grant, askedMs: number): Promise<Lock | undefined> {
    const { clock, closed, context } = this.#namespace;
    const { key, ttlMs } = this.#spec;
    const requests = this.#requests;
    requests.hold(grant);
    const { cluster } = requests;
    // After a long wait for a rate limit, the lock's remaining time is unknown.
    const isUncertain = clock.nowMs() - askedMs > ttlMs / 2 && context.calls.wasThrottledSince(askedMs);
    const sentMs = isUncertain ? await this.#renewGrant(askedMs) : askedMs;
    const renew = (limits: Parameters<LockRequests['renew']>[0]) => requests.renew(limits);
    const onClose = () => this.#namespace.releaseIfAsked(() => requests.abandon());
    const hold = new Hold(this.#namespace, { name: this.#name, ttlMs, sentMs, cluster, renew, onClose });
    if (hold.isHeld()) return createLock(hold, key, grant, requests);
    // The response took so long that the lock may have expired.
    const abandoned = requests.abandon();
    const { signal } = this.#options;
    if (!(await settlesBefore(abandoned, [signal, ...closed]))) {
      this.abandoned = abandoned;
      throw stopError({ closed, signal, key });
    }
    const isGone = await abandoned;
    this.#mayBeQueued = false;
    // Use a new id, or a release that is still in flight would release the next lock too.
    this.#requests = new LockRequests(this.#namespace, this.#spec);
    if (this.#limit.leftMs() > 0 || askedMs === -Infinity) return undefined;
    this.abandoned = abandoned;
    throw createError({
      code: 'timeout',
      message: `${this.#name} was free, but each response took longer than the lock lasts (ttlMs: ${ttlMs}); use a longer ttlMs`,
      key,
      retryable: true,
      outcome: isGone ? 'not-applied' : 'unknown',
    });
  }

  /** Renews the lock at once. Resolves with the time from which its `ttlMs` counts. */
  async #renewGrant(askedMs: number): Promise<number> {
    const { clock, closed, settings } = this.#namespace;
    const { signal } = this.#options;
    const sentMs = clock.nowMs();
    const timeoutMs = Math.min(this.#spec.ttlMs, settings.retry.attemptTimeoutMs);
    const renewed = await this.#requests.renew(() => ({ signal, timeoutMs }));
    if ([signal, ...closed].some((one) => one?.aborted === true)) {
      this.abandoned = this.#requests.abandon();
      throw stopError({ closed, signal, key: this.#spec.key });
    }
    if (typeof renewed === 'string') return -Infinity;
    return renewed ? sentMs : askedMs;
  }

  #occupied(currentRevision: string | undefined): KVError {
    const { key } = this.#spec;
    const message = `${this.#name} can't be acquired: the key already holds a value that is not a lock; use a separate key, such as ${JSON.stringify(`locks/${key}`)}`;
    return createError({ code: 'revision-mismatch', message, key, retryable: false, currentRevision });
  }

  #conflict(currentRevision: string | undefined): KVError {
    const { key, permits } = this.#spec;
    const own = findOwnLocks(this.#namespace.context).countHolds(this.#namespace.prefix + key);
    const byItself = own === 0 ? '' : `, ${own} of them by this client`;
    const cause =
      permits !== undefined
        ? `all ${permits} permits of the semaphore ${JSON.stringify(key)} are held${byItself}, and none was released in time`
        : own > 0
          ? `${this.#name} is held by this client itself, and was not released in time; locks are not reentrant`
          : `${this.#name} is held by another client, and was not released in time`;
    const message = `${cause}; increase waitMs, or catch this ConflictError to skip the work`;
    return createError({ code: 'revision-mismatch', message, key, retryable: true, currentRevision });
  }
}

/** @param name the key of the lock, or the name of the semaphore */
function createLock(hold: Hold, name: string, { key, token }: Grant, requests: LockRequests): Lock {
  const { namespace, renewer } = hold;
  const own = findOwnLocks(namespace.context);
  renewer.onStop(own.addHold(namespace.prefix + name, key === name ? 'lock' : 'permit'));
  hold.followWrites();
  const unlock = async (limits: CallOptions): Promise<boolean> => {
    const wasHeld = renewer.isHeld();
    void renewer.stop();
    if (wasHeld && (await requests.release(limits))) return true;
    if (requests.cluster.isReplaced()) await requests.abandon();
    // A lock that was lost in an outage still has its key when the cluster returns.
    else if (!wasHeld && renewer.lost.aborted && !namespace.closed.some(({ aborted }) => aborted))
      requests.releaseLater();
    return false;
  };
  const release = (options?: CallOptions): Promise<boolean> => {
    const released = hold.release(options, unlock);
    // A release that is waiting for writes is not yet ordered by its key, so track it here.
    if (renewer.isHeld()) own.addRelease(namespace.prefix + name, released);
    return released;
  };
  const lock = Object.freeze<Lock>({
    key,
    token,
    get signal() {
      return hold.signal;
    },
    release,
    isHeld: () => hold.isHeld(),
    [Symbol.asyncDispose]: () => ignoreKVError(release()),
  });
  registerHold(lock, { hold, ...createLockCheck(namespace.prefix + key, requests.value, token) });
  return lock;
}
