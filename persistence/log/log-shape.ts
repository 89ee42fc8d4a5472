/**
 * A log's base, terms and hard state, known without reading entries, and the checks of the
 * `LogStore` contract based on them. Used by both implementations. A violation is a bug in the
 * caller: it throws, and nothing is written.
 */

import type { Entry, HardState, Index, Position, Term } from '../../raft/entry.js';
import { TermRuns } from '../../raft/log/term-runs.js';
import type { LogBatch } from '../log-store.js';

export interface LogShape {
  /** The position before the first entry. */
  readonly base: Position;
  readonly lastIndex: Index;
  /** Where each run of equal terms starts; as in `RecoveredLog`. */
  readonly termRuns: readonly Position[];
  readonly hardState: HardState | undefined;
}

/** Range and terms of the entries. */
type LogSpan = Pick<LogShape, 'base' | 'lastIndex' | 'termRuns'>;

/** The last entry of a log, or the position before its first one. */
export function lastPositionOf(log: LogSpan): Position {
  return { index: log.lastIndex, term: lastTerm(log) };
}

function lastTerm({ termRuns, base }: LogSpan): Term {
  return termRuns.at(-1)?.term ?? base.term;
}

/** Undefined when the index is neither that of an entry nor that of the base. */
export function termAt({ base, lastIndex, termRuns }: LogSpan, index: Index): Term | undefined {
  if (index === base.index) return base.term;
  if (index < base.index || index > lastIndex) return undefined;
  return termRuns.findLast((run) => run.index <= index)?.term;
}

/**
 * The log after `batch`.
 * @throws Error for a gap, an entry before the base, a decreasing term, a vote that changes within
 * its term, a term below that of an entry, or a commit index above the last entry.
 */
export function shapeAfter(shape: LogShape, batch: LogBatch): LogShape {
  const first = batch.entries[0];
  let after = shape;
  if (first !== undefined) {
    if (first.index <= shape.base.index || first.index > shape.lastIndex + 1) {
      throw new Error(
        `entry ${first.index} does not fit a log with entries ${shape.base.index + 1} to ${shape.lastIndex}`,
      );
    }
    after = { ...shape, ...spanAfter(shape, first.index, batch.entries) };
  }
  if (batch.hardState !== undefined) {
    checkHardState(shape.hardState, batch.hardState);
    after = { ...after, hardState: batch.hardState };
  }
  const fault = hardStateFault(after);
  if (fault !== undefined) throw new Error(fault);
  return after;
}

/** @param from the index of the first new entry; existing entries from there on are replaced */
function spanAfter(shape: LogSpan, from: Index, entries: readonly Entry[]): LogSpan {
  const terms = new TermRuns(shape.termRuns);
  terms.truncateFrom(from);
  let last: Position = { index: from - 1, term: terms.runs.at(-1)?.term ?? shape.base.term };
  for (const entry of entries) {
    const { index, term } = entry;
    if (index !== last.index + 1) throw new Error(`entry ${index} follows entry ${last.index}`);
    if (term < last.term) throw new Error(`entry ${index} goes back from term ${last.term} to ${term}`);
    terms.push(index, term);
    last = entry;
  }
  return { base: shape.base, lastIndex: last.index, termRuns: terms.runs };
}

/** Terms only grow, and a vote is final within its term (§5.1, §5.2). */
function checkHardState(before: HardState | undefined, after: HardState): void {
  if (before === undefined) return;
  if (after.term < before.term) throw new Error(`the term goes back from ${before.term} to ${after.term}`);
  if (after.term === before.term && before.vote !== undefined && after.vote !== before.vote) {
    throw new Error(
      `the vote of term ${after.term} changes from ${before.vote} to ${after.vote ?? 'nobody'}`,
    );
  }
}

/** Describes a mismatch between a log and its hard state; undefined when they fit. */
export function hardStateFault(shape: LogShape): string | undefined {
  const { hardState } = shape;
  const term = lastTerm(shape);
  if (hardState === undefined) {
    return shape.lastIndex > 0 ? 'there are entries, but no term and vote' : undefined;
  }
  if (hardState.term < term) return `the term ${hardState.term} is below the last entry's, ${term}`;
  if (hardState.commit > shape.lastIndex) {
    return `the commit index ${hardState.commit} is above the last entry, ${shape.lastIndex}`;
  }
  return undefined;
}

/**
 * The log without the entries up to `base`.
 * @throws Error when `base` is not above the old one, or not an entry of the log
 */
export function compactedShape(shape: LogShape, base: Position): LogShape {
  const { index, term } = base;
  if (index <= shape.base.index || termAt(shape, index) !== term) {
    throw new Error(
      `a log with entries ${shape.base.index + 1} to ${shape.lastIndex} cannot start after entry ${index} of term ${term}`,
    );
  }
  const terms = new TermRuns(index === shape.lastIndex ? [] : shape.termRuns);
  terms.compactTo(index);
  return { ...shape, base: { index, term }, termRuns: terms.runs };
}

/**
 * An empty log after `base`.
 * @throws Error when `base` is not above the old one, or of a term that the log has not reached, or
 * when a committed entry would be lost
 */
export function resetShape(
  shape: LogShape,
  base: Position,
  given: HardState | undefined,
): LogShape & { readonly hardState: HardState } {
  const { index, term } = base;
  if (given !== undefined) checkHardState(shape.hardState, given);
  const hardState = given ?? shape.hardState;
  if (index <= shape.base.index || term < shape.base.term) {
    throw new Error(`the log's base goes from ${shape.base.index} to ${index}, term ${term}`);
  }
  if (hardState === undefined || hardState.term < term) {
    throw new Error(`the log's term, ${hardState?.term ?? 'none'}, is below its base's term, ${term}`);
  }
  if (hardState.commit > index) {
    throw new Error(`entries up to ${hardState.commit} are committed, but the base would be ${index}`);
  }
  return {
    base: { index, term },
    lastIndex: index,
    termRuns: [],
    hardState: { ...hardState, commit: index },
  };
}

/**
 * Raises the commit index to at least the base, up to which all entries are committed. The stored
 * hard state may be behind, since it is only written with appends, and compactions don't wait for
 * an append.
 */
export function withCommittedBase(shape: LogShape): LogShape {
  const { hardState, base } = shape;
  if (hardState === undefined || hardState.commit >= base.index) return shape;
  return { ...shape, hardState: { ...hardState, commit: base.index } };
}

/** @throws Error for entries that are not in the durable log. */
export function checkRead(shape: LogShape, from: Index, to: Index): void {
  if (from <= shape.base.index || from > to || to > shape.lastIndex) {
    throw new Error(
      `entries ${from} to ${to} were requested from a log with entries ${shape.base.index + 1} to ${shape.lastIndex}`,
    );
  }
}
