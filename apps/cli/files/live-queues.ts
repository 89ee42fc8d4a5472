/** Keeps an import from bringing back jobs that the cluster has completed since the export. */

import { queueOfKey } from '../../../api/queues.js';
import type { Context } from '../context.js';
import { LineError, type EntryWithLine } from './entry.js';

export type QueuesAction = 'restore' | 'skip';

/** Bounds the memory for a file in which many keys look like those of queues. */
const QUEUES_MAX = 1_000_000;

export class LiveQueues {
  readonly #context: Context;
  readonly #action: QueuesAction | undefined;
  /** Each queue is looked up once, before the import writes any of its keys. */
  readonly #existsByQueue = new Map<string, boolean>();

  constructor(context: Context, action: QueuesAction | undefined) {
    this.#context = context;
    this.#action = action;
  }

  /** Leaves out the entries of queues that the cluster has, or throws if `--queues` is missing. */
  async *filter(entries: AsyncIterable<EntryWithLine>): AsyncGenerator<EntryWithLine, void> {
    for await (const read of entries) {
      const { key } = read.entry;
      const queue = this.#action === 'restore' ? undefined : queueOfKey(key);
      if (queue === undefined || !(await this.#exists(queue, read.line))) yield read;
      else if (this.#action === undefined)
        throw new LineError(
          read.line,
          `the cluster already has the queue ${queue}, whose completed jobs would run again; add ` +
            '--queues skip to leave existing queues unchanged, or --queues restore to import them ' +
            'anyway, as when you repeat an import that has stopped',
        );
    }
  }

  /** The file's queues that the cluster had, or lacked, before the import. */
  list(exists: boolean): string[] {
    return [...this.#existsByQueue].filter(([, found]) => found === exists).map(([queue]) => queue);
  }

  async #exists(queue: string, line: number): Promise<boolean> {
    const { client, signal } = this.#context;
    const exists = this.#existsByQueue.get(queue) ?? (await client.has(queue, { signal }));
    if (this.#existsByQueue.set(queue, exists).size > QUEUES_MAX)
      throw new LineError(line, `the file has more than ${QUEUES_MAX} queues; add --queues restore`);
    return exists;
  }
}
