/** The two ends of a move between etcd and quorumkv. All revisions are those of the etcd API. */

import type { Received } from '../../../../api/etcd/messages.js';

export interface KeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The id of its lease in decimal, since it has 64 bits; or `NO_LEASE`. */
  readonly lease: string;
}

export const NO_LEASE = '0';

/** A deletion has only its key and revision. */
export type Change = KeyValue | (Pick<KeyValue, 'key' | 'modRevision'> & { readonly value?: undefined });

export interface Lease {
  readonly id: string;
  readonly ttlMs: number;
  readonly ttlLeftMs: number;
}

export interface Users {
  readonly users: readonly Received<'StoredUser'>[];
  readonly roles: readonly Received<'StoredRole'>[];
}

/** Whether a source requires a login. `hidden`: it does, but only shows its users to root. */
export type Auth = { readonly status: 'disabled' | 'hidden' } | ({ readonly status: 'enabled' } & Users);

export interface Source {
  /** For messages. */
  readonly name: string;
  /** The newest revision, and the number of keys at it. */
  status(): Promise<{ readonly revision: number; readonly keys: number }>;
  /** All keys at a revision that `status` returned. */
  pages(revision: number): AsyncIterable<readonly KeyValue[]>;
  leaseIds(): Promise<readonly string[]>;
  /** Undefined if the lease has ended. */
  lease(id: string): Promise<Lease | undefined>;
  auth(): Promise<Auth>;
  close(): Promise<void>;
}

export interface LiveSource extends Source {
  /**
   * All changes after the revision, in order. Each list has whole revisions. After `onLost`, the
   * next list, which may be empty, shows that the source is back.
   */
  watch(revision: number, onLost: (error: unknown) => void): AsyncIterable<readonly Change[]>;
}

export interface Target {
  /** For messages. */
  readonly name: string;
  isEmpty(): Promise<boolean>;
  /** Deletes all keys and leases. */
  clear(): Promise<void>;
  /** Makes sure that all later writes get a revision above this one. */
  raiseRevision(revision: number): Promise<void>;
  /** Applies changes of different keys in one transaction. */
  write(changes: readonly Change[]): Promise<void>;
  /** Does nothing if the lease exists. */
  grantLease(lease: Lease): Promise<void>;
  /** Keeps the lease from expiring, and resolves with how long that holds. */
  holdLease(lease: Lease): Promise<number>;
  /** Lets the lease expire when its time is up, and never earlier. */
  releaseLease(lease: Lease): Promise<void>;
  /** Does nothing if the lease has ended. */
  revokeLease(id: string): Promise<void>;
  /** Discards the history, and resolves with the newest revision. */
  compact(): Promise<number>;
}
