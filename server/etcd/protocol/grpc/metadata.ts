/** The header fields that gRPC defines: the deadline of a call, and its status. */

import type { IncomingHttpHeaders } from 'node:http';
import { TIMER_MS_MAX } from '../../../../api/limits.js';
import { FIELD_OVERHEAD_BYTES, type Fields } from '../http2/http2.js';
import { EtcdError } from '../status.js';

export const RESPONSE_HEADERS: Fields = { ':status': '200', 'content-type': 'application/grpc' };
export const OK_TRAILERS: Fields = { 'grpc-status': '0' };

/** A message may quote the request; clients limit the size of header fields. */
const MESSAGE_BYTES_MAX = 2048;
/** Bytes that gRPC requires to be percent-encoded, including `%`; clients decode no others. */
const UNPRINTABLE = /[^ -$&-~]/g;

/** The trailers of a call that has failed. */
export function encodeStatus({ code, message }: EtcdError): Fields {
  const bytes = Buffer.from(message).toString('latin1', 0, MESSAGE_BYTES_MAX);
  const escape = (byte: string): string =>
    `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  return { 'grpc-status': String(code), 'grpc-message': bytes.replace(UNPRINTABLE, escape) };
}

/** The only fields of a call that has failed before its first response. */
export function encodeRefusal(failure: EtcdError): Fields {
  return { ...RESPONSE_HEADERS, 'grpc-accept-encoding': 'gzip', ...encodeStatus(failure) };
}

/** The size of header fields, counted as in RFC 9113 §6.5.2. */
export function measureFields(fields: IncomingHttpHeaders): number {
  let bytes = 0;
  for (const name in fields) bytes += name.length + String(fields[name]).length + FIELD_OVERHEAD_BYTES;
  return bytes;
}

const TIMEOUT = /^\d{1,9}[HMSmun]$/;
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** The value of `grpc-timeout` in whole milliseconds, rounded up; undefined if it is malformed. */
export function parseTimeout(text: string): number | undefined {
  const unitMs = UNIT_MS[text.slice(-1)];
  return unitMs !== undefined && TIMEOUT.test(text)
    ? Math.ceil(Number.parseInt(text, 10) * unitMs)
    : undefined;
}

/**
 * Calls `fail` at the deadline of a call, if it has one, and at once if that is malformed. A
 * deadline too late for a timer counts as none.
 */
export function startDeadline(
  { 'grpc-timeout': timeout }: IncomingHttpHeaders,
  fail: (failure: EtcdError) => void,
): NodeJS.Timeout | undefined {
  if (timeout === undefined) return undefined;
  const timeoutMs = parseTimeout(String(timeout));
  if (timeoutMs === undefined) fail(new EtcdError('INTERNAL', `malformed grpc-timeout: ${String(timeout)}`));
  if (timeoutMs === undefined || timeoutMs > TIMER_MS_MAX) return undefined;
  return setTimeout(() => fail(new EtcdError('DEADLINE_EXCEEDED', 'context deadline exceeded')), timeoutMs);
}
