/** Serves the node's HTTP API, with its console and metrics, below a path of the application. */

import {
  request as sendRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestListener,
  type ServerResponse,
} from 'node:http';
import { pipeline, type Duplex } from 'node:stream';
import { PROBLEM_TYPE } from '../../api/errors.js';
import { PATHS } from '../../api/paths.js';
import { NodeError } from './node-error.js';

/** Express takes the path off `url`. */
type Request = IncomingMessage & { readonly originalUrl?: string };

/** The application's own credentials, and what concerns only one connection. */
const DROPPED_HEADERS = /^(?:authorization|cookie|connection|keep-alive|upgrade|expect|:.*)$/;

export function createHttpHandler(path: string, connect: () => Duplex): RequestListener {
  if (typeof path !== 'string' || !/^\/[^?#]*$/.test(path))
    throw new NodeError('config', "handler: give the path under which it is mounted, such as '/admin/store'");
  const base = path.replace(/\/$/, '');
  return (request: Request, response) => {
    const url = request.originalUrl ?? request.url ?? '';
    const target = url.slice(base.length);
    if (!url.startsWith(base) || /^[^/?]/.test(target))
      answer(response, 404, `this handler serves only the paths below ${base}/`);
    // Relative, since a proxy may have taken a path of its own off.
    else if (!target.startsWith('/'))
      response.writeHead(302, { Location: `.${base.slice(base.lastIndexOf('/'))}${PATHS.console}/` }).end();
    else forward(request, response, target, connect);
  };
}

function forward(request: Request, response: ServerResponse, path: string, connect: () => Duplex): void {
  // What a parser has made of a body may differ from it, and would be stored like that.
  if (request.readableDidRead) {
    answer(
      response,
      500,
      'the body was already read; mount this handler before body parsers such as express.json()',
    );
    return;
  }
  const headers = filterHeaders(request.headers);
  const upstream = sendRequest({ method: request.method, path, headers, createConnection: connect });
  upstream.once('response', (answered) => {
    const { 'transfer-encoding': _coding, ...others } = filterHeaders(answered.headers);
    // Middleware that compresses would hold the events back until its buffer is full.
    if (others['content-type'] === 'text/event-stream') others['cache-control'] = 'no-store, no-transform';
    response.writeHead(answered.statusCode ?? 502, others);
    // A failure destroys both, which is all that a browser can still be told.
    pipeline(answered, response, () => undefined);
  });
  upstream.on('error', () => {
    if (!response.headersSent) answer(response, 502, 'the embedded node is not running');
  });
  response.once('close', () => upstream.destroy());
  request.pipe(upstream);
}

function filterHeaders(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !DROPPED_HEADERS.test(name)));
}

function answer(response: ServerResponse, status: number, detail: string): void {
  response.writeHead(status, { 'Content-Type': PROBLEM_TYPE }).end(JSON.stringify({ status, detail }));
}
