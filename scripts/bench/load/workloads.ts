/** The workloads, and their keys and values. */

import { randomBytes } from 'node:crypto';

/** `lease` and `stale` are gets with that consistency. */
export const WORKLOADS = ['put', 'get', 'lease', 'stale', 'sdk-put', 'sdk-get'] as const;

export type Workload = (typeof WORKLOADS)[number];

export const isPut = (workload: string): boolean => workload.endsWith('put');

export interface Data {
  /** The number of keys, all with the same probability. */
  readonly keys: number;
  /** The value of every key, and thus of every answer. */
  readonly value: string;
}

/** A value that needs no escaping in JSON, and hardly compresses. */
export function randomValue(bytes: number): string {
  return randomBytes(bytes).toString('base64url').slice(0, bytes);
}

/** `wrk.lua` names the keys in the same way. */
export function keyAt(index: number): string {
  return `key-${String(index).padStart(8, '0')}`;
}

export function randomKey(keys: number): string {
  return keyAt(Math.floor(Math.random() * keys));
}
