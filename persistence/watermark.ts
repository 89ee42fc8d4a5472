/**
 * The interface of the watermark. It detects a log that has lost its end: what remains is a shorter
 * log that looks complete, of a node that has forgotten votes and acknowledgements. Errors as in
 * `log-store.ts`: final, reported once through `fatal`.
 */

import type { NodeId } from '../membership/configuration.js';
import { ORIGIN, type Position, type Term } from '../raft/entry.js';

export interface Watermark {
  readonly term: Term;
  readonly vote: NodeId | undefined;
  /** The last entry of the durable log, as of at most `WATERMARK_LAG_MS_MAX` ago. */
  readonly last: Position;
}

/** The watermark of a new node. */
export const INITIAL_WATERMARK: Watermark = Object.freeze({ term: 0, vote: undefined, last: ORIGIN });

/** The longest time by which `last` may lag, not counting one write. */
export const WATERMARK_LAG_MS_MAX = 100;

/**
 * - `none`: no watermark existed, so `INITIAL_WATERMARK` was written.
 * - `lost`: a watermark existed, but can't be read.
 */
export type RecoveredWatermark =
  | { readonly kind: 'none' }
  | { readonly kind: 'found'; readonly mark: Watermark }
  | { readonly kind: 'lost'; readonly why: string };

export interface WatermarkStore {
  /**
   * Makes `mark` durable, then calls `done` asynchronously. Must not be called again before that.
   */
  persist(mark: Watermark, done: () => void): void;
  /** Records the log's new end. Only the newest position is written, in the background. */
  advance(last: Position): void;
  /** Writes the last position passed to `advance`. Any later call throws. */
  close(): Promise<void>;
}

/**
 * Whether a log that ends at `a` ends before one that ends at `b`, as voters compare them (§5.4.1).
 */
export function endsBefore(a: Position, b: Position): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}
