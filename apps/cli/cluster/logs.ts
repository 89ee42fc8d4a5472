/** The last snapshot and the log of each node, for `kv status`. */

import type { VitalsResponse } from '../../../api/observability.js';
import { PATHS } from '../../../api/paths.js';
import type { StatusResponse } from '../../../api/types.js';
import { messageOf } from '../../../configs/problem.js';
import type { Context } from '../context.js';
import { getFromAny } from '../http.js';
import { print, warn, write, type Cell } from '../output.js';

export const LOG_HEAD = ['last snapshot', 'snapshot size', 'log entries', 'log size', 'kept because'];

export function logCells(status: Partial<StatusResponse> = {}): readonly Cell[] {
  const { snapshots, firstLogIndex: first, lastLogIndex: last, log } = status;
  if (snapshots === undefined || first === undefined || last === undefined) return LOG_HEAD.map(() => null);
  const snapshot = snapshots.at(-1);
  const range = first > last ? 'none' : `${first}-${last}`;
  return [snapshot?.index ?? 'none', { bytes: snapshot?.bytes }, range, { bytes: log?.bytes }, log?.reason];
}

/** One node asks the others, since a client may reach only a gateway or a load balancer. */
export async function printLogs(context: Context, ids: readonly string[]): Promise<void> {
  const path = `${PATHS.vitals}?since=${Date.now()}`;
  const answer = await getFromAny(context, path).catch((error: unknown) => {
    context.signal.throwIfAborted();
    warn(`could not read snapshot and log details: ${messageOf(error)}`);
  });
  const { nodes } = (answer ?? {}) as Partial<VitalsResponse>;
  if (nodes === undefined) return;
  const rows = ids.map((id) => [id, ...logCells(nodes.find((node) => node.id === id)?.status)]);
  await write(process.stdout, '\n');
  await print('table', [], ['id', ...LOG_HEAD], rows, ['snapshot size', 'log size']);
}
