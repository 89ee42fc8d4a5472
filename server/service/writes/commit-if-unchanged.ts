/** Writes that a node builds from what it has read, such as the settings of a queue. */

import type { TxnCommand } from '../../../state-machine/command.js';
import type { CallContext } from '../call-context.js';
import type { ClientService } from '../service.js';

/**
 * No key or record has this revision. A write that requires it changes nothing, and succeeds only
 * as the repeat of an applied request. A node sends such a write before it refuses a request in a
 * session, since the refusal may be due to the request's own first attempt.
 */
export const UNREACHED_REVISION = Number.MAX_SAFE_INTEGER;

/**
 * Resolves with undefined if a check has failed, so that the node must read again. Otherwise
 * resolves with the value of `key` after the commit. That value is read in the transaction, so a
 * repeated request gets the value that its first attempt has left.
 */
export async function commitIfUnchanged(
  service: Pick<ClientService, 'update'>,
  key: string,
  { checks, ops }: Pick<TxnCommand, 'checks' | 'ops'>,
  context: CallContext | undefined,
): Promise<{ readonly value: Buffer | undefined } | undefined> {
  const result = await service.update({ op: 'txn', checks, ops: [...ops, { op: 'get', key }] }, context);
  if (result.status !== 'txn') return undefined;
  const read = result.results.at(-1);
  return { value: read?.status === 'got' ? read.value : undefined };
}
