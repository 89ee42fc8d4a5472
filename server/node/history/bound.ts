/** The most bytes that the history of this node may take: `watch.historyBytes`, and the disk. */

import type { Node } from '../node.js';

const MIB = 1024 * 1024;
/** With `auto`, the history may take this share of the space that is available to it. */
const AUTO_SHARE = 1 / 10;
export const AUTO_BYTES_MIN = 64 * MIB;
export const AUTO_BYTES_MAX = 8 * 1024 * MIB;
const CHECK_EVERY_MS = 1000;
/** Other programs may fill the disk while this node is idle. */
const IDLE_CHECK_MS = 30_000;

export interface BoundOptions {
  readonly node: Pick<Node, 'schedule' | 'wakeTasks'>;
  readonly configured: number | 'auto';
  /** An encrypted state keeps every row's key in memory, so its history must stay short. */
  readonly isEncrypted: boolean;
  /** Rejects if the free space of the disk is unknown. */
  readonly freeBytes: () => Promise<number | undefined>;
  /** Scales down a size while the disk is short of space. */
  readonly shareOf: (bytes: number) => number;
}

export interface HistoryBound {
  readonly bytes: (usedBytes: number) => number;
}

export function boundHistory({
  node,
  configured,
  isEncrypted,
  freeBytes,
  shareOf,
}: BoundOptions): HistoryBound {
  const fixed = configured === 'auto' ? AUTO_BYTES_MIN : configured;
  /** Undefined until the first check of the disk. A long history must not be cut before then. */
  let free: number | undefined;
  const followsDisk = configured === 'auto' && !isEncrypted;
  let lastUsedBytes = 0;
  const bytes = (usedBytes: number): number => {
    lastUsedBytes = usedBytes;
    const small = Math.min(fixed, AUTO_BYTES_MIN);
    if (shareOf(small) < small) return shareOf(small);
    if (!followsDisk) return fixed;
    const share = Math.floor(((free ?? Infinity) + usedBytes) * AUTO_SHARE);
    return Math.min(Math.max(share, AUTO_BYTES_MIN), AUTO_BYTES_MAX);
  };
  if (followsDisk)
    node.schedule(CHECK_EVERY_MS, async () => {
      const boundBefore = bytes(lastUsedBytes);
      free = (await freeBytes().catch(() => undefined)) ?? free ?? 0;
      // The pruner has work if the bound has fallen below the size of the history.
      if (bytes(lastUsedBytes) < Math.min(boundBefore, lastUsedBytes)) node.wakeTasks();
      return IDLE_CHECK_MS;
    });
  return { bytes };
}
