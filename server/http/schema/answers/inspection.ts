/** The answers about leases, locks and watches; see `api/inspection/`. */

import { z } from 'zod';
import { LOCK_WAITERS_MAX } from '../../../../api/inspection/locks.js';
import { anyRevision } from '../fields.js';
import { cursor, text, uint, unreachable } from './common.js';

const lease = z.strictObject({
  id: text.describe('The id of the lease: a signed integer of 64 bits, in decimal'),
  ttlMs: uint.describe('The time to live in milliseconds with which it was created'),
});
const leaseInfo = lease.extend({
  ttlLeftMs: uint.describe('The milliseconds until it expires; 0 if its keys are about to be deleted'),
  keyCount: uint.describe('The number of its keys that the client may read'),
});

const contender = z.strictObject({
  key: text
    .describe('The key that it has written; absent for a waiter of the SDK, which writes none')
    .optional(),
  name: text
    .describe('The option `holder` of the SDK, the user who watches the lock, or the value of an etcd key')
    .optional(),
  address: text.describe('For a waiter that only watches the lock: its IP address').optional(),
  lease: text.describe('For a lock of etcd: the id of the lease of its key').optional(),
  ttlLeftMs: uint.describe('The milliseconds until its key expires, unless it is renewed').optional(),
  createRevision: anyRevision
    .describe('The revision that created its key. For the SDK, this is the fencing token')
    .optional(),
  created: z.iso
    .datetime()
    .describe('For a holder: the time of that revision, while the history has it')
    .optional(),
});
const lock = z.strictObject({
  name: text.describe('The name of the lock'),
  kind: z
    .enum(['sdk', 'etcd'])
    .describe("`sdk`: a lock of `kv.lock`. `etcd`: a lock or an election that follows etcd's recipe"),
  holder: contender.describe('The client that holds it'),
  waiters: z
    .array(contender)
    .describe(
      `Up to ${LOCK_WAITERS_MAX} clients that wait for it, in the order in which they will get it. For a lock of the SDK with an empty queue: those that watch its key, which are listed only to a client that may read every key`,
    ),
  waiterCount: uint.describe(
    'The number of all waiters. For a lock of the SDK with an empty queue, every watch of the key counts as one',
  ),
});

const watchTarget = z.strictObject({
  key: text.describe('The key, if a single one is watched').optional(),
  prefix: text.describe('The prefix, if one is watched').optional(),
  start: text.describe('The first key, if another range is watched').optional(),
  end: text.describe('The end of that range, exclusive; absent if it has none').optional(),
  watches: uint.describe('The number of its watches of this target'),
});
const clientWatches = z.strictObject({
  client: text
    .describe('The name of its user or token; absent if it did not have to authenticate')
    .optional(),
  address: text.describe('Its IP address; absent for the application of an embedded node').optional(),
  watches: uint.describe('The number of its open watches'),
  lagging: uint.describe('The number of those that are behind, and read the history'),
  targetCount: uint.describe('The number of different keys, prefixes and ranges that it watches'),
  targets: z.array(watchTarget).describe('The five of them with the most watches'),
});
const nodeWatches = z.strictObject({
  id: text.describe('The id of the node'),
  watches: uint.describe('The number of its open watches'),
  clientCount: uint.describe('The number of clients that have them. A client is one user at one IP address'),
  clients: z.array(clientWatches).describe('Up to `limit` clients, those with the most watches first'),
});

const tenantCounts = z.strictObject({
  operations: z.number().describe('Keys and jobs that were read or written; 100 scanned keys count as one'),
  bytes: z.number().describe('The size of their names and values'),
  waitedMs: z.number().describe('How long calls have waited for their turn or for a limit, added up'),
  refused: z.number().describe('Calls that a limit refused, or that got no turn in time'),
  requests: z.number().describe('Requests for keys, leases and jobs, also refused ones').optional(),
});

const tenantLimits = z.strictObject({
  operationsPerSecond: z.number().describe('The limit of operations on each node; absent: none').optional(),
  bytesPerSecond: z.number().describe('The same for bytes').optional(),
  requestsPerSecond: z.number().describe('The same for requests').optional(),
});

const nodeTenants = z.strictObject({
  id: text.describe('The id of the node'),
  count: uint.describe('The number of tenants that it knows'),
  tenants: z
    .array(
      z.strictObject({
        name: text.describe('A user or token; without one, an address in parentheses'),
        perSecond: tenantCounts.describe('Means over the last five to ten seconds'),
        total: tenantCounts.describe('Since the node has started'),
        limits: tenantLimits.describe('Those of its user, or else those of the settings').optional(),
      }),
    )
    .describe('Up to `limit` tenants, the busiest first'),
  defaultLimits: tenantLimits.describe('The limits of the settings').optional(),
});

export const inspectionAnswers = {
  LeaseAnswer: lease,
  LeaseInfoAnswer: leaseInfo.extend({ keys: z.array(text).describe('Those keys, in order') }),
  LeasesAnswer: z.strictObject({
    leases: z
      .array(
        leaseInfo.extend({
          firstKeys: z
            .array(text)
            .describe('With `limit` or `cursor`: the first three of those keys')
            .optional(),
        }),
      )
      .describe(
        'The leases. A client that may not read every key gets only those with a key that it may read',
      ),
    cursor: cursor.optional(),
  }),
  LocksAnswer: z.strictObject({
    locks: z.array(lock).describe('The locks whose keys the client may read, in the order of their names'),
    cursor,
    complete: z
      .boolean()
      .describe('False if there were too many keys to search, so that locks may be missing'),
    unreachable,
  }),
  TenantsAnswer: z.strictObject({
    nodes: z.array(nodeTenants).describe('The nodes that have answered'),
    unreachable,
  }),
  WatchesAnswer: z.strictObject({
    nodes: z.array(nodeWatches).describe('The nodes that have answered'),
    unreachable,
  }),
};
