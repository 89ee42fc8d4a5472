/** Leases: keys that are deleted together unless their client keeps the lease alive. */

import type { DeletePrefixResponse, LeaseResponse } from '../../api/types.js';
import { admit } from '../calls/call.js';
import { createOperation } from '../calls/operation.js';
import { stopError } from '../calls/stop-error.js';
import { orderByLease } from '../calls/ordering/ordering-keys.js';
import type { Clock } from '../clock.js';
import { invalidArgument, KVError } from '../errors.js';
import { Namespace } from '../namespace.js';
import type { CallOptions, LeaseOptions } from '../options.js';
import { checkTtl, checkOptions, toMs } from '../settings.js';
import type { Lease, Leases } from '../types.js';
import { bodyWith, fieldOf } from '../transport/response.js';
import { onAbort, settlesBefore } from '../transport/signals.js';
import { isTransient, releaseInBackground } from '../background/retries.js';
import { Hold } from './hold.js';
import { ignoreKVError, ttlMsOf } from './renewer.js';
import { setOperation } from './keys.js';

/** Long enough for a healthy cluster to revoke a lost lease before its block is left. */
const LOST_LEASE_WAIT_MS = 250;

const GONE = 'it has expired or was revoked';

/** A lease as the SDK itself uses it. Its revocation waits only for its own writes. */
export interface OwnLease<V> extends Lease<V> {
  readonly hold: Hold;
  /** Like `revoke`, but in a session, so that the count is right even after a lost response. */
  readonly revokeAndCount: Lease<V>['revoke'];
}

export function createLeases(namespace: Namespace<unknown>): Leases {
  return Object.freeze<Leases>({
    grant: async (ttlMs, { id, ...options } = {}) =>
      namespace.request(
        'grantLease',
        {
          body: { ttlMs: toMs('ttlMs', ttlMs), id },
          claims: id === undefined ? [] : [orderByLease('write', id)],
        },
        fieldOf<LeaseResponse, 'id'>('id'),
        options,
      ),
    keepAlive: async (id, { ttlLeftMs, ...options } = {}) => {
      const read = fieldOf<LeaseResponse, 'ttlMs'>('ttlMs');
      const query = { ttlLeftMs: checkTtl('ttlLeftMs', ttlLeftMs)?.toString() };
      const claims = [orderByLease('follow', id)];
      return namespace.request('keepAlive', { params: paramsOf(id), query, claims }, read, options);
    },
    revoke: (id, options) => revokeLease(namespace, id, 'by-id', options),
    list: async (options) => {
      const read = fieldOf<{ leases: readonly LeaseResponse[] }, 'leases'>('leases');
      return namespace.request('leases', {}, read, options);
    },
    get: async (id, options) =>
      namespace.request('lease', { params: paramsOf(id) }, bodyWith<LeaseResponse>('id'), options),
  });
}

/**
 * - `by-id`: the id may be granted again, so a late request must be refused.
 * - `counted`: the holder revokes its lease, and reads the number of deleted keys.
 * - `plain`: the same without the count. It needs a session only to rule out an abandoned write.
 */
type Revocation = 'by-id' | 'counted' | 'plain';

async function revokeLease(
  namespace: Namespace<unknown>,
  id: string,
  kind: Revocation,
  options: CallOptions = {},
): Promise<number> {
  const input = { params: paramsOf(id), claims: [orderByLease('write', id)] };
  checkOptions('plain', options);
  const operation = createOperation(
    'revokeLease',
    input,
    fieldOf<DeletePrefixResponse, 'deleted'>('deleted'),
  );
  const needsSession = kind !== 'plain' || namespace.context.lanes.ordinary.sessions.hasUnfenced;
  const retry = needsSession ? 'session' : 'idempotent';
  try {
    return await namespace.call({ ...operation, retry, isRelease: kind !== 'by-id' }, options);
  } catch (error) {
    // Without a session, a retry finds no lease if an attempt with a lost response revoked it.
    if (error instanceof KVError && error.code === 'lease-not-found' && error.outcome === 'unknown') return 0;
    throw error;
  }
}

/** Revokes without a session if the session has expired: keep-alives don't renew it. */
async function revokeOwnLease(...args: Required<Parameters<typeof revokeLease>>): Promise<number> {
  try {
    return await revokeLease(...args);
  } catch (error) {
    if (!(error instanceof KVError) || error.code !== 'session-expired') throw error;
  }
  const [namespace, id, , limits] = args;
  return revokeLease(namespace, id, 'plain', limits).catch((error: unknown) => {
    if (isLeaseNotFound(error)) return 0;
    throw error;
  });
}

