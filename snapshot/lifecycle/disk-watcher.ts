/** Frees space when the disk is nearly full, and decides whether a new snapshot would free more. */

import type { LogSizes } from '../log-sizes.js';
import { isSpaceGained, trailingBytesWithin } from '../policy.js';
import { freeUpSpace } from './disk-space.js';
import type { SnapshotHost, SnapshotsParts } from './snapshot-host.js';

/** The minimum space that a snapshot must free, as a fraction of `limits.freeBytes`. */
const GAIN_SHARE_MIN = 1 / 256;
/** While disk space is low, the state is synced during this many checks after each change. */
const SYNCS_AFTER_CHANGE = 3;

export class DiskWatcher {
  readonly #parts: SnapshotsParts;
  readonly #host: SnapshotHost;
  readonly #sizes: LogSizes;
  readonly #cleanUp: () => void;
  /** Free space beyond `CreatorOptions.freeBytes` at the last check. */
  #spareBytes = Infinity;
  /**
   * The total bytes ever logged and the estimated state size, when the last snapshot here began.
   */
  #last: { readonly logBytes: number; readonly estimate: number } | undefined;
  /** The estimated state size when the last snapshot failed; Infinity if it succeeded. */
  #failedEstimate = Infinity;
  /** The applied index at the last disk check. */
  #watchedIndex = 0;
  #prunedBytes = 0;
  #syncsLeft = 0;
  #stopped = false;

  /** @param cleanUp removes surplus snapshots, and compacts the log */
  constructor(parts: SnapshotsParts, host: SnapshotHost, sizes: LogSizes, cleanUp: () => void) {
    this.#parts = parts;
    this.#host = host;
    this.#sizes = sizes;
    this.#cleanUp = cleanUp;
  }

  get spareBytes(): number {
    return this.#spareBytes;
  }

  get hasSnapshotFailed(): boolean {
    return this.#failedEstimate !== Infinity;
  }

  /** Records the total bytes logged and the estimated state size from when the snapshot began. */
  snapshotCreated(logBytes: number, estimate: number): void {
    this.#last = { logBytes, estimate };
    this.#failedEstimate = Infinity;
  }

  snapshotFailed(estimate: number): void {
    this.#failedEstimate = estimate;
  }

  /** The state was replaced, so the last snapshot created here says nothing about its size. */
  restored(): void {
    this.#last = undefined;
  }

  stop(): void {
    this.#stopped = true;
  }

  /**
   * Frees space if the disk is low. Resolves with whether a snapshot should be taken to free more.
   */
  async check(reserveBytes: number, isRegular: boolean): Promise<boolean> {
    const { store, content, creator } = this.#parts;
    const { applied } = this.#host.state.log;
    const hasChanged = applied !== this.#watchedIndex;
    if (!isRegular && !hasChanged && this.#spareBytes >= 0) return false;
    this.#watchedIndex = applied;
    // Pruning the history changes the state without an entry.
    const [prunedBytes, estimate] = await Promise.all([content.readPrunedBytes(), content.estimateBytes()]);
    if (hasChanged || prunedBytes !== this.#prunedBytes) this.#syncsLeft = SYNCS_AFTER_CHANGE;
    this.#prunedBytes = prunedBytes;
    const lastBytes = store.list().at(-1)?.bytes ?? 0;
    const expectedBytes = this.#last ? (lastBytes * (estimate + 1)) / (this.#last.estimate + 1) : estimate;
    if (this.#stopped) return false;
    // Remove older snapshots to make room for the next snapshot, and for the log's growth until
    // then.
    const freeBytes = await freeUpSpace(store, 2 * reserveBytes + 3 * expectedBytes);
    const spareBytes = freeBytes - reserveBytes;
    this.#spareBytes = spareBytes;
    if (
      trailingBytesWithin(creator.trailingLogBytes, spareBytes) < creator.trailingLogBytes ||
      spareBytes < 0
    )
      this.#cleanUp();
    if (spareBytes < 0) await this.#syncState();
    // If a snapshot failed or wouldn't fit, retry only at a regular check, or once the state is
    // smaller.
    if (!isRegular && (expectedBytes > freeBytes || estimate >= this.#failedEstimate / 2)) return false;
    const replacedBytes = lastBytes + this.#sizes.totalBytes - (this.#last?.logBytes ?? 0);
    const gainBytesMin = reserveBytes * GAIN_SHARE_MIN;
    return isSpaceGained({ replacedBytes, expectedBytes, spareBytes, gainBytesMin });
  }

  /** The state frees the space of deleted rows when it is synced. */
  async #syncState(): Promise<void> {
    if (this.#syncsLeft === 0 || this.#stopped) return;
    this.#syncsLeft -= 1;
    await this.#parts.content.persist();
  }
}
