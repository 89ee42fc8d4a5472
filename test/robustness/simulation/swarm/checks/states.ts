/**
 * The keys with one prefix at every revision of the committed log. A key is gone at a revision only
 * if the log has deleted it by then, however long ago its TTL ended.
 */

import { isDeepStrictEqual } from 'node:util';
import { invariant } from '../../../../../raft/invariant.js';
import type { Ledger } from './ledger.js';

/** Keys without the prefix and their values, in the order of the keys. */
export type Entries = readonly (readonly [key: string, value: string])[];

export class States {
  readonly #states: { readonly revision: number; readonly entries: Entries }[] = [];

  constructor(ledger: Ledger, prefix: string) {
    const current = new Map<string, string>();
    ledger.follow(({ index }, changes) => {
      const own = changes.filter(({ key }) => key.startsWith(prefix));
      for (const { key, value } of own) {
        if (value === undefined) current.delete(key.slice(prefix.length));
        else current.set(key.slice(prefix.length), value);
      }
      if (own.length > 0) this.#states.push({ revision: index, entries: sortEntries(current) });
    });
  }

  /** The revision of the last change. */
  get revision(): number {
    return this.#states.at(-1)?.revision ?? 0;
  }

  at(revision: number): Entries {
    return this.#states.findLast((state) => state.revision <= revision)?.entries ?? [];
  }

  /** The state at this revision, and each later one. */
  since(revision: number): Entries[] {
    const later = this.#states.filter((state) => state.revision > revision);
    return [this.at(revision), ...later.map(({ entries }) => entries)];
  }

  /** Throws unless the copy has exactly the entries of this revision. */
  checkCopy(what: string, copy: Iterable<Entries[number]>, revision: number): void {
    const [found, expected] = [sortEntries(copy), this.at(revision)];
    invariant(
      isDeepStrictEqual(found, expected),
      () => `${what} differs from the log: at ${revision}, ${describeDifference(found, expected)}`,
    );
  }
}

export function describeDifference(found: Entries, expected: Entries): string {
  const subtract = (entries: Entries, others: Entries): string => {
    const known = new Map(others);
    const rest = entries.filter(([key, value]) => known.get(key) !== value);
    return rest.map(([key, value]) => `${key}=${value.trim()}`).join();
  };
  return `it lacks [${subtract(expected, found)}], and has [${subtract(found, expected)}] too many`;
}

function sortEntries(entries: Iterable<Entries[number]>): Entries {
  return [...entries].sort(([one], [other]) => (one < other ? -1 : 1));
}
