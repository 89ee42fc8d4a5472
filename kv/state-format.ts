/**
 * The format of the state: its rows, their layout, and the commands that it supports. The format is
 * itself a row of the state, so that all nodes change it at the same entry (`upgrade`). The effect
 * of an entry may depend on it, but never on the release or settings of a node.
 */

import { decodeCount, type Row } from './rows.js';

/** Holds the format; absent in format 1. */
export const FORMAT_ROW: Row = 'mformat';

/** The newest format that this release supports. */
export const STATE_FORMAT = 5;

export function decodeFormat(record: Buffer | undefined): number {
  return record === undefined ? 1 : decodeCount(record);
}
