/**
 * How the state machine reads rows without doing I/O: it is a generator that yields what it needs,
 * and is resumed once that was read. Nothing is written to the store meanwhile.
 */

import type { Row } from './rows.js';

export type RowWithRecord = readonly [row: Row, record: Buffer];

/** Returns whether it wants further rows. */
export type Visitor = (row: Row, record: Buffer) => boolean;

export interface GetRequest {
  readonly rows: readonly Row[];
  /** If given, longer records may be truncated to this length. */
  readonly headBytes: number | undefined;
  readonly take: (records: readonly (Buffer | undefined)[]) => void;
}

export interface ScanRequest {
  readonly range: ({ readonly gte: Row } | { readonly gt: Row }) & {
    readonly lt: Row;
    readonly isHead?: boolean;
    readonly readsAhead?: boolean;
    readonly reverse?: boolean;
    readonly limit: number;
    readonly bytesMax: number;
  };
  readonly take: (page: RowPage) => void;
}

export interface RowPage {
  readonly entries: readonly RowWithRecord[];
  readonly more: boolean;
}

/**
 * A computation that reads from the store. It yields each read, and is resumed once the read's
 * `take` has been called with the result.
 */
export type RowReads<T = void> = Generator<GetRequest | ScanRequest, T, void>;

/** Distinguishes a generator that still has to read rows from an immediate result. */
export function isRowReads<T extends object>(value: T | RowReads<T>): value is RowReads<T> {
  return 'next' in value;
}
