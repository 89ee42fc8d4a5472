/** A store for Keyv 5 and 6: `new Keyv({ store: new KeyvQuorum(kv) })`. */

import { type AnyClient, isClient, openNamespace } from './check-client.js';
import { toTtl } from './to-ttl.js';
import { KVClient } from '../client.js';
import { codecs } from '../codec.js';
import { invalidArgument } from '../errors.js';
import type { KVClientOptions } from '../options.js';
import { EventEmitter, warn } from '../platform.js';
import { checkKnownOptions, optionsOf } from '../settings.js';

/** The default prefix of all entries. */
const PREFIX_DEFAULT = 'keyv/';

/** Separates namespace and key if Keyv leaves that to the store. Keyv itself uses a colon. */
const SEPARATOR = '\u001f';

/** Options of the store, in addition to those of the client. */
export interface KeyvQuorumOptions extends Omit<KVClientOptions, 'codec'> {
  /** The prefix of all keys; must not be empty. `clear` deletes nothing else. Default: `keyv/`. */
  prefix?: string | undefined;
}

/** An entry for `setMany`. */
export interface KeyvQuorumEntry {
  key: string;
  value: string;
  /** As in `set`. */
  ttl?: number | undefined;
  /** The name that Keyv 6 uses for `ttl`. */
  expires?: number | undefined;
}

/**
 * A Keyv store backed by quorumkv, with support for namespaces and TTLs. The cluster deletes
 * expired entries. Errors reject with a `KVError`, which Keyv emits as its `error` event.
 */
export class KeyvQuorum extends EventEmitter {
  /**
   * Set by Keyv 5. Only declared: if a store has this property, Keyv 6 sets it instead of adding
   * the namespace to the keys, and two Keyvs on one store would read each other's entries.
   */
  declare namespace?: string | undefined;
  /** The namespaces of other Keyvs on this store. */
  readonly #otherNamespaces = new Set<string | undefined>();
  /** Stays undefined behind Keyv 6's `KeyvBridgeAdapter`, which reads neither of the getters. */
  #keyvVersion: 5 | 6 | undefined;
  readonly #opts: KeyvQuorum['opts'];
  /** Undefined if the store was given a client. */
  readonly #ownClient: KVClient | undefined;
  readonly #entries: KVClient;
  #rawEntries: KVClient<Uint8Array> | undefined;

