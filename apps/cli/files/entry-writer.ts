/** Writes the entries of an import, but leaves held locks and keys on a lease unchanged. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { ConflictError, SessionExpiredError, TooLargeError, type KVEntry } from 'quorumkv-client';
import { TXN_OPS_MAX } from '../../../api/limits.js';
import { isTimedJobKey } from '../../../api/queues.js';
import { decodeLockHolder } from '../../../api/types/locks.js';
import { toWritableDate } from '../../../api/write-options.js';
import type { Context } from '../context.js';
import type { Value } from '../value.js';
import type { Entry } from './entry.js';

/** In how many sessions one entry is tried. Even a single expiry during a write is rare. */
const SESSIONS_MAX = 3;

export type Outcome = 'written' | 'expired' | 'held';

type LiveEntry = KVEntry<Value> | undefined;

export class EntryWriter {
  readonly #client: Context['client'];
  readonly #signal: AbortSignal;
  /** The earliest date of a key that was found to exist. Later dates need no read. */
  #earliestLiveMs = Infinity;
  /** While reads find keys, each write reads first. Otherwise it assumes that its key is new. */
  #isReplacing = false;
  #nextRead: { readonly keys: string[]; readonly entries: Promise<LiveEntry[]> } | undefined;

  constructor(client: Context['client'], signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  /** Asks the cluster whether a date has passed, since the clock of this machine may be wrong. */
  async write(entry: Entry): Promise<Outcome> {
    const { key, expiresAt = Infinity } = entry;
    if (!(await this.#setWithRetry(entry))) return 'held';
    if (expiresAt >= this.#earliestLiveMs || isTimedJobKey(key)) return 'written';
    if (!(await this.#client.has(key, { consistency: 'linearizable', signal: this.#signal })))
      return 'expired';
    this.#earliestLiveMs = Math.min(this.#earliestLiveMs, expiresAt);
    return 'written';
  }

  /**
   * Sets the entry again if the session has expired, even if the first attempt may have been
   * applied. That is safe: it can't be applied any more, and no other client writes these keys
   * during an import.
   */
  async #setWithRetry(entry: Entry): Promise<boolean> {
    for (let sessions = 1; ; sessions += 1) {
      try {
        return await this.#setUnlessHeld(entry);
      } catch (error) {
        const expired = error instanceof SessionExpiredError && error.code === 'session-expired';
        if (!expired || sessions === SESSIONS_MAX) throw error;
      }
    }
  }

  /**
   * Written over a live lock or registration, an entry would take the key from its holder, and
   * outlive it. This resolves with false instead.
   */
  async #setUnlessHeld({ key, value, ttlMs, pauseTtl, expiresAt }: Entry): Promise<boolean> {
    const signal = this.#signal;
    const expiry = {
      // With a unit, the SDK accepts even a stored TTL that looks like a timestamp.
      ttlMs: ttlMs === undefined ? undefined : `${ttlMs}ms`,
      pauseTtl,
      expiresAt: expiresAt === undefined ? undefined : new Date(toWritableDate(expiresAt)),
    };
    const isJob = isTimedJobKey(key);
    let live = this.#isReplacing && !isJob ? await this.#read(key) : undefined;
    if (isHeld(live)) return false;
    try {
      const condition = live === undefined ? { ifAbsent: !isJob } : { ifRevision: live.revision };
      await this.#client.set(key, value, { signal, ...condition, ...expiry });
      return true;
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    }
    // Unlike a revision, these compares hold for a key that is updated all the time. A lock that is
    // taken meanwhile is a new key.
    for (live = await this.#read(key); !isHeld(live); live = await this.#read(key)) {
      const compares = [
        { key, createRevision: live?.createRevision ?? null },
        { key, lease: null },
      ];
      const then = [{ op: 'set', key, value, ...expiry } as const];
      if ((await this.#client.transaction({ compares, then }, { signal })).succeeded) return true;
    }
    return false;
  }

  /** The reads of one turn of the event loop share a transaction. */
  async #read(key: string): Promise<LiveEntry> {
    if (this.#nextRead === undefined || this.#nextRead.keys.length === TXN_OPS_MAX) {
      const keys: string[] = [];
      const entries = nextTurn().then(() => {
        this.#nextRead = undefined;
        return this.#readAll(keys);
      });
      this.#nextRead = { keys, entries };
    }
    const at = this.#nextRead.keys.push(key) - 1;
    return (await this.#nextRead.entries)[at];
  }

  /** Halves the keys until their values fit a response, and they fit a proxy's limit on bodies. */
  async #readAll(keys: readonly string[]): Promise<LiveEntry[]> {
    try {
      const then = keys.map((key) => ({ op: 'get', key }) as const);
      const { results } = await this.#client.transaction({ then }, { signal: this.#signal });
      this.#isReplacing = results.some(({ count }) => count > 0);
      return results.map(({ entries }) => entries[0]);
    } catch (error) {
      if (!(error instanceof TooLargeError) || keys.length === 1) throw error;
      const half = keys.length >> 1;
      return [...(await this.#readAll(keys.slice(0, half))), ...(await this.#readAll(keys.slice(half)))];
    }
  }
}

function isHeld(live: LiveEntry): boolean {
  if (live?.lease !== undefined) return true;
  return (
    live?.ttlMs !== undefined && typeof live.value === 'string' && decodeLockHolder(live.value) !== undefined
  );
}
