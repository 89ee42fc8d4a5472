/** Leases: keys that are deleted together unless their client keeps the lease alive. */

import { PATHS } from '../../api/paths.js';
import type { DeletePrefixResponse, LeaseResponse } from '../../api/types.js';
import type { Operation } from '../calls/operation.js';
import { invalidArgument, KVError } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions, LeaseOptions } from '../options.js';
import { checkCount, checkOptions } from '../settings.js';
import type { Lease, Leases } from '../types.js';
import { bodyWith, fieldOf } from '../transport/response.js';
import { Renewer, ignoreKVError, ttlMsOf } from './renewer.js';
import { setOperation } from './keys.js';

export function createLeases(namespace: Namespace<unknown>): Leases {
  /** Retrying these calls is harmless: a lease that is granted twice leaves one that expires. */
  const send = <T>(
    method: Operation<T>['method'],
    path: string,
    read: Operation<T>['read'],
    options?: CallOptions,
    overrides?: Partial<Operation<T>>,
  ): Promise<T> =>
    namespace.request({ method, path, read, isWrite: false, isIdempotent: true, ...overrides }, options);
  return Object.freeze<Leases>({
    grant: async (ttlMs, { id, ...options } = {}) =>
      send('POST', PATHS.leases, fieldOf<LeaseResponse, 'id'>('id'), options, {
        body: { ttlMs, id },
        statuses: [201],
      }),
    keepAlive: async (id, { ttlLeftMs, ...options } = {}) => {
      const read = fieldOf<LeaseResponse, 'ttlMs'>('ttlMs');
      const query = checkCount('ttlLeftMs', ttlLeftMs) === undefined ? '' : `?ttlLeftMs=${ttlLeftMs}`;
      return send('POST', `${pathOf(id)}/keep-alive${query}`, read, options);
    },
    revoke: async (id, options) => {
      const read = fieldOf<DeletePrefixResponse, 'deleted'>('deleted');
      return send('DELETE', pathOf(id), read, options, { isWrite: true });
    },
    list: async (options) => {
      const read = fieldOf<{ leases: readonly LeaseResponse[] }, 'leases'>('leases');
      return send('GET', PATHS.leases, read, options);
    },
    get: async (id, options) => send('GET', pathOf(id), bodyWith<LeaseResponse>('id'), options),
  });
}

function pathOf(id: unknown): string {
  if (typeof id !== 'string' || !/^-?[1-9][0-9]*$/.test(id))
    throw invalidArgument('id', 'id must be the id of a lease: a string of decimal digits');
  return `${PATHS.leases}/${id}`;
}

/** Creates a lease, and keeps it alive until it is revoked or lost. */
export async function acquireLease<V>(namespace: Namespace<V>, options: LeaseOptions): Promise<Lease<V>> {
  checkOptions('lease', options);
  const ttlMs = ttlMsOf(options);
  const { signal, timeoutMs } = options;
  const leases = createLeases(namespace);
  const sentMs = performance.now();
  const id = await leases.grant(ttlMs, { signal, timeoutMs });
  const renewer = new Renewer({
    name: `the lease ${id}`,
    ttlMs,
    sentMs,
    closed: namespace.closed,
    renew: (limits) =>
      leases.keepAlive(id, limits()).then(
        () => true,
        (error: unknown) =>
          error instanceof KVError && error.code === 'lease-not-found' && 'it has expired or was revoked',
      ),
  });
  const revoke = async (): Promise<number> => {
    void renewer.stop();
    return leases.revoke(id);
  };
  return {
    id,
    ttlMs,
    signal: renewer.lost,
    revoke,
    isAlive: () => renewer.isHeld(),
    set: async (key, value, setOptions = {}) =>
      namespace.call(setOperation(namespace, key, value, { ...setOptions, lease: id }), setOptions),
    [Symbol.asyncDispose]: () => ignoreKVError(revoke()),
  };
}
