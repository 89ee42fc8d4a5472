/**
 * Sends a request with node:http alone. With one call at a time, a client does 1.33 times the gets
 * and 1.10 times the sets that it does with got, and a short-lived program need not load got.
 * `fastPath: false` and `kv --no-fast-path` switch it off.
 */

import type { IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { findOperation } from '../../../api/operations/match.js';
import type { OperationSpec } from '../../../api/operations/operation.js';
import { type Agents, nodeHttp, type OutgoingRequest, type Timeouts } from '../http.js';

/** A longer body is unlikely to reach the node in one piece. */
const BODY_LENGTH_MAX = 32 * 1024;

function findFastPath({ method, origin, url }: OutgoingRequest): OperationSpec['fastPath'] {
  const [path = ''] = url.slice(origin?.length ?? url.indexOf('/', 'https://'.length)).split('?', 1);
  return findOperation(method, path)?.fastPath;
}

export function hasFastPath(request: OutgoingRequest): boolean {
  return findFastPath(request) !== undefined;
}

/** Whether it takes its connection off the node's fast path for good. With TLS there is none. */
export function leavesFastPath(request: OutgoingRequest): boolean {
  if (request.url.startsWith('https:')) return false;
  return findFastPath(request) !== 'both' || (request.body?.length ?? 0) > BODY_LENGTH_MAX;
}

/** Resolves once the response headers have arrived. */
export function sendFast(
  agents: Agents,
  { url, path, method, headers, body }: OutgoingRequest,
  timeouts: Timeouts,
): Promise<IncomingMessage> {
  const isTls = url.startsWith('https:');
  const options = {
    agent: isTls ? agents.https : agents.http,
    method,
    headers,
    ...(path !== undefined && { path }),
  };
  return new Promise((resolve, reject) => {
    const request = isTls ? httpsRequest(url, options) : nodeHttp.request(url, options);
    request.once('socket', (socket) => timeouts.onSocket(socket));
    request.on('error', reject);
    // If the server switches protocols (101), there is neither a response nor an error.
    const onClose = (): void => reject(new Error('the connection was closed without a response'));
    request.once('close', onClose);
    request.once('response', (response) => {
      request.off('close', onClose);
      // The reader gets the error. Without a listener, it would end the process.
      response.on('error', () => undefined);
      resolve(response);
    });
    timeouts.onAbort(() => request.destroy(new DOMException('the request was aborted', 'AbortError')));
    request.end(body);
  });
}
