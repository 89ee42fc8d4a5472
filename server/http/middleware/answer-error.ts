/** Answers any failure with a problem document, unless the client has disconnected. */

import type { Logger } from 'pino';
import { PROBLEM_TYPE } from '../../../api/errors.js';
import { parseTraceparent, TRACEPARENT } from '../../../api/types/trace-context.js';
import type { Service } from '../../service/service.js';
import type { Context } from '../context.js';
import { ClientGone, problemFor } from '../errors.js';

export function answerError(ctx: Context, error: unknown, service: Service, logger: Logger): void {
  const { requestId } = ctx.state;
  if (error instanceof ClientGone) {
    logger.debug({ requestId }, error.message);
    ctx.respond = false;
    ctx.res.destroy();
    return;
  }
  const { problem, headers } = problemFor(error, requestId, service.leader());
  if (problem.code === 'internal') {
    const { method, url, headers: given } = ctx.req;
    const trace = parseTraceparent(given[TRACEPARENT]);
    logger.error({ err: error, requestId, ...trace, method, url }, 'a request failed unexpectedly');
  }
  ctx.status = problem.status;
  ctx.remove('ETag');
  for (const [name, value] of Object.entries(headers)) ctx.set(name, value);
  ctx.set('Content-Type', PROBLEM_TYPE);
  ctx.body = JSON.stringify(problem);
}
