/** Builds the routes of @koa/router from the table of operations. */

import Router, { type RouterMiddleware } from '@koa/router';
import { listMethods } from '../../api/operations/match.js';
import { OPERATION_LIST } from '../../api/operations/table.js';
import type { RequestState } from './context.js';
import type { Authorize } from './middleware/authorize.js';
import type { Handlers } from './routes/index.js';

/**
 * Each route is `authorize(row), handler`, so one match decides both the rights and the answer.
 *
 * A router tries all its routes for each request, and those of the whole table would cost more than
 * Koa itself. So each first segment of a path, such as `/queue`, has a router of its own.
 */
export function operationRoutes(handlers: Handlers, authorize: Authorize): RouterMiddleware<RequestState> {
  const routers = new Map<string, Router<RequestState>>();
  for (const row of OPERATION_LIST.filter(({ caseOf }) => caseOf === undefined)) {
    const segment = firstSegment(row.path);
    const router = routers.get(segment) ?? new Router<RequestState>({ strict: true, sensitive: true });
    routers.set(segment, router);
    router.register(toPattern(row.path), listMethods(row), [authorize(row), handlers[row.name]]);
  }
  const routes = new Map([...routers].map(([segment, router]) => [segment, router.routes()]));
  return (ctx, next): unknown => {
    const route = routes.get(firstSegment(ctx.state.target.path));
    return route === undefined ? next() : route(ctx, next);
  };
}

/** Only a key may contain slashes. An empty key matches too, and its handler refuses it. */
function toPattern(path: string): string {
  return path.replace('{key}', '{*key}').replaceAll(/\{(\w+)\}/g, ':$1');
}

function firstSegment(path: string): string {
  const end = path.indexOf('/', 1);
  return end < 0 ? path : path.slice(0, end);
}
