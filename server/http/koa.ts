/** Koa with the middleware that every request passes before its route. */

import Koa from 'koa';
import { listOwnHosts } from '../../configs/protected-mode.js';
import type { RequestRecorder } from '../metrics/http-metrics.js';
import type { Service } from '../service/service.js';
import { drainBeforeClose } from './body.js';
import type { Context, Middleware, RequestState } from './context.js';
import { crossSiteCheck } from './cross-site.js';
import { answerError } from './middleware/answer-error.js';
import type { AuthorizeOptions } from './middleware/authorize.js';
import { checkSyntax } from './middleware/check-syntax.js';
import { keepsConnection, requestIdOf, setNodeHeaders } from './middleware/node-headers.js';
import { observe } from './middleware/observe.js';
import { measureBody, reserveAnswer } from './memory/charges.js';
import { isConsolePath } from './target.js';

export interface KoaOptions extends AuthorizeOptions {
  readonly metrics?: { readonly request: RequestRecorder };
}

export function createKoa(options: KoaOptions): Koa<RequestState> {
  const app = new Koa<RequestState>();
  app.use(serveRequest(options));
  app.on('error', (error: NodeJS.ErrnoException) => {
    // A failed system call, or a stream closed by its reader, means that the connection broke.
    // Anything else is a bug.
    const isBroken = error.syscall !== undefined || error.code === 'ERR_STREAM_PREMATURE_CLOSE';
    options.logger[isBroken ? 'debug' : 'error']({ err: error }, 'an HTTP response could not be written');
  });
  return app;
}

/** The steps share one middleware, since each would add two promises to every request. */
function serveRequest({ service, config, logger, metrics }: KoaOptions): Middleware {
  const answerPreflight = crossSiteCheck(config.http.cors, listOwnHosts(config));
  return async (ctx, next) => {
    const { req, res, state } = ctx;
    state.startMs = performance.now();
    state.requestId = requestIdOf(req.headers['x-request-id']);
    // Without this, a proxy may cache the answer (RFC 9111 §4.2.2).
    res.setHeader('Cache-Control', 'no-store');
    try {
      checkSyntax(ctx);
      // Any site may link to the console, whose files hold no data and can't be framed.
      if (isConsolePath(state.target.path) || !answerPreflight(ctx)) await next();
      reserveAnswer(req, measureBody(ctx.body));
    } catch (error) {
      answerError(ctx, error, service, logger);
    }
    // Koa itself ends the response if its connection fails.
    if (!res.headersSent) finishHeaders(ctx, service);
    if (ctx.respond !== false) observe(ctx, logger, metrics?.request);
    if (!req.complete) await drainBeforeClose(req, res);
  };
}

function finishHeaders({ req, res, state }: Context, service: Service): void {
  setNodeHeaders(res, service, state.requestId, state.revision);
  // A TCP balancer takes a node without a leader out of rotation, but leaves connections open.
  if (service.isLeaderless() && !keepsConnection(req.url)) res.setHeader('Connection', 'close');
}
