/**
 * Limits that server and client share. Those that `state-machine/kv/` imports are part of the state
 * format: they decide which commands of a log are valid.
 */

/** Keys have 1 to this many bytes in UTF-8. */
export const KEY_BYTES_MAX = 4096;

/** Entries per page of a listing. */
export const LIST_LIMIT_MAX = 1000;
/** The keys that a listing passes over. */
export const LIST_OFFSET_MAX = 999_999_999;

/** Entries of `/cluster/log`: default and limit. */
export const LOG_LIMIT = 100;
export const LOG_LIMIT_MAX = 1000;

/**
 * Writes of one session that may be pending at the same time: sequence numbers must be below the
 * lowest pending one plus this.
 */
export const SESSION_WINDOW = 1024;

/**
 * If half of all sessions are open, further ones expire after this time: many short-lived clients,
 * such as `kv set` in a loop, would otherwise keep out everybody else for `sessions.ttl`. Longer
 * than calls usually take, since a session must outlive the retries of a write.
 */
export const CROWDED_SESSION_MS = 60_000;

/** The longest time to live, in milliseconds: 100 years, so that a deadline stays exact. */
export const TTL_MS_MAX = 100 * 365 * 24 * 3_600_000;

/** The leases of a cluster. */
export const LEASES_MAX = 100_000;

/** The keys of one lock or election of etcd. */
export const CONTENDERS_MAX = 10_000;

/** The longest delay of a timer in Node.js. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** The names of users and roles. */
export const NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/;

/** Checks and operations of one transaction. */
export const TXN_CHECKS_MAX = 1000;
export const TXN_OPS_MAX = 1000;

/** The keys that one run of `transact` may list or count. Other writes wait for their check. */
export const TXN_LISTED_KEYS_MAX = 10_000;

/** Operations of one pipeline. */
export const PIPELINE_OPS_MAX = 1000;

/** In a pipeline, a transaction that only gets or compares this many single keys is a read. */
export const PIPELINE_TXN_READS_MAX = 64;

/** In a pipeline, a page of a listing ends at this many entries, or at this size. */
export const PIPELINE_LIST_LIMIT_MAX = 64;
export const PIPELINE_LIST_BYTES_MAX = 64 * 1024;

/** Bytes of the values that the reads of one pipeline return; only the last one may exceed it. */
export const PIPELINE_READ_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The longest body of a single write: JSON may need six characters per byte (`\u0000`), and the
 * rest is for the key and the fields.
 */
export function bodyBytesMax(valueBytesMax: number): number {
  return 6 * valueBytesMax + 64 * 1024;
}

/** The longest body of a transaction or a pipeline. */
export function batchBodyBytesMax(valueBytesMax: number): number {
  return Math.max(bodyBytesMax(valueBytesMax), 8 * 1024 * 1024);
}

/** Events per request: default and limit. */
export const EVENTS_LIMIT = 100;
export const EVENTS_LIMIT_MAX = 10_000;

/** What is wrong with a time to live, to follow the name of the field; undefined if it is valid. */
export function ttlError(ttlMs: unknown): string | undefined {
  const fits = Number.isSafeInteger(ttlMs) && Number(ttlMs) >= 1 && Number(ttlMs) <= TTL_MS_MAX;
  return fits ? undefined : `must be a whole number of milliseconds from 1 to ${TTL_MS_MAX}`;
}

/** Whether other names may begin with this prefix, as `tenant10` does with `tenant1`. */
export function mayOverlap(prefix: string): boolean {
  // Without `^.*`, Node.js 26 misses a final letter that takes two UTF-16 code units.
  return /^.*[\p{L}\p{M}\p{N}]$/su.test(prefix);
}

/** What is wrong with a key, to be appended to the name of the field; undefined if it is valid. */
export function keyError(key: string): string | undefined {
  if (key.length === 0) return 'must not be empty';
  if (!key.isWellFormed()) return 'must not contain a lone surrogate';
  // A UTF-16 unit takes at most three bytes in UTF-8, so short keys need not be encoded.
  if (key.length * 3 <= KEY_BYTES_MAX) return undefined;
  return new TextEncoder().encode(key).length > KEY_BYTES_MAX
    ? `must not be longer than ${KEY_BYTES_MAX} bytes in UTF-8`
    : undefined;
}

/** The characters of a token's label. */
export const TOKEN_LABEL_LENGTH_MAX = 64;

/** Limited, since every node keeps all quotas in memory. Part of the state format. */
export const QUOTAS_MAX = 10_000;

/** The most keys of one lease in a state without `largeLeases`. */
export const LEASE_KEYS_MAX = 10_000;

/** A smaller step of a clock only makes up for drift, and is followed at once. */
export const JUMP_MS_MIN = 1000;

/**
 * Of sessions, leases and watches, a tenant may hold this many times as many as are still free (the
 * dynamic threshold of Choudhury and Hahne, 1998). So one tenant takes nine tenths, and ten leave
 * one hundredth.
 */
export const HELD_PER_FREE = 9;

/**
 * Revisions are log indexes, and lost nodes may have used some that a survivor has not seen. So
 * `--force-new-cluster` skips this many, more than a survivor is ever likely to lag.
 */
export const SKIPPED_REVISIONS = 100_000;
