/** The types for kept changes: who changed a key, and how to put it back. */

import type { OlderVersions } from '../api/types/history.js';
import type { CallOptions, ReadOptions } from './options.js';
import type { ChangeOrigin, KVVersion } from './types.js';

/** Options of `keepHistory`. A limit that is left out stays as it is in an existing rule. */
export interface KeepHistoryOptions extends CallOptions {
  /** The most changes to keep for each key, up to 100. Default: 20. */
  changesMax?: number | undefined;
  /** The most to keep for all keys together: bytes, or a size such as `'1GiB'`. Default: 64 MiB. */
  bytesMax?: number | string | undefined;
}

/** Options of `keptChanges`. */
export interface KeptChangesOptions extends Omit<ReadOptions, 'revision'> {
  /** The maximum number of changes. Default: all that are kept. */
  limit?: number | undefined;
}

/** Options of `revert`. */
export interface RevertOptions extends CallOptions {
  /** The revision of a version that `history` yields. Default: the one before the last change. */
  to?: string | undefined;
}

/**
 * What `revert` did. `revision` is that of its write, and `restored` that of the old version. With
 * `isExpiryLost`, that version had an expiry or a lease, but the key now has neither. With
 * `isExpiryKept`, the key keeps its present expiry or lease in place of that version's. With
 * `isUnchanged`, the key has the same value and expiry as before the call, or is still missing.
 */
export type RevertResult =
  | {
      readonly type: 'put';
      readonly revision: string;
      readonly restored: string;
      readonly isExpiryLost?: true;
      readonly isExpiryKept?: true;
      readonly isUnchanged?: true;
    }
  | { readonly type: 'delete'; readonly isUnchanged?: true };

/** A change that a rule keeps. `history` has its value. */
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
  /** Tells it from a `KVVersion`. */
  readonly type: 'erased';
  /** Who erased the value, and when. */
  readonly erased: ChangeOrigin;
}

/** A page of `historyPages`. */
export interface HistoryPage<V = string> {
  /** The newest first. */
  readonly versions: readonly (KVVersion<V> | ErasedVersion)[];
  /** Whether a rule keeps the changes of the key. */
  readonly isKept: boolean;
  /** On the page with the oldest version: whether the key had any before it. */
  readonly older?: OlderVersions;
}
