/** The cost and the rights of each operation that `GuardedService` only checks and passes on. */

import { accessOfQueue } from '../../state-machine/queues/layout.js';
import type { CallContext } from '../service/call-context.js';
import type { ClientService } from '../service/service.js';
import {
  type Cost,
  ONE_OPERATION,
  costOfOperation,
  costOfRead,
  measureFound,
  measureValues,
} from './call-cost.js';
import type { RightsCheck } from './rights-check.js';

/**
 * `read`, `open` and `write` name the method of `GuardedService` that runs the call. A `filter` is
 * a read whose query is narrowed to the client's keys. A `request` is a write that takes the
 * client's `KV-Session` from the route's context. The check gets the call's first argument.
 */
export type Rule<Arg, Result, At> =
  | readonly ['read' | 'open', At, Cost<Result>, (rights: RightsCheck, arg: Arg) => void]
  | readonly ['filter', At, Cost<Result>, (rights: RightsCheck, query: Arg) => Arg]
  | readonly ['write' | 'request', At, Cost<Result>, (rights: RightsCheck, arg: Arg) => Promise<void> | void];

/** The position of the `CallContext` among the parameters; null if there is none. */
type ContextAt<Args> =
  Required<Args> extends [...infer Before, CallContext | undefined] ? Before['length'] : null;

type Rules = {
  readonly [Name in keyof ClientService]?: ClientService[Name] extends (
    ...args: infer Args
  ) => Promise<infer T>
    ? Rule<Args[0], T, ContextAt<Args>>
    : never;
};

const admin = (rights: RightsCheck) => rights.requireAdmin();
const writer = (rights: RightsCheck) => rights.requireWriter();
const queueReader = (rights: RightsCheck, { key }: { key: string }) => rights.requirePrefix('read', key);
const queueWriter = (rights: RightsCheck, { key }: { key: string }) =>
  rights.requireAccess(accessOfQueue(key, ['write', 'read']));

/** The columns: the kind of call, the position of its context, its cost, and its check. */
export const RULES = {
  list: ['filter', 2, costOfRead(measureFound), (rights, query) => rights.restrictList(query)],
  keyHistory: [
    'read',
    2,
    costOfRead(({ items }) => measureFound({ entries: items.map(({ entry }) => entry) })),
    (rights, query) => rights.requireKeys('read', query),
  ],
  keptChanges: [
    'filter',
    2,
    costOfRead(({ changes }) => changes.reduce((sum, { key }) => sum + key.length, 0)),
    (rights, query) => rights.restrictChanges(query),
  ],
  // The log reveals keys.
  log: ['read', null, ONE_OPERATION, (rights) => rights.requireEveryKey('read')],

  // A session only returns a result to a client that repeats the write, which is checked again.
  openSession: ['write', 0, costOfOperation('openSession'), writer],
  // Sessions have no owner. Ending one can only make writes fail, never apply one twice.
  closeSession: ['write', 1, costOfOperation('closeSession'), writer],

  grantLease: ['request', 2, ONE_OPERATION, writer],
  keepAlive: ['write', 2, costOfOperation('keepAlive'), (rights, id) => rights.requireLease(id)],
  revokeLease: ['request', 1, costOfOperation('revokeLease'), (rights, id) => rights.requireLease(id)],
  leasePage: ['filter', 1, ONE_OPERATION, (rights, query) => rights.restrictLeases(query)],
  lockPage: ['filter', 1, ONE_OPERATION, (rights, query) => rights.restrictLocks(query)],

  queueStats: ['read', 2, ONE_OPERATION, (rights, key) => rights.requirePrefix('read', key)],
  queueActivity: ['read', 2, ONE_OPERATION, (rights, key) => rights.requirePrefix('read', key)],
  queuePage: ['filter', 2, ONE_OPERATION, (rights, query) => rights.restrictQueues(query)],
  job: ['read', 2, costOfRead((job) => measureValues([job])), queueReader],
  jobPage: ['read', 2, costOfRead(({ jobs }) => measureValues(jobs)), queueReader],
  jobSteps: ['read', 2, costOfRead(({ steps }) => measureValues(steps)), queueReader],
  configureQueue: ['request', 1, ONE_OPERATION, queueWriter],
  putSchedule: ['request', 1, ONE_OPERATION, queueWriter],

  changeAuth: ['request', 1, 'free', admin],
  changeQuota: ['request', 1, 'free', admin],
  quotas: ['read', null, 'free', admin],
  changeCluster: ['write', 2, 'free', admin],
  compact: ['request', 2, 'free', admin],
  historyRules: ['read', null, 'free', admin],
  keepHistory: ['request', 1, 'free', admin],
  removeHistoryRule: ['request', 1, 'free', admin],
  eraseHistory: ['request', 1, 'free', admin],
  takeSnapshot: ['open', null, 'free', admin],
  backup: ['open', null, 'free', admin],
} satisfies Rules;
