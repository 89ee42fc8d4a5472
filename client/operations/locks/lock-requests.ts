/** The requests of one attempt to get a lock or a permit, until its release. */

import { encodeLockValue, type LockResponse, type UnlockResponse } from '../../../api/types/locks.js';
import type { ClientContext } from '../../calls/call.js';
import { codecs } from '../../codec.js';
import { ConflictError, KVError, type KVErrorCode } from '../../errors.js';
import { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import type { KnownCluster } from '../../transport/known-cluster.js';
import { bodyWith, fieldOf } from '../../transport/response.js';
import { sleep } from '../../transport/signals.js';
import { deleteOperation, keyUpdateOperation, readEntry, setOperation } from '../keys.js';

/** Attempts to remove a lock whose renewal may have changed its revision. */
const REMOVALS_MAX = 3;

/**
 * After these, a plain write of the key may still succeed: release 0.4.0 wants room for the longest
 * value that a handover might write. That concerns one request, and no other lock.
 */
const REFUSALS: readonly KVErrorCode[] = ['upgrade-pending', 'disk-full', 'too-large'];

/** The longest time for which a client yields to others after a plain release. */
const COOLDOWN_MS_MAX = 100;

/**
 * When a client may lock each key again that it has released by a plain delete. Without a queue,
 * others learn of the release later, so a client that locks in a loop would starve them.
 */
const cooldownsOf = new WeakMap<ClientContext, Map<string, number>>();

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
  readonly token: string;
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
  #isPlain = false;
  #hasWaited = false;
  /** The key that it holds or tries to get, and its last known revision. */
  #held: Pick<Grant, 'key' | 'revision'>;

  constructor(namespace: Namespace<unknown>, spec: LockSpec) {
    this.#namespace = this.#unpinned = namespace;
    this.#spec = spec;
    this.#id = namespace.context.platform.uniqueId();
    this.value = encodeLockValue(this.#id, spec.holder);
    this.#held = { key: spec.key, revision: '' };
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
    this.#namespace = this.#unpinned.pinned();
    const { cluster, prefix } = this.#namespace;
    // An attempt that has a place stays with the queue, which may hand it the lock at any time.
    const mayBePlain = this.#spec.permits === undefined && (this.#isPlain || !this.#hasWaited);
    this.#isPlain = mayBePlain && cluster.lacks('lockQueues');
    if (this.#isPlain) return this.#askPlainly(wait, limits);
    const body = { ...this.#spec, id: this.#id, wait };
    const read = bodyWith<LockResponse>('acquired');
    const lock = keyUpdateOperation(
      this.#namespace,
      'lock',
      body,
      read,
      isHandedOver ? 'at-once' : undefined,
    );
    lock.needs = 'lockQueues';
    lock.hasFallback = mayBePlain;
    try {
      const { key, token, revision, currentRevision, position, holdsData } = await this.#namespace.call(
        lock,
        limits,
      );
      if (key !== undefined && token !== undefined) return { key: key.slice(prefix.length), token, revision };
      this.#hasWaited = true;
      return { seen: revision, currentRevision, position, holdsData };
    } catch (error) {
      if (!mayBePlain || !isRefusal(error)) throw error;
      this.#isPlain = true;
      return this.#askPlainly(wait, limits);
    }
  }

  async #askPlainly(wait: boolean, limits: CallOptions): Promise<Grant | Refusal> {
    const { context, clock, prefix } = this.#namespace;
    const { key } = this.#spec;
    const cooldownMs = (cooldownsOf.get(context)?.get(prefix + key) ?? 0) - clock.nowMs();
    if (wait && cooldownMs > 0) await sleep(clock, cooldownMs, limits.signal ?? new AbortController().signal);
    try {
      const revision = await this.#write({ ifAbsent: true }, limits);
      return { key, token: revision, revision };
    } catch (error) {
      if (error instanceof ConflictError && typeof error.currentRevision === 'string')
        return { seen: error.currentRevision, currentRevision: error.currentRevision };
      throw error;
    }
  }

  hold(grant: Grant): void {
    this.#held = grant;
  }

  /** Resolves with false if that may have failed, and with a reason if the lock is lost. */
  async renew(limits: () => CallOptions): Promise<boolean | string> {
    try {
      await this.#write({ ifRevision: this.#held.revision }, limits());
      return true;
    } catch {
      // An earlier renewal may have been applied after all, and have changed the revision.
      const isOurs = await this.#refresh(this.#namespace, limits()).catch(() => true);
      return !isOurs && 'the key was deleted, or another client has it';
    }
  }

  /** Resolves with whether it still held the lock. */
  release(): Promise<boolean> {
    // In a batch, the handover would wait for this client's other requests for the same lock.
    return this.#unlock(this.#namespace, this.#hasWaited ? 'at-once' : undefined, {});
  }

  /**
   * Gives up its place, or a lock that it may have got, even if the client is being closed. False
   * if they may still exist; then they expire.
   */
  async abandon(): Promise<boolean> {
    const isReplaced = this.cluster.isReplaced();
    // A restored cluster may have them too. The id of this attempt holds there, but no revision.
    if (isReplaced) this.#held = { ...this.#held, revision: '' };
    const { settings, context, prefix } = isReplaced ? this.#unpinned.pinned() : this.#namespace;
    const unclosed = new Namespace(settings, context, prefix);
    const limits = { signal: context.destroyed.signal };
    try {
      if (!this.#isPlain || (await this.#refresh(unclosed, limits)))
        await this.#unlock(unclosed, undefined, limits);
      return true;
    } catch {
      return false;
    }
  }

  async #unlock(
    namespace: Namespace<unknown>,
    sending: 'at-once' | undefined,
    limits: CallOptions,
  ): Promise<boolean> {
    if (this.#isPlain) return this.#remove(namespace, limits);
    const { key, permits } = this.#spec;
    const body = { key, id: this.#id, ...(permits !== undefined && { permits }) };
    const read = fieldOf<UnlockResponse, 'released'>('released');
    try {
      return await namespace.call(keyUpdateOperation(namespace, 'unlock', body, read, sending), limits);
    } catch (error) {
      if (this.cluster.isReplaced()) return false;
      if (!isRefusal(error) || this.#held.revision === '') throw error;
      return this.#remove(namespace, limits);
    }
  }

  /** Releases the lock by a plain delete. Its waiters then ask for it themselves. */
  async #remove(namespace: Namespace<unknown>, limits: CallOptions): Promise<boolean> {
    const { context, clock, prefix } = namespace;
    for (let tries = 1; ; tries += 1) {
      const { key, revision: ifRevision } = this.#held;
      const sentMs = clock.nowMs();
      try {
        const isRemoved = await namespace.call(
          deleteOperation(namespace, key, { ifRevision }, 'follow'),
          limits,
        );
        const cooldowns = cooldownsOf.get(context) ?? new Map<string, number>();
        cooldownsOf.set(context, cooldowns);
        for (const [other, ms] of cooldowns) if (ms <= clock.nowMs()) cooldowns.delete(other);
        // Others learn of the release within about the time that it took.
        cooldowns.set(prefix + key, clock.nowMs() + Math.min(clock.nowMs() - sentMs, COOLDOWN_MS_MAX));
        return isRemoved;
      } catch (error) {
        if (!(error instanceof ConflictError) || tries === REMOVALS_MAX) throw error;
        if (!(await this.#refresh(namespace, limits))) return false;
      }
    }
  }

  /** It is never batched, so that a renewal does not wait for calls on other keys. */
  async #write(condition: { ifAbsent: true } | { ifRevision: string }, limits: CallOptions): Promise<string> {
    const strings = this.#namespace.withCodec(codecs.string);
    const { key } = this.#held;
    const operation = setOperation(
      strings,
      key,
      this.value,
      { ...condition, ttlMs: this.#spec.ttlMs },
      'follow',
    );
    const { revision } = await strings.call(operation, limits);
    this.#held = { key, revision };
    return revision;
  }

  /** Reads the current revision; false if the key is gone or belongs to another client. */
  async #refresh(namespace: Namespace<unknown>, limits: CallOptions): Promise<boolean> {
    const { key } = this.#held;
    const entry = await readEntry(namespace.withCodec(codecs.bytes), key, limits);
    if (entry === undefined || new TextDecoder().decode(entry.value) !== this.value) return false;
    this.#held = { key, revision: entry.revision };
    return true;
  }
}

function isRefusal(error: unknown): error is KVError {
  return error instanceof KVError && REFUSALS.includes(error.code);
}
