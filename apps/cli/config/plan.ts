/** A plan is what differs between wanted and present keys. It is committed as one transaction. */

import { ConflictError, TooLargeError, type Compare, type TransactionOp } from 'quorumkv-client';
import { TXN_CHECKS_MAX, TXN_OPS_MAX } from '../../../api/limits.js';
import { isUsedByQueue } from '../../../api/queues.js';
import type { Value } from '../value.js';
import { isSame, type Caller, type KeyState, type Keys, type Listing } from './listing.js';

const PLAN_BYTES_MAX = 8 * 1024 * 1024;
const NAMED_KEYS_MAX = 20;
const SPLIT_REMEDY = 'run the command for narrower prefixes, or use kv restore --prefix';

export interface PlannedChange {
  readonly key: string;
  readonly from: KeyState | undefined;
  readonly to: KeyState | undefined;
}

export interface Plan {
  readonly present: Listing;
  readonly changes: readonly PlannedChange[];
  /** The keys that are as wanted already. */
  readonly unchanged: readonly string[];
  /** Whether the plan is for all keys of the prefix, so that a new key would spoil its result. */
  readonly isWhole: boolean;
}

interface PlanOptions extends Pick<Plan, 'isWhole'> {
  /** What to do if the changes don't fit into one transaction. */
  readonly splitRemedy?: string;
}

/** A plan can't be made or committed, and has changed nothing. */
export class PlanError extends Error {
  constructor(reason: string, remedy: string) {
    super(`nothing was changed, because ${reason}; ${remedy}`);
  }
}

export function nameKeys(keys: readonly string[]): string {
  const more = keys.length - NAMED_KEYS_MAX;
  return keys.slice(0, NAMED_KEYS_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

/** Throws if there are any keys. */
export function refuseKeys(keys: readonly string[], reason: string, remedy: string): void {
  if (keys.length > 0) throw new PlanError(`${reason}: ${nameKeys(keys)}`, remedy);
}

/** The keys that `wanted` does not name stay as they are. */
export function createPlan(
  present: Listing,
  wanted: Keys,
  { isWhole, splitRemedy = SPLIT_REMEDY }: PlanOptions,
): Plan {
  const changes: PlannedChange[] = [];
  const unchanged: string[] = [];
  for (const key of [...wanted.keys()].sort()) {
    const [from, to] = [present.keys.get(key), wanted.get(key)];
    if (isSame(from, to)) unchanged.push(key);
    else changes.push({ key, from, to });
  }
  checkChanges(changes, splitRemedy);
  return { present, changes, unchanged, isWhole };
}

function checkChanges(changes: readonly PlannedChange[], splitRemedy: string): void {
  const keys = changes.map(({ key }) => key);
  refuseKeys(keys.filter(isUsedByQueue), 'these keys belong to queues', 'use a prefix without queues');
  refuseKeys(
    changes.filter(({ from, to }) => (to ?? from)?.isExpiring === true).map(({ key }) => key),
    'these keys have or had an expiry or a lease, as locks do',
    'use a prefix without them, or change the keys one by one',
  );
  refuseKeys(
    changes.filter(({ from }) => from?.isLeased === true).map(({ key }) => key),
    'these keys are on a lease, as registered services are, and would become permanent',
    'leave them out, or delete them first',
  );
  refuseKeys(
    changes.filter(({ to }) => to !== undefined && to.value === undefined).map(({ key }) => key),
    'the old values of these keys were erased',
    'revert the other keys one by one',
  );
  if (keys.length > TXN_OPS_MAX)
    throw new PlanError(
      `${keys.length} keys differ, and one transaction can change at most ${TXN_OPS_MAX}`,
      splitRemedy,
    );
  const bytes = changes.reduce(
    (sum, { key, to }) => sum + Buffer.byteLength(key) + Buffer.byteLength(to?.value ?? ''),
    0,
  );
  if (bytes > PLAN_BYTES_MAX)
    throw new PlanError(
      `the changes total ${bytes} bytes, and one transaction can hold at most ${PLAN_BYTES_MAX}`,
      splitRemedy,
    );
}

/** Resolves with the revision of the changes, of which the plan must have at least one. */
export async function commitPlan({ client, signal }: Caller, plan: Plan): Promise<string> {
  const transaction = { compares: listCompares(plan), then: plan.changes.map(toOperation) };
  try {
    const { succeeded, revision } = await client.transaction(transaction, { signal });
    if (succeeded) return revision;
  } catch (error) {
    if (error instanceof TooLargeError) throw new PlanError('the changes are too large', error.message);
    if (!(error instanceof ConflictError)) throw error;
  }
  throw new PlanError(
    `another client changed ${plan.present.prefix} in the meantime`,
    'run the command again',
  );
}

function listCompares(plan: Plan): Compare<Value>[] {
  const guarded = plan.unchanged.slice(0, TXN_CHECKS_MAX - 1);
  const ofKeys = guarded.map((key) => ({ key, revision: plan.present.keys.get(key)?.revision ?? null }));
  return [createRangeCompare(plan), ...ofKeys];
}

/**
 * Concurrent writes may share a revision, and undoing that revision would revert all of them. A
 * transaction that compares a range, however small, gets its own revision.
 */
function createRangeCompare({ present, changes, unchanged, isWhole }: Plan): Compare<Value> {
  const { prefix } = present;
  const next = String(BigInt(present.revision) + 1n);
  if (unchanged.length >= TXN_CHECKS_MAX) return { prefix, operator: '<', revision: next };
  const start = changes[0]?.key ?? prefix;
  return { ...(isWhole ? { prefix } : { start, end: `${start}\0` }), operator: '<', createRevision: next };
}

function toOperation({ key, from, to }: PlannedChange): TransactionOp<Value> {
  const ifRevision = from?.revision;
  if (to?.value === undefined) return { op: 'delete', key, ifRevision: ifRevision ?? '0' };
  const condition = ifRevision === undefined ? { ifAbsent: true } : { ifRevision };
  return { op: 'set', key, value: to.value, ...condition };
}
