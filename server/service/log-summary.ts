import { shuttingDown } from '../../api/service-error.js';
import type { LogEntrySummary } from '../../api/types.js';
import { commandsOf } from '../../state-machine/codec/batch.js';
import { keysOf } from '../../state-machine/commands.js';
import type { LogStore } from '../../persistence/log-store.js';
import type { Entry } from '../../raft/entry.js';
import type { Node } from '../node/node.js';

/** Describes the latest entries applied here, newest first. Rejects with `shutting-down`. */
export async function summarizeLog(
  { node, logStore }: { readonly node: Node; readonly logStore: Pick<LogStore, 'read'> },
  limit: number,
): Promise<LogEntrySummary[]> {
  const lines: LogEntrySummary[] = [];
  // The entries are read one at a time, since each may be large. Entries after the applied index
  // may still be replaced, and the oldest ones may be compacted during the loop.
  for (let at = node.appliedIndex; lines.length < limit && at >= node.state.log.firstIndex; at -= 1) {
    if (node.isStopped) throw shuttingDown();
    const [entry] = await new Promise<readonly Entry[]>((resolve) => logStore.read(at, at, 0, resolve));
    if (entry !== undefined) lines.push(...summariesOf(entry).reverse());
  }
  return lines.slice(0, limit);
}

/** Each write of a batch has its own line. */
function summariesOf({ index, term, type, data }: Entry): LogEntrySummary[] {
  const line = { index, term, size: data.length };
  if (type !== 'command') return [{ ...line, type, key: null }];
  return commandsOf(data).map((command) => {
    const [key = null] = command.op === 'delete-prefix' ? [command.prefix] : keysOf(command);
    return { ...line, type: command.op, key };
  });
}
