/**
 * Combines proposed commands into few entries with several writes each. Measured: 14 % more puts
 * with 64 connections.
 */

import { BatchKeys, type Footprint } from '../../../state-machine/codec/batch-keys.js';
import { writeStamp, hasAuthor } from '../../../state-machine/codec/commands.js';
import { encodeBatch, bytesInBatch } from '../../../state-machine/codec/batch.js';
import { KEPT_KEYS_PER_ENTRY } from '../../../state-machine/kept-keys.js';
import type { ProposalOutcome } from './waiters.js';

/** The size limit of a batch, which is applied in one turn of the event loop. */
export const BATCH_BYTES_MAX = 128 * 1024;
export const BATCH_WRITES_MAX = 512;

export interface Proposal {
  readonly command: Uint8Array;
  /** The keys that the command touches. If undefined, the command gets its own entry. */
  readonly footprint: Footprint | undefined;
  readonly settle: (outcome: ProposalOutcome) => void;
}

/** The commands of one entry, and the callbacks for their results. */
export interface ProposedEntry {
  readonly data: Buffer;
  readonly settles: readonly Proposal['settle'][];
}

/** The entries for these commands, in order, with `logTimeMs`. */
export function entriesOf(proposals: readonly Proposal[], logTimeMs: number): ProposedEntry[] {
  return groupsOf(proposals).map((group) => {
    const commands = group.map(({ command }) => command);
    const [only] = commands;
    // A copy, since the same bytes may already be in the log with an earlier stamp.
    const data = only !== undefined && commands.length === 1 ? Buffer.from(only) : encodeBatch(commands);
    writeStamp(data, logTimeMs);
    return { data, settles: group.map(({ settle }) => settle) };
  });
}

/** Splits the commands in order. */
function groupsOf(proposals: readonly Proposal[]): Proposal[][] {
  const groups: Proposal[][] = [];
  /** The keys of the last group; undefined if no other command may join it. */
  let keys: BatchKeys | undefined;
  let bytes = 0;
  let keptKeys = 0;
  for (const one of proposals) {
    const { command, footprint } = one;
    const group = groups.at(-1) ?? [];
    bytes += bytesInBatch(command);
    const ownKeptKeys = hasAuthor(command) ? (footprint?.keys.length ?? 0) : 0;
    keptKeys += ownKeptKeys;
    const hasRoom =
      Math.max(group.length, keys?.size ?? 0) < BATCH_WRITES_MAX &&
      bytes <= BATCH_BYTES_MAX &&
      keptKeys <= KEPT_KEYS_PER_ENTRY;
    if (hasRoom && footprint !== undefined && keys?.add(footprint) === true) group.push(one);
    else {
      groups.push([one]);
      bytes = bytesInBatch(command);
      keptKeys = ownKeptKeys;
      keys = footprint && new BatchKeys(footprint);
    }
  }
  return groups;
}
