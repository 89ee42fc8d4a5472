/** Classifies requests: which node they are for, and whether they may be retried. */

import { PATHS } from '../api/paths.js';
import { HEADERS } from '../api/types.js';
import type { Operation } from '../client/calls/operation.js';

export interface Target {
  /** Path and query, exactly as the client sent them. */
  readonly path: string;
  /** Without the query; still percent-encoded. */
  readonly pathname: string;
  readonly searchParams: URLSearchParams;
}

export interface RequestKind extends Pick<Operation<unknown>, 'isWrite' | 'isAtMostOnce' | 'route'> {
  /** A write that supports sessions, and came without one. */
  readonly takesSession: boolean;
  /** A watch, a stream of events or a backup: the response has no limit in time or size. */
  readonly isStream: boolean;
}

/** Writes on these paths and below `/kv/` support sessions (`KV-Session`). */
const SESSION_PATHS: ReadonlySet<string> = new Set([
  PATHS.set,
  PATHS.delete,
  PATHS.increment,
  PATHS.kv,
  PATHS.txn,
]);
const STREAM_PATHS: ReadonlySet<string> = new Set([PATHS.watch, PATHS.snapshot]);
/** Every node answers these from its local state. */
const LOCAL_PATHS: ReadonlySet<string> = new Set([PATHS.openapi, PATHS.readyz, PATHS.health, PATHS.status]);

/**
 * Whether a node has to evaluate the preconditions of a write before it proposes it. Such a write
 * can't use a session.
 */
function needsReadFirst(headers: Readonly<Record<string, unknown>>): boolean {
  const { 'if-match': ifMatch = '*', 'if-none-match': ifNoneMatch = '*' } = headers;
  return String(ifMatch).includes(',') || String(ifNoneMatch).trim() !== '*';
}

export function kindOf(
  method: string,
  { pathname, searchParams }: Target,
  headers: Readonly<Record<string, unknown>>,
): RequestKind {
  if (['GET', 'HEAD', 'OPTIONS'].includes(method)) {
    const isEvents = pathname === PATHS.events && String(headers['accept']).includes('text/event-stream');
    const isStream = isEvents || STREAM_PATHS.has(pathname);
    const isStale = searchParams.get('consistency') === 'stale';
    const isForAnyNode = isStream || isStale || LOCAL_PATHS.has(pathname) || method === 'OPTIONS';
    const route = isForAnyNode ? 'any' : 'leader';
    return { isWrite: false, route, takesSession: false, isStream: isStream && method === 'GET' };
  }
  const common = { route: 'leader', isStream: false } as const;
  // Safe to retry like a read: if a session is opened twice, the extra one expires.
  if (pathname === PATHS.sessions) return { ...common, isWrite: false, takesSession: false };
  const hasSession = headers[HEADERS.session.toLowerCase()] !== undefined;
  const supportsSession = SESSION_PATHS.has(pathname) || pathname.startsWith(`${PATHS.kv}/`);
  const takesSession = !hasSession && supportsSession && !needsReadFirst(headers);
  return { ...common, isWrite: true, takesSession, isAtMostOnce: !hasSession && !takesSession };
}
