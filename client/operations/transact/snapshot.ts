/** The reads of one run of `transact`, which all see the store at one revision. */

import { TXN_CHECKS_MAX } from '../../../api/limits.js';
import { isTimedJobKey } from '../../../api/queues.js';
import { CompactedError, createError, invalidArgument, KVError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import type { KVEntry } from '../../types.js';
import type { ResponseBody } from '../../transport/response.js';
import { readTransactionResult } from '../transaction.js';
import { createRangeCheck, fetchPage, type Page, type PageQuery, splitRange } from './ranges.js';

type Found = ReadonlyMap<string, KVEntry<Uint8Array> | undefined>;

/** Makes a read within the time limit of the transaction. */
export type SendRead = <T>(read: (limits: CallOptions) => Promise<T>) => Promise<T>;

export class Snapshot {
  /** The keys that the run has asked for. */
  readonly keys = new Set<string>();
  /** The revisions that the run has seen; null for a missing key. */
  readonly revisions = new Map<string, string | null>();
  /** The run must restart: its revision was compacted, or its reads show different states. */
  isOutdated = false;
  readonly #root: Namespace<Uint8Array>;
  readonly #send: SendRead;
  /** For each key, the answer that has it. */
  readonly #answers = new Map<string, Promise<Found>>();
  /** The keys that are asked for before the next request leaves share that request. */
  #batch: { readonly keys: string[]; readonly answer: Promise<Found> } | undefined;
  /** The compares for all keys and pages that have arrived, read or not. */
  readonly #fetched: ResponseBody[] = [];
  #previous: Promise<unknown> = Promise.resolve();
  #revision: string | undefined;
  /** The node that has answered the last read. */
  #origin: string | undefined;
  #otherCompares = 0;
  /** A restart gets past an expired key, but not past a range whose keys keep expiring. */
  #mayRestart: boolean;
  /** Something that was fetched has changed, so the snapshot can't move to a later revision. */
  #isPast = false;
  /** The history has lost the revision, so only keys that are unchanged can still be read. */
  #isCompacted = false;

  /**
   * @param root has no prefix
   * @param likelyKeys are fetched in the first request, and so need no history
   */
  constructor(root: Namespace<Uint8Array>, send: SendRead, likelyKeys: readonly string[]) {
    this.#root = root;
    this.#send = send;
    this.#mayRestart = likelyKeys.length === 0;
    for (const key of likelyKeys) this.#request(key);
  }

  async read(keys: readonly string[]): Promise<Found> {
    for (const key of keys) this.keys.add(key);
    this.reserveCompares(0);
    for (const key of keys) if (!this.#answers.has(key)) this.#request(key);
    const found = new Map<string, KVEntry<Uint8Array> | undefined>();
    for (const key of keys) {
      const entry = (await this.#answers.get(key))?.get(key);
      found.set(key, entry);
      this.revisions.set(key, entry?.revision ?? null);
    }
    return found;
  }

  /** Makes room in the commit for compares besides those of `keys`, or throws. */
  reserveCompares(count: number): void {
    this.#otherCompares += count;
    if (this.keys.size + this.#otherCompares <= TXN_CHECKS_MAX) return;
    const rule = `a transaction can read at most ${TXN_CHECKS_MAX} keys, where each list, count or check counts as two`;
    throw invalidArgument('keys', `${rule}; split it`);
  }

  readPage(query: PageQuery): Promise<Page> {
    return this.#enqueue(async () => {
      if (this.#isPast) return this.#readPastPage(query);
      const page = await this.#send((limits) => fetchPage(this.#root, query, this.#revision, limits));
      const { entries, more, revision } = page;
      this.#origin = page.origin;
      const last = entries.at(-1);
      const range = more && last !== undefined ? splitRange(query, last.key).passed : query;
      if (!more || last !== undefined) this.#fetched.push(...createRangeCheck(range, entries).compares);
      this.#revision ??= revision;
      const isUsable = revision === this.#revision || (await this.#advance([])) !== undefined;
      this.#mayRestart = false;
      return isUsable ? page : this.#readPastPage(query);
    });
  }

  async #readPastPage(query: PageQuery): Promise<Page> {
    const origin = this.#origin ?? '';
    const page = await this.#send((limits) => fetchPage(this.#root, query, this.#revision, limits, origin));
    // A node of 0.18.0 shows the current keys instead, if one of the page's has expired.
    return page.revision === this.#revision ? page : this.#restart();
  }

  /** One request at a time, so that none sees an older state than the first. */
  #enqueue<T>(fetch: () => Promise<T>): Promise<T> {
    const answer = this.#previous.then(fetch);
    // Only a run that awaits the answer gets the error.
    this.#previous = answer.catch((error: unknown) => (this.isOutdated ||= error instanceof CompactedError));
    return answer;
  }

  #request(key: string): void {
    if (this.#batch === undefined || this.#batch.keys.length === TXN_CHECKS_MAX) {
      const keys: string[] = [];
      const answer = this.#enqueue(() => {
        if (this.#batch?.keys === keys) this.#batch = undefined;
        return this.#fetch(keys);
      });
      this.#batch = { keys, answer };
    }
    this.#batch.keys.push(key);
    this.#answers.set(key, this.#batch.answer);
  }

  async #fetch(keys: readonly string[]): Promise<Found> {
    try {
      const found = (await this.#getConfirmed(keys)) ?? (await this.#getAtRevision(keys));
      for (const [key, entry] of found) this.#fetched.push({ key, revision: entry?.revision ?? null });
      return found;
    } catch (error) {
      if (!(error instanceof KVError) || error.code !== 'too-large' || keys.length === 1) throw error;
      const half = keys.length >> 1;
      return new Map([...(await this.#fetch(keys.slice(0, half))), ...(await this.#fetch(keys.slice(half)))]);
    }
  }

  /**
   * Reads at the revision that the first read has confirmed, which takes no round among the nodes.
   * Resolves with undefined if the current entries are needed instead.
   */
  async #getConfirmed(keys: readonly string[]): Promise<Found | undefined> {
    const { context, settings } = this.#root;
    // Concurrent runs do better to share a batch and its round, and a batch can't name a revision.
    const isBatched = settings.autoPipeline && context.writes.runs > 1;
    if (this.#revision === undefined || this.#isCompacted || isBatched) return undefined;
    try {
      const { found } = await this.#get(keys, [], this.#revision);
      return hasExpired(found) ? undefined : found;
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      this.#isCompacted = true;
      return undefined;
    }
  }

  /** It asks for the current entries first, since those that are unchanged need no history. */
  async #getAtRevision(keys: readonly string[]): Promise<Found> {
    const latest = await this.#get(keys);
    const revision = (this.#revision ??= latest.revision);
    const changed = keys.filter(
      (key) => BigInt(latest.found.get(key)?.revision ?? latest.revision) > BigInt(revision),
    );
    if (changed.length === 0) return latest.found;
    const past = (await this.#get(changed, [], revision)).found;
    const current = hasExpired(past) ? await this.#advance(keys) : undefined;
    return current ?? new Map([...latest.found, ...past]);
  }

  /**
   * Moves the snapshot to the current revision, if everything fetched so far is unchanged. Treating
   * an expired key as missing would mix two revisions: it may have expired after other changes.
   * Resolves with undefined if the snapshot stays at its revision, where the key still exists.
   */
  async #advance(keys: readonly string[]): Promise<Found | undefined> {
    this.#isPast ||= this.#fetched.length > TXN_CHECKS_MAX;
    const latest = this.#isPast ? undefined : await this.#get(keys, this.#fetched);
    if (latest?.succeeded === true) {
      this.#revision = latest.revision;
      return latest.found;
    }
    this.#isPast = true;
    return this.#mayRestart ? this.#restart() : undefined;
  }

  #restart(): never {
    this.isOutdated = true;
    const message = 'one key expired and others changed, so the transaction is restarting';
    throw createError({ code: 'check-failed', message, retryable: true });
  }

  #get(keys: readonly string[], compares: readonly object[] = [], revision?: string) {
    const body = { compares, then: keys.map((key) => ({ op: 'get', key })) };
    const claims = keys.map((key) => ({ access: 'read', key }) as const);
    const read = (response: ResponseBody, origin: string) => {
      this.#origin = origin;
      const { results, ...answer } = readTransactionResult(this.#root, response);
      return { ...answer, found: new Map(keys.map((key, index) => [key, results[index]?.entries[0]])) };
    };
    const query = revision === undefined ? {} : { revision, consistency: 'stale' };
    // The node of the earlier reads has the revision, whereas another may have to wait for it.
    const preferred = revision === undefined ? undefined : this.#origin;
    return this.#send((limits) =>
      this.#root.request('txn', { body, claims, query, preferred }, read, limits),
    );
  }
}

function hasExpired(found: Found): boolean {
  return [...found].some(([key, entry]) => entry?.ttlMs === 0 && !isTimedJobKey(key));
}
