/** The calls as `POST /v3/…` with JSON, compatible with etcd's gateway, and its `GET` routes. */

import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { readBody } from '../../../http/body.js';
import type { AuthRequest } from '../../../access/authenticator.js';
import { Charge } from '../../../common/memory-budget.js';
import type { CrossSiteCheck } from '../../../http/cross-site.js';
import { ClientGone } from '../../../http/errors.js';
import { findCharge, reserveAnswer } from '../../../http/memory/charges.js';
import { timeSlicedStart, timeSliced, timeSlicedIfLarge, isLarge } from '../../../http/time-slices.js';
import type { TransportOptions } from '../call-runner.js';
import { decode } from '../../../../api/etcd/codec.js';
import { parseRequest, toJson } from './json.js';
import { chargeResponse, isReadOnly, parseMetadata, type Exchange } from '../exchange.js';
import { startDeadline } from '../grpc/metadata.js';
import { splitJsonObjects } from './json-stream.js';
import { LISTS, hasList, type InPieces } from '../../../../api/etcd/messages.js';
import type { Method } from '../methods.js';
import { SHORT_REQUEST_BYTES_MAX } from '../request-size.js';
import { EtcdError } from '../status.js';

/** Answers a `GET`; never rejects. */
export type InfoRoute = (
  query: URLSearchParams,
  request: AuthRequest,
) => Promise<{ readonly status: number; readonly type: string; readonly body: string }>;

interface GatewayOptions extends TransportOptions {
  readonly crossSite: CrossSiteCheck;
  /** By path. */
  readonly infoRoutes: ReadonlyMap<string, InfoRoute>;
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
    if (info !== undefined) void answerInfo(info, request, response);
    else if (method === undefined) answerError(response, new EtcdError('NOT_FOUND', 'Not Found'));
    else if (isRefused(crossSite, request, response)) return;
    else if (request.method !== 'POST')
      answerError(response, new EtcdError('UNIMPLEMENTED', 'Method Not Allowed'));
    else void options.runner.run(method, exchangeOf(request, response, method, options));
  };
}

async function answerInfo(
  route: InfoRoute,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const query = new URLSearchParams(/\?.*/.exec(request.url ?? '')?.[0]);
  const { status, type, body } = await route(query, request);
  response.writeHead(status, { 'Content-Type': type, 'Content-Length': Buffer.byteLength(body) }).end(body);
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
    answerText(response, 403, "add the page's origin to http.cors to allow it");
  }
  return true;
}

function exchangeOf(
  request: IncomingMessage,
  response: ServerResponse,
  method: Method,
  { bytesMax }: GatewayOptions,
): Exchange {
  const { socket } = request;
  const account = findCharge(request)?.account;
  const responseCharge = account && new Charge(account);
  const read = async (): Promise<Buffer> => {
    const body = await readBody(request, method.rights === 'none' ? SHORT_REQUEST_BYTES_MAX : bytesMax);
    // A call may wait a long time for a lock or a change.
    socket.setTimeout(0).setKeepAlive(true, PROBE_AFTER_MS);
    return body;
  };
  const parse = (json: Buffer): object => parseRequest(method.request, json);
  const deadline = startDeadline(request.headers, (failure) => refuse(response, failure));
  response.once('close', () => {
    clearTimeout(deadline);
    responseCharge?.release();
  });
  return {
    metadata: parseMetadata(request.headers),
    socket,
    responseCharge,
    get isOver() {
      return isOver(response);
    },
    abortOnClose(abort) {
      // A client that closes its sending side has most likely disconnected. Only calls that wait
      // end then; the others are still answered.
      if (socket.readableEnded || response.destroyed) abort();
      socket.once('end', abort);
      response.once('close', () => {
        socket.off('end', abort);
        abort();
      });
    },
    async request() {
      const body = await read();
      // Like etcd, this ignores what follows the first object.
      const parseFirst = (): object => parse(splitJsonObjects(body).next().value ?? body);
      const parsed = await timeSlicedIfLarge(body.length, parseFirst);
      if (response.writableEnded) throw new ClientGone('the call was closed before it started');
      return parsed;
    },
    respond(message) {
      // A long list is sent in pieces, which an error must not interrupt.
      clearTimeout(deadline);
      if (response.writableEnded) return undefined;
      socket.setTimeout(STALL_MS);
      return respond(response, method, message, responseCharge);
    },
    async *requests() {
      const body = await read();
      // Parsed one by one, and in turns: a body may hold millions.
      for (const json of splitJsonObjects(body)) {
        if (isOver(response)) return;
        yield await (isLarge(json.length) ? timeSliced : timeSlicedStart)(() => parse(json));
      }
    },
    send: (message) => send(response, method, message),
    end: () => void response.end(),
    refuse: (failure) => refuse(response, failure),
  };
}

