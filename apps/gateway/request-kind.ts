/** Classifies requests by the table of operations: their node, and how they may be retried. */

import type { IncomingHttpHeaders } from 'node:http';
import type { OperationSpec, Retry } from '../../api/operations/operation.js';
import { type NamedOperation, retryFor } from '../../api/operations/table.js';
import { PATHS } from '../../api/paths.js';
import { OP_KINDS, readRequest } from '../../api/pipeline-codec.js';
import { isPriorityCall, mayBePriorityCall } from '../../api/priority-lane.js';
import { WAIT_MS, WAIT_MS_MAX } from '../../api/queues.js';
import { HEADERS } from '../../api/types.js';
import { isRecord } from '../../client/json.js';
import { USER_AGENT } from '../../client/transport/http-transport.js';

export interface Target {
  /** Path and query, exactly as the client sent them. */
  readonly path: string;
  /** Without the query; still percent-encoded. */
  readonly pathname: string;
  readonly searchParams: URLSearchParams;
}

export interface RequestKind {
  readonly retry: Retry;
  readonly route: OperationSpec['node'];
  /** A write that supports sessions, and came without one. */
  readonly takesSession: boolean;
  /** A watch, a long poll, a stream of events or a backup: it holds its connection for long. */
  readonly isStream: boolean;
  /** Its answer begins only when the node has taken a snapshot. */
  readonly isBackup?: boolean;
  /**
   * A batch of the SDK's calls. Only the SDK can tell which of them to repeat, so the gateway
   * doesn't. But it leaves a silent node early, because each write in a batch has a session.
   */
  readonly isBatch?: boolean;
  /** In a browser the SDK has no user agent of its own, but it names its cluster. */
  readonly isFromSdk: boolean;
}

interface Request {
  readonly method: string;
  readonly target: Target;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/** @param operation undefined if the table lacks it, though a newer node may know it */
export function kindOf(operation: OperationSpec | undefined, request: Request): RequestKind {
  const { method, target, headers } = request;
  const isFromSdk = headers['user-agent'] === USER_AGENT || HEADERS.cluster.toLowerCase() in headers;
  if (SAFE_METHODS.has(method)) {
    const isStream =
      operation?.stream === 'always' ||
      (operation?.stream === 'if-accepted' && String(headers.accept).includes('text/event-stream'));
    const isStale = target.searchParams.get('consistency') === 'stale';
    const route = isStream || isStale || method === 'OPTIONS' ? 'any' : (operation?.node ?? 'leader');
    const isLong = isStream || operation?.isLongPoll === true;
    const isBackup = method === 'GET' && operation?.path === PATHS.snapshot;
    return {
      retry: 'read',
      route,
      isBackup,
      takesSession: false,
      isFromSdk,
      isStream: isLong && method === 'GET',
    };
  }
  const retry = operation === undefined ? 'at-most-once' : retryOfWrite(operation, request, isFromSdk);
  const takesSession = retry === 'session' && !hasSession(headers);
  return {
    retry,
    route: operation?.node ?? 'leader',
    takesSession,
    isFromSdk,
    isStream: operation?.isLongPoll === true,
    isBatch:
      isFromSdk &&
      operation?.path === PATHS.pipeline &&
      headers['content-type'] === 'application/octet-stream',
  };
}

/** A longer body of a set or a transaction is no renewal of a lock, and is not parsed. */
const RENEWAL_BYTES_MAX = 4096;

/** Whether it takes the priority lane. A pipeline in JSON does not, since the SDK sends none. */
export function isPriorityRequest(operation: NamedOperation | undefined, body: Buffer): boolean {
  if (operation?.name === 'pipeline') {
    const ops = readRequest(body)?.ops ?? [];
    return ops.length > 0 && ops.every(({ kind, value }) => kind === OP_KINDS.json && isPriorityOp(value));
  }
  if (operation === undefined || !mayBePriorityCall(operation.name)) return false;
  if ((operation.name === 'set' || operation.name === 'txn') && body.length > RENEWAL_BYTES_MAX) return false;
  const fields = operation.body === undefined ? undefined : parseBounded(body);
  return isPriorityCall(operation.name, isRecord(fields) ? fields : undefined);
}

function isPriorityOp(json: Buffer): boolean {
  const fields = parseBounded(json);
  return isRecord(fields) && typeof fields['op'] === 'string' && isPriorityCall(fields['op'], fields);
}

/** For how long the node may hold back its answer on purpose. */
export function waitMsOf(operation: OperationSpec | undefined, { searchParams }: Target): number {
  if (operation?.isLongPoll !== true) return 0;
  const waitMs = Number(searchParams.get('waitMs') ?? WAIT_MS);
  return waitMs > 0 ? Math.min(waitMs, WAIT_MS_MAX) : 0;
}

function retryOfWrite(operation: OperationSpec, { headers, body }: Request, isFromSdk: boolean): Retry {
  const { retry, isReadOnly } = operation;
  if (retry !== 'session' || hasSession(headers)) return retry;
  // The SDK sends no session if the lease's id is never used again, and nobody reads the count.
  if (isFromSdk && operation.path === PATHS.revokeLease) return 'idempotent';
  if (needsReadFirst(headers)) return 'at-most-once';
  return isReadOnly === undefined ? retry : retryFor(operation, parseBounded(body));
}

function hasSession(headers: IncomingHttpHeaders): boolean {
  return headers[HEADERS.session.toLowerCase()] !== undefined;
}

/**
 * Whether a node has to evaluate the preconditions of a write before it proposes it. Such a write
 * can't use a session.
 */
function needsReadFirst(headers: IncomingHttpHeaders): boolean {
  const { 'if-match': ifMatch = '*', 'if-none-match': ifNoneMatch = '*' } = headers;
  return ifMatch.includes(',') || ifNoneMatch.trim() !== '*';
}

/**
 * Parsing takes time by the number of values, each of which follows one of these characters. The
 * largest transaction has about 20,000.
 */
const OPENERS = ['{', '[', ','] as const;
const OPENERS_MAX = 100_000;

/** Undefined if it is no JSON, or has so many values that parsing would hold up other requests. */
export function parseBounded(body: Buffer): unknown {
  const text = body.toString();
  let count = 0;
  for (const opener of OPENERS)
    for (let at = text.indexOf(opener); at >= 0; at = text.indexOf(opener, at + 1))
      if ((count += 1) > OPENERS_MAX) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
