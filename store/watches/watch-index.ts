/** Finds the watches of a key: those of single keys by a map, the others by an interval tree. */

import { IntervalTree } from '@flatten-js/interval-tree';
import { encodeKey, rangeOfPrefix, type KeyRange } from '../../state-machine/kv/key-order.js';
import { KEY_ROWS } from '../../state-machine/kv/rows.js';
import { overlaps, type PendingDelete } from '../../state-machine/kv/layout/pending-deletes.js';
import type { WatchedKeys } from '../changes.js';

/** Sorts after every encoded key. */
const NO_END = '\u0100';

/** The members that watch the same keys. The bounds are encoded keys; `end` is exclusive. */
export interface Group<Member> {
  readonly start: string;
  /** Undefined for a single key. */
  readonly end: string | undefined;
  readonly members: Set<Member>;
}

export class WatchIndex<Member> {
  readonly #keys = new Map<string, Group<Member>>();
  readonly #ranges = new IntervalTree<Group<Member>>();
  /**
   * The tree's groups, keyed by `nameOf`. The tree itself has no exact lookup, only overlap search.
   */
  readonly #rangesByName = new Map<string, Group<Member>>();

  add(keys: WatchedKeys, member: Member): Group<Member> {
    const [start, end] = 'key' in keys ? [encodeKey(keys.key)] : encodeRange(rangeOfKeys(keys));
    const groups = end === undefined ? this.#keys : this.#rangesByName;
    const name = nameOf(start, end);
    let group = groups.get(name);
    if (group === undefined) {
      group = { start, end, members: new Set() };
      groups.set(name, group);
      if (end !== undefined) this.#ranges.insert([start, end], group);
    }
    group.members.add(member);
    return group;
  }

  delete(group: Group<Member>, member: Member): void {
    const { start, end, members } = group;
    if (!members.delete(member) || members.size > 0) return;
    (end === undefined ? this.#keys : this.#rangesByName).delete(nameOf(start, end));
    if (end !== undefined) this.#ranges.remove([start, end], group);
  }

  /** The groups that watch this key. */
  find(key: string): readonly Group<Member>[] {
    const encoded = encodeKey(key);
    // The intervals of the tree include their end.
    const groups = this.#ranges.search([encoded, encoded]).filter((group) => includes(group, encoded));
    const single = this.#keys.get(encoded);
    if (single !== undefined) groups.push(single);
    return groups;
  }

  /** The groups that watch any key of this range. Looks at all of them. */
  overlapping(range: KeyRange): readonly Group<Member>[] {
    const [low, high] = encodeRange(range);
    return [...this.#keys.values(), ...this.#rangesByName.values()].filter(
      ({ start, end }) => start < high && (end === undefined ? start >= low : end > low),
    );
  }
}

export function includes({ start, end }: Group<unknown>, encodedKey: string): boolean {
  return end === undefined ? encodedKey === start : encodedKey >= start && encodedKey < end;
}

/**
 * Whether a pending delete may cover keys of the group whose deletions aren't in the history yet.
 */
export function isAffectedBy({ start, end = `${start}\0` }: Group<unknown>, pending: PendingDelete): boolean {
  return overlaps(pending, { gte: KEY_ROWS.gte + start, lt: KEY_ROWS.gte + end });
}

function rangeOfKeys(keys: Exclude<WatchedKeys, { readonly key: string }>): KeyRange {
  return 'prefix' in keys ? rangeOfPrefix(keys.prefix) : keys.range;
}

function encodeRange({ start = '', end }: KeyRange): readonly [start: string, end: string] {
  return [encodeKey(start), end === undefined ? NO_END : encodeKey(end)];
}

function nameOf(start: string, end: string | undefined): string {
  return end === undefined ? start : start + NO_END + end;
}