function paramsOf(id: unknown): { id: string } {
  if (typeof id !== 'string' || !/^-?[1-9][0-9]*$/.test(id))
    throw invalidArgument('id', 'id must be a lease id, which is a string of decimal digits');
  return { id };
}

/**
 * Only the answer tells the id of a lease. So if its caller stops waiting, the request goes on, and
 * the lease is revoked.
 */
async function grantOrRevoke(namespace: Namespace<unknown>, ttlMs: number, options: CallOptions) {
  const { closed, context } = namespace;
  const { signal, timeoutMs } = options;
  admit(context, namespace.limitsFor(options, undefined));
  const unclosed = withoutClose(namespace);
  const granted = createLeases(unclosed).grant(ttlMs, { timeoutMs });
  const isAwaited = settlesBefore(granted, [signal, ...closed]);
  namespace.addCleanup(
    isAwaited.then(async (isKept) => isKept || revokeLease(unclosed, await granted, 'plain')),
  );
  if (await isAwaited) return granted;
  throw stopError({ closed, signal }, 'unknown');
}

/** Revokes a lease that its caller has never got, even if the client is being closed. */
export function abandonLease<V>(namespace: Namespace<V>, lease: Lease<V>): Promise<unknown> {
  const revoked = lease.revoke().catch(async (error: unknown) => {
    if (error instanceof KVError && error.code === 'closed')
      await ignoreKVError(revokeLease(withoutClose(namespace), lease.id, 'plain'));
  });
  namespace.addCleanup(revoked);
  return revoked;
}

/** A namespace whose calls continue during `close`, for as long as `close` waits for them. */
function withoutClose({ settings, context, prefix }: Namespace<unknown>): Namespace<unknown> {
  return new Namespace(settings, context, prefix, [context.destroyed.signal]);
}

export async function acquireUserLease<V>(namespace: Namespace<V>, options: LeaseOptions): Promise<Lease<V>> {
  const { hold, revokeAndCount, ...lease } = await acquireLease(namespace, options);
  hold.followWrites();
  const set: Lease<V>['set'] = async (...args) => {
    namespace.refuseInCallback('lease.set');
    return lease.set(...args);
  };
  return { ...lease, set, revoke: revokeAndCount };
}

/**
 * Creates a lease, and keeps it alive until it is revoked or lost.
 *
 * @param name what messages call the lease
 */
export async function acquireLease<V>(
  unpinned: Namespace<V>,
  options: LeaseOptions,
  name?: string,
): Promise<OwnLease<V>> {
  checkOptions('lease', options);
  const ttlMs = ttlMsOf(options);
  const { signal, timeoutMs } = options;
  const namespace = unpinned.pinned();
  const grant = () => grantAndConfirm(namespace, ttlMs, { signal, timeoutMs });
  const first = await grant();
  // A retry gets the lease of the first attempt, which may have expired since.
  const { id, sentMs } = first.hasExpired ? await grant() : first;
  return holdLease(unpinned, namespace, { id, ttlMs }, sentMs, name);
}

/** Resolves with a new lease, and with the time from which its `ttlMs` counts at the earliest. */
async function grantAndConfirm(namespace: Namespace<unknown>, ttlMs: number, options: CallOptions) {
  const sentMs = namespace.clock.nowMs();
  const id = await grantOrRevoke(namespace, ttlMs, options);
  const grantedMs = namespace.clock.nowMs();
  if (grantedMs - sentMs <= ttlMs / 2) return { id, sentMs, hasExpired: false };
  // After a long wait, such as for a rate limit, the lease's remaining time is unknown.
  try {
    await createLeases(namespace).keepAlive(id, { signal: options.signal, timeoutMs: ttlMs });
    return { id, sentMs: grantedMs, hasExpired: false };
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    return { id, sentMs, hasExpired: isLeaseNotFound(error) };
  }
}

/**
 * Renews a lease that this client has lost, and keeps it alive again. Resolves with undefined if
 * the cluster no longer has the lease.
 */
