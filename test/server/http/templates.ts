import { PATHS } from '../../../api/paths.js';

/** The OpenAPI path templates of the routes that are matched by a RegExp. */
export const TEMPLATES = [
  `${PATHS.leases}/{id}`,
  `${PATHS.leases}/{id}/keep-alive`,
  `${PATHS.sessions}/{id}`,
  `${PATHS.kv}/{key}`,
  `${PATHS.members}/{id}`,
  `${PATHS.members}/{id}/promote`,
  PATHS.console,
  `${PATHS.auth}/users/{name}`,
  `${PATHS.auth}/users/{name}/tokens`,
  `${PATHS.auth}/users/{name}/tokens/{id}`,
  `${PATHS.auth}/roles/{name}`,
] as const;
