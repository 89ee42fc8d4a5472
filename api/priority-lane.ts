/**
 * The calls that keep or give back a lock, a lease, a claim or a session. To delay one behind other
 * work would lose the lock, or run the job again. So they have a lane of their own in the SDK, the
 * gateway and the nodes, which passes other work. It never passes a call of the same client on the
 * same lock, lease or job (`client/calls/ordering/`).
 *
 * They are known by their form alone, so no client has to mark them. Any client can imitate that
 * form, which is why the lane has bounds of its own.
 *
 * A request that keeps a place in the queue of a lock is an ordinary one. It has the form of the
 * first request, and many waiters would use up the budget that renewals need.
 *
 * Two kinds of calls on a claim are ordinary ones, and the claim is renewed while they wait. A
 * handler may send any number of progress reports. A transaction that completes a job, as the
 * backend of BullMQ sends it, may write anything.
 */

import type { OperationName } from './operations/table.js';
import { HOLDER_LENGTH_MAX, decodeLockHolder } from './types/locks.js';

const OPERATIONS = [
  'unlock',
  'keepAlive',
  'revokeLease',
  'openSession',
  'closeSession',
] satisfies OperationName[];

/** The same calls as commands of the log, which a follower forwards. */
const COMMANDS = ['keep-alive', 'renew-leases', 'end-lease', 'register', 'close-session', 'close-sessions'];

const ETCD_METHODS = [
  'etcdserverpb.Lease/LeaseKeepAlive',
  'etcdserverpb.Lease/LeaseRevoke',
  'v3lockpb.Lock/Unlock',
  'v3electionpb.Election/Resign',
];

const ALWAYS: ReadonlySet<string> = new Set([...OPERATIONS, ...COMMANDS, ...ETCD_METHODS]);

/** The value of a lock has its id and its holder, with up to four bytes for a character. */
const LOCK_VALUE_BYTES_MAX = 80 + 4 * HOLDER_LENGTH_MAX;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Whether a call takes the priority lane. A pipeline takes it if all of its operations do.
 *
 * @param name that of an operation of the HTTP API, of a command, or of a method of etcd's API
 * @param fields the command, or the body of the request, which need not be checked yet
 */
export function isPriorityCall(name: string, fields?: object): boolean {
  if (name === 'set') return fields !== undefined && isLockRenewal(fields as Fields);
  if (name === 'txn' || name === 'compare-txn')
    return fields !== undefined && isComparedRenewal(fields as Fields);
  if (name !== 'settle') return ALWAYS.has(name);
  const { jobs } = (fields ?? {}) as Fields;
  return Array.isArray(jobs) && jobs.length > 0 && jobs.every(keepsOrEndsClaim);
}

/** Whether a call with this name may take the lane, so that its fields are worth parsing. */
export function mayBePriorityCall(name: string): boolean {
  return name === 'set' || name === 'txn' || name === 'settle' || ALWAYS.has(name);
}

/** The holder of a lock renews it by setting its key again. */
function isLockRenewal({ ifRevision, ttlMs, value }: Fields): boolean {
  const hasRevision =
    (typeof ifRevision === 'string' || typeof ifRevision === 'number') && Number(ifRevision) > 0;
  return ttlMs !== undefined && hasRevision && isLockValue(value);
}

/** A holder that has missed the answer to a renewal lacks the revision, and compares the key. */
function isComparedRenewal({ compares, then, else: otherwise = [] }: Fields): boolean {
  if (!Array.isArray(compares) || !Array.isArray(then) || !Array.isArray(otherwise)) return false;
  if (compares.length !== 2 || then.length !== 1 || otherwise.length > 0) return false;
  const { op, key, ttlMs, value } = (then[0] ?? {}) as Fields;
  if (op !== 'set' || ttlMs === undefined || !isLockValue(value)) return false;
  return compares.every((compare) => (compare as Fields | null)?.['key'] === key);
}

function isLockValue(value: unknown): boolean {
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) return false;
  if (value.length > LOCK_VALUE_BYTES_MAX) return false;
  return decodeLockHolder(typeof value === 'string' ? value : new TextDecoder().decode(value)) !== undefined;
}

function keepsOrEndsClaim(job: unknown): boolean {
  return (
    typeof job === 'object' && job !== null && 'claim' in job && (job as Fields)['action'] !== 'progress'
  );
}
