/**
 * JSON-RPC 2.0 independent of the transport: takes parsed requests, and returns answers. The server
 * of the package `json-rpc-2.0` would create ten promises a call, and does not limit batches.
 */

import { createJSONRPCErrorResponse, isJSONRPCID } from 'json-rpc-2.0';
import type { JSONRPCID, JSONRPCRequest } from 'json-rpc-2.0';
import type { BaseLogger } from 'pino';
import { isPlainObject } from '../../../configs/tree.js';
import { ServiceError } from '../../service/service.js';
import type { Channel } from './channel.js';
import { invalidParams, invalidRequest, RPC_CODES, RpcError, serviceErrorToRpc } from './errors.js';

/** The part of pino's logger that calls between nodes use. */
export type Logger = Pick<BaseLogger, 'debug' | 'info' | 'warn' | 'error'>;

export interface CallContext {
  /** The persistent connection; absent for `POST /rpc`. */
  readonly channel?: Channel;
  /** The bytes after the JSON of the call; absent for `POST /rpc`. */
  readonly attached?: Buffer;
}

/** Receives the result of a call. Exactly one is called, once. */
export interface Reply {
  readonly result: (result: unknown) => void;
  readonly failed: (error: Error) => void;
}

/**
 * The result of a method that replies by itself: frequent calls need no promise, which would delay
 * their answers until the end of the turn.
 */
export type DeferredReply = (reply: Reply) => void;

/**
 * Returns its result, a promise of it or a `DeferredReply`, or throws `RpcError` or `ServiceError`.
 * Any other error is answered with -32603, without its message.
 */
export interface Method {
  (params: unknown, context: CallContext): unknown;
  /** Set if the method uses attached bytes; others refuse calls that have any. */
  readonly takesAttached?: true;
}

/** Marks a method that uses attached bytes. */
export function withAttachment(method: Method): Method {
  return Object.assign(method, { takesAttached: true as const });
}

export type Methods = Readonly<Record<string, Method>>;

/**
 * Passes the answer to a request on as JSON, or undefined if there is none; exactly once, and
 * synchronously if its method answers so. Never throws.
 */
export type Dispatch = (
  request: unknown,
  context: CallContext,
  answer: (text: string | undefined) => void,
) => void;

/** Serves `methods`; their unexpected errors are logged. */
export function createDispatcher(methods: Methods, logger: Logger): Dispatch {
  const served = new Map(Object.entries(methods));
  return (request, context, answer) => {
    if (!isRequest(request)) {
      answer(errorAnswer(idOf(request), invalidRequest(requestFault(request) ?? '')));
      return;
    }
    const { id, method } = request;
    const params: unknown = request.params;
    const failed = (error: unknown): void => {
      const isExpected = error instanceof ServiceError || error instanceof RpcError;
      if (!isExpected) logger.error({ err: error }, `the method ${method} failed`);
      // A notification has no answer (section 4.1).
      answer(id === undefined ? undefined : errorAnswer(id, error));
    };
    const result = (value: unknown): void =>
      answer(id === undefined ? undefined : JSON.stringify({ jsonrpc: '2.0', id, result: value ?? null }));
    try {
      const value = methodFor(method, served, context)(params, context);
      if (isDeferredReply(value)) value({ result, failed });
      else if (value instanceof Promise) value.then(result).catch(failed);
      else result(value);
    } catch (error) {
      failed(error);
    }
  };
}

/** The answer to a call that has failed, as JSON. */
export function errorAnswer(id: JSONRPCID, error: unknown): string {
  const known = error instanceof ServiceError ? serviceErrorToRpc(error) : error;
  // Details of other errors are for the log, not for the caller.
  const shown = known instanceof RpcError ? known : new RpcError('Internal error', RPC_CODES.internalError);
  return JSON.stringify(createJSONRPCErrorResponse(id, shown.code, shown.message, shown.data));
}

export function idOf(request: unknown): JSONRPCID {
  return isPlainObject(request) && isJSONRPCID(request['id']) ? request['id'] : null;
}

function isRequest(value: unknown): value is JSONRPCRequest {
  return requestFault(value) === undefined;
}

function requestFault(value: unknown): string | undefined {
  if (!isPlainObject(value)) return 'a request is an object';
  const { jsonrpc, method, params, id } = value;
  if (jsonrpc !== '2.0') return 'jsonrpc must be "2.0"';
  if (typeof method !== 'string') return 'method must be a string';
  if (params !== undefined && (typeof params !== 'object' || params === null)) {
    return 'params must be an object or an array';
  }
  if (id !== undefined && !isJSONRPCID(id)) return 'id must be a string, a number or null';
  if (value['result'] !== undefined || value['error'] !== undefined) {
    return 'a request has neither result nor error';
  }
  return undefined;
}

function isDeferredReply(value: unknown): value is DeferredReply {
  return typeof value === 'function';
}

/** @throws RpcError if there is no such method, or it takes no attached bytes */
function methodFor(name: string, methods: ReadonlyMap<string, Method>, { attached }: CallContext): Method {
  const method = methods.get(name);
  if (method === undefined) throw new RpcError('Method not found', RPC_CODES.methodNotFound);
  if (attached !== undefined && attached.length > 0 && method.takesAttached !== true)
    throw invalidParams('', `${attached.length} bytes came with a call that takes none`);
  return method;
}
