/** For every kind of write, a second call that a late copy of the first would undo. */

import type { NameWith } from '../../../../../../api/operations/table.js';
import type { ClaimResponse } from '../../../../../../api/types.js';
import type { KVClient } from '../../../../../../client/client.js';
import type { Lock } from '../../../../../../client/lock-types.js';
import type { Namespace } from '../../../../../../client/namespace.js';
import { claimOperation, settleOperation } from '../../../../../../client/operations/queues/job-calls.js';
import type { CallOptions } from '../../../../../../client/options.js';

/** What the calls of one round share. No other round has the same keys or lease. */
export interface Round {
  readonly kv: KVClient;
  readonly namespace: Namespace<string>;
  readonly leaseId: string;
  lock?: Lock | undefined;
  claimed?: ClaimResponse;
}

type Step = (round: Round, options: CallOptions) => Promise<unknown>;

export interface Pair {
  readonly prepare?: Step;
  readonly first: Step;
  readonly second: Step;
  /** Repeated until it succeeds. */
  readonly cleanUp?: Step;
  /** The second call needs the result of the first, or isn't ordered after one that has failed. */
  readonly needsSuccess?: true;
  readonly needsAdmin?: true;
}

/** Longer than any run, so that nothing expires or is renewed. */
const TTL_MS = 3_600_000;

const setOlder: Step = ({ kv }, options) => kv.set('k', '1', options);
const setNewer: Step = ({ kv }) => kv.set('k', '5');
const enqueue: Step = ({ kv }, options) => kv.queue('q').enqueue('v', { id: 'a', ...options });
const remove: Step = ({ kv }, options) => kv.queue('q').cancel('a', options);
const schedule: Step = ({ kv }, options) => kv.queue('q').schedule('s', '0 0 29 2 *', 'v', options);
const unschedule: Step = ({ kv }, options) => kv.queue('q').unschedule('s', options);
const grant: Step = ({ kv, leaseId }, options) => kv.leases.grant(TTL_MS, { id: leaseId, ...options });
const revoke: Step = ({ kv, leaseId }, options) => kv.leases.revoke(leaseId, options);
const lock: Step = async (round) => (round.lock = await round.kv.lock('k', { ttlMs: TTL_MS }));
const release: Step = async (round) => round.lock?.release();
const keepRule: Step = ({ kv }, options) => kv.keepHistory('kept/', options);
const removeRule: Step = ({ kv }, options) => kv.removeHistoryRule('kept/', options);
const setRole: Step = ({ kv, leaseId }, options) =>
  kv.auth.setRole(nameRole(leaseId), { rules: [] }, options);
const deleteRole: Step = ({ kv, leaseId }, options) => kv.auth.deleteRole(nameRole(leaseId), options);

export const nameRole = (leaseId: string): string => `late-${leaseId}`;

const SAME_AS_ROLES = 'the same command as `setRole` and `deleteRole`';
const SAME_AS_SET = 'the same command as `set`, on a route that the SDK does not use';

/**
 * Every write that the SDK or the gateway may retry needs a row. A string says why it has no pair.
 */
export const PAIRS: Record<NameWith<{ retry: 'session' | 'idempotent' }>, Pair | string> = {
  set: { first: setOlder, second: setNewer },
  putByPath: SAME_AS_SET,
  postByPath: SAME_AS_SET,
  kvPut: SAME_AS_SET,
  delete: { prepare: setOlder, first: ({ kv }, options) => kv.delete('k', options), second: setNewer },
  deleteByPath: 'the same command as `delete`',
  kvDel: 'the same command as `delete`',
  increment: { first: ({ kv }, options) => kv.increment('k', 1, options), second: setNewer },
  expire: {
    prepare: setOlder,
    first: ({ kv }, options) => kv.expire('k', `${TTL_MS}ms`, options),
    second: setNewer,
  },
  deletePrefix: {
    first: ({ kv }, options) => kv.deletePrefix('k', { ...options, allowOverlap: true }),
    second: setNewer,
  },
  txn: {
    first: ({ kv }, options) => kv.atomic().set('j', '1').delete('k').commit(options),
    second: setNewer,
  },
  lock: { first: lock, second: release, cleanUp: release, needsSuccess: true },
  unlock: { prepare: lock, first: release, second: lock, cleanUp: release, needsSuccess: true },
  grantLease: { first: grant, second: revoke, cleanUp: revoke },
  revokeLease: { prepare: grant, first: revoke, second: grant, cleanUp: revoke },
  keepAlive: {
    prepare: grant,
    first: ({ kv, leaseId }, options) => kv.leases.keepAlive(leaseId, options),
    second: revoke,
    cleanUp: revoke,
  },
  enqueue: { first: enqueue, second: remove },
  claim: {
    prepare: enqueue,
    async first(round) {
      const body = { key: `${round.namespace.prefix}queues/q/`, limit: 1, ttlMs: TTL_MS };
      round.claimed = await round.namespace.call(
        claimOperation(body, (response: unknown) => response as ClaimResponse),
        {},
      );
    },
    async second({ namespace, claimed }) {
      for (const { id, claim } of claimed?.jobs ?? [])
        await namespace.call(
          settleOperation(`${namespace.prefix}queues/q/`, { action: 'release', id, claim }),
          {},
        );
    },
    needsSuccess: true,
  },
  settle: { prepare: enqueue, first: remove, second: enqueue },
  sendToJob: { first: ({ kv }, options) => kv.queue('q').send('a', 'm', 'v', options), second: enqueue },
  drainQueue: { first: ({ kv }, options) => kv.queue('q').drain(options), second: enqueue },
  configureQueue: {
    first: ({ kv }, options) => kv.queue('q').pause(options),
    second: ({ kv }) => kv.queue('q').resume(),
  },
  putSchedule: { first: schedule, second: unschedule },
  deleteSchedule: { first: unschedule, second: schedule },
  keepHistory: { first: keepRule, second: removeRule, cleanUp: removeRule, needsAdmin: true },
  removeHistoryRule: { first: removeRule, second: keepRule, cleanUp: removeRule, needsAdmin: true },
  setRole: { first: setRole, second: deleteRole, cleanUp: deleteRole, needsAdmin: true },
  deleteRole: { first: deleteRole, second: setRole, cleanUp: deleteRole, needsAdmin: true },
  setUser: SAME_AS_ROLES,
  deleteUser: SAME_AS_ROLES,
  revokeToken: SAME_AS_ROLES,
  requireAuth: SAME_AS_ROLES,
  setQuota: 'a quota would slow down the other actors; `late-writes.test.ts` has this pair',
  eraseHistory: 'the ledger does not show erasures; `repeated-requests.test.ts` repeats one',
  closeSession: 'the last request of a client, and no later session has the same id',
  compact: 'no call brings history back',
  reclaim: 'it changes no data',
};
