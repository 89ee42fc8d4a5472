/** The operations on users, roles, tokens and quotas. */

import type {
  AuthResponse,
  ChangeResponse,
  QuotaRequest,
  QuotasResponse,
  RoleChange,
  TokenResponse,
  UserChange,
} from '../types.js';
import type { WhoamiResponse } from '../types/whoami.js';
import { ADMIN_ERRORS, ADMIN_WRITE, type OperationSpec, READ, READ_ERRORS, json } from './operation.js';

const USER = '/auth/users/{name}';
const ROLE = '/auth/roles/{name}';

const CHANGE = {
  ...ADMIN_WRITE,
  output: json<ChangeResponse>(),
  errors: [...ADMIN_ERRORS, 'auth-conflict'],
} as const;

export const AUTH_OPERATIONS = {
  whoami: {
    ...READ,
    path: '/whoami',
    summary: "This client's name and rights",
    output: json<WhoamiResponse>(),
    rights: 'user',
    isServedAtStart: true,
  },
  auth: {
    ...READ,
    path: '/auth',
    summary: 'Users, roles and token ids',
    output: json<AuthResponse>(),
    rights: 'admin',
  },
  requireAuth: {
    ...CHANGE,
    method: 'PATCH',
    path: '/auth',
    summary: 'Set whether every node requires credentials',
    body: json<{ readonly required: boolean }>(),
  },
  setUser: {
    ...CHANGE,
    method: 'PUT',
    path: USER,
    summary: 'Create or change a user',
    body: json<UserChange>(),
  },
  deleteUser: { ...CHANGE, method: 'DELETE', path: USER, summary: 'Delete a user and its tokens' },
  createToken: {
    ...CHANGE,
    method: 'POST',
    path: `${USER}/tokens`,
    summary: 'Create a token, which is returned only once',
    query: ['label'],
    output: json<TokenResponse>(),
    statuses: [201],
    errors: [...READ_ERRORS, 'upgrade-pending', 'auth-conflict'],
    // To answer a repeat, a session would have to store the token.
    retry: 'at-most-once',
  },
  revokeToken: {
    ...CHANGE,
    method: 'DELETE',
    path: `${USER}/tokens/{id}`,
    summary: 'Revoke a token on every node',
  },
  setRole: {
    ...CHANGE,
    method: 'PUT',
    path: ROLE,
    summary: 'Create or change a role, with rights by prefix (longest match wins)',
    body: json<RoleChange>(),
  },
  deleteRole: { ...CHANGE, method: 'DELETE', path: ROLE, summary: 'Delete a role that no user has' },
  quotas: {
    ...READ,
    path: '/auth/quotas',
    summary: 'Prefix quotas and their usage',
    output: json<QuotasResponse>(),
    errors: READ_ERRORS,
    rights: 'admin',
  },
  setQuota: {
    ...CHANGE,
    method: 'PUT',
    path: '/auth/quotas',
    summary: 'Set a quota on the key count or size under a prefix',
    body: json<QuotaRequest>(),
  },
} as const satisfies Record<string, OperationSpec>;

/** The id by which `revokeToken` names a token, from its SHA-256 in hex. */
export function tokenId(sha256: string): string {
  return sha256.slice(0, 8);
}
