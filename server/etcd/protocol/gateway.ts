/** The calls as `POST /v3/…` with JSON, compatible with etcd's gateway, and its `GET` routes. */

import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { parseJsonObject, readBody } from '../../http/body.js';
import type { CrossSiteCheck } from '../../http/guards/cross-site.js';
import { ClientGone } from '../../http/errors.js';
import { inTurn, isLarge } from '../../http/turns.js';
import type { TransportOptions } from './call-runner.js';
import { fromJson, toJson } from './codec.js';
import { type Exchange, waitForDrain } from './exchange.js';
import type { Method } from './methods.js';

interface GatewayOptions extends TransportOptions {
  readonly crossSite: CrossSiteCheck;
  /** Public `GET` routes by path. */
  readonly infoRoutes: ReadonlyMap<string, () => object>;
}

/** A client that reads nothing for this long is disconnected. */
const STALL_MS = 60_000;
/** After this time without traffic, TCP checks that the client is still there. */
const PROBE_AFTER_MS = 60_000;

export function createGateway(options: GatewayOptions): RequestListener {
  const { methods, infoRoutes, crossSite } = options;
  const byPath = new Map(methods.map((method) => [method.path, method]));
  return (request, response) => {
    const path = pathOf(request.url ?? '');
    const info = infoRoutes.get(path);
    const method = byPath.get(path);
    if (info !== undefined) answerJson(response, 200, info());
    else if (method === undefined) answerText(response, 404, 'Not Found');
    else if (isRefused(crossSite, request, response)) return;
    else if (request.method !== 'POST') answerText(response, 405, 'Method Not Allowed');
    else void options.runner.run(method, exchangeOf(request, response, method, options));
  };
}

/** Maps the paths that older clients use. */
function pathOf(url: string): string {
  const path = url.split('?', 1)[0] ?? '';
  return path.replace(/^\/v3beta\//, '/v3/').replace(/^\/v3\/kv\/lease\//, '/v3/lease/');
}

/** Answers web pages from other sites, and preflight requests; returns whether it did. */
function isRefused(crossSite: CrossSiteCheck, req: IncomingMessage, response: ServerResponse): boolean {
  const exchange = {
    req,
    status: 0,
    set: (name: string, value: string) => void response.setHeader(name, value),
  };
  try {
    if (!crossSite(exchange)) return false;
    response.writeHead(exchange.status).end();
  } catch {
    answerText(response, 403, 'list the origin of the page under http.cors to allow it');
  }
  return true;
}

function exchangeOf(
  request: IncomingMessage,
  response: ServerResponse,
  method: Method,
  { bytesMax, bodies }: GatewayOptions,
): Exchange {
  const { socket } = request;
  const readRequest = async (): Promise<object> => {
    const body = await readBody(request, bytesMax, bodies);
    const read = (): object => fromJson(method.request, body.length === 0 ? {} : parseJsonObject(body));
    const message = isLarge(body.length) ? await inTurn(read) : read();
    // A call may wait a long time for a lock or a change.
    socket.setTimeout(0).setKeepAlive(true, PROBE_AFTER_MS);
    return message;
  };
  return {
    headers: request.headers,
    socket,
    stream: response,
    onClose(abort) {
      // A client that closes its sending side has most likely disconnected. Only calls that wait
      // end then; the others are still answered.
      if (socket.readableEnded || response.destroyed) abort();
      socket.once('end', abort);
      response.once('close', () => {
        socket.off('end', abort);
        abort();
      });
    },
    request: readRequest,
    respond(message) {
      socket.setTimeout(STALL_MS);
      answerJson(response, 200, toJson(method.response, message));
    },
    // The body is the only request of a stream.
    async *requests() {
      yield await readRequest();
    },
    send: (message) => send(response, method, message),
    end: () => void response.end(),
    refuse({ code, httpStatus, message }) {
      socket.setTimeout(STALL_MS);
      if (!response.headersSent) answerJson(response, httpStatus, { error: message, message, code });
      else {
        const error = { grpc_code: code, http_code: httpStatus, message };
        response.end(`${JSON.stringify({ error })}\n`);
      }
    },
  };
}

/** Sends one response of a stream as a line of JSON. */
async function send(response: ServerResponse, method: Method, result: object): Promise<void> {
  if (response.destroyed) throw new ClientGone('the client has closed its stream');
  if (!response.headersSent)
    response.writeHead(200, { 'Content-Type': 'application/json', 'X-Accel-Buffering': 'no' });
  if (response.write(`${JSON.stringify({ result: toJson(method.response, result) })}\n`)) return;
  response.socket?.setTimeout(STALL_MS);
  await waitForDrain(response);
  response.socket?.setTimeout(0);
}

function answerJson(response: ServerResponse, status: number, body: object): void {
  const text = JSON.stringify(body);
  response.writeHead(status, {
    'Content-Type': 'application/json',
    'Content-Length': Buffer.byteLength(text),
  });
  response.end(text);
}

function answerText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8' }).end(text);
}
