/** The extent of this node's history, for status and metrics, which can't wait for a read. */

import type { HistoryStatus } from '../../../api/types.js';
import type { History } from '../../../store/store.js';
import type { Node } from '../node.js';
import { UNTIL_CHANGE, ignoreShutdown } from '../scheduler.js';
import type { HistoryBound } from './bound.js';

const EVERY_MS = 500;

/** The result is undefined until the first read. */
export function trackHistory(
  node: Pick<Node, 'schedule' | 'store'>,
  bound: HistoryBound,
): () => HistoryStatus | undefined {
  let extent: Awaited<ReturnType<History['extent']>> | undefined;
  const read = async (): Promise<number> => {
    extent = await node.store.history.extent();
    return UNTIL_CHANGE;
  };
  read().catch(ignoreShutdown);
  node.schedule(EVERY_MS, read);
  return () => {
    if (extent === undefined) return undefined;
    const { lost, revisions, bytes } = extent;
    return { oldestRevision: lost + 1, revisions, bytes, bytesMax: bound.bytes(bytes) };
  };
}