export async function resumeLease<V>(
  unpinned: Namespace<V>,
  lost: Pick<Lease<V>, 'id' | 'ttlMs'>,
  limits: CallOptions,
): Promise<OwnLease<V> | undefined> {
  const namespace = unpinned.pinned();
  const sentMs = namespace.clock.nowMs();
  try {
    await createLeases(namespace).keepAlive(lost.id, limits);
  } catch (error) {
    if (isLeaseNotFound(error)) return undefined;
    throw error;
  }
  return holdLease(unpinned, namespace, lost, sentMs);
}

export function isLeaseNotFound(error: unknown): boolean {
  return error instanceof KVError && error.code === 'lease-not-found';
}

/**
 * @param namespace pinned to the cluster that has the lease
 * @param sentMs when the request that last granted or renewed the lease was sent
 */
function holdLease<V>(
  unpinned: Namespace<V>,
  namespace: Namespace<V>,
  { id, ttlMs }: Pick<Lease<V>, 'id' | 'ttlMs'>,
  sentMs: number,
  name = `the lease ${id}`,
): OwnLease<V> {
  const revokeAtClose = (open: Namespace<V>, limits: CallOptions) => revokeLease(open, id, 'plain', limits);
  let isRevoked = false;
  const hold = new Hold(namespace, {
    name,
    ttlMs,
    sentMs,
    cluster: namespace.cluster,
    onClose: () => (isRevoked ? undefined : namespace.releaseIfAsked(revokeAtClose)),
    // Unlike `leases.keepAlive`, this call does not wait for a pending revocation.
    renew: (limits) =>
      namespace
        .request('keepAlive', { params: { id } }, fieldOf<LeaseResponse, 'ttlMs'>('ttlMs'), limits())
        .then(
          () => true,
          (error: unknown) => isLeaseNotFound(error) && GONE,
        ),
  });
  /** Set once a revocation continues in the background. */
  let deletedLater: number | undefined;
  const revokeLater = (): void => {
    deletedLater = 0;
    releaseInBackground(unpinned, name, async (limits) => {
      deletedLater = await revokeLease(withoutClose(unpinned), id, 'plain', limits);
    });
  };
  const sendRevocation = async (limits: CallOptions, kind: Revocation): Promise<number> => {
    isRevoked = true;
    // The revocation isn't pinned to a cluster, because a cluster restored from a backup may have
    // this lease too. Lease ids are random, so it can't hit another lease.
    const revoked = revokeOwnLease(unpinned, id, kind, limits);
    unpinned.followRelease(revoked, revokeAtClose);
    try {
      return await revoked;
    } catch (error) {
      // A repeated `revoke` must not fail because the background revocation came first.
      if (deletedLater !== undefined && isLeaseNotFound(error)) return deletedLater;
      if (deletedLater === undefined && (limits.signal?.aborted === true || isTransient(error, unpinned)))
        revokeLater();
      throw error;
    } finally {
      // The revocation follows the pending writes of the lease, which need the lease until then.
      void hold.renewer.stop();
    }
  };
  const revoke = (options?: CallOptions, kind: Revocation = 'plain') =>
    hold.release(options, (limits) => sendRevocation(limits, kind));
  const dispose = async (): Promise<void> => {
    if (deletedLater === undefined) await waitUnlessLost(namespace.clock, hold.renewer.lost, revoke);
  };
  return {
    id,
    ttlMs,
    hold,
    signal: hold.signal,
    revoke: (options) => revoke(options),
    revokeAndCount: (options) => revoke(options, 'counted'),
    isAlive: () => hold.isHeld(),
    async set(key, value, options = {}) {
      try {
        return await namespace.call(setOperation(namespace, key, value, { ...options, lease: id }), options);
      } catch (error) {
        if (isLeaseNotFound(error)) hold.lose(GONE);
        throw error;
      }
    },
    [Symbol.asyncDispose]: dispose,
  };
}

/** A lease is usually lost because the cluster is down, so its revocation would only time out. */
async function waitUnlessLost(
  clock: Clock,
  lost: AbortSignal,
  revoke: (options: CallOptions) => Promise<unknown>,
): Promise<void> {
  const stop = new AbortController();
  let cancelTimer = (): void => undefined;
  const removeListener = onAbort(lost, () => {
    cancelTimer = clock.after(LOST_LEASE_WAIT_MS, () => stop.abort());
  });
  await ignoreKVError(revoke({ signal: stop.signal }));
  removeListener();
  cancelTimer();
}
