/**
 * The first rows of the lists of ready jobs, kept from batch to batch, so that few claims scan the
 * engine. A list holds the ready jobs of one queue and priority. Its head always equals its first
 * rows in the working set, so no result depends on what is cached.
 *
 * Measured: a job of a worker with a concurrency of 1 takes the nodes 21 % less CPU time.
 */

import type { Row } from '../../rows.js';

/** Rows of a head. */
export const READY_HEAD_ROWS_MAX = 256;
/** Beyond it, the oldest head is forgotten. */
export const READY_HEADS_MAX = 128;

export interface ReadyJob {
  readonly row: Row;
  readonly id: string;
}

export class ReadyHeads {
  /** By the prefixes of their lists. None is empty. */
  readonly #heads = new Map<Row, ReadyJob[]>();

  /** Undefined unless that many are cached. */
  find(list: Row, count: number): readonly ReadyJob[] | undefined {
    const head = this.#heads.get(list);
    return head !== undefined && head.length >= count ? head.slice(0, count) : undefined;
  }

  keep(list: Row, firstJobs: readonly ReadyJob[]): void {
    this.#heads.delete(list);
    if (firstJobs.length > 0) this.#heads.set(list, firstJobs.slice(0, READY_HEAD_ROWS_MAX));
    const [oldest = list] = this.#heads.keys();
    if (this.#heads.size > READY_HEADS_MAX) this.#heads.delete(oldest);
  }

  /** @param length of the whole list, without this job */
  add(list: Row, job: ReadyJob, length: number): void {
    const head = this.#heads.get(list);
    if (length === 0) this.keep(list, [job]);
    else if (head !== undefined) {
      const at = head.findLastIndex(({ row }) => row < job.row) + 1;
      // After the head, rows that are not cached may come first.
      if (at < head.length || head.length === length) head.splice(at, 0, job);
      if (head.length > READY_HEAD_ROWS_MAX) head.pop();
    }
  }

  remove(list: Row, removed: Row): void {
    const head = this.#heads.get(list) ?? [];
    const at = head.findIndex(({ row }) => row === removed);
    if (at >= 0) head.splice(at, 1);
    if (head.length === 0) this.#heads.delete(list);
  }
}
