/** Random requests of the services `KV` and `Watch`, with every option, and some bad ones. */

import type { Random } from '../../../apps/testing/random.js';
import { ChosenLease, type Fields, Revision, contains } from './step.js';

/** The edges of bytes and of UTF-8, and characters that the store uses to escape bytes. */
const KEY_PARTS = [
  ...['a', 'a', 'b', '/', '0', '\x00', '\x01', '\x7f', '\x80', '\x81', '\xc2', '\xc3', '\xfe', '\xff'],
  ...['\xc2\x80', '\xc3\xa9', '\xed\xa0\x80', '\xef\xbf\xbf', '\xf4\x8f\xba\x80', '\xf4\x8f\xbf\xbf'],
];
/** Few, so that calls meet. */
const KEY_COUNT = 9;
const NO_END = '\x00';
const COMPARE_FIELDS = ['version', 'create_revision', 'mod_revision', 'value', 'lease'] as const;
const [EQUAL, LESS, NOT_EQUAL] = [0, 2, 3];

export const LEASE_IDS = [1, 42, -5, 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n) + 1n] as const;

export class KvRequests {
  readonly #random: Random;
  readonly #keys: string[] = [];

  constructor(random: Random) {
    this.#random = random;
    while (this.#keys.length < KEY_COUNT) {
      const stem = this.#keys.length > 0 && random.chance(0.6) ? random.pick(this.#keys) : '';
      this.#keys.push(stem + random.pick(KEY_PARTS));
    }
  }

  /** Each of the fields with its probability. */
  #some(fields: Readonly<Record<string, readonly [chance: number, create: () => unknown]>>): Fields {
    const chosen = Object.entries(fields).filter(([, [chance]]) => this.#random.chance(chance));
    return Object.fromEntries(chosen.map(([name, [, create]]) => [name, create()]));
  }

  #key(): string {
    return this.#random.chance(0.005) ? '' : this.#random.pick(this.#keys);
  }

  /** A key, a prefix, or a range, which may be empty or inverted. */
  keys(rangeChance = 0.6): Fields {
    const random = this.#random;
    if (!random.chance(rangeChance)) return { key: this.#key() };
    const bound = (): string => {
      const key = this.#key();
      return random.pick([key, key, key + random.pick(KEY_PARTS), key.slice(0, -1) || NO_END]);
    };
    const [key, other] = [bound(), bound()];
    return random.pick([
      { key, range_end: prefixEnd(key) },
      { key, range_end: other },
      key < other ? { key, range_end: other } : { key: other, range_end: key },
      { key, range_end: NO_END },
      { key: NO_END, range_end: NO_END },
    ]);
  }

  value(): string {
    const random = this.#random;
    // The store keeps values of a few KiB and more apart from their keys.
    const count = random.chance(0.03) ? random.pick([2000, 2100, 4200, 20_000]) : 1;
    return random.pick(['', 'a', 'b', 'ab', '\x00', '\xff', '\xc3\xa9']).repeat(count);
  }

  lease(): unknown {
    const random = this.#random;
    return random.chance(0.25) ? new ChosenLease(random.integer(0, 2)) : random.pick(LEASE_IDS);
  }

  #pastRevision(offset = 0): Revision {
    return new Revision(this.#random.integer(0, this.#random.pick([1, 5, 30])), offset);
  }

  revision(): unknown {
    if (this.#random.chance(0.9)) return this.#pastRevision();
    if (this.#random.chance(0.03)) return -1;
    return this.#random.pick([0, new Revision(0, 1), new Revision(0, 1e9)]);
  }

  range(): Fields {
    const random = this.#random;
    return {
      ...this.keys(0.75),
      ...this.#some({
        limit: [0.3, () => random.integer(-1, 5)],
        revision: [0.25, () => this.revision()],
        sort_order: [0.3, () => random.integer(0, 2)],
        sort_target: [0.25, () => random.integer(0, 4)],
        serializable: [0.2, () => true],
        keys_only: [0.15, () => true],
        count_only: [0.1, () => true],
        min_mod_revision: [0.07, () => this.#pastRevision(random.integer(0, 1))],
        max_mod_revision: [0.07, () => this.#pastRevision()],
        min_create_revision: [0.07, () => this.#pastRevision(random.integer(0, 1))],
        max_create_revision: [0.07, () => this.#pastRevision()],
      }),
    };
  }

  put(): Fields {
    const flags = this.#some({
      prev_kv: [0.3, () => true],
      ignore_value: [0.05, () => true],
      ignore_lease: [0.05, () => true],
    });
    return {
      key: this.#key(),
      ...this.#some({
        value: ['ignore_value' in flags ? 0.1 : 1, () => this.value()],
        lease: ['ignore_lease' in flags ? 0.1 : 0.15, () => this.lease()],
      }),
      ...flags,
    };
  }

  deleteRange(): Fields {
    return { ...this.keys(0.3), ...this.#some({ prev_kv: [0.4, () => true] }) };
  }

  txn(depth = 0): Fields {
    const some = (create: () => Fields): Fields[] =>
      Array.from({ length: this.#random.pick([0, 1, 1, 1, 2, 2, 3]) }, create);
    const txn = {
      compare: some(() => this.#compare()),
      success: some(() => this.#operation(depth)),
      failure: some(() => this.#operation(depth)),
    };
    return mayStopEtcd(txn) ? this.txn(depth) : txn;
  }

  #operation(depth: number): Fields {
    const roll = this.#random.next();
    if (roll < 0.002) return {};
    if (roll < 0.12 && depth < 3) return { request_txn: this.txn(depth + 1) };
    if (roll < 0.5) return { request_range: this.range() };
    return roll < 0.85 ? { request_put: this.put() } : { request_delete_range: this.deleteRange() };
  }

  #compare(): Fields {
    const random = this.#random;
    const field = random.pick(COMPARE_FIELDS);
    // Ids that servers choose have no common order.
    const result = field === 'lease' ? random.pick([EQUAL, NOT_EQUAL]) : random.integer(0, 3);
    const compare = { ...this.keys(0.2), target: COMPARE_FIELDS.indexOf(field), result };
    if (random.chance(0.2)) return field === 'lease' ? { ...compare, result: random.integer(0, 3) } : compare;
    if (field === 'version') return { ...compare, version: random.integer(-1, 3) };
    if (field === 'value') return { ...compare, value: this.value() };
    if (field === 'lease') return { ...compare, lease: this.lease() };
    return {
      ...compare,
      [field]: result === LESS ? this.#pastRevision(random.integer(0, 1)) : this.revision(),
    };
  }

  /** Starts at the next revision at the latest: before its start, etcd reports no progress. */
  watch(): Fields {
    const random = this.#random;
    return {
      ...this.keys(),
      ...this.#some({
        start_revision: [0.5, () => this.#pastRevision(random.integer(0, 1))],
        progress_notify: [0.2, () => true],
        filters: [0.25, () => random.pick([[0], [1], [0, 1]])],
        prev_kv: [0.5, () => true],
        fragment: [0.2, () => true],
      }),
    };
  }
}

/** etcd 3.5.16 panics if a put keeps a part of a key that a delete without an end has removed. */
function mayStopEtcd(txn: Fields): boolean {
  return (
    contains(txn, (op) => (op['request_delete_range'] as Fields | undefined)?.['range_end'] === NO_END) &&
    contains(txn, (put) => 'ignore_value' in put || 'ignore_lease' in put)
  );
}

function prefixEnd(prefix: string): string {
  const stem = prefix.replace(/\xff+$/, '');
  if (stem === '') return NO_END;
  return stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}
