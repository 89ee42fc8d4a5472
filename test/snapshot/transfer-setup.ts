/** Sender and receiver of a transfer, in simulated time. */

import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import type { MemorySnapshotDisk } from '../../apps/testing/memory/snapshot-directory.js';
import {
  memorySnapshotDisk,
  openMemorySnapshotDirectory,
} from '../../apps/testing/memory/snapshot-directory.js';
import type { SenderOptions } from '../../snapshot/transfer/sender.js';
import { SnapshotSender, Throttle } from '../../snapshot/transfer/sender.js';
import type { SnapshotStore } from '../../snapshot/store.js';
import { openSnapshotStore } from '../../snapshot/store.js';
import { settle } from '../../apps/testing/world.js';
import { PLAIN, bytesOf, snapshotOf, rowsOf, stateOf, storeInMemory } from './samples.js';

export const CHUNK_BYTES = 4096;

/** A simulated clock and its task queue. */
export class Scheduler {
  nowMs = 0;
  #tasks: { atMs: number; order: number; task: () => void }[] = [];
  #order = 0;

  after(delayMs: number, task: () => void): void {
    this.#order += 1;
    this.#tasks.push({ atMs: this.nowMs + delayMs, order: this.#order, task });
    this.#tasks.sort((a, b) => a.atMs - b.atMs || a.order - b.order);
  }

  readonly defer = (task: () => void): void => this.after(0.1, task);

  async run(untilMs: number): Promise<void> {
    await settle();
    for (;;) {
      const next = this.#tasks[0];
      if (next === undefined || next.atMs > untilMs) break;
      this.#tasks.shift();
      this.nowMs = next.atMs;
      next.task();
      await settle();
    }
    this.nowMs = untilMs;
  }
}

/** Opens the store on a disk; never resolves if the process dies first. */
export function opening(
  scheduler: Scheduler,
  disk: MemorySnapshotDisk,
  alive: () => boolean,
): Promise<SnapshotStore> {
  const defer = (task: () => void): void =>
    scheduler.defer(() => {
      if (alive()) task();
    });
  return openSnapshotStore(openMemorySnapshotDirectory({ disk, defer }));
}

/** Opens it and advances the clock. Must not be called from a scheduled task. */
export async function openIn(scheduler: Scheduler, disk: MemorySnapshotDisk): Promise<SnapshotStore> {
  const opened = opening(scheduler, disk, () => true);
  await scheduler.run(scheduler.nowMs + 5);
  return opened;
}

/** A snapshot on the sender's disk, made once. */
export const prepared = (async () => {
  const disk = memorySnapshotDisk();
  const store = await storeInMemory(disk);
  const file = await snapshotOf(await stateOf(rowsOf(900, 100)), store, PLAIN);
  return { disk, file, bytes: await bytesOf(store, file) };
})();

export interface Ends {
  readonly scheduler: Scheduler;
  readonly from: SnapshotStore;
  readonly file: SnapshotFile;
}

export async function ends(): Promise<Ends> {
  const { disk, file } = await prepared;
  const scheduler = new Scheduler();
  return { scheduler, from: await openIn(scheduler, disk), file };
}

export function senderOf({ scheduler, from, file }: Ends, options: Partial<SenderOptions>): SnapshotSender {
  const sender = new SnapshotSender({
    file,
    store: from,
    send: () => undefined,
    throttle: new Throttle(64 * 1024 * 1024, 1024 * 1024),
    chunkBytes: CHUNK_BYTES,
    windowChunks: 3,
    resendMs: 50,
    giveUpMs: 5000,
    nowMs: () => scheduler.nowMs,
    done: () => undefined,
    ...options,
  });
  const tick = (): void => {
    sender.tick();
    scheduler.after(5, tick);
  };
  tick();
  return sender;
}