  /** @param kv a `KVClient` with any codec, such as an embedded node's client. */
  constructor(kv: AnyClient, options?: Pick<KeyvQuorumOptions, 'prefix'>);
  /**
   * Creates a store with its own client.
   *
   * @param endpoints one or more nodes, or an options object.
   * @param options the other options, if the first argument is not an options object.
   */
  constructor(
    endpoints: string | readonly string[] | KeyvQuorumOptions,
    options?: Omit<KeyvQuorumOptions, 'endpoints'>,
  );
  constructor(
    target: AnyClient | string | readonly string[] | KeyvQuorumOptions,
    options?: Omit<KeyvQuorumOptions, 'endpoints'>,
  ) {
    super();
    if (isClient(target)) {
      checkKnownOptions(options ?? {}, ['prefix'], '');
      this.#entries = openNamespace(target, options?.prefix ?? PREFIX_DEFAULT, { codec: codecs.string });
      this.#opts = { dialect: 'etcd', url: '' };
      return;
    }
    const { prefix = PREFIX_DEFAULT, ...rest } = optionsOf(target, options);
    this.#ownClient = new KVClient(rest);
    this.#entries = openNamespace(this.#ownClient, prefix, { codec: codecs.string });
    this.#opts = {
      dialect: 'etcd',
      url: [rest.endpoints]
        .flat()
        .map((url) => (typeof url === 'string' ? url : url.href))
        .join(),
    };
  }

  /** Only Keyv 5 reads this. It offers its iterator only for dialects that it knows. */
  get opts(): { readonly dialect: 'etcd'; readonly url: string } {
    this.#keyvVersion ??= 5;
    return this.#opts;
  }

  /** Only Keyv 6 reads this. */
  get capabilities(): undefined {
    this.#keyvVersion = 6;
    return undefined;
  }

  get #isKeyv5(): boolean {
    return this.#keyvVersion === 5 && this.listenerCount('error') > 0;
  }

  /**
   * Keyv 5 adds its listener just before it sets its namespace. A namespace that is already set
   * belongs to another Keyv.
   */
  override on(...[event, listener]: Parameters<EventEmitter['on']>): this {
    if (event === 'error' && 'namespace' in this) this.#otherNamespaces.add(this.namespace);
    return super.on(event, listener);
  }

  /** Reads an entry; undefined if there is none. */
  async get<Value>(key: string): Promise<Value | undefined> {
    try {
      return (await this.getMany<Value>([key]))[0];
    } catch (error) {
      // Keyv 5 treats a rejection as a missing key without reporting it.
      if (this.#isKeyv5) this.emit('error', error);
      throw error;
    }
  }

  /** Reads several entries, up to 1,000 per round trip. */
  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return (await this.#read(this.#entries, keys)) as (Value | undefined)[];
  }

  async #read<V>(entries: KVClient<V>, keys: string[]): Promise<(V | undefined)[]> {
    const storedKeys = keys.map((key) => this.#storedKeysOf(key));
    const values = await entries.getMany(storedKeys.flat());
    let end = 0;
    return storedKeys.map(({ length }) => {
      end += length;
      return values.slice(end - length, end).find((value) => value !== undefined);
    });
  }

  /**
   * Stores an entry. `ttl`: milliseconds until it expires, or the time at which it expires, in
   * milliseconds since 1970.
   */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const [storedKey = key] = this.#storedKeysOf(key);
    await this.#entries.set(storedKey, value, { ttlMs: calculateTtl(ttl) });
    return true;
  }

  /**
   * Stores several entries, and returns for each whether it was stored. They share round trips, but
   * each is a separate write.
   */
  setMany(entries: KeyvQuorumEntry[]): Promise<boolean[]>;
  /** As declared by Keyv 5. */
  setMany(entries: KeyvQuorumEntry[]): Promise<void>;
  async setMany(entries: KeyvQuorumEntry[]): Promise<unknown> {
    return Promise.all(
      entries.map(async ({ key, value, ttl, expires }) => {
        try {
          return await this.set(key, value, ttl ?? expires);
        } catch (error) {
          if (this.listenerCount('error') === 0) throw error;
          this.emit('error', error);
          return false;
        }
      }),
    );
  }

  /** Deletes an entry. Resolves with true if it existed. */
  async delete(key: string): Promise<boolean> {
    const deleted = await Promise.all(this.#storedKeysOf(key).map((stored) => this.#entries.delete(stored)));
    return deleted.some(Boolean);
  }

  /** Deletes several entries. Resolves with whether each existed. */
  deleteMany(keys: string[]): Promise<boolean[]>;
  /** For Keyv 5: true if all existed. */
  deleteMany(keys: string[]): Promise<boolean>;
  async deleteMany(keys: string[]): Promise<unknown> {
    const deleted = await Promise.all(keys.map((key) => this.delete(key)));
    return this.#isKeyv5 ? deleted.every(Boolean) : deleted;
  }

  async has(key: string): Promise<boolean> {
    return (await this.hasMany([key]))[0] === true;
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    this.#rawEntries ??= this.#entries.namespace('', { codec: codecs.bytes });
    return (await this.#read(this.#rawEntries, keys)).map((value) => value !== undefined);
  }

  /**
   * Deletes all entries in the namespace or, without a namespace, under the store's prefix.
   *
   * @throws {InvalidArgumentError} Keyvs with other namespaces use this store, and Keyv 5 does not
   * say which one to clear.
   */
  async clear(): Promise<void> {
    const { namespace } = this;
    const others = [...this.#otherNamespaces].filter((other) => other !== namespace);
    if (others.length > 0) {
      const names = [...others, namespace]
        .map((name) => (name === undefined ? 'none' : `"${name}"`))
        .join(', ');
      const message = `several namespaces share this KeyvQuorum (${names}), and Keyv 5 does not say which one to clear; give each Keyv its own KeyvQuorum`;
      const error = invalidArgument('namespace', message);
      // Keyv 5 resolves anyway, and drops the error unless the program listens for it.
      warn(error);
      throw error;
    }
    for (const prefix of prefixesOf(namespace)) await this.#entries.deletePrefix(prefix);
  }

  /** Iterates over keys and values, in the byte order of the keys. */
  async *iterator<Value>(
    namespace: string | undefined = this.namespace,
  ): AsyncGenerator<[string, Value | undefined], void> {
    for (const prefix of prefixesOf(namespace)) {
      // Keyv removes only the prefix that it has added itself.
      const added = prefix.endsWith(SEPARATOR) ? prefix.length : 0;
      for await (const { key, value } of this.#entries.list({ prefix }))
        yield [key.slice(added), value as Value];
    }
  }

  /** Closes the client if the store created it. A client that you passed in stays open. */
  async disconnect(): Promise<void> {
    await this.#ownClient?.close();
  }

  /**
   * The key of an entry, and other keys under which it may be stored. With `useKeyPrefix: false`,
   * Keyv 5 leaves the namespace to the store; entries that 0.1.0 stored don't have it.
   */
  #storedKeysOf(key: string): readonly string[] {
    const { namespace } = this;
    if (namespace === undefined) return [key];
    const isPrefixed = [namespace, ...this.#otherNamespaces].some((name) => key.startsWith(`${name}:`));
    return isPrefixed ? [key] : [namespace + SEPARATOR + key, key];
  }
}

/** The prefixes of a namespace: the one that Keyv adds, and the one that this store adds. */
function prefixesOf(namespace: string | undefined): readonly string[] {
  return namespace === undefined ? [''] : [`${namespace}:`, namespace + SEPARATOR];
}

/** A `ttl` of at least this value is a timestamp: as a duration, it would be 31 years. */
const TIMESTAMP_MS_MIN = 1e12;

/** Undefined if the entry does not expire. */
function calculateTtl(ttl: unknown): string | undefined {
  if (ttl === undefined || ttl === null || ttl === 0) return undefined;
  if (typeof ttl !== 'number' || Number.isNaN(ttl)) {
    throw invalidArgument('ttl', 'ttl must be a number of milliseconds');
  }
  return toTtl(ttl >= TIMESTAMP_MS_MIN ? ttl - Date.now() : ttl);
}
