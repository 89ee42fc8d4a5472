/** Serves the node's HTTP API, with its console and metrics, below a path of the application. */

import http, { type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import { pipeline, type Duplex } from 'node:stream';
import { endToEnd } from '../../api/end-to-end.js';
import { PROBLEM_TYPE } from '../../api/errors.js';
import { PATHS } from '../../api/paths.js';
import { messageOf } from '../../configs/problem.js';
import type { Caller } from './messages.js';
import { NodeError } from './node-error.js';
import type { HandlerOptions } from './options.js';

interface Request extends IncomingMessage {
  /** Express takes the path off `url`. */
  readonly originalUrl?: string;
  /** Set by `node:http2`. */
  readonly stream?: { readonly endAfterHeaders: boolean };
}

interface KoaContext {
  readonly req: Request;
  readonly res: ServerResponse;
  /** `koa-mount` takes the path off `req.url`. */
  readonly originalUrl: string;
  respond?: boolean;
}

type FastifyRoute = (request: { raw: Request }, reply: { hijack(): { raw: ServerResponse } }) => void;

interface FastifyScope {
  readonly prefix: string;
  removeAllContentTypeParsers(): void;
  addContentTypeParser(type: string, parse: () => Promise<void>): void;
  all(path: string, route: FastifyRoute): void;
}

interface Upstream {
  readonly connect: (caller: Caller) => Duplex;
  readonly fullAccess: boolean;
}

/** Names the node in messages, and to HTTP mocks. It is never resolved. */
export const EMBEDDED_HOST = 'embedded-node';

const WRONG_FRAMEWORK =
  'handler: expected a node:http or Express request and response; ' +
  'with Koa, write app.use(handler.koa), and with Fastify, app.register(handler.fastify)';

const WRONG_PATH =
  'pass node.handler the full path, including the paths of parent routers; with Koa, mount handler.koa';

export function createHttpHandler(path: string, options: HandlerOptions, connect: Upstream['connect']) {
  if (typeof path !== 'string' || !/^\/[^?#]*$/.test(path))
    throw new NodeError('config', "handler: pass the path where it is mounted, such as '/admin/store'");
  const { fullAccess = false, ...unknown } = options;
  if (typeof fullAccess !== 'boolean' || Object.keys(unknown).length > 0)
    throw new NodeError('config', 'handler: the only option is fullAccess, which must be true or false');
  const base = path.replace(/\/$/, '');
  const isBelow = (url: string): boolean => url.startsWith(base) && !/^[^/?]/.test(url.slice(base.length));
  const serve = (request: Request, response: ServerResponse, url: string): void =>
    contain(response, 400, () => {
      const target = url.slice(base.length);
      // The application's login may cover no other path.
      if (!isBelow(url))
        answer(response, 404, `this handler serves only the paths below ${base}/; ${WRONG_PATH}`);
      // Relative, since a proxy may have taken a path of its own off.
      else if (!target.startsWith('/'))
        response.writeHead(302, { Location: `.${base.slice(base.lastIndexOf('/'))}${PATHS.console}/` }).end();
      else forward(request, response, target, { connect, fullAccess });
    });
  const handler = (request: Request, response: ServerResponse): void => {
    if (typeof response.writeHead !== 'function') throw new NodeError('config', WRONG_FRAMEWORK);
    serve(request, response, request.originalUrl ?? request.url ?? '');
  };
  return Object.assign(handler, {
    async koa(context: KoaContext, next: () => Promise<unknown>): Promise<void> {
      if (isBelow(context.originalUrl)) {
        context.respond = false;
        serve(context.req, context.res, context.originalUrl);
      } else await next();
    },
    // A route, and not a hook, so that every hook of the application runs before it.
    fastify(scope: FastifyScope): Promise<void> {
      const prefix = scope.prefix.replace(/\/$/, '');
      if (!base.startsWith(prefix))
        return Promise.reject(
          new NodeError('config', `handler: pass the full path, including the prefix ${prefix}`),
        );
      scope.removeAllContentTypeParsers();
      scope.addContentTypeParser('*', () => Promise.resolve());
      const own = base.slice(prefix.length);
      for (const route of [own || '/', `${own}/*`])
        scope.all(route, (request, reply) => handler(request.raw, reply.hijack().raw));
      return Promise.resolve();
    },
  });
}

function forward(
  request: Request,
  response: ServerResponse,
  path: string,
  { connect, fullAccess }: Upstream,
): void {
  // What a parser has made of a body may differ from it, and would be stored like that.
  if (request.readableDidRead) {
    const remedy =
      'mount this handler before body parsers such as express.json(), or register handler.fastify';
    answer(response, 500, `the body was already read; ${remedy}`);
    return;
  }
  // The client may have left while the application checked its login.
  if (response.destroyed) return;
  // Cookies belong to the application's own login, and with full access so does `Authorization`.
  const { authorization: _authorization, cookie: _cookie, ...others } = endToEnd(request.headers);
  const { authorization } = request.headers;
  const credentials = fullAccess || authorization === undefined ? {} : { authorization };
  const headers = { ...others, ...credentials, ...frameBody(request) };
  const { method } = request;
  const caller = {
    isTrusted: fullAccess,
    isRemoteWriter: method !== 'GET' && method !== 'HEAD',
    remoteAddress: findRemoteAddress(request),
  };
  const createConnection = (): Duplex => connect(caller);
  // HTTP mocks ignore the `createConnection` of a request, and global-agent patches `http.request`.
  // Either would send the request out of the process.
  const agent = Object.assign(new http.Agent(), { createConnection });
  const upstream = new http.ClientRequest({ host: EMBEDDED_HOST, method, path, headers, agent });
  upstream.once('response', (answered) => contain(response, 502, () => relay(answered, response)));
  upstream.on('error', () => answer(response, 502, 'the embedded node is not running'));
  response.once('close', () => upstream.destroy());
  request.pipe(upstream);
}

/** A Unix socket has no address, whereas a TCP connection that was reset keeps its local one. */
function findRemoteAddress({ socket }: Request): string | undefined {
  const isUnixSocket = socket.localAddress === undefined && !socket.destroyed;
  return socket.remoteAddress ?? (isUnixSocket ? '127.0.0.1' : undefined);
}

/** Node.js would send the body of a GET or a DELETE bare, and it would be read as a request. */
function frameBody({ headers, stream }: Request): OutgoingHttpHeaders {
  const length = headers['content-length'];
  if (length !== undefined) return { 'content-length': length };
  const hasBody = headers['transfer-encoding'] !== undefined || stream?.endAfterHeaders === false;
  return hasBody ? { 'transfer-encoding': 'chunked' } : {};
}

function relay(answered: IncomingMessage, response: ServerResponse): void {
  const headers = endToEnd(answered.headers);
  // Middleware that compresses would hold the events back until its buffer is full.
  if (String(headers['content-type']).startsWith('text/event-stream'))
    headers['cache-control'] = 'no-store, no-transform';
  response.writeHead(answered.statusCode ?? 502, headers);
  // A failure destroys both, which is all that a browser can still be told.
  pipeline(answered, response, () => undefined);
}

/** Node.js refuses to send some things that it accepts. An exception would end the application. */
function contain(response: ServerResponse, status: number, action: () => void): void {
  try {
    action();
  } catch (error) {
    answer(response, status, `the request can't be forwarded: ${messageOf(error)}`);
  }
}

/** The application may have answered by itself, as after a time limit. */
function answer(response: ServerResponse, status: number, detail: string): void {
  if (response.headersSent) return;
  response.writeHead(status, { 'Content-Type': PROBLEM_TYPE }).end(JSON.stringify({ status, detail }));
}
