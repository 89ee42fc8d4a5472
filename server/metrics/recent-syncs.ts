/** The durations of the latest synced writes to the log, for a node's status. */

import type { StatusResponse } from '../../api/types.js';

const SYNCS_MAX = 100;
/** Measured back from the latest sync, so that an idle node still has a figure. */
const WINDOW_MS = 60_000;

export class RecentSyncs {
  readonly #syncs: { readonly startMs: number; readonly endMs: number }[] = [];
  #count = 0;

  record(startMs: number, endMs: number): void {
    this.#syncs[this.#count % SYNCS_MAX] = { startMs, endMs };
    this.#count += 1;
  }

  /** Undefined before the first sync. */
  summarize(): StatusResponse['sync'] {
    const latestMs = this.#syncs[(this.#count - 1) % SYNCS_MAX]?.endMs ?? 0;
    const durations = this.#syncs
      .filter(({ endMs }) => latestMs - endMs <= WINDOW_MS)
      .map(({ startMs, endMs }) => Math.round((endMs - startMs) * 100) / 100)
      .sort((a, b) => a - b);
    const medianMs = durations[Math.floor(durations.length / 2)];
    return medianMs === undefined ? undefined : { medianMs, maxMs: Math.max(...durations) };
  }
}
