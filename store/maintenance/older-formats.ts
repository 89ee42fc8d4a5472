/**
 * What a node does only while its state has no version rows, because the upgrade waits for a
 * member. Afterwards, each node prunes its own history (`../history/pruner.ts`).
 */

import { encodeCommand } from '../../kv/codec/commands.js';
import { TRIM_REVISIONS_MAX } from '../../kv/command.js';
import {
  HISTORY_ROWS,
  historyBytesOf,
  historyRow,
  revisionOfHistoryRow,
} from '../../kv/history/change-rows.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from '../../kv/history/floor.js';
import type { BlobRef } from '../../kv/keys/records.js';
import { blobsOf } from '../../kv/older-formats/history.js';
import { HISTORY_TRIMMED_ROW, decodeCount, type Row } from '../../kv/rows.js';
import { supports } from '../../kv/state-format.js';
import type { Scan, StateStore } from '../../persistence/state-store.js';
import type { Node } from '../../server/node/node.js';
import { leads } from './sweeper.js';

export interface OlderFormatOptions {
  /** The current size limit of the history. */
  readonly historyBytes: () => number;
  /** Proposes `keep-previous` through the leader; undefined without `watch.previousValues`. */
  readonly keepPrevious?: (() => Promise<unknown>) | undefined;
}

const EVERY_MS = 100;
/** Size of the history that one entry trims; only the leader reads it. */
const TRIM_BYTES = 1024 * 1024;
/**
 * When the history exceeds its limit, it is trimmed to this share below it, or by `TRIM_BYTES`, so
 * that few entries are needed.
 */
const TRIM_SHARE = 1 / 16;
/** Revisions that the history keeps, unless they are too large. */
export const HISTORY_REVISIONS = 10_000;

/** Runs until the state is upgraded, or the node stops. */
export function maintainOlderFormat(node: Node, store: StateStore, options: OlderFormatOptions): void {
  const isUpgraded = (): boolean => supports(node.stateFormat, 'versionRows');
  const stop = node.every(EVERY_MS, async () => {
    if (isUpgraded()) stop();
    else if (node.previousSince === 0 && supports(node.stateFormat, 'previousValues'))
      await options.keepPrevious?.();
    let isMore = true;
    while (isMore && leads(node) && !isUpgraded())
      isMore = await trimHistory(node, store, options.historyBytes());
  });
}

/** Keeps a number of revisions, or fewer if they are too large. False if nothing was trimmed. */
async function trimHistory(node: Node, store: StateStore, bytesMax: number): Promise<boolean> {
  const [count, bytes, lost] = await counters(store, [
    HISTORY_COUNT_ROW,
    HISTORY_BYTES_ROW,
    HISTORY_TRIMMED_ROW,
  ]);
  if (!leads(node) || (count <= HISTORY_REVISIONS + TRIM_REVISIONS_MAX && bytes <= bytesMax)) return false;
  // Not from the first row, since the engine would have to skip all deleted rows that it has not
  // removed yet.
  const range = {
    gt: historyRow(lost),
    lt: HISTORY_ROWS.lt,
    limit: TRIM_REVISIONS_MAX,
    bytesMax: TRIM_BYTES,
  };
  const { entries } = await new Promise<Scan>((resolve) => store.scan(range, resolve));
  if (!leads(node)) return false;
  const slackBytes = bytes <= bytesMax ? 0 : Math.min(TRIM_BYTES, bytesMax * TRIM_SHARE);
  const goalBytes = bytesMax - slackBytes;
  let left = { count, bytes };
  const revisions: number[] = [];
  const values: BlobRef[] = [];
  for (const [row, record] of entries) {
    if (left.count <= HISTORY_REVISIONS && left.bytes <= goalBytes) break;
    left = { count: left.count - 1, bytes: left.bytes - historyBytesOf(record) };
    const revision = revisionOfHistoryRow(row);
    revisions.push(revision);
    values.push(...blobsOf(revision, record));
  }
  if (revisions.length === 0) return false;
  const command = encodeCommand({ op: 'trim-history', revisions, bytes: bytes - left.bytes, values });
  return (await node.propose(command)).status === 'applied';
}

function counters(store: StateStore, rows: readonly [Row, Row, Row]): Promise<[number, number, number]> {
  return new Promise((resolve) =>
    store.getMany(rows, ([a, b, c]) => resolve([decodeCount(a), decodeCount(b), decodeCount(c)])),
  );
}