/** Errors have the fields of both etcd 3.5 and 3.6, since clients read either. */
function refuse(response: ServerResponse, failure: EtcdError): void {
  if (isOver(response)) return;
  response.socket?.setTimeout(STALL_MS);
  const { code, httpStatus, message } = failure;
  const error = { code, grpc_code: code, http_code: httpStatus, message };
  if (response.headersSent) response.end(`${JSON.stringify({ error })}\n`);
  else answerError(response, failure);
}

function answerError(response: ServerResponse, { code, httpStatus, message }: EtcdError): void {
  answerJson(response, httpStatus, JSON.stringify({ error: message, message, code }));
}

function isOver(response: ServerResponse): boolean {
  return response.destroyed || response.writableEnded;
}

/** A long list is converted piece by piece, as fast as the client reads it. */
async function respond(
  response: ServerResponse,
  method: Method,
  message: object & InPieces,
  charge: Charge | undefined,
): Promise<void> {
  if (charge?.account.isClosed === true) return;
  const name = method.response;
  const { pieces = [], ...rest } = message;
  const listBytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (!hasList(name) || !isLarge(listBytes)) {
    const body = keepOffHeap(JSON.stringify(toJson(name, message)));
    charge?.release();
    reserveAnswer(response.req, body.length, isReadOnly(method));
    answerJson(response, 200, body);
    return;
  }
  if (charge !== undefined) chargeResponse(charge, method, listBytes);
  const list = LISTS[name];
  const { [list]: first = [], ...fields } = toJson(name, rest);
  const withoutBrackets = (elements: unknown): string => JSON.stringify(elements ?? []).slice(1, -1);
  let text = withoutBrackets(first);
  let separator = text === '' ? '' : ',';
  response.writeHead(200, { 'Content-Type': 'application/json' });
  response.write(`${JSON.stringify({ ...fields, [list]: [] }).slice(0, -2)}${text}`);
  for (const piece of pieces) {
    text = await timeSliced(() => withoutBrackets(toJson(name, decode(name, piece))[list]));
    if (isOver(response)) return;
    if (text === '') continue;
    if (!response.write(keepOffHeap(`${separator}${text}`))) await waitForDrain(response);
    separator = ',';
  }
  response.end(']}');
}

/** Sends one response of a stream as a line of JSON. */
async function send(response: ServerResponse, method: Method, result: object): Promise<void> {
  if (isOver(response)) throw new ClientGone('the client has closed its stream');
  if (!response.headersSent)
    response.writeHead(200, { 'Content-Type': 'application/json', 'X-Accel-Buffering': 'no' });
  if (response.write(keepOffHeap(`${JSON.stringify({ result: toJson(method.response, result) })}\n`))) return;
  response.socket?.setTimeout(STALL_MS);
  await waitForDrain(response);
  response.socket?.setTimeout(0);
}

/** Shared, since each watch of a stream waits, and Node.js warns about that many listeners. */
const drains = new WeakMap<ServerResponse, Promise<void>>();

/** Resolves when the response has drained or closed. */
function waitForDrain(response: ServerResponse): Promise<void> {
  const drained =
    drains.get(response) ??
    new Promise<void>((resolve) => {
      const done = (): void => {
        drains.delete(response);
        response.off('drain', done).off('close', done);
        resolve();
      };
      response.on('drain', done).on('close', done);
    });
  drains.set(response, drained);
  return drained;
}

function answerJson(response: ServerResponse, status: number, text: string | Buffer): void {
  response.writeHead(status, {
    'Content-Type': 'application/json',
    'Content-Length': Buffer.byteLength(text),
  });
  response.end(text);
}

/** A socket holds an unsent string twice, once in the heap. */
function keepOffHeap(text: string): string | Buffer {
  return isLarge(text.length) ? Buffer.from(text) : text;
}

function answerText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8' }).end(text);
}
