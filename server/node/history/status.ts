/** The extent of this node's history, for status and metrics, which can't wait for a read. */

import type { HistoryStatus } from '../../../api/types.js';
import { EXTENT_ROWS, decodeExtent } from '../../../kv/history/floor.js';
import type { StateStore } from '../../../persistence/state-store.js';
import type { Node } from '../node.js';
import type { HistoryBound } from './bound.js';

const EVERY_MS = 500;

/** The result is undefined until the first read. */
export function trackHistory(
  node: Pick<Node, 'every'>,
  store: Pick<StateStore, 'getMany'>,
  bound: HistoryBound,
): () => HistoryStatus | undefined {
  let status: HistoryStatus | undefined;
  const read = async (): Promise<void> => {
    const records = await new Promise<readonly (Buffer | undefined)[]>((done) =>
      store.getMany(EXTENT_ROWS, done),
    );
    const { lost, revisions, bytes } = decodeExtent(records);
    status = { oldestRevision: lost + 1, revisions, bytes, bytesMax: bound.bytes(bytes) };
  };
  void read();
  node.every(EVERY_MS, read);
  return () => status;
}
