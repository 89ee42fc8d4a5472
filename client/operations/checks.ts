/**
 * The checks of `atomic()` and `transact`. A revision can't identify a lock, which gets a new one
 * with each renewal, or a range. So a transaction that checks either is sent with compares.
 */

import type { OrderingKey } from '../calls/ordering/ordering-keys.js';
import { TimeLimit } from '../calls/time-limit.js';
import { CompactedError, invalidArgument } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { stringField, type ResponseBody } from '../transport/response.js';
import type { Hold } from './hold.js';

/** A condition on one key or on a range. */
export interface Check {
  /** The key with the prefix of its namespace, or a name for the range. */
  readonly key: string;
  readonly compares: readonly ResponseBody[];
  /** Checks one key's entry locally, since a node reports only whether all compares held. */
  readonly holdsFor?: (entry: ResponseBody | undefined) => boolean;
  /** The lock, permit or leadership that is lost if the compares fail. */
  readonly hold?: Hold;
}

/** The check of a lock, a permit or a leadership. */
export interface HoldCheck extends Check {
  readonly hold: Hold;
}

export const LOCK_RULE = 'lock must be a lock, a permit or a leadership acquired by this client';

const holds = new WeakMap<object, HoldCheck>();

/** Lets a transaction's `check` take this object. */
export function registerHold(handle: object, check: HoldCheck): void {
  holds.set(handle, check);
}

/** Throws for a lock of another client, which may have another cluster. */
export function findHold(handle: object, { context }: Namespace<unknown>): HoldCheck {
  const check = holds.get(handle);
  if (check?.hold.namespace.context === context) return check;
  if (!('revoke' in Object(handle))) throw invalidArgument('key', `key must be a string, and ${LOCK_RULE}`);
  throw invalidArgument('lock', `${LOCK_RULE}; to require a lease, pass { lease: lease.id } to set`);
}

export function createRevisionCheck(key: string, revision: string | null): Check {
  return {
    key,
    compares: [{ key, revision }],
    holdsFor: (entry) => Number(entry?.['revision'] ?? 0) === Number(revision),
  };
}

/** Also checks the token: an aborted request may have retaken the lock with the same value. */
export function createLockCheck(key: string, value: string, token: number): Check {
  return {
    key,
    compares: [
      { key, value },
      { key, operator: '<', createRevision: String(token + 1) },
    ],
    holdsFor: (entry) => entry?.['value'] === value && Number(entry['createRevision']) <= token,
  };
}

/**
 * Sends the operations if all checks hold, and reads the response in the form of a transaction with
 * checks. It has no `else` branch, since a transaction that returns values can't be batched.
 */
export async function commitWithCompares<T>(
  namespace: Namespace<unknown>,
  checks: readonly Check[],
  ops: readonly ResponseBody[],
  claims: readonly OrderingKey[],
  read: (response: ResponseBody) => T,
  options: CallOptions = {},
): Promise<T> {
  const pinned = namespace.pinned();
  // The key of a lock may also exist in a cluster that was restored from a backup.
  if (pinned.settings.pin !== undefined) pinned.settings.pin.cluster ??= namespace.cluster;
  const body = { compares: checks.flatMap(({ compares }) => compares), then: ops };
  const startMs = namespace.clock.nowMs();
  const readResponse = (response: ResponseBody): { result: T } | { refusedAt: string } => {
    // The condition of a write has failed.
    if (Array.isArray(response['failed'])) return { result: read(response) };
    const revision = stringField(response, 'revision');
    if (response['succeeded'] !== true) return { refusedAt: revision };
    const results = (response['results'] as readonly Found[]).map((result, at) =>
      ops[at]?.['op'] === 'increment' ? { counter: Number(result.entries[0]?.['value']) } : result,
    );
    return { result: read({ revision, results }) };
  };
  const outcome = await pinned.request('txn', { body, claims }, readResponse, options);
  if ('result' in outcome) return outcome.result;
  const { timeoutMs, isDefault } = namespace.limitsFor(options, undefined);
  const limit = new TimeLimit(namespace.context, timeoutMs - (namespace.clock.nowMs() - startMs), isDefault);
  const failed = await findFailed(pinned, checks, outcome.refusedAt, () =>
    limit.takeCallOptions(options.signal),
  );
  for (const { hold } of failed)
    hold?.lose('a transaction found its key deleted or changed', 'revision-mismatch');
  return read({ failed: [...new Set(failed.map(({ key }) => key))] });
}

interface Found {
  readonly entries: readonly ResponseBody[];
}

/** Rereads the keys at `refusedAt`. If all their checks hold, a range check has failed. */
async function findFailed(
  namespace: Namespace<unknown>,
  checks: readonly Check[],
  refusedAt: string,
  limits: () => CallOptions,
): Promise<readonly Check[]> {
  const ofKeys = checks.filter(({ holdsFor }) => holdsFor !== undefined);
  if (checks.length === 1 || ofKeys.length === 0) return checks;
  const body = { then: ofKeys.map(({ key }) => ({ op: 'get', key })) };
  const read = ({ results }: ResponseBody) =>
    ofKeys.filter(({ holdsFor }, at) => holdsFor?.((results as readonly Found[])[at]?.entries[0]) === false);
  const get = (revision?: string) => namespace.request('txn', { body, query: { revision } }, read, limits());
  const failed = await get(refusedAt).catch((error: unknown) => {
    if (error instanceof CompactedError) return get();
    throw error;
  });
  return failed.length > 0 ? failed : checks.filter(({ holdsFor }) => holdsFor === undefined);
}
