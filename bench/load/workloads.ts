/** The workloads, their keys and values, and their requests. */

import { randomBytes } from 'node:crypto';

/**
 * `sdk-…`: through the SDK, in one process; the peer gets the same work through its HTTP gateway.
 */
export const WORKLOADS = ['put', 'get', 'lease', 'stale', 'mix', 'sdk-put', 'sdk-get'] as const;

export type Workload = (typeof WORKLOADS)[number];

/**
 * The first calls of a process that uses the SDK are not counted: connections are opened, and code
 * is compiled. A call takes twice as much CPU time in the first second as from the third on.
 */
export const SDK_WARM_UP_MS = 3000;

/** As shown in tables. */
export const TITLES: Readonly<Record<Workload, string>> = Object.freeze({
  put: 'put',
  get: 'linearizable get',
  lease: 'lease get',
  stale: 'stale get',
  mix: 'mix, 90 % get, 10 % put',
  'sdk-put': 'set through the SDK',
  'sdk-get': 'get through the SDK',
});

/** The percentage of reads. */
export const READ_PERCENT: Readonly<Record<Workload, number>> = Object.freeze({
  put: 0,
  get: 100,
  lease: 100,
  stale: 100,
  mix: 90,
  'sdk-put': 0,
  'sdk-get': 100,
});

export interface Data {
  /** The number of keys, all with the same probability. */
  readonly keys: number;
  /** The value of every key, and thus of every answer. */
  readonly value: string;
}

/** A request, which may have `KEY_PLACEHOLDER` instead of its key. */
export interface RequestTemplate {
  readonly method: 'GET' | 'POST' | 'PUT';
  readonly path: string;
  readonly body?: string;
}

/** Keys are as long as their placeholder, so that a template has the final length. */
const KEY_CHARS = 12;
export const KEY_PLACEHOLDER = '~'.repeat(KEY_CHARS);

/** A value that needs no escaping in JSON, and hardly compresses. */
export function randomValue(bytes: number): string {
  return randomBytes(bytes).toString('base64url').slice(0, bytes);
}

export function keyAt(index: number): string {
  return `key-${String(index).padStart(KEY_CHARS - 4, '0')}`;
}

export function randomKey({ keys }: Data): string {
  return keyAt(Math.floor(Math.random() * keys));
}
