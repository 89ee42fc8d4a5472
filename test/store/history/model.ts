/** A plain model of the history: every change of every key, kept for ever. */

import { compareKeys } from '../../../state-machine/kv/key-order.js';

export interface Change {
  readonly key: string;
  readonly etcdRevision: number;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  /** The value before; undefined if the key was new. */
  readonly previous: string | undefined;
}

export class Model {
  /** In order. */
  readonly changes: Change[] = [];
  readonly #versions = new Map<string, Change[]>();

  /** A deletion of a missing key is no change. */
  write(key: string, value: string | undefined, etcdRevision: number): void {
    const previous = this.get(key, Infinity);
    if (value === undefined && previous === undefined) return;
    const change = { key, etcdRevision, value, previous };
    this.changes.push(change);
    this.#versions.set(key, [...this.versionsOf(key), change]);
  }

  /** The oldest first. */
  versionsOf(key: string): readonly Change[] {
    return this.#versions.get(key) ?? [];
  }

  get(key: string, at: number): string | undefined {
    return this.versionsOf(key).findLast(({ etcdRevision }) => etcdRevision <= at)?.value;
  }

  /** The keys that exist, in byte order. */
  keys(at: number): string[] {
    return [...this.#versions.keys()].filter((key) => this.get(key, at) !== undefined).sort(compareKeys);
  }
}
