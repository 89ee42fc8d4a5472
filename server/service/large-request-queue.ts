/**
 * Runs large pipelines and transactions one at a time: eight at once would block the event loop for
 * a second, and the leader would be replaced.
 */

import type { Deadline } from '../common/deadline.js';
import type { Clock } from '../common/ports.js';
import { ServiceError } from '../../api/service-error.js';

/** A request with up to this size of keys and values runs at once. */
export const SMALL_REQUEST_BYTES_MAX = 1024 * 1024;
/** Size of all waiting requests, unless there is only one: they are held in memory. */
export const WAITING_BYTES_MAX = 256 * 1024 * 1024;

/** Only written keys and values count. */
export interface SizedOp {
  readonly op: string;
  /** Absent: a range. */
  readonly key?: string;
  readonly value?: Uint8Array;
}

export class LargeRequestQueue {
  readonly #clock: Pick<Clock, 'after'>;
  #isBusy = false;
  /** Each request leaves the queue after half of its timeout. */
  readonly #waiting: (() => void)[] = [];
  #waitingBytes = 0;

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /**
   * Runs the work; a large request waits for those before it. Rejects with `overloaded` if that
   * takes half of its timeout, or if too much is waiting.
   */
  run<T>(ops: readonly SizedOp[], deadline: Deadline, work: () => Promise<T>): Promise<T> {
    const bytes = ops.reduce((sum, { key = '', value }) => sum + key.length + (value?.length ?? 0), 0);
    if (bytes <= SMALL_REQUEST_BYTES_MAX) return work();
    return this.#runAlone(bytes, deadline, work);
  }

  async #runAlone<T>(bytes: number, deadline: Deadline, work: () => Promise<T>): Promise<T> {
    await this.#begin(bytes, deadline.remainingMs() / 2);
    try {
      return await work();
    } finally {
      this.#end();
    }
  }

  #begin(bytes: number, waitMs: number): Promise<void> {
    if (!this.#isBusy) {
      this.#isBusy = true;
      return Promise.resolve();
    }
    if (this.#waiting.length > 0 && this.#waitingBytes + bytes > WAITING_BYTES_MAX)
      return Promise.reject(tooMany());
    return new Promise((resolve, reject) => {
      const begin = (): void => {
        cancel();
        this.#waitingBytes -= bytes;
        resolve();
      };
      const cancel = this.#clock.after(waitMs, () => {
        this.#waiting.splice(this.#waiting.indexOf(begin), 1);
        this.#waitingBytes -= bytes;
        reject(tooMany());
      });
      this.#waiting.push(begin);
      this.#waitingBytes += bytes;
    });
  }

  #end(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#isBusy = false;
    else next();
  }
}

function tooMany(): ServiceError {
  return new ServiceError(
    'overloaded',
    `too many requests write more than ${SMALL_REQUEST_BYTES_MAX} bytes; send them one after the other, or shorter ones`,
  );
}
