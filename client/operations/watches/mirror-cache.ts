/**
 * The saved copy of a mirror. It lacks the revision of the store: the cluster may be restored
 * before the copy is used, so no watch may resume from it.
 */

import { type KVError, messageOf } from '../../errors.js';
import { isRecord } from '../../json.js';
import type { MirrorCacheStorage } from '../../options.js';
import { fromBase64, toBase64, warn } from '../../platform.js';
import { withTimeout } from '../../transport/signals.js';
import type { WatchSource } from './watch-source.js';

type SavedEntry = readonly [key: string, revision: string, valueBase64: string];

/** A value before the codec has decoded it. */
export interface RawValue {
  readonly value: Uint8Array;
  readonly revision: string;
}

export class MirrorCache {
  readonly #storage: MirrorCacheStorage;
  readonly #source: WatchSource<unknown>;
  readonly #prefix: string;
  /** Keeps a program from starting with the copy of another cluster, or of other keys. */
  readonly #scope: string;
  /** The entries that the mirror shows, and those for which its `get` throws. */
  readonly #entries = new Map<string, SavedEntry>();
  #isRefused = false;
  #isSaveWaiting = false;
  #hasSaveFailed = false;
  /** Resolves when the latest save has ended, and never rejects. */
  #saved = Promise.resolve();

  constructor(storage: MirrorCacheStorage, source: WatchSource<unknown>, prefix: string) {
    this.#storage = storage;
    this.#source = source;
    this.#prefix = prefix;
    this.#scope = JSON.stringify([[...source.endpoints].sort(), source.prefix, prefix]);
  }

  /** Resolves with undefined if there is no usable copy. */
  async load(signal: AbortSignal): Promise<Map<string, RawValue> | undefined> {
    const { clock, timeoutMs } = this.#source;
    const result = await withTimeout(clock, this.#read(), timeoutMs, signal);
    if (result.settled) return result.value;
    if (!signal.aborted) this.#warn('used', `load timed out after ${timeoutMs} ms`);
    return undefined;
  }

  /** Records a change for the next save. Without an entry, the key is gone. */
  update(key: string, entry: RawValue | undefined): void {
    if (entry === undefined) this.#entries.delete(key);
    else this.#entries.set(key, [key, entry.revision, toBase64(entry.value)]);
  }

  /** After a refusal, saves an empty copy until the mirror reconnects and `error` is undefined. */
  recordError(error: KVError | undefined): void {
    if (error !== undefined && !isRefusal(error)) return;
    const wasRefused = this.#isRefused;
    this.#isRefused = error !== undefined;
    if (this.#isRefused !== wasRefused || this.#hasSaveFailed) this.save();
  }

  /** One save runs at a time. At most one more waits, and takes the entries when it starts. */
  save(): void {
    if (this.#isSaveWaiting) return;
    this.#isSaveWaiting = true;
    this.#saved = this.#saved.then(() => this.#write());
  }

  /** Waits for the pending saves, but no longer than the client's time limit. */
  async flush(): Promise<void> {
    const { clock, timeoutMs } = this.#source;
    const { settled } = await withTimeout(clock, this.#saved, timeoutMs, new AbortController().signal);
    if (!settled) this.#warn('saved', `save timed out after ${timeoutMs} ms`);
  }

  async #read(): Promise<Map<string, RawValue> | undefined> {
    try {
      const text = (await this.#storage.load()) ?? '';
      if (text === '') return undefined;
      const { scope, entries } = parseCopy(text);
      if (scope !== this.#scope) throw new Error('it was saved for other endpoints or another prefix');
      return new Map(entries.map(([key, revision, value]) => [key, { revision, value: fromBase64(value) }]));
    } catch (error) {
      this.#warn('used', messageOf(error));
      return undefined;
    }
  }

  async #write(): Promise<void> {
    this.#isSaveWaiting = false;
    try {
      const copy = { scope: this.#scope, entries: [...this.#entries.values()] };
      await this.#storage.save(this.#isRefused ? '' : JSON.stringify(copy));
      this.#hasSaveFailed = false;
    } catch (error) {
      if (!this.#hasSaveFailed) this.#warn('saved', messageOf(error));
      this.#hasSaveFailed = true;
    }
  }

  #warn(action: 'used' | 'saved', reason: string): void {
    const prefix = JSON.stringify(this.#source.prefix + this.#prefix);
    warn(new Error(`the mirror cache for ${prefix} was not ${action}: ${reason}`));
  }
}

/** An error with a cause is not the cluster's: the function `auth.token` has failed. */
function isRefusal({ code, cause }: KVError): boolean {
  return code === 'forbidden' || (code === 'unauthenticated' && cause === undefined);
}

function parseCopy(text: string): { readonly scope: unknown; readonly entries: readonly SavedEntry[] } {
  let copy: unknown;
  try {
    copy = JSON.parse(text);
  } catch {
    // The parser's message would quote the text, which may have secrets.
  }
  const { scope, entries } = isRecord(copy) ? copy : {};
  if (Array.isArray(entries) && entries.every(isSavedEntry)) return { scope, entries };
  throw new Error('it is damaged; load must return exactly the text that was passed to save');
}

function isSavedEntry(entry: unknown): entry is SavedEntry {
  return Array.isArray(entry) && entry.length === 3 && entry.every((part) => typeof part === 'string');
}
