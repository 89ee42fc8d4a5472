/** Decides at start whether a log is complete, by comparing it with the watermark. */

import type { HardState, Position } from '../../raft/entry.js';
import { lastPositionOf } from './log-shape.js';
import type { RecoveredLog } from '../log-store.js';
import { endsBefore, INITIAL_WATERMARK, type Watermark, type RecoveredWatermark } from '../watermark.js';

/**
 * - `intact`: the log holds everything that the node acknowledged, except at most the last
 *   `WATERMARK_LAG_MS_MAX`.
 * - `damaged`: it does not. The node must not campaign, and may only vote for a candidate whose
 * last entry is at or above `mark.last`, until its own log reaches that. With `mark` undefined,
 * its votes and acknowledgements are unknown: it is treated like a wiped disk. `what` describes the
 * damage to the user.
 */
export type LogCheck =
  | { readonly kind: 'intact' }
  | { readonly kind: 'damaged'; readonly what: string; readonly mark: Watermark | undefined };

export function checkLog(log: RecoveredLog, recovered: RecoveredWatermark): LogCheck {
  if (recovered.kind === 'none' && log.hardState === undefined && log.lastIndex === 0)
    return { kind: 'intact' };
  if (recovered.kind !== 'found') {
    const why = recovered.kind === 'none' ? 'the watermark is missing' : recovered.why;
    const what = `${why}, so the node can't tell whether the end of the log was lost`;
    return { kind: 'damaged', what, mark: undefined };
  }
  const what = whatIsMissing(log, recovered.mark);
  return what === undefined ? { kind: 'intact' } : { kind: 'damaged', what, mark: recovered.mark };
}

/**
 * Takes term and vote from the log or the watermark, whichever is newer: neither may go back. The
 * commit index is the log's.
 */
export function latestHardState(log: RecoveredLog, recovered: RecoveredWatermark): HardState | undefined {
  const { hardState } = log;
  if (recovered.kind !== 'found' || !isBehind(hardState, recovered.mark)) return hardState;
  const { term, vote } = recovered.mark;
  return { term, vote, commit: hardState?.commit ?? log.base.index };
}

function isBehind(hardState: HardState | undefined, mark: Watermark): boolean {
  const { term, vote } = hardState ?? INITIAL_WATERMARK;
  return term < mark.term || (term === mark.term && mark.vote !== undefined && vote !== mark.vote);
}

function whatIsMissing(log: RecoveredLog, mark: Watermark): string | undefined {
  const end = lastPositionOf(log);
  if (endsBefore(end, mark.last)) {
    return `the log ends with ${entryText(end)}, but ${entryText(mark.last)} had already been synced to it`;
  }
  if (!isBehind(log.hardState, mark)) return undefined;
  const { term, vote } = log.hardState ?? INITIAL_WATERMARK;
  return `the log has ${voteText(term, vote)}, but the watermark has ${voteText(mark.term, mark.vote)}`;
}

function entryText({ index, term }: Position): string {
  return index === 0 ? 'no entry' : `entry ${index} of term ${term}`;
}

function voteText(term: number, vote: string | undefined): string {
  return `term ${term} ${vote === undefined ? 'without a vote' : `with a vote for ${vote}`}`;
}
