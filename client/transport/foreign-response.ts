/** Responses that are not from a node, such as the 404 of a proxy whose nodes are all down. */

import type { KVError } from '../errors.js';
import { isRecord } from '../json.js';

/** The cause of the error for such a response, since the code does not tell its status. */
export function createForeignCause(status: number): Error {
  const message = `a response with status ${status} is not from a quorumkv node`;
  return Object.assign(new Error(message), { foreignStatus: status });
}

/**
 * Whether something else has answered in place of the nodes, without refusing the client. This is
 * only for reads whose codec can't fail, since that is a `bad-response` too.
 */
export function isForeignOutage({ code, cause }: Pick<KVError, 'code' | 'cause'>): boolean {
  const status = isRecord(cause) ? cause['foreignStatus'] : undefined;
  if (status === undefined) return code === 'bad-response';
  return status !== 401 && status !== 403;
}
