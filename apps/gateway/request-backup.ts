/** Requests a backup from one node, and waits while the node responds and its snapshot grows. */

import type { IncomingMessage } from 'node:http';
import { BACKUP_SILENCE_MS, waitForBackup } from '../../api/backup-wait.js';
import { TIMER_MS_MAX } from '../../api/limits.js';
import { PATHS } from '../../api/paths.js';
import type { Channel } from '../../client/calls/attempt.js';
import { linkedController } from '../../client/transport/signals.js';
import type { Exchange } from '../../client/transport/transport.js';
import type { Streaming, Upstream, UpstreamRequest } from './upstream.js';

/** A node that sends nothing for this long counts as frozen. */
const NODE_SILENCE_MS = 30_000;
const CHECK_MS = 5000;

/** Whether `requestBackup` has given up on a frozen node. */
export function isFrozen(exchange: Exchange): boolean {
  return exchange.kind === 'failed' && exchange.timedOutMs === NODE_SILENCE_MS;
}

export async function requestBackup(
  upstream: Upstream,
  { clock, retry }: Channel,
  given: UpstreamRequest,
): Promise<Exchange | Streaming> {
  const request = { ...given, phaseMs: retry.attemptTimeoutMs, responseMs: TIMER_MS_MAX };
  const get = async (path: string, remainingMs: number, signal: AbortSignal) => {
    const limits = { remainingMs, phaseMs: remainingMs, signal };
    const answer = await upstream.send({ ...request, ...limits, path, isStream: false, isCheck: true });
    if (answer.kind === 'streaming') answer.response.destroy();
    return answer;
  };
  const readStatus = async (remainingMs: number, signal: AbortSignal): Promise<unknown> => {
    const answer = await get(PATHS.status, remainingMs, signal);
    return answer.kind === 'response' ? JSON.parse(answer.body.toString()) : undefined;
  };
  const check = new LivenessCheck(
    clock,
    async (signal) => (await get(PATHS.livez, NODE_SILENCE_MS, signal)).kind !== 'failed',
  );
  let result: Exchange | Streaming | undefined;
  try {
    result = await waitForBackup({ clock, readStatus }, async (stalled) => {
      const { signal } = linkedController([request.signal, stalled, check.frozen]);
      const answer = await upstream.send({ ...request, remainingMs: TIMER_MS_MAX, signal });
      if (answer.kind !== 'failed') return answer;
      if (check.frozen.aborted) return { ...answer, timedOutMs: NODE_SILENCE_MS };
      return stalled.aborted ? { ...answer, timedOutMs: BACKUP_SILENCE_MS } : answer;
    });
    return result;
  } finally {
    if (result?.kind === 'streaming') check.continueDuring(result.response);
    else check.stop();
  }
}

/**
 * Tells a frozen node from one that is taking a snapshot, which is just as silent on the backup's
 * connection. Any answer to a ping, and any data of the backup, shows that the node is alive.
 */
class LivenessCheck {
  readonly #clock: Channel['clock'];
  readonly #ping: (signal: AbortSignal) => Promise<boolean>;
  readonly #frozen = new AbortController();
  readonly #stopped = new AbortController();
  readonly frozen = this.#frozen.signal;
  #cancelTimer: () => void;
  #download: IncomingMessage | undefined;
  #bytesRead = 0;
  /** Counted in ticks, so that a pause of the gateway itself is not blamed on the node. */
  #silentMs = 0;

  constructor(clock: Channel['clock'], ping: (signal: AbortSignal) => Promise<boolean>) {
    this.#clock = clock;
    this.#ping = ping;
    this.#cancelTimer = clock.after(CHECK_MS, () => this.#tick());
  }

  continueDuring(download: IncomingMessage): void {
    this.#download = download;
    if (download.destroyed) this.stop();
    else download.once('close', () => this.stop());
  }

  stop(): void {
    this.#cancelTimer();
    this.#stopped.abort();
  }

  #tick(): void {
    if (this.#download?.complete === true) return;
    const bytesRead = this.#download?.socket.bytesRead ?? 0;
    this.#silentMs = bytesRead > this.#bytesRead ? 0 : this.#silentMs + CHECK_MS;
    this.#bytesRead = bytesRead;
    if (this.#silentMs >= NODE_SILENCE_MS) {
      this.#frozen.abort();
      this.#download?.destroy(new Error(`the node sent nothing for ${NODE_SILENCE_MS / 1000} s`));
      return;
    }
    this.#cancelTimer = this.#clock.after(CHECK_MS, () => this.#tick());
    void this.#sendPing();
  }

  async #sendPing(): Promise<void> {
    if (await this.#ping(this.#stopped.signal)) this.#silentMs = 0;
  }
}
