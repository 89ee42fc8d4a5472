/** The types for kept changes: who changed a key, and how to put it back. */

import type { OlderVersions } from '../api/types/history.js';
import type { CallOptions, Duration, ReadOptions } from './options.js';
import type { ChangeOrigin, KVVersion } from './types.js';

/** Options for `keepHistory`. When you update a rule, omitted limits stay unchanged. */
export interface KeepHistoryOptions extends CallOptions {
  /** The maximum number of changes to keep per key, up to 100. Default: 20. */
  changesMax?: number | undefined;
  /** The maximum total size, in bytes or as a string such as `'1GiB'`. Default: 64 MiB. */
  bytesMax?: number | string | undefined;
}

export interface KeptChangesOptions extends Omit<ReadOptions, 'revision'> {
  /** The maximum number of changes. Default: all that are kept. */
  limit?: number | undefined;
}

export interface RevertOptions extends CallOptions {
  /** The revision of a version that `history` yields. Default: the one before the last change. */
  to?: string | undefined;
  /**
   * A new time to live, which replaces the key's expiry and lease, or null to make the key
   * permanent. Required if the old version had an expiry or a lease, and the key now has neither.
   */
  ttlMs?: Duration | null | undefined;
}

/**
 * The result of `revert`. `revision` identifies the new write, and `restored` the old version.
 * `isExpiryKept` means that the key kept its current expiry or lease instead of the old version's.
 * `isUnchanged` means that the key has the same value and expiry as before, or is still missing.
 */
export type RevertResult =
  | {
      readonly type: 'put';
      readonly revision: string;
      readonly restored: string;
      readonly isExpiryKept?: true;
      readonly isUnchanged?: true;
    }
  | { readonly type: 'delete'; readonly isUnchanged?: true };

/** A change kept by a history rule. Use `history` to read its value. */
export interface KeptChange extends ChangeOrigin {
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete';
  /** The key, without the prefix of the namespace. */
  readonly key: string;
  /** The revision of the change. */
  readonly revision: string;
  /** Present if the key was deleted because it expired. */
  readonly reason?: 'expired';
}

/** A write whose value `eraseHistory` has erased. */
export interface ErasedVersion extends Omit<KeptChange, 'type' | 'reason'> {
  /** Distinguishes this from a `KVVersion`. */
  readonly type: 'erased';
  /** Who erased the value, and when. */
  readonly erased: ChangeOrigin;
}

/** A page of `historyPages`. */
export interface HistoryPage<V = string> {
  /** The newest first. */
  readonly versions: readonly (KVVersion<V> | ErasedVersion)[];
  /** Whether a history rule covers the key. */
  readonly isKept: boolean;
  /** Whether the key had even older versions. Set on the page with the oldest version. */
  readonly older?: OlderVersions;
}
