/** The committed changes of all keys, with which the actors compare what they were told. */

import type { KeyChange } from '../../../../../state-machine/kv/layout/version-rows.js';
import type { Entry } from '../../../../../raft/entry.js';
import { invariant } from '../../../../../raft/invariant.js';

export interface Change {
  readonly key: string;
  /** Undefined if the key was deleted. */
  readonly value: string | undefined;
  readonly revision: number;
  /** When it was committed. */
  readonly atMs: number;
  readonly isExpiry: boolean;
}

type Listener = (entry: Entry, changes: readonly Change[]) => void;

export type WriteOutcome = 'pending' | 'applied' | 'not-applied' | 'unknown';

/** A write of a value that no other write gives its key. */
export interface Write {
  readonly key: string;
  readonly value: string;
  outcome: WriteOutcome;
  /** Its place among all changes, once it is committed. */
  position?: number;
}

export class Ledger {
  readonly changes: Change[] = [];
  revision = 0;
  readonly #entries: Parameters<Listener>[] = [];
  readonly #listeners: Listener[] = [];
  readonly #versions = new Map<string, Change[]>();
  readonly #writes = new Map<string, Write>();

  apply(entry: Entry, changes: readonly KeyChange[], atMs: number): void {
    this.revision = entry.index;
    const first = this.changes.length;
    for (const { kind, key, value } of changes) {
      const text = value && Buffer.from(value).toString();
      const change = { key, value: text, revision: entry.index, atMs, isExpiry: kind === 'expired' };
      const versions = this.#versions.get(key) ?? [];
      this.#versions.set(key, versions);
      versions.push(change);
      const position = this.changes.push(change);
      const write = this.#writes.get(`${key}=${change.value}`);
      if (write === undefined) continue;
      invariant(write.position === undefined, () => `a write is applied twice: ${describe(write)}`);
      write.position = position;
      check(write);
    }
    const added = this.changes.slice(first);
    this.#entries.push([entry, added]);
    for (const listener of this.#listeners) listener(entry, added);
  }

  /** Gives the listener every committed entry, from the first one on. */
  follow(listener: Listener): void {
    for (const [entry, changes] of this.#entries) listener(entry, changes);
    this.#listeners.push(listener);
  }

  /** Call it before the write is sent. It must then take effect once at most. */
  expect(key: string, value: string): Write {
    const write: Write = { key, value, outcome: 'pending' };
    this.#writes.set(`${key}=${value}`, write);
    return write;
  }

  /** Its client has learned the outcome. */
  settle(write: Write, outcome: WriteOutcome): void {
    write.outcome = outcome;
    check(write);
  }

  /** An acknowledged write must follow all earlier writes of its key, even failed ones. */
  checkOrder(writes: readonly Write[]): void {
    const positions = new Map<string, number>();
    for (const write of writes) {
      const { key, position = 0 } = write;
      const last = positions.get(key) ?? 0;
      invariant(
        write.outcome !== 'applied' || position > last,
        () => `a write has overtaken an earlier one: ${describe(write)}`,
      );
      positions.set(key, Math.max(last, position));
    }
  }

  versions(key: string): readonly Change[] {
    return this.#versions.get(key) ?? [];
  }

  get(key: string, revision = this.revision): string | undefined {
    return this.versions(key).findLast((change) => change.revision <= revision)?.value;
  }

  /** Whether the key has had this value at some time from that revision on. */
  hasHad(key: string, value: string | undefined, since: number): boolean {
    const later = this.versions(key).filter(({ revision }) => revision > since);
    return this.get(key, since) === value || later.some((change) => change.value === value);
  }

  /** The last change of each key that exists. */
  listLatest(): Change[] {
    return [...this.#versions.values()]
      .flatMap((versions) => versions.slice(-1))
      .filter(({ value }) => value !== undefined);
  }

  /** The keys with a prefix in order, without that prefix, and their values. */
  list(prefix: string, revision = this.revision): [string, string][] {
    const keys = [...this.#versions.keys()].filter((key) => key.startsWith(prefix)).sort();
    return keys.flatMap((key): [string, string][] => {
      const value = this.get(key, revision);
      return value === undefined ? [] : [[key.slice(prefix.length), value]];
    });
  }
}

function check(write: Write): void {
  const isApplied = write.position !== undefined;
  invariant(
    isApplied || write.outcome !== 'applied',
    () => `an acknowledged write is missing: ${describe(write)}`,
  );
  invariant(
    !isApplied || write.outcome !== 'not-applied',
    () => `a write is applied despite not-applied: ${describe(write)}`,
  );
}

function describe({ key, value }: Write): string {
  return `${key} = ${value.slice(0, 20).trim()}`;
}
