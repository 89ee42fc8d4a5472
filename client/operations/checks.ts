/**
 * The checks of `atomic()`. Each renewal gives a lock a new revision, so a transaction that checks
 * a lock is sent with compares, which can test more than that.
 */

import { invalidArgument } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { ResponseBody } from '../transport/response.js';
import type { Hold } from './hold.js';

/** A condition on one key, which has the prefix of its namespace. */
export interface Check {
  readonly key: string;
  readonly compares: readonly object[];
  /** Whether the compares hold for this entry. A node tells only whether all of them did. */
  readonly holdsFor: (entry: ResponseBody | undefined) => boolean;
  /** The lock, permit or leadership that is lost if the compares fail. */
  readonly hold?: Hold;
}

/** The check of a lock, a permit or a leadership. */
export interface HoldCheck extends Check {
  readonly hold: Hold;
}

export const LOCK_RULE = 'lock must be a lock, a permit or a leadership acquired by this client';

const holds = new WeakMap<object, HoldCheck>();

/** Lets `atomic().check` take this object. */
export function registerHold(handle: object, check: HoldCheck): void {
  holds.set(handle, check);
}

/** Throws for a lock of another client, which may have another cluster. */
export function findHold(handle: object, { context }: Namespace<unknown>): HoldCheck {
  const check = holds.get(handle);
  if (check?.hold.namespace.context === context) return check;
  throw invalidArgument('key', `key must be a string, and ${LOCK_RULE}`);
}

export function createRevisionCheck(key: string, revision: string | null): Check {
  return {
    key,
    compares: [{ key, revision }],
    holdsFor: (entry) => Number(entry?.['revision'] ?? 0) === Number(revision),
  };
}

/** The value is not enough: an aborted request may have taken the lock anew, with a later token. */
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

/** A transaction with compares. `convert` gives its response the form of one with checks. */
export function toCompareTxn(checks: readonly Check[], ops: readonly ResponseBody[]) {
  const body = {
    compares: checks.flatMap(({ compares }) => compares),
    then: ops,
    else: checks.map(({ key }) => ({ op: 'get', key })),
  };
  const convert = (response: ResponseBody): ResponseBody => {
    // The condition of a write has failed.
    if (Array.isArray(response['failed'])) return response;
    const results = response['results'] as readonly { readonly entries: readonly ResponseBody[] }[];
    if (response['succeeded'] !== true) {
      const failed = checks.filter(({ holdsFor }, at) => !holdsFor(results[at]?.entries[0]));
      for (const { hold } of failed)
        hold?.lose('a transaction found its key deleted or changed', 'revision-mismatch');
      return { failed: [...new Set(failed.map(({ key }) => key))] };
    }
    return {
      revision: response['revision'],
      results: results.map((result, at) =>
        ops[at]?.['op'] === 'increment' ? { counter: Number(result.entries[0]?.['value']) } : result,
      ),
    };
  };
  return { body, convert };
}
