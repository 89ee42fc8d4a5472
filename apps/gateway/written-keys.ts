/** The keys that a forwarded write may change, in the terms in which the SDK orders its calls. */

import type { NamedOperation } from '../../api/operations/table.js';
import { listWrittenKeys } from '../../client/calls/operation.js';
import { type OrderingKey, orderByLease, orderByRange } from '../../client/calls/ordering/ordering-keys.js';
import { isRecord } from '../../client/json.js';
import { isPriorityRequest, parseBounded, type Target } from './request-kind.js';

/** The request isn't checked yet. If its keys can't be found, it counts as writing every key. */
export function listRequestKeys(
  operation: NamedOperation,
  target: Target,
  body: Buffer,
): readonly OrderingKey[] {
  const { name, path } = operation;
  const fields = parseBounded(body);
  const found = [
    ...listKeysOfPath(operation, target.pathname),
    ...listKeysOfPart(Object.fromEntries(target.searchParams)),
    ...listKeysOfPart(fields),
  ];
  const isGrant = name === 'grantLease';
  if (isGrant && isRecord(fields) && typeof fields['id'] === 'string')
    found.push(orderByLease('write', fields['id']));
  // A queue's key is the prefix of its jobs and schedules.
  const claims = path.startsWith('/queue/') ? found.map((one) => ({ ...one, isPrefix: true })) : found;
  const isKnown = claims.length > 0 || isGrant;
  const isPriority = isPriorityRequest(operation, body);
  return listWrittenKeys({ name, spec: operation, isPriority, claims: isKnown ? claims : undefined });
}

function listKeysOfPath({ name, path }: NamedOperation, pathname: string): OrderingKey[] {
  const variable = pathname.slice(path.indexOf('{'));
  if (name === 'revokeLease') return [orderByLease('write', variable)];
  if (!path.endsWith('{key}')) return [];
  try {
    return [{ access: 'write', key: decodeURIComponent(variable) }];
  } catch {
    // The key is not UTF-8.
    return [orderByRange('write', {})];
  }
}

/** A body that is nested deeper counts as writing every key. */
const DEPTH_MAX = 8;

/** Includes the checks and operations of a transaction. */
function listKeysOfPart(part: unknown, depth = 0): OrderingKey[] {
  if (!isRecord(part)) return [];
  if (depth > DEPTH_MAX) return [orderByRange('write', {})];
  const [key, prefix, start, end, lease] = ['key', 'prefix', 'start', 'end', 'lease'].map((field) => {
    const value = part[field];
    return typeof value === 'string' ? value : undefined;
  });
  const keys = Object.values(part)
    .filter((value) => Array.isArray(value))
    .flatMap((parts: unknown[]) => parts.flatMap((one) => listKeysOfPart(one, depth + 1)));
  if (key !== undefined) keys.push({ access: 'write', key });
  if ((prefix ?? start ?? end) !== undefined) keys.push(orderByRange('write', { prefix, start, end }));
  if (lease !== undefined) keys.push(orderByLease('append', lease));
  return keys;
}
