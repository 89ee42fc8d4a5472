/** The JSON-RPC server behind both transports: takes parsed requests, and returns answers. */

import { createJSONRPCErrorResponse, isJSONRPCID, JSONRPCServer } from 'json-rpc-2.0';
import type { JSONRPCErrorResponse, JSONRPCID, JSONRPCRequest } from 'json-rpc-2.0';
import type { BaseLogger } from 'pino';
import { isPlainObject } from '../../../configs/tree.js';
import { ServiceError } from '../../../api/service-error.js';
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

/**
 * Returns its result or a promise of it, or throws `RpcError` or `ServiceError`. Any other error is
 * answered with -32603, without its message.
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
 * Resolves with the answer to one request as JSON; undefined for a notification. Never rejects. The
 * method is called before this returns, so that Raft messages reach the core in their order.
 */
export type RpcServer = (request: unknown, context: CallContext) => Promise<string | undefined>;

/** Serves `methods`; their unexpected errors are logged. */
export function createRpcServer(methods: Methods, logger: Logger): RpcServer {
  const errorListener = (message: string, error: unknown): void => {
    if (!(error instanceof ServiceError || error instanceof RpcError)) logger.error({ err: error }, message);
  };
  const server = new JSONRPCServer<CallContext>({ errorListener });
  server.mapErrorToJSONRPCErrorResponse = errorResponse;
  for (const [name, method] of Object.entries(methods))
    server.addMethod(name, (params, context) => {
      const bytes = context.attached?.length ?? 0;
      if (bytes > 0 && method.takesAttached !== true)
        throw invalidParams('', `${bytes} bytes were attached to a call that accepts none`);
      return method(params, context);
    });
  return async (request, context) => {
    try {
      assertRequest(request);
      const response = await server.receive(request, context);
      return response === null ? undefined : JSON.stringify(response);
    } catch (error) {
      errorListener("a call's result is not JSON", error);
      return errorAnswer(idOf(request), error);
    }
  };
}

function errorResponse(id: JSONRPCID, error: unknown): JSONRPCErrorResponse {
  const known = error instanceof ServiceError ? serviceErrorToRpc(error) : error;
  // Details of other errors are for the log, not for the caller.
  const shown = known instanceof RpcError ? known : new RpcError('Internal error', RPC_CODES.internalError);
  return createJSONRPCErrorResponse(id, shown.code, shown.message, shown.data);
}

/** The answer to a call that has failed, as JSON. */
export function errorAnswer(id: JSONRPCID, error: unknown): string {
  return JSON.stringify(errorResponse(id, error));
}

export function idOf(request: unknown): JSONRPCID {
  return isPlainObject(request) && isJSONRPCID(request['id']) ? request['id'] : null;
}

/** `JSONRPCServer` does not check the types of section 4, and takes any array for a batch. */
function assertRequest(value: unknown): asserts value is JSONRPCRequest {
  if (!isPlainObject(value)) throw invalidRequest('a request must be an object');
  const { jsonrpc, method, params, id, result, error } = value;
  if (jsonrpc !== '2.0') throw invalidRequest('jsonrpc must be "2.0"');
  if (typeof method !== 'string') throw invalidRequest('method must be a string');
  if (params !== undefined && (typeof params !== 'object' || params === null))
    throw invalidRequest('params must be an object or an array');
  if (id !== undefined && !isJSONRPCID(id)) throw invalidRequest('id must be a string, a number or null');
  if (result !== undefined || error !== undefined)
    throw invalidRequest('a request must not have a result or an error');
}
