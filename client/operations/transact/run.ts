/** One run of the function of `transact`: what it has read, and the writes that it has added. */

import { type Codec, codecs } from '../../codec.js';
import { createError, invalidArgument } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import { checkOptions } from '../../settings.js';
import type { Atomic, CommitResult } from '../../types.js';
import { channelKey } from '../channels.js';
import { checkKeys, decodeValue, encodeValue, fullKey } from '../encoding.js';
import { createAtomic, findNamespace, type SendCommit } from '../transaction.js';
import type { Snapshot } from './snapshot.js';
import type { Tx } from './types.js';

/** What the run's own writes make of a key. */
interface Pending {
  /** Null: deleted. Absent: as in the snapshot. */
  readonly value?: Uint8Array | null;
  /** The sum of the increments since. */
  readonly added?: number;
}

export class Run {
  hasWrites = false;
  readonly #snapshot: Snapshot;
  readonly #atomic: Atomic<Uint8Array>;
  readonly #pending = new Map<string, Pending>();
  /** One for all namespaces with the same codec, since a value may move between them. */
  readonly #codecs = new Map<Codec<unknown>, Codec<unknown>>();
  /** What the run has last read from each key, unless it has deleted the key since. */
  readonly #lastRead = new Map<string, Uint8Array | undefined>();
  #hasEnded = false;

  /** @param root has no prefix */
  constructor(
    root: Namespace<Uint8Array>,
    snapshot: Snapshot,
    commit?: (send: SendCommit) => Promise<CommitResult>,
  ) {
    this.#snapshot = snapshot;
    this.#atomic = createAtomic(root, commit && { onWrite: () => undefined, commit });
  }

  /** The keys that it has both read and written. */
  get updatedKeys(): string[] {
    return [...this.#pending.keys()].filter((key) => this.#snapshot.revisions.has(key));
  }

  async execute<V, R>(namespace: Namespace<V>, body: (tx: Tx<V>) => R | Promise<R>): Promise<R> {
    try {
      return await body(this.#createTx(namespace));
    } finally {
      this.#hasEnded = true;
    }
  }

  commit(options: CallOptions): Promise<CommitResult> {
    for (const [key, revision] of this.#snapshot.revisions) this.#atomic.check(key, revision);
    return this.#atomic.commit(options);
  }

  #createTx<V, I>(namespace: Namespace<V>): Tx<V, I> {
    const { prefix, codec: own } = namespace;
    const codec = (this.#codecs.get(own) ?? own.forUpdate?.() ?? own) as Codec<V>;
    this.#codecs.set(own, codec);
    const write = (add: () => unknown, key?: string, pending: Pending = {}): Tx<V, I> => {
      this.#checkRunning();
      add();
      this.hasWrites = true;
      if (key !== undefined) this.#pending.set(key, pending);
      return tx;
    };
    const tx: Tx<V, I> = {
      in: (other) => this.#createTx(findNamespace(other, namespace)),
      get: async (key) => (await this.#read(prefix, codec, [key]))[0],
      getMany: (keys) => this.#read(prefix, codec, keys),
      has: (key) => this.#has(prefix, key),
      set: (key, given, options = {}) => {
        checkOptions('txSet', options);
        const full = fullKey(prefix, key);
        const stored = this.#lastRead.get(full);
        const value = encodeBytes((stored && codec.replacing?.(stored)) ?? codec, given as V);
        return write(() => this.#atomic.set(full, value, options), full, { value });
      },
      delete: (key, options?: unknown) => {
        if (options !== undefined)
          throw invalidArgument(
            'options',
            'tx.delete takes no options; to make it conditional, read the key first',
          );
        const full = fullKey(prefix, key);
        this.#lastRead.delete(full);
        return write(() => this.#atomic.delete(full), full, { value: null });
      },
      increment: (key, by = 1, options) => {
        const full = fullKey(prefix, key);
        const before = this.#pending.get(full);
        const pending = { ...before, added: (before?.added ?? 0) + by };
        return write(() => this.#atomic.increment(full, by, options), full, pending);
      },
      publish: (channel, given) => {
        const key = prefix + channelKey(prefix, channel);
        // Not the codec for updates, which would add the stored fields that a schema hides.
        const value = encodeBytes(own, given as V);
        return write(() => this.#atomic.set(key, value).delete(key));
      },
      enqueue: (queue, value, options) => write(() => this.#atomic.enqueue(queue, value, options)),
      cancel: (queue, id) => write(() => this.#atomic.cancel(queue, id)),
      send: (queue, id, name, value) => write(() => this.#atomic.send(queue, id, name, value)),
    };
    return tx;
  }

  async #read<V>(prefix: string, codec: Codec<V>, keys: readonly string[]): Promise<(V | undefined)[]> {
    this.#checkRunning();
    checkKeys(keys);
    const reads = keys.map((key) => ({ key, ...this.#pending.get(fullKey(prefix, key)) }));
    const unwritten = reads.filter(({ value }) => value === undefined);
    const entries = await this.#snapshot.read(unwritten.map(({ key }) => prefix + key));
    return reads.map(({ key, value = entries.get(prefix + key)?.value ?? null, added }) => {
      // A copy, since `codecs.bytes` hands it to the caller.
      const bytes = added === undefined ? value?.slice() : addToCounter(key, value, added);
      this.#lastRead.set(prefix + key, bytes);
      return bytes && decodeValue(codec, key, bytes);
    });
  }

  /**
   * Leaves `#lastRead` alone: a later `set` must not keep fields of a value that was never read.
   */
  async #has(prefix: string, key: string): Promise<boolean> {
    this.#checkRunning();
    const full = fullKey(prefix, key);
    const pending = this.#pending.get(full);
    if (pending !== undefined) return pending.added !== undefined || pending.value !== null;
    return (await this.#snapshot.read([full])).get(full) !== undefined;
  }

  #checkRunning(): void {
    if (this.#hasEnded)
      throw invalidArgument(
        'tx',
        'the transaction callback has already returned; await all of its work before it returns',
      );
  }
}

function encodeBytes<V>(codec: Codec<V>, value: V): Uint8Array {
  const encoded = encodeValue(codec, value);
  return typeof encoded === 'string' ? encodeText(encoded) : encoded;
}

/** Refuses text that UTF-8 would change. */
function encodeText(text: string): Uint8Array {
  codecs.string.encode(text);
  return new TextEncoder().encode(text);
}

function addToCounter(key: string, value: Uint8Array | null, added: number): Uint8Array {
  const text = value === null ? '0' : new TextDecoder().decode(value);
  if (/^-?\d+$/.test(text)) return encodeText(String(Number(text) + added));
  throw createError({
    code: 'not-an-integer',
    message: `the value of ${JSON.stringify(key)} is not an integer`,
    key,
  });
}
