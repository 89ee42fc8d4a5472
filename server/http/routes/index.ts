/** The routes for clients: one for each row of the table of operations. */

import { OPERATIONS, OPERATION_LIST, type OperationName } from '../../../api/operations/table.js';
import { answerBody } from '../answer.js';
import { locksRoute } from './inspection/locks.js';
import { historyRoutes } from './kv/history.js';
import { KEY_UPDATES } from './kv/key-updates.js';
import { keyRoutes } from './kv/keys.js';
import { leaseRoutes } from './kv/leases.js';
import { listRoute } from './kv/list.js';
import { manyKeysRoutes } from './kv/many-keys.js';
import { pipelineRoute } from './kv/pipeline.js';
import { memberRoutes } from './members.js';
import { observabilityRoutes } from './observability.js';
import { queueRoutes } from './queues/queues.js';
import type { RouteOptions } from './request.js';
import { type Route, type RouteHandler, handlerOf, route } from './route.js';
import { statusRoutes } from './status.js';
import { userRoutes } from './users.js';
import { watchRoutes } from './watch/routes.js';

/** Serialized once, since anybody may ask for it. */
let document: Buffer | undefined;

const openApiRoute: Route<'openapi'> = route('openapi', {
  answers: 'document',
  async answer(ctx, _, { service }) {
    // On demand, since nothing else needs the schemas of all answers.
    const { openApiDocument } = await import('../schema/openapi.js');
    document ??= Buffer.from(JSON.stringify(openApiDocument(ROUTES, service.status().version)));
    return answerBody(ctx, 200, document);
  },
});

/** Doesn't compile while a row of the table has no route. */
const BY_NAME: Readonly<Record<OperationName, Route>> = byName([
  ...keyRoutes,
  ...Object.values(KEY_UPDATES),
  ...leaseRoutes,
  locksRoute,
  listRoute,
  ...manyKeysRoutes,
  pipelineRoute,
  ...watchRoutes,
  ...historyRoutes,
  ...queueRoutes,
  ...statusRoutes,
  ...observabilityRoutes,
  ...memberRoutes,
  ...userRoutes,
  openApiRoute,
]);

/** In the order of the table. */
export const ROUTES: readonly Route[] = OPERATION_LIST.map(({ name }) => BY_NAME[name]);

function byName<Routes extends readonly Route[]>(routes: Routes) {
  return Object.fromEntries(routes.map((one) => [one.name, one])) as Record<Routes[number]['name'], Route>;
}

export type Handlers = Readonly<Record<OperationName, RouteHandler>>;

export function createHandlers(given: Omit<RouteOptions, 'valueBytesMax'>): Handlers {
  const options = { ...given, valueBytesMax: given.config.limits.valueBytes };
  const handlers = Object.fromEntries(ROUTES.map((one) => [one.name, handlerOf(one, options)])) as Handlers;
  return {
    ...handlers,
    getByPath(ctx) {
      const { path, query = '' } = ctx.state.target;
      const hasKeyParameter = path === OPERATIONS.kvGet.path && /(?:^|&)key(?:=|&|$)/.test(query);
      return hasKeyParameter ? handlers.get(ctx) : handlers.getByPath(ctx);
    },
  };
}
