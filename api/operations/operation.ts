/** A row of the table of operations: what nodes, gateway and SDK have to agree on. */

import type { ErrorCode } from '../errors.js';

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE' | 'PATCH';

/**
 * Who may make a request, if the node requires credentials.
 *
 * - `public`: everybody, since it reveals no stored data.
 * - `user`: every client that has authenticated, whatever its rights.
 * - `read`, `write`: a client with that right to the keys, which the service checks one by one.
 * - `read-all`: a client that may read every key, since the answer may name any.
 * - `admin`: an administrator.
 */
export type RequiredRights = 'public' | 'user' | 'read' | 'write' | 'read-all' | 'admin';

/**
 * What a client does when it can't know whether an attempt has taken effect.
 *
 * - `read`: it tries again. The request changes nothing, so its outcome is never unknown.
 * - `idempotent`: it tries again, since a second effect does no harm, however late it comes.
 * - `session`: it tries again with the same `KV-Session`, by which the cluster applies it once.
 * - `at-most-once`: it gives up, and reports the outcome `unknown`.
 */
export type Retry = 'read' | 'idempotent' | 'session' | 'at-most-once';

/** Stands for the type of some JSON. The compiler holds the server's schemas to it. */
export interface Json<T> {
  readonly type?: T;
}

export function json<T>(): Json<T> {
  return {};
}

export interface OperationSpec {
  readonly method: Method;
  /** With `{key}`, `{id}` or `{name}` for a variable part. Only a key may contain slashes. */
  readonly path: string;
  readonly summary: string;
  /** The names of its parameters; others are refused. */
  readonly query?: readonly string[];
  readonly body?: Json<object>;
  /** Absent if the answer is not JSON. */
  readonly output?: Json<object>;
  /** The statuses that come with the output. Default: 200. */
  readonly statuses?: readonly number[];
  /** Besides those of any request, of its rights, and of reading its body. */
  readonly errors?: readonly ErrorCode[];
  readonly rights: RequiredRights;
  readonly retry: Retry;
  /** Whether a request with this body, which is not checked yet, is retried as a `read` instead. */
  readonly isReadOnly?: (body: unknown) => boolean;
  /** Where clients send it, though every node takes it. A `stale` read always goes to `any`. */
  readonly node: 'leader' | 'any';
  /**
   * It concerns one `key`, and keeps its place among a client's calls on that key. A pipeline takes
   * it, with its name as `op`.
   */
  readonly isOrdered?: true;
  /**
   * The SDK sends such a call ahead of its other ordinary calls, since the lock, lease or claim
   * that it concerns would run out during a long wait.
   */
  readonly passesBursts?: true;
  /** It reads or writes keys, so the vitals include its rate and latency. */
  readonly isKeyAccess?: true;
  /** A node answers it while it starts. It refuses all others, and says what it is waiting for. */
  readonly isServedAtStart?: true;
  /** Its caller has a short timeout, so the gateway gives up early. */
  readonly isProbe?: true;
  /** The node may hold its answer back for the `waitMs` of its query, besides the usual time. */
  readonly isLongPoll?: true;
  /** The answer has no limit in time or size; `if-accepted`: with `Accept: text/event-stream`. */
  readonly stream?: 'always' | 'if-accepted';
  /** A special case of this operation, whose route answers it. It has a row to be documented. */
  readonly caseOf?: string;
}

/** Errors of everything that needs a leader. */
export const READ_ERRORS = [
  'no-leader',
  'no-quorum',
  'shutting-down',
  'timeout',
  'leadership-lost',
  'overloaded',
] as const;

export const WRITE_ERRORS = [...READ_ERRORS, 'disk-full', 'session-expired', 'session-conflict'] as const;

/** What most reads of stored data have in common. */
export const READ = { method: 'GET', rights: 'read', retry: 'read', node: 'leader' } as const;

/** What writes of keys have in common. */
export const KEY_WRITE = { rights: 'write', retry: 'session', node: 'leader', isKeyAccess: true } as const;

/** What changes of users, quotas and history rules have in common. */
export const ADMIN_WRITE = { rights: 'admin', retry: 'session', node: 'leader' } as const;

/** Errors of a change that needs no disk space. */
export const ADMIN_ERRORS = [
  ...READ_ERRORS,
  'session-expired',
  'session-conflict',
  'upgrade-pending',
] as const;

/** What changes of the members have in common. They aren't commands, so they take no session. */
export const CLUSTER_WRITE = { ...ADMIN_WRITE, retry: 'at-most-once' } as const;
