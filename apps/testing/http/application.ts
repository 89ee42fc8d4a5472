/** Runs a node's Koa application on requests that arrive through no socket. */

import { type IncomingHttpHeaders, type IncomingMessage, ServerResponse } from 'node:http';
import { onAbort } from '../../../client/transport/signals.js';
import type { AbortSignalLike } from '../../../client/options.js';
import type { Context, RequestState } from '../../../server/http/context.js';
import { type KoaOptions, createKoa } from '../../../server/http/koa.js';
import { createAuthorize } from '../../../server/http/middleware/authorize.js';
import { noRoute } from '../../../server/http/middleware/no-route.js';
import { operationRoutes } from '../../../server/http/router.js';
import type { Handlers } from '../../../server/http/routes/index.js';

/** Stands in for an `IncomingMessage` whose body has already been read. */
export interface BufferedRequest {
  readonly method: string;
  readonly url: string;
  /** By lower-case name. */
  readonly headers: IncomingHttpHeaders;
  readonly socket: { readonly remoteAddress?: string | undefined; readonly destroyed?: boolean };
  readonly body: Buffer;
}

/** Koa has this method, but its published types lack it. */
interface Composer {
  compose(middleware: readonly unknown[]): (ctx: Context) => Promise<void>;
}

/**
 * The result resolves with Koa's context once the last middleware has returned. The answer is read
 * from there, since writing it would need turns of the real event loop.
 */
export function createApplication(options: KoaOptions, handlers: Handlers) {
  const authorize = createAuthorize(options);
  const app = createKoa(options)
    .use(operationRoutes(handlers, authorize))
    .use(noRoute('a simulated node has only the HTTP API', authorize));
  const run = (app as typeof app & Composer).compose(app.middleware);
  return async (request: BufferedRequest, closed?: AbortSignalLike): Promise<Context> => {
    const req = { rawHeaders: [], complete: true, ...request } as unknown as IncomingMessage;
    const res = new ServerResponse(req);
    const ctx = app.createContext<RequestState>(req, res);
    ctx.state.timeSliced = (work) => work();
    if (closed !== undefined)
      onAbort(closed, () => Object.defineProperty(res, 'closed', { value: true }).emit('close'));
    await run(ctx);
    return ctx;
  };
}

/** The body is empty if the answer is a stream. */
export function readAnswer({ status, res, body }: Context) {
  const headers: Record<string, string> = {};
  for (const name of res.getHeaderNames()) headers[name] = String(res.getHeader(name));
  return {
    status,
    headers,
    body: Buffer.from(typeof body === 'string' || body instanceof Buffer ? body : ''),
  };
}
