/**
 * A type argument selects no codec. Where the compiler knows that there is none, `kv.queue<J>()`
 * returns a union of `Queue<J>` and a queue of strings. A call must then suit both, and a variable
 * of that type still takes any `Queue<J>`.
 */

/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters -- see NeedsCodec */

import type { EndedJob, Queue, StoredJob } from './types.js';

/**
 * `unknown` if no string is a `J`, and the client's `E` shows that it has no codec. `E` must come
 * last: the compiler compares two clients with `any` for `J`, and must not meet `E` then.
 */
export type IfCodecMissing<E, J> = [J] extends [never]
  ? never
  : [Extract<J, string> | Extract<string, J>] extends [never]
    ? unknown extends E
      ? never
      : unknown
    : never;

/**
 * Keeps a queue of strings assignable to `Queue<J>`, as in a program that only counts its jobs. No
 * call matches these signatures. They are generic, or a union would have them as its only ones.
 */
export interface NeedsCodec<J, R> {
  enqueue<_>(needsCodec: never): ReturnType<Queue['enqueue']>;
  schedule<_>(name: string, cron: string, needsCodec: never): ReturnType<Queue['schedule']>;
  work<_>(needsCodec: never): ReturnType<Queue['work']>;
  get<_>(needsCodec: never): ReturnType<Queue<J, string, never, R>['get']>;
  jobs<_>(needsCodec: never): AsyncIterableIterator<EndedJob<J>>;
  jobs<_>(needsCodec: never): AsyncIterableIterator<StoredJob<J>>;
}
