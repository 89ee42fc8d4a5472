/** The requests of one attempt to get a lock or a permit, until its release. */

import { encodeLockValue, type LockResponse, type UnlockResponse } from '../../../api/types/locks.js';
import { isPipelined } from '../../calls/queued-call.js';
import type { SequenceNumber } from '../../calls/sequence-number.js';
import { codecs } from '../../codec.js';
import { KVError } from '../../errors.js';
import { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import type { KnownCluster } from '../../nodes/known-cluster.js';
import { bodyWith, fieldOf } from '../../transport/response.js';
import { isTransient, releaseInBackground } from '../../background/retries.js';
import { createLockCheck } from '../checks.js';
import { keyUpdateOperation, setOperation } from '../keys.js';
import { findOwnLocks, followReleases } from './own-locks.js';

export interface LockSpec {
  readonly key: string;
  /** Absent for a lock. */
  readonly permits?: number;
  readonly ttlMs: number;
  readonly holder: string;
}

/** A key that this attempt has got. */
export interface Grant {
  /** Without the prefix of the namespace. */
  readonly key: string;
  readonly token: number;
  /** The last known revision of the key. */
  readonly revision: string;
}

/** Others held the lock at the revision `seen`. */
export interface Refusal {
  readonly seen: string;
  readonly currentRevision: string | undefined;
  readonly position?: number | undefined;
  readonly holdsData?: true | undefined;
}

export class LockRequests {
  /** The value of its key, which no other attempt has. */
  readonly value: string;
  readonly #unpinned: Namespace<unknown>;
  /** A waiter follows its client to a new cluster, but a grant holds only where it was made. */
  #namespace: Namespace<unknown>;
  readonly #spec: LockSpec;
  readonly #id: string;
  #hasWaited = false;
  /** What `#namespace` was before the last `ask`. */
  #previous: Namespace<unknown>;
  /** The number of an `ask` that has failed, but may still arrive and take the lock. */
  #stray: SequenceNumber | undefined;
  /** The key that it holds or tries to get, and its last known revision. */
  #held: Grant;
  #isReleasingLater = false;

  constructor(namespace: Namespace<unknown>, spec: LockSpec) {
    this.#namespace = this.#previous = this.#unpinned = namespace;
    this.#spec = spec;
    this.#id = namespace.context.platform.uniqueId();
    this.value = encodeLockValue(this.#id, spec.holder);
    this.#held = { key: spec.key, token: 0, revision: '' };
  }

  /** The cluster that has answered the last `ask`. */
  get cluster(): KnownCluster {
    return this.#namespace.cluster;
  }

  /**
   * Asks for the lock once. With `wait`, it takes or keeps a place in the queue.
   *
   * @param isHandedOver all other waiters wait for this request, so it must not wait for theirs
   */
  async ask(wait: boolean, limits: CallOptions, isHandedOver = false): Promise<Grant | Refusal> {
    this.#previous = this.#namespace;
    this.#namespace = this.#unpinned.pinned();
    const { prefix } = this.#namespace;
    const body = { ...this.#spec, id: this.#id, wait };
    const read = bodyWith<LockResponse>('acquired');
    const lock = keyUpdateOperation(
      this.#namespace,
      'lock',
      body,
      read,
      isHandedOver ? 'at-once' : undefined,
    );
    lock.onUnknownOutcome = (sequence) => (this.#stray = sequence);
    // A request that queues needn't await this client's releases: it gets the lock in either order.
    const releases = wait ? undefined : followReleases(this.#namespace, this.#spec.key, limits);
    const left = releases === undefined ? limits : { ...limits, timeoutMs: await releases };
    const { key, token, revision, currentRevision, position, holdsData } = await this.#namespace.call(
      lock,
      left,
    );
    if (key !== undefined && token !== undefined)
      return { key: key.slice(prefix.length), token: Number(token), revision };
    this.#hasWaited = true;
    return { seen: revision, currentRevision, position, holdsData };
  }

  /**
   * Call this when the last `ask` was aborted because the lock had already been handed to this
   * waiter, which an earlier `ask` had queued.
   */
  recordOvertaken(): void {
    this.#namespace = this.#previous;
  }

  hold(grant: Grant): void {
    this.#held = grant;
  }

  /** Resolves with false if that may have failed, and with a reason if the lock is lost. */
  async renew(limits: () => CallOptions): Promise<boolean | string> {
    try {
      await this.#extend(limits());
      return true;
    } catch (error) {
      if (!(error instanceof KVError) || error.code !== 'revision-mismatch') return false;
      // An earlier renewal may have been applied after all, and have changed the revision.
      return this.#extendIfOwn(limits()).then(
        (isOwn) => isOwn || 'its key has expired, or another client has deleted or changed it',
        () => false,
      );
    }
  }

  /** Resolves with whether it still held the lock. */
  release(limits: CallOptions): Promise<boolean> {
    const { context, prefix } = this.#namespace;
    // If the release were ordered by its key, it would wait for this client's other requests for
    // the lock.
    const isContended =
      this.#hasWaited ||
      context.orders.current.some(
        prefix + this.#spec.key,
        (call) => isPipelined(call) && call.pipelined.name === 'lock',
      );
    const released = this.#unlock(this.#namespace, isContended ? 'at-once' : undefined, limits).catch(
      (error: unknown) => {
        if (this.cluster.isReplaced()) return false;
        if (limits.signal?.aborted === true || isTransient(error, this.#unpinned)) this.releaseLater();
        throw error;
      },
    );
    const abandon = () => this.abandon();
    if (this.#stray === undefined) this.#namespace.followRelease(released, abandon);
    else this.#namespace.addCleanup(released.then(abandon, abandon));
    return released;
  }

  /**
   * Gives up its place, or a lock that it may have got, even if the client is being closed.
   * Resolves with false if they may still exist.
   */
  async abandon(): Promise<boolean> {
    try {
      await this.#giveUp({ signal: this.#namespace.context.destroyed.signal });
      return true;
    } catch (error) {
      if (isTransient(error, this.#unpinned)) this.releaseLater();
      return false;
    }
  }

  /** The unlock names this attempt's id, so it can't release a later holder's lock. */
  releaseLater(): void {
    if (this.#isReleasingLater) return;
    this.#isReleasingLater = true;
    releaseInBackground(this.#unpinned, `the lock ${JSON.stringify(this.#held.key)}`, (limits) =>
      this.#giveUp(limits),
    );
  }

  #giveUp(limits: CallOptions): Promise<boolean> {
    // A restored cluster may have the lock or the place too, under the id of this attempt.
    const { settings, context, prefix } = this.cluster.isReplaced()
      ? this.#unpinned.pinned()
      : this.#namespace;
    const unclosed = new Namespace(settings, context, prefix);
    return this.#unlock(unclosed, this.#stray && 'at-once', limits, this.#stray);
  }

  async #unlock(
    namespace: Namespace<unknown>,
    sending: 'at-once' | undefined,
    limits: CallOptions,
    undoes?: SequenceNumber,
  ): Promise<boolean> {
    const { key, permits } = this.#spec;
    const body = { key, id: this.#id, ...(permits !== undefined && { permits }) };
    const read = fieldOf<UnlockResponse, 'released'>('released');
    const unlock = keyUpdateOperation(namespace, 'unlock', body, read, sending);
    unlock.undoes = undoes;
    unlock.isRelease = true;
    const released = namespace.call(unlock, limits);
    if (sending === 'at-once') findOwnLocks(namespace.context).addRelease(namespace.prefix + key, released);
    return released;
  }

  /** The renewal waits for no other call, since its condition makes it safe in any order. */
  async #extend(limits: CallOptions): Promise<void> {
    const strings = this.#namespace.withCodec(codecs.string);
    const { key, revision: ifRevision } = this.#held;
    const operation = setOperation(
      strings,
      key,
      this.value,
      { ifRevision, ttlMs: this.#spec.ttlMs },
      'at-once',
    );
    const { revision } = await strings.call(operation, limits);
    this.#held = { ...this.#held, revision };
  }

  /**
   * Renews the key at whatever revision; false if it is gone or belongs to another client. Unlike a
   * read of the revision, this takes the priority lane.
   */
  async #extendIfOwn(limits: CallOptions): Promise<boolean> {
    const { key, token } = this.#held;
    const own = { key: this.#namespace.prefix + key, value: this.value };
    const { compares } = createLockCheck(own.key, own.value, token);
    const body = { compares, then: [{ op: 'set', ...own, ttlMs: this.#spec.ttlMs }] };
    const read = bodyWith<{ succeeded: boolean; revision: string }>('succeeded');
    const { succeeded, revision } = await this.#namespace.request('txn', { body }, read, limits);
    if (succeeded) this.#held = { key, token, revision };
    return succeeded;
  }
}
