/** The files of a log, called segments and named by consecutive numbers. */

import type { Aead } from '../../encryption/aead.js';
import type { LogDirectory } from './log-directory.js';

const DIGITS = 8;
const NAME = /^(\d{8,10})\.log$/;

/** Location and format parameters of a log. */
export interface LogContext {
  readonly directory: LogDirectory;
  /** Identifies the node that the log belongs to; see `record.ts`. */
  readonly owner: number;
  /** Encrypts the entries. Undefined: they are not encrypted. */
  readonly aead: Aead | undefined;
  /** Once a file reaches this size it is complete, and the next one is started. */
  readonly segmentBytes: number;
}

export interface Segment {
  readonly number: number;
  /** Current file size. */
  bytes: number;
}

export function segmentName(number: number): string {
  return `${String(number).padStart(DIGITS, '0')}.log`;
}

/** In order. Other files in the directory are ignored and left alone. */
export async function segmentsIn(directory: LogDirectory): Promise<Segment[]> {
  const names = (await directory.names()).filter((name) => NAME.test(name));
  const segments = await Promise.all(
    names.map(async (name) => ({ number: parseInt(name, 10), bytes: await directory.bytesOf(name) })),
  );
  return segments.sort((a, b) => a.number - b.number);
}
