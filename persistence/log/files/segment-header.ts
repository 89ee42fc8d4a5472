/**
 * The record at the start of each log file: what must be known about the log without reading
 * earlier files. Compaction and reset write one, too.
 */

import { z } from 'zod';
import { decodeConfiguration, encodeConfiguration } from '../../../membership/configuration.js';
import type { HardState, Index, Snapshot } from '../../../raft/entry.js';
import { damaged } from '../../errors.js';
import type { EncodedWrite } from './batch.js';
import { HEADER_BYTES, KINDS } from './record.js';

export interface SegmentHeader {
  /** Undefined for a log that still has its first entry. */
  readonly base: Snapshot | undefined;
  /** Index of the last entry; that of the base for an empty log. */
  readonly last: Index;
  readonly hardState: HardState | undefined;
}

const number = z.int().nonnegative();
const headerSchema = z.strictObject({
  base: z
    .strictObject({
      index: number,
      term: number,
      configurationIndex: number,
      /** Encoded like the data of a configuration entry. */
      configuration: z.string(),
    })
    .optional(),
  last: number,
  hardState: z.strictObject({ term: number, vote: z.string().optional(), commit: number }).optional(),
});

/** Returns a new buffer, unlike `batchEncoder`, which reuses its memory. */
export function encodeSegmentHeader({ base, last, hardState }: SegmentHeader): EncodedWrite {
  const stored: z.infer<typeof headerSchema> = {
    base: base && {
      index: base.index,
      term: base.term,
      configurationIndex: base.configurationIndex,
      configuration: encodeConfiguration(base.configuration).toString('utf8'),
    },
    last,
    hardState: hardState && { term: hardState.term, vote: hardState.vote, commit: hardState.commit },
  };
  const bytes = Buffer.concat([Buffer.alloc(HEADER_BYTES), Buffer.from(JSON.stringify(stored))]);
  const records = [{ start: 0, end: bytes.length, kind: KINDS.header, first: 0, last: -1 }];
  return { bytes, records };
}

/** @param body of a verified record. @throws StorageError `damaged` */
export function decodeSegmentHeader(body: Buffer): SegmentHeader {
  try {
    const { base, last, hardState } = headerSchema.parse(JSON.parse(body.toString('utf8')));
    return {
      base: base && { ...base, configuration: decodeConfiguration(Buffer.from(base.configuration)) },
      last,
      hardState: hardState && { ...hardState, vote: hardState.vote },
    };
  } catch (error) {
    throw damaged("the log's base record", 'it cannot be read', error);
  }
}
