/** gRPC codes and etcd's error messages, by which its clients recognise errors. */

import { ERRORS, type ErrorCode } from '../../../api/errors.js';
import { ExpectedError, ServiceError } from '../../../api/service-error.js';

/** The number of each code, and the HTTP status that etcd's gateway uses for it. */
const CODES = {
  CANCELLED: [1, 499],
  UNKNOWN: [2, 500],
  INVALID_ARGUMENT: [3, 400],
  DEADLINE_EXCEEDED: [4, 504],
  NOT_FOUND: [5, 404],
  PERMISSION_DENIED: [7, 403],
  RESOURCE_EXHAUSTED: [8, 429],
  FAILED_PRECONDITION: [9, 400],
  OUT_OF_RANGE: [11, 400],
  UNIMPLEMENTED: [12, 501],
  INTERNAL: [13, 500],
  UNAVAILABLE: [14, 503],
  UNAUTHENTICATED: [16, 401],
} as const;
type CodeName = keyof typeof CODES;

export const OK = 0;
export const CANCELLED = CODES.CANCELLED[0];
/** On this code, clients retry on another node. */
export const UNAVAILABLE = CODES.UNAVAILABLE[0];

export class EtcdError extends ExpectedError {
  override readonly name = 'EtcdError';
  readonly code: number;
  readonly httpStatus: number;

  constructor(code: CodeName, message: string, options?: ErrorOptions) {
    super(message, options);
    [this.code, this.httpStatus] = CODES[code];
  }
}

/** Clients compare the whole text, so nothing may be added. */
const KNOWN: Partial<Record<ErrorCode, readonly [CodeName, string?]>> = {
  unauthenticated: ['UNAUTHENTICATED', 'etcdserver: invalid auth token'],
  forbidden: ['PERMISSION_DENIED', 'etcdserver: permission denied'],
  'protected-mode': ['PERMISSION_DENIED'],
  'too-large': ['INVALID_ARGUMENT', 'etcdserver: request is too large'],
  'rate-limited': ['RESOURCE_EXHAUSTED', 'etcdserver: too many requests'],
  overloaded: ['RESOURCE_EXHAUSTED', 'etcdserver: too many requests'],
  'no-leader': ['UNAVAILABLE', 'etcdserver: no leader'],
  'no-quorum': ['UNAVAILABLE', 'etcdserver: unhealthy cluster'],
  'shutting-down': ['UNAVAILABLE', 'etcdserver: server stopped'],
  'upgrade-pending': ['UNAVAILABLE'],
  timeout: ['UNAVAILABLE', 'etcdserver: request timed out'],
  'leadership-lost': [
    'UNAVAILABLE',
    'etcdserver: request timed out, possibly due to previous leader failure',
  ],
  'disk-full': ['RESOURCE_EXHAUSTED', 'etcdserver: mvcc: database space exceeded'],
  'lease-not-found': ['NOT_FOUND', 'etcdserver: requested lease not found'],
  'key-not-found': ['INVALID_ARGUMENT', 'etcdserver: key not found'],
  'lease-exists': ['FAILED_PRECONDITION', 'etcdserver: lease already exists'],
  'auth-conflict': ['FAILED_PRECONDITION'],
  'revision-compacted': ['OUT_OF_RANGE', 'etcdserver: mvcc: required revision has been compacted'],
};

/** Undefined for an internal error, whose details are not sent to clients. */
export function etcdErrorOf(error: unknown): EtcdError | undefined {
  if (error instanceof EtcdError) return error;
  if (!(error instanceof ServiceError)) return undefined;
  // A node that forwarded a write may not know whether it was applied.
  const key =
    error.outcome === 'unknown' && ERRORS[error.code].outcome === 'not-applied' ? 'timeout' : error.code;
  const [code, text = `quorumkv: ${error.message}`] = KNOWN[key] ?? ['INVALID_ARGUMENT'];
  return new EtcdError(code, text, { cause: error });
}

export const unimplemented = (what: string): EtcdError =>
  new EtcdError('UNIMPLEMENTED', `quorumkv: ${what} is not supported`);
