/** Counts every answer in the metrics, and logs the answers to traced requests. */

import type { Logger } from 'pino';
import { parseTraceparent, TRACEPARENT } from '../../../api/types/trace-context.js';
import type { RequestRecorder } from '../../metrics/http-metrics.js';
import type { Context, RequestState } from '../context.js';
import { findPathTerms } from './no-route.js';

/** The labels of request metrics are a bounded set, whatever clients send. */
const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS']);

export function observe(ctx: Context, logger: Logger, record: RequestRecorder | undefined): void {
  const { req, state, method, status } = ctx;
  const route = findRouteLabel(state);
  const durationMs = performance.now() - state.startMs;
  record?.(METHODS.has(method) ? method : 'other', route, status, durationMs / 1000);
  const trace = parseTraceparent(req.headers[TRACEPARENT]);
  if (trace === undefined) return;
  const fields = { requestId: state.requestId, method, route, status, durationMs };
  logger.debug({ ...trace, ...fields }, 'answered a traced request');
}

/** A request that was refused before the routing has no route, and perhaps not even a path. */
function findRouteLabel({ route, target }: Partial<RequestState>): string {
  return route ?? findPathTerms(target?.path ?? '').path;
}
