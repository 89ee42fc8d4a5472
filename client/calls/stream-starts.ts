/**
 * Orders a client's writes after the start of its streams. A stream that begins "now" first asks
 * the cluster for the current revision. If a later write overtook that read, the stream would miss
 * the write. So all writes wait for earlier stream starts, whatever their keys, since a write may
 * also end a job or a lease, or cause a reply.
 *
 * Priority-lane calls never wait. Instead, the stream's start is moved back to include them.
 */

import { settlesBefore } from '../transport/signals.js';
import { LinkedList } from './linked-list.js';
import { stopError } from './stop-error.js';

/** Resolves with the revision of a write that has not waited; with undefined if it has failed. */
type Overtaker = Promise<bigint | undefined>;

export class StreamStarts {
  /** Pending starts and waiting writes, in call order. The first item is always a pending start. */
  readonly #queue = new LinkedList<Promise<unknown> | (() => void)>();
  /**
   * Maps the read of each pending stream start to the writes that have not waited for that read.
   */
  readonly #pending = new Map<Promise<unknown>, Overtaker[]>();

  get isPending(): boolean {
    return this.#queue.first !== undefined;
  }

  /** Later writes wait until this read has succeeded or failed. */
  add(read: Promise<unknown>): void {
    this.#queue.push(read);
    this.#pending.set(read, []);
    const end = (): void => {
      this.#pending.delete(read);
      this.#release();
    };
    read.then(end, end);
  }

  /**
   * Resolves with the result of a read that was just added. If the result is the first revision of
   * a stream, it is moved back to include the writes that overtake the read. Any other result, such
   * as a page of entries, already shows the effects of those writes.
   *
   * @param signal ends the wait for those writes
   */
  async backdate<T>(read: Promise<T>, signal?: AbortSignal): Promise<T> {
    const overtakers = this.#pending.get(read) ?? [];
    const result = await read;
    if (typeof result !== 'bigint') return result;
    const revisions = Promise.all(overtakers);
    if (!(await settlesBefore(revisions, [signal]))) throw stopError({ closed: [], signal });
    let first: bigint = result;
    for (const revision of await revisions) if (revision !== undefined && revision < first) first = revision;
    return first as T;
  }

  /** Calls `send` when the pending starts have ended. There must be one. */
  wait(send: () => void): void {
    this.#queue.push(send);
  }

  /**
   * Records a write that does not wait for the pending starts. When the write ends, the returned
   * function must be called with its revision.
   */
  overtake(): (revision: unknown) => void {
    let report: (revision: bigint | undefined) => void = () => undefined;
    const reported = new Promise<bigint | undefined>((resolve) => (report = resolve));
    for (const overtakers of this.#pending.values()) overtakers.push(reported);
    return (revision) =>
      report(typeof revision === 'string' && /^\d+$/.test(revision) ? BigInt(revision) : undefined);
  }

  #release(): void {
    for (let node = this.#queue.first; node !== undefined; node = this.#queue.first) {
      const item = node.value;
      if (typeof item !== 'function' && this.#pending.has(item)) return;
      this.#queue.remove(node);
      if (typeof item === 'function') item();
    }
  }
}
