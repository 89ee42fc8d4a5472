/** The last middleware: it answers the requests that no route has taken. */

import { matchPath } from '../../../api/operations/match.js';
import { PATHS } from '../../../api/paths.js';
import { ServiceError } from '../../../api/service-error.js';
import type { Context, Middleware } from '../context.js';
import { isConsolePath } from '../target.js';
import type { Authorize, RouteTerms } from './authorize.js';

/** @param otherRoutes where to find the routes that are not served here */
export function noRoute(otherRoutes: string, authorize: Authorize): Middleware {
  return (ctx) => authorize(findPathTerms(ctx.state.target.path))(ctx, () => refuseRoute(ctx, otherRoutes));
}

/** A request without a route can only get 404 or 405, which every user may know. */
export function findPathTerms(path: string): RouteTerms {
  if (path === PATHS.rpc) return { path, rights: 'public' };
  if (isConsolePath(path)) return { path: PATHS.console, rights: 'public' };
  const match = matchPath(path);
  const isPublic = match?.operations.get('GET')?.rights === 'public';
  return { path: match?.template ?? 'other', rights: isPublic ? 'public' : 'user' };
}

/** 404 for an unknown path, 405 for an unknown method of a known one. */
export function refuseRoute({ state: { target }, matched = [] }: Context, otherRoutes: string): never {
  const allow = [...new Set(matched.flatMap((layer) => layer.methods))].join(', ');
  if (allow === '')
    throw new ServiceError('no-such-route', `there is no route ${target.path.slice(0, 200)}; ${otherRoutes}`);
  throw new ServiceError('method-not-allowed', `this route only accepts ${allow}`, {
    headers: { Allow: allow },
  });
}
