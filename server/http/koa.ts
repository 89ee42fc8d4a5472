/** Koa with the middleware that every request passes before its route. */

import Koa from 'koa';
import type { Config } from '../../configs/config.js';
import { listOwnHosts } from '../../configs/protected-mode.js';
import type { RequestRecorder } from '../metrics/http-metrics.js';
import { drainBeforeClose } from './body.js';
import type { Middleware, RequestState } from './context.js';
import { crossSiteCheck } from './cross-site.js';
import { answerErrors } from './middleware/answer-errors.js';
import type { AuthorizeOptions } from './middleware/authorize.js';
import { checkSyntax } from './middleware/check-syntax.js';
import { nodeHeaders } from './middleware/node-headers.js';
import { observe } from './middleware/observe.js';
import { measureBody, reserveAnswer } from './memory/charges.js';
import { isConsolePath } from './target.js';

export interface KoaOptions extends AuthorizeOptions {
  readonly metrics?: { readonly request: RequestRecorder };
}

export function createKoa({ service, config, logger, metrics }: KoaOptions): Koa<RequestState> {
  const app = new Koa<RequestState>();
  app.use(drainRequest);
  app.use(observe(logger, metrics?.request));
  app.use(nodeHeaders(service));
  app.use(answerErrors(service, logger));
  app.use(checkSyntax);
  app.use(checkOrigin(config));
  app.use(chargeAnswer);
  app.on('error', (error: NodeJS.ErrnoException) => {
    // A failed system call, or a stream closed by its reader, means that the connection broke.
    // Anything else is a bug.
    const isBroken = error.syscall !== undefined || error.code === 'ERR_STREAM_PREMATURE_CLOSE';
    logger[isBroken ? 'debug' : 'error']({ err: error }, 'an HTTP response could not be written');
  });
  return app;
}

const drainRequest: Middleware = async ({ req, res }, next) => {
  await next();
  if (!req.complete) await drainBeforeClose(req, res);
};

function checkOrigin(config: Config): Middleware {
  const answerPreflight = crossSiteCheck(config.http.cors, listOwnHosts(config));
  // Any site may link to the console, whose files hold no data and can't be framed.
  return (ctx, next) => (isConsolePath(ctx.state.target.path) || !answerPreflight(ctx) ? next() : undefined);
}

const chargeAnswer: Middleware = async (ctx, next) => {
  await next();
  reserveAnswer(ctx.req, measureBody(ctx.body));
};
