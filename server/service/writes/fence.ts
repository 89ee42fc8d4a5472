/**
 * A client retries `pause`, and then calls `resume`. If the first attempt of the `pause` arrives
 * after that, it must have no effect. So each attempt of such a `fenced` operation uses up the
 * sequence number that it carries, and is refused if the number is already used.
 */

import { ServiceError } from '../../../api/service-error.js';
import type { TxnCommand } from '../../../state-machine/command.js';
import type { SessionTag } from '../../../state-machine/kv/layout/session-rows.js';
import type { CallContext } from '../call-context.js';
import type { ClientService } from '../service.js';

/**
 * Runs a transaction that the node has built from a read, and resolves with false if the node must
 * read again. Under a session, a failed check uses up the number, so the client retries instead.
 */
export async function commitIfUnchanged(
  service: Pick<ClientService, 'update'>,
  parts: Pick<TxnCommand, 'checks' | 'ops'>,
  context: CallContext | undefined,
): Promise<boolean> {
  const session = context?.session;
  const { status } = await service.update({ op: 'txn', ...parts, ...(session && { session }) }, context);
  if (status === 'txn' || session === undefined) return status === 'txn';
  const detail = 'another client wrote at the same time; retry with a new sequence number';
  throw new ServiceError('session-conflict', detail);
}

/**
 * A transaction that only uses up a sequence number, for a command that has no room for a session.
 * The random `nonce` makes it differ from that of any other attempt, which the session then
 * refuses. The command follows in a second entry, so it can still be late if the node stalls
 * between the two.
 */
export function createFence(session: SessionTag, nonce: number): TxnCommand {
  return { op: 'txn', checks: [{ key: 'fence', revision: nonce }], ops: [], session };
}
