/**
 * An in-memory watermark with the contract of the one on disk. Completions as in `log-store.ts`.
 */

import type { Watermark, RecoveredWatermark, WatermarkStore } from '../../../persistence/watermark.js';
import { INITIAL_WATERMARK } from '../../../persistence/watermark.js';
import { inFlightGate } from './gate.js';

/** Survives a restart. Only the watermark that has it open may change it. */
export interface MemoryWatermarkDisk {
  mark: Watermark | undefined;
}

export function memoryWatermarkDisk(): MemoryWatermarkDisk {
  return { mark: undefined };
}

export interface MemoryWatermarkOptions {
  readonly disk: MemoryWatermarkDisk;
  /**
   * Runs a task later, never synchronously; the tasks run in order. A write is on the "disk" once
   * its task has run.
   */
  readonly defer: (task: () => void) => void;
  /**
   * The same for `advance`: at most `WATERMARK_LAG_MS_MAX` later. Only one such task waits at a
   * time.
   */
  readonly lag: (task: () => void) => void;
}

export function openMemoryWatermark(options: MemoryWatermarkOptions): {
  watermark: WatermarkStore;
  recovered: RecoveredWatermark;
} {
  const { disk } = options;
  const recovered: RecoveredWatermark =
    disk.mark === undefined ? { kind: 'none' } : { kind: 'found', mark: disk.mark };
  const gate = inFlightGate('watermark', options.defer);
  let mark = disk.mark ?? INITIAL_WATERMARK;
  disk.mark = mark;
  let lagging = false;
  let closed = false;

  const watermark: WatermarkStore = {
    persist(next, done) {
      gate.run(() => {
        disk.mark = mark;
        done();
      });
      mark = next;
    },
    advance(last) {
      if (closed) throw new Error('the watermark store is closed');
      mark = { ...mark, last };
      if (lagging) return;
      lagging = true;
      options.lag(() => {
        if (!lagging || closed) return;
        lagging = false;
        disk.mark = mark;
      });
    },
    async close() {
      if (closed) return gate.close();
      closed = true;
      await gate.close();
      if (lagging) disk.mark = mark;
    },
  };
  return { watermark, recovered };
}
