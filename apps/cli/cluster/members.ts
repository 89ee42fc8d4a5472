/** `kv members …`, `kv node register`, `kv snapshot` and `kv log`. */

import { type ChangeResult, type NewMember, NoLeaderError, TimeoutError } from 'quorumkv-client';
import { formatSize } from '../../../api/format/format-size.js';
import type { ManagerLogResponse } from '../../../api/observability.js';
import { PATHS } from '../../../api/paths.js';
import type { StatusResponse } from '../../../api/types.js';
import type { Context } from '../context.js';
import { getFrom } from '../http.js';
import { print, printLine, printable } from '../output.js';
import { RECOVERY_HINT } from './health.js';
import { printMembers, warnIfUnknown } from './status.js';

/** Short, since the node may not be running yet. */
const STATUS_MS_MAX = 2_000;

const LOG_LINES_DEFAULT = 20;

interface LearnerFlag {
  readonly learner?: boolean;
}

export async function listMembers(context: Context): Promise<void> {
  const members = await context.client.cluster.members({ signal: context.signal });
  await printMembers(context, { members }, members);
  warnIfUnknown(members);
}

export async function addMember(
  { client, format, signal }: Context,
  id: string,
  { learner, ...addresses }: Omit<NewMember, 'id'> & LearnerFlag,
): Promise<void> {
  const member = { id, ...addresses, ...(learner === true && { voter: false }) };
  await printChange(format, await client.cluster.addMember(member, { signal }));
}

export async function removeMember({ client, format, signal }: Context, id: string): Promise<void> {
  const result = await client.cluster.removeMember(id, { signal }).catch((error: unknown) => {
    // An operator who has lost most nodes tries to remove them first, but that needs a majority.
    if (error instanceof NoLeaderError || error instanceof TimeoutError)
      throw new Error(
        `${error.message}; removing a member needs a majority of the voters; ${RECOVERY_HINT}`,
        { cause: error },
      );
    throw error;
  });
  await printChange(format, result);
}

export async function promote({ client, format, signal }: Context, id: string): Promise<void> {
  await printChange(format, await client.cluster.promote(id, { signal }));
}

export async function transfer({ client, format, signal }: Context, to: string | undefined): Promise<void> {
  await printChange(format, await client.cluster.transferLeadership(to, { signal }));
}

/** A change that outlasts the request continues in the background, and is not an error. */
function printChange(format: Context['format'], result: ChangeResult): Promise<void> {
  const text = result.done ? 'done' : `in progress, waiting for ${printable(result.waitingFor)}`;
  return printLine(format, result, text);
}

/**
 * Adds a node by its RPC and HTTP addresses. Asks the node for its Raft address if it is running.
 */
export async function registerNode(
  context: Context,
  id: string,
  rpc: string,
  http: string,
  flags: LearnerFlag & { readonly raft?: string },
): Promise<void> {
  const waitMs = Math.min(context.timeoutMs, STATUS_MS_MAX);
  const response = await getFrom(context, http, PATHS.status, waitMs).catch(() => undefined);
  context.signal.throwIfAborted();
  const node = response?.status === 200 ? (response.body as StatusResponse) : undefined;
  if (node !== undefined && node.id !== id) {
    throw new Error(`the node at ${http} has the id ${node.id}, not ${id}: register it under its own id`);
  }
  const raft = flags.raft ?? node?.addresses.raft ?? rpc;
  return addMember(context, id, { ...flags, raft, rpc, http });
}

export async function snapshot({ client, format, signal }: Context): Promise<void> {
  const result = await client.cluster.snapshot({ signal });
  if (!result.done) return printChange(format, result);
  const { id, index, term, bytes, node } = result.snapshot;
  const text = `${node} took a snapshot at index ${index}, term ${term} (${formatSize(bytes)})`;
  await printLine(format, result.snapshot, printable(id), printable(text));
}

/** If the endpoint is a manager, prints its own log, which its prompt does not show otherwise. */
export async function log(context: Context, limit: number | undefined): Promise<void> {
  const { client, format, signal } = context;
  const own = await managerLog(context, limit);
  if (own !== undefined) {
    const rows = own.lines.map(({ time, level, message }) => [time, level, message]);
    return print(format, [own], ['time', 'level', 'message'], rows);
  }
  const entries = await client.cluster.log(limit, { signal });
  const rows = entries.map(({ index, term, type, size, key }) => [index, term, type, { bytes: size }, key]);
  await print(format, [{ entries }], ['index', 'term', 'type', 'bytes', 'key'], rows);
}

/** Undefined if the endpoint is a node, which does not have this route. */
async function managerLog(
  context: Context,
  limit = LOG_LINES_DEFAULT,
): Promise<ManagerLogResponse | undefined> {
  const [endpoint = '', ...others] = context.endpoints;
  if (others.length > 0) return undefined;
  const response = await getFrom(context, endpoint, `${PATHS.log}?limit=${limit}`).catch(() => undefined);
  context.signal.throwIfAborted();
  return response?.status === 200 ? (response.body as ManagerLogResponse) : undefined;
}
