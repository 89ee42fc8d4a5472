/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters -- a released type */

import type { EndedJob, Queue, StoredJob } from './types.js';

/**
 * No method returns this type. It remains for declarations that were compiled with version 0.10.
 *
 * @deprecated Use `Queue`.
 */
export interface NeedsCodec<J, R> {
  enqueue<_>(needsCodec: never): ReturnType<Queue['enqueue']>;
  schedule<_>(name: string, cron: string, needsCodec: never): ReturnType<Queue['schedule']>;
  work<_>(needsCodec: never): ReturnType<Queue['work']>;
  get<_>(needsCodec: never): ReturnType<Queue<J, string, never, R>['get']>;
  jobs<_>(needsCodec: never): AsyncIterableIterator<EndedJob<J>>;
  jobs<_>(needsCodec: never): AsyncIterableIterator<StoredJob<J>>;
}
