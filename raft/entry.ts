/** The data of consensus: terms, indexes, entries, and what must be durable. */

import type { Configuration, NodeId } from '../membership/configuration.js';

/** A period with at most one leader (§5.1). 0 before the first election. Always a safe integer. */
export type Term = number & { readonly _unit?: 'term' };

/** The position of an entry in the log, from 1 on; 0 is before the first. A safe integer. */
export type Index = number & { readonly _unit?: 'index' };

/**
 * - `command`: changes the state machine.
 * - `noop`: appended by a new leader, to commit the entries of earlier terms (§5.4.2, §8).
 * - `configuration`: the members from this entry on (§6).
 */
export type EntryType = 'command' | 'noop' | 'configuration';

export interface Entry {
  readonly index: Index;
  readonly term: Term;
  readonly type: EntryType;
  /**
   * The payload; empty for a `noop`. The core decodes only the payloads of `configuration` entries.
   */
  readonly data: Uint8Array;
}

/** An entry at the same position that does nothing. */
export function toNoop({ index, term }: Position): Entry {
  return { index, term, type: 'noop', data: new Uint8Array(0) };
}

export function isSamePosition(one: Position, other: Position | undefined): boolean {
  return one.index === other?.index && one.term === other.term;
}

/** The size of an entry without its payload: index, term, type, checksum. */
export const ENTRY_OVERHEAD_BYTES = 32;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export function bytesOfEntries(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
}

/** What must be durable before any message that depends on it (Figure 2, "Persistent state"). */
export interface HardState {
  readonly term: Term;
  /** The candidate that this node voted for in `term`. */
  readonly vote: NodeId | undefined;
  /** A lower bound of the commit index, which speeds up restarts; safety does not depend on it. */
  readonly commit: Index;
}

/** Identifies an entry and, by Log Matching (§5.3), the whole log up to it. */
export interface Position {
  readonly index: Index;
  readonly term: Term;
}

/** The position before the first entry. */
export const ORIGIN: Position = Object.freeze({ index: 0, term: 0 });

/**
 * Replaces the log up to and including a position (§7): the state machine at that point, and the
 * configuration.
 */
export interface Snapshot extends Position {
  /** The last configuration at or before the position, and the index of its entry. */
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
}

/** A configuration, and the index of the entry that made it the latest. */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}
