/** Users, roles and tokens of the cluster. */

import { PATHS } from '../../api/paths.js';
import type { AuthResponse, QuotasResponse, TokenResponse } from '../../api/types.js';
import type { Operation } from '../calls/operation.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { checkKnownOptions } from '../settings.js';
import type { Auth } from '../types.js';
import { ADMIN_WRITE } from './cluster.js';
import { bodyWith, fieldOf } from '../transport/response.js';
import { nonEmptyString } from './encoding.js';

const USER_FIELDS = ['roles', 'grant', 'revoke', 'password', 'requestsPerSecond'];
const ROLE_FIELDS = ['rules', 'grant', 'revoke'];
const QUOTAS = `${PATHS.auth}/quotas`;

export function createAuth(namespace: Namespace<unknown>): Auth {
  const send = (
    method: Operation<void>['method'],
    path: string,
    options?: CallOptions,
    body?: unknown,
  ): Promise<void> =>
    namespace.request({ ...ADMIN_WRITE, method, path, body, read: () => undefined }, options);
  return Object.freeze<Auth>({
    status: (options) =>
      namespace.request({ method: 'GET', path: PATHS.auth, read: bodyWith<AuthResponse>('users') }, options),
    require: (required, options) => send('PATCH', PATHS.auth, options, { required }),
    setUser: async (name, user, options) => {
      checkKnownOptions(user, USER_FIELDS, 'user.');
      return send('PUT', pathOf('users', name), options, user);
    },
    deleteUser: async (name, options) => send('DELETE', pathOf('users', name), options),
    createToken: async (name, options) => {
      const path = `${pathOf('users', name)}/tokens`;
      const read = bodyWith<TokenResponse>('token');
      return namespace.request({ ...ADMIN_WRITE, method: 'POST', path, read }, options);
    },
    revokeToken: async (name, id, options) =>
      send('DELETE', `${pathOf('users', name)}/tokens/${encodeURIComponent(id)}`, options),
    setRole: async (name, role, options) => {
      checkKnownOptions(role, ROLE_FIELDS, 'role.');
      return send('PUT', pathOf('roles', name), options, role);
    },
    deleteRole: async (name, options) => send('DELETE', pathOf('roles', name), options),
    quotas: (options) => {
      const read = fieldOf<QuotasResponse, 'quotas'>('quotas');
      return namespace.request({ method: 'GET', path: QUOTAS, read }, options);
    },
    setQuota: async (prefix, limits, options) => {
      checkKnownOptions(limits, ['keysMax', 'bytesMax'], 'limits.');
      return send('PUT', QUOTAS, options, { prefix, ...limits });
    },
  });
}

function pathOf(kind: 'users' | 'roles', name: unknown): string {
  return `${PATHS.auth}/${kind}/${encodeURIComponent(nonEmptyString('name', name))}`;
}
