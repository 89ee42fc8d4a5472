/**
 * The wait for the answer to `GET /snapshot`. A node sends nothing until its snapshot is complete,
 * which takes time in proportion to the store, so the caller follows the progress in `/status`.
 */

import type { StatusResponse } from './types.js';

/** A node gives up on a hung snapshot within ten minutes, so its own error arrives first. */
export const BACKUP_SILENCE_MS = 660_000;
/** Short, since behind a load balancer only some of the requests reach the right node. */
const POLL_MS = 10_000;

export interface BackupWait {
  readonly clock: { after(ms: number, task: () => void): () => void };
  /** Resolves with the body of `GET /status`. A failure only means that no progress was seen. */
  readonly readStatus: (timeoutMs: number, signal: AbortSignal) => Promise<unknown>;
}

/** Aborts the signal of `request` when no snapshot has grown for `BACKUP_SILENCE_MS`. */
export async function waitForBackup<T>(
  { clock, readStatus }: BackupWait,
  request: (stalled: AbortSignal) => Promise<T>,
): Promise<T> {
  const [stalled, ended] = [new AbortController(), new AbortController()];
  const startLimit = () => clock.after(BACKUP_SILENCE_MS, () => stalled.abort());
  const startPoll = () => clock.after(POLL_MS, () => void poll());
  const bytesByNode = new Map<string | undefined, number>();
  let [cancelLimit, cancelPoll] = [startLimit(), startPoll()];

  async function poll(): Promise<void> {
    const status = await readStatus(POLL_MS, ended.signal).catch(() => undefined);
    if (ended.signal.aborted) return;
    const { id, snapshot } = (status ?? {}) as Partial<StatusResponse>;
    if (snapshot?.phase === 'making' && snapshot.bytes !== bytesByNode.get(id)) {
      bytesByNode.set(id, snapshot.bytes);
      cancelLimit();
      cancelLimit = startLimit();
    }
    cancelPoll = startPoll();
  }

  try {
    return await request(stalled.signal);
  } finally {
    ended.abort();
    cancelLimit();
    cancelPoll();
  }
}
