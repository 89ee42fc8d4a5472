/**
 * In state formats up to 10, a session stores the count of a large delete with the expired keys
 * that it has left to purges. All nodes must store the same, so only the first answer omits them.
 */

import type { DeferredExpired } from './kv/operations/operation.js';
import type { CommandResult } from './command.js';

export function toStoredResult(result: CommandResult): CommandResult {
  if (result.status === 'prefix-deleted') return addExpired(result);
  if (result.status === 'txn' && result.results.some(hasExpired)) {
    const results = result.results.map((one) => (one.status === 'prefix-deleted' ? addExpired(one) : one));
    return { ...result, results };
  }
  if (result.status === 'compared' && result.results.some(hasExpired)) {
    const results = result.results.map((one) => ({ ...one, count: one.count + (one.deferredExpired ?? 0) }));
    return { ...result, results };
  }
  return result;
}

const hasExpired = (result: object): boolean => 'deferredExpired' in result;

function addExpired<Result extends DeferredExpired & { readonly deleted: number }>(result: Result): Result {
  return { ...result, deleted: result.deleted + (result.deferredExpired ?? 0) };
}
