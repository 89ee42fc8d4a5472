/** The operations on leases and locks. */

import type { LeasePageResponse } from '../inspection/leases.js';
import type { LocksResponse } from '../inspection/locks.js';
import type { DeletePrefixResponse, LeaseResponse } from '../types.js';
import type { LockRequest, LockResponse, UnlockRequest, UnlockResponse } from '../types/locks.js';
import { KEY_WRITE, type OperationSpec, READ, READ_ERRORS, WRITE_ERRORS, json } from './operation.js';

const CHANGE = {
  rights: 'write',
  retry: 'session',
  node: 'leader',
  errors: [...WRITE_ERRORS, 'lease-not-found', 'upgrade-pending'],
} as const;

const LOCK_CHANGE = {
  ...KEY_WRITE,
  method: 'POST',
  isOrdered: true,
  errors: [...WRITE_ERRORS, 'upgrade-pending'],
} as const;

export const LEASE_OPERATIONS = {
  grantLease: {
    ...CHANGE,
    method: 'POST',
    passesBursts: true,
    path: '/leases',
    summary: 'Create a lease that keys can be attached to',
    body: json<{ readonly ttlMs: number; readonly id?: string | undefined }>(),
    output: json<Pick<LeaseResponse, 'id' | 'ttlMs'>>(),
    statuses: [201],
    errors: [...WRITE_ERRORS, 'lease-exists', 'upgrade-pending'],
  },
  leases: {
    ...READ,
    path: '/leases',
    summary: 'List leases',
    query: ['limit', 'cursor'],
    output: json<{ readonly leases: readonly Omit<LeaseResponse, 'keys'>[] } | LeasePageResponse>(),
    errors: READ_ERRORS,
  },
  lease: {
    ...READ,
    path: '/leases/{id}',
    summary: 'A lease with its keys',
    output: json<Required<LeaseResponse>>(),
    errors: [...READ_ERRORS, 'lease-not-found'],
  },
  keepAlive: {
    ...CHANGE,
    method: 'POST',
    path: '/leases/{id}/keep-alive',
    summary: 'Renew a lease',
    query: ['ttlLeftMs'],
    // A late renewal can't bring back a lease that has ended.
    retry: 'idempotent',
    output: json<Pick<LeaseResponse, 'id' | 'ttlMs'>>(),
  },
  revokeLease: {
    ...CHANGE,
    method: 'DELETE',
    path: '/leases/{id}',
    summary: 'Delete a lease and all its keys',
    output: json<DeletePrefixResponse>(),
  },
  lock: {
    ...LOCK_CHANGE,
    path: '/lock',
    passesBursts: true,
    summary: 'Acquire a lock or semaphore permit, or join its queue',
    body: json<LockRequest>(),
    output: json<LockResponse>(),
  },
  unlock: {
    ...LOCK_CHANGE,
    path: '/unlock',
    summary: 'Release a lock or permit to the next waiter, or leave the queue',
    body: json<UnlockRequest>(),
    output: json<UnlockResponse>(),
  },
  locks: {
    ...READ,
    path: '/locks',
    summary: 'List locks with their holders and waiters',
    query: ['prefix', 'limit', 'cursor'],
    output: json<LocksResponse>(),
    errors: READ_ERRORS,
  },
} as const satisfies Record<string, OperationSpec>;
