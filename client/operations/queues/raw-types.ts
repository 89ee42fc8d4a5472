/**
 * A type argument selects no codec. These types let the overloads of `kv.queue` keep the type of
 * a client whose values are raw, which means strings or bytes.
 */

import type { EndedJob, Queue, StoredJob } from './types.js';

/** The clients of strings or of bytes that can store no value of type `J`. */
export type RawClientWithout<J> = ClientWithout<J, string> | ClientWithout<J, Uint8Array>;

/** A client of exactly `V`, unless `J` and `V` have a value in common. */
type ClientWithout<J, V> = [J] extends [never]
  ? never
  : [Extract<J, V> | Extract<V, J>] extends [never]
    ? { get: (key: string) => Promise<V | undefined>; set: (key: string, value: V) => unknown }
    : never;

/**
 * Keeps a queue of raw values assignable to `Queue<J>`, as in a program that only counts its jobs.
 * No call matches these signatures, so each call is checked against the raw values.
 */
export interface NeedsCodec<J, R> {
  enqueue(needsCodec: never): ReturnType<Queue['enqueue']>;
  schedule(name: string, cron: string, needsCodec: never): ReturnType<Queue['schedule']>;
  work(needsCodec: never): ReturnType<Queue['work']>;
  get(needsCodec: never): ReturnType<Queue<J, string, never, R>['get']>;
  jobs(needsCodec: never): AsyncIterableIterator<EndedJob<J>>;
  jobs(needsCodec: never): AsyncIterableIterator<StoredJob<J>>;
}
