/**
 * Converts errors between nodes: JSON-RPC error objects on the wire, typed errors on both sides.
 */

import { JSONRPCErrorException as RpcError } from 'json-rpc-2.0';
import { z } from 'zod';
import { ERRORS, type ErrorCode, type Outcome } from '../../../api/errors.js';
import type { Departure } from '../../../membership/configuration.js';
import { errorCode } from '../../../persistence/files.js';
import { ServiceError } from '../../../api/service-error.js';
import { compileSchema } from '../../common/compile-schema.js';

/** The codes of JSON-RPC 2.0 (section 5.1), and our own in the range for implementations. */
export const RPC_CODES = Object.freeze({
  parseError: -32700,
  invalidRequest: -32600,
  methodNotFound: -32601,
  invalidParams: -32602,
  internalError: -32603,
  /** The call is for another cluster. */
  wrongCluster: -32001,
  /** The call is for another node, or for another incarnation of this one. */
  wrongReceiver: -32002,
  /** The sender was removed or replaced, according to the committed configuration. */
  replacedSender: -32003,
  /** The call does not identify sender, receiver and cluster. */
  missingIdentity: -32004,
  /** A Raft call on a connection without a successful `raft.hello`. */
  handshake: -32005,
  /** The node had no answer in time; the call may have been executed. */
  noAnswer: -32006,
  /** A `ServiceError`; `data` is `{code, outcome, retryAfterSeconds?}`. */
  service: -32010,
});

/** Thrown by methods to answer with a specific error. */
export { RpcError };

/** The error for text that is not valid JSON. */
export function parseError(detail: string): RpcError {
  return new RpcError('Parse error', RPC_CODES.parseError, { detail });
}

/** The error for JSON that is not a request. */
export function invalidRequest(detail: string): RpcError {
  return new RpcError('Invalid Request', RPC_CODES.invalidRequest, { detail });
}

/** The error for invalid params; `field` is the path of the invalid one. */
export function invalidParams(field: string, message: string): RpcError {
  return new RpcError(
    `Invalid params: ${field === '' ? 'params' : field}: ${message}`,
    RPC_CODES.invalidParams,
    { field },
  );
}

/** The first error of a schema, as path and message. */
export function firstFault(error: z.ZodError): { field: string; message: string } {
  const issue = error.issues[0];
  if (issue === undefined) return { field: '', message: 'not valid' };
  const unknown = issue.code === 'unrecognized_keys' ? issue.keys[0] : undefined;
  if (unknown !== undefined) {
    return { field: [...issue.path, unknown].join('.'), message: 'is not a field of this call' };
  }
  return { field: issue.path.join('.'), message: issue.message };
}

/** The params as the schema has checked them. @throws RpcError -32602, which names the field */
export function parseParams<T>(schema: z.ZodType<T>, params: unknown): T {
  const parsed = compileSchema(schema).safeParse(params);
  if (parsed.success) return parsed.data;
  const { field, message } = firstFault(parsed.error);
  throw invalidParams(field, message);
}

/**
 * - `never-sent`: nothing was sent; the call was certainly not executed.
 * - `lost`: the connection closed during the call, which may have been executed.
 * - `timed-out`: no answer in time; the call may have been, or may still be, executed.
 */
export type ChannelFault = 'never-sent' | 'lost' | 'timed-out';

/** A call without an answer. */
export class ChannelError extends Error {
  override readonly name = 'ChannelError';
  readonly fault: ChannelFault;
  constructor(fault: ChannelFault, message: string, options: { cause?: unknown } = {}) {
    super(message, options);
    this.fault = fault;
  }
}

/**
 * True if the other node is running but refused the connection, by its answer or because of a
 * certificate. Unlike with a node that is down, waiting does not help.
 */
export function isConnectionRejected(error: unknown): boolean {
  if (!(error instanceof ChannelError) || error.fault !== 'never-sent') return false;
  const code = errorCode(error.cause);
  return error.cause === undefined || (code !== undefined && /CERT|SIGNATURE/.test(code));
}

/** Converts a `ServiceError` to an error object. */
export function serviceErrorToRpc(error: ServiceError): RpcError {
  return new RpcError(error.message, RPC_CODES.service, {
    code: error.code,
    outcome: error.outcome,
    retryAfterSeconds: error.details.retryAfterSeconds,
  });
}

const serviceData = z.object({
  code: z.enum(Object.keys(ERRORS) as ErrorCode[]),
  outcome: z.enum(['not-applied', 'unknown']),
  retryAfterSeconds: z.number().nonnegative().exactOptional(),
});

/** Converts an error object back to a `ServiceError`; returns any other error unchanged. */
export function rpcToServiceError(error: unknown): unknown {
  if (!(error instanceof RpcError) || error.code !== RPC_CODES.service) return error;
  const data = serviceData.safeParse(error.data);
  if (!data.success) return error;
  const { code, ...details } = data.data;
  return new ServiceError(code, error.message, { ...details, cause: error });
}

const IDENTITY_CODES: ReadonlySet<number> = new Set([
  RPC_CODES.wrongCluster,
  RPC_CODES.wrongReceiver,
  RPC_CODES.replacedSender,
  RPC_CODES.missingIdentity,
  RPC_CODES.handshake,
]);

/**
 * True if the other node answered that the two nodes are not in the same cluster, or have other
 * identities than expected.
 */
export function isIdentityMismatch(error: unknown): error is RpcError {
  return error instanceof RpcError && IDENTITY_CODES.has(error.code);
}

/** True if the other node answered that this one was removed from the cluster. */
export function isDepartedRefusal(error: unknown): boolean {
  return readDeparture(error) !== undefined;
}

const departedData = z.object({ departed: z.literal(true), replaced: z.boolean().optional() });

/** How this node's disk has left the cluster, if the other node answered that it has. */
export function readDeparture(error: unknown): Departure | undefined {
  if (!(error instanceof RpcError) || error.code !== RPC_CODES.replacedSender) return undefined;
  const { data } = departedData.safeParse(error.data);
  return data && (data.replaced === true ? 'replaced' : 'removed');
}

const survivorData = z.object({ survivor: z.object({ incarnation: z.string(), raft: z.string() }) });

/** The disk and the Raft address of a node that has used `--force-new-cluster`. */
export type Survivor = z.infer<typeof survivorData>['survivor'];

/** Set if the other node answered that it has formed a new cluster without this one. */
export function readSurvivor(error: unknown): Survivor | undefined {
  if (!(error instanceof RpcError) || error.code !== RPC_CODES.wrongCluster) return undefined;
  return survivorData.safeParse(error.data).data?.survivor;
}

/** True if the port serves other methods, as a Raft address does for the control plane's. */
export function isMethodNotFound(error: unknown): boolean {
  return error instanceof RpcError && error.code === RPC_CODES.methodNotFound;
}

const REFUSALS: ReadonlySet<number> = new Set([
  RPC_CODES.parseError,
  RPC_CODES.invalidRequest,
  RPC_CODES.methodNotFound,
  RPC_CODES.invalidParams,
  ...IDENTITY_CODES,
]);

/** True if the other node refused the call before executing it. */
export function isRefusal(error: unknown): error is RpcError {
  return error instanceof RpcError && REFUSALS.has(error.code);
}

/** The outcome of a failed call: `not-applied` only if it certainly was not executed. */
export function outcomeOf(error: unknown): Outcome {
  if (error instanceof ServiceError) return error.outcome;
  if (error instanceof ChannelError) return error.fault === 'never-sent' ? 'not-applied' : 'unknown';
  return isRefusal(error) ? 'not-applied' : 'unknown';
}
