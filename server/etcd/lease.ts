/** The `Lease` service. */

import { bytesOfKey } from '../../api/byte-keys.js';
import { TTL_MS_MAX } from '../../api/limits.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { unlessError } from '../../api/service-error.js';
import { answerInOrder } from './protocol/answer-in-order.js';
import type { Handlers } from './protocol/methods.js';
import { EtcdError } from './protocol/status.js';

/** In seconds, as in etcd. */
const TTL_MAX = 9_000_000_000;
const SECOND_MS = 1000;
/** With this many unanswered keep-alives, a stream is not read until they are answered. */
const STREAM_PENDING_MAX = 1024;

export const leaseHandlers: Handlers = {
  async 'etcdserverpb.Lease/LeaseGrant'({ TTL, ID }, { service }) {
    if (TTL > TTL_MAX) throw new EtcdError('OUT_OF_RANGE', 'etcdserver: too large lease TTL');
    const ttlMs = Math.min(Math.max(1, TTL) * SECOND_MS, TTL_MS_MAX);
    const lease = await service.grantLease(ttlMs, ID === 0 ? undefined : ID);
    return { ID: lease.id, TTL: secondsOf(lease.ttlMs) };
  },
  async 'etcdserverpb.Lease/LeaseRevoke'({ ID }, { service }) {
    const { revision, deleted } = await service.revokeLease(ID);
    return deleted > 0 ? { header: { revision: etcdRevisionOf({ revision, commandIndex: 0 }) } } : {};
  },
  /**
   * The keep-alives of a stream run in parallel, since a client sends those of all its leases on
   * one. They are answered in order, as by etcd. The time to live of an unknown lease is 0.
   */
  'etcdserverpb.Lease/LeaseKeepAlive': (requests, send, { service }) =>
    answerInOrder(requests, STREAM_PENDING_MAX, send, async ({ ID }) => {
      const lease = await unlessError('lease-not-found', service.keepAlive(ID));
      return { ID, TTL: secondsOf(lease?.ttlMs ?? 0) };
    }),
  async 'etcdserverpb.Lease/LeaseTimeToLive'({ ID, keys: wantsKeys }, { service }) {
    const lease = await unlessError('lease-not-found', service.lease(ID, wantsKeys ? undefined : []));
    if (lease === undefined) return { ID, TTL: -1 };
    const { ttlLeftMs, ttlMs, keys } = lease;
    return {
      ID,
      TTL: secondsOf(ttlLeftMs),
      grantedTTL: secondsOf(ttlMs),
      keys: wantsKeys ? keys.map(bytesOfKey) : [],
    };
  },
  async 'etcdserverpb.Lease/LeaseLeases'(_request, { service }) {
    const leases = await service.leases();
    return { leases: leases.map(({ id }) => ({ ID: id })) };
  },
};

function secondsOf(ms: number): number {
  return Math.floor(ms / SECOND_MS);
}
