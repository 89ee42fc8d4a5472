/**
 * Whether to skip an entry that stops every node. The first condition is that no member can apply
 * it. The members may be replaying an entry that an earlier run acknowledged, so the leaders must
 * also have recorded that they stopped before it (`persistence/log/ended-terms.ts`).
 *
 * The log can't carry this decision, since nothing after the entry is applied. So it is a two-phase
 * commit without a coordinator: a member prepares when all are blocked, and skips when all have
 * prepared, or one has skipped.
 */

import type { NodeId } from '../../../membership/configuration.js';
import type { Skipped } from '../../../persistence/log/skipped-entries.js';
import { endsBefore } from '../../../persistence/watermark.js';
import { isSamePosition, type Position } from '../../../raft/entry.js';
import type { SkipReport } from '../../rpc/methods/skip-methods.js';

export const NEEDS_RELEASE = 'start a release that can apply it, or restore a backup';

export type SkipStep =
  | { readonly action: 'continue' }
  | { readonly action: 'wait'; readonly why: string }
  | { readonly action: 'try' | 'prepare' | 'skip' | 'fetch'; readonly entry: Skipped };

/** Has every other member; undefined for one that does not answer. */
export type Reports = ReadonlyMap<NodeId, SkipReport | undefined>;

export function decideSkip(own: SkipReport, others: Reports): SkipStep {
  const entry = own.prepared ?? own.blockedAt;
  if (entry === undefined) return findEntry(own, others);
  const isEntry = (position: Position | undefined): boolean => isSamePosition(entry, position);
  const reports = [...others.values()];
  if (reports.some((report) => report?.skipped.some(isEntry) === true)) return { action: 'skip', entry };
  const holders = [...others].flatMap(([id, report]) =>
    report !== undefined && report.applied >= entry.index ? `${id} (up to ${report.applied})` : [],
  );
  const objection =
    holders.length > 0
      ? `it was applied by ${holders.join(', ')}; if this persists, use --force-new-cluster on the node that has applied the most entries, and --rejoin on the others`
      : [own, ...reports].find((report) => report?.objection !== undefined)?.objection;
  // A member that has applied the entry never prepares, so nobody skips it.
  if (holders.length > 0 && own.prepared !== undefined) return { action: 'continue' };
  if (reports.some((report) => canSendState(report, own, entry))) return { action: 'fetch', entry };
  if (objection !== undefined)
    return { action: 'wait', why: `entry ${entry.index} was not skipped: ${objection}` };
  if (own.prepared !== undefined)
    return awaitAll(others, (one) => isEntry(one.prepared)) ?? { action: 'skip', entry };
  return (
    awaitAll(others, (one) => isEntry(one.prepared ?? one.blockedAt)) ??
    awaitProof(entry, [own, ...reports]) ?? { action: 'prepare', entry }
  );
}

/**
 * Waits unless every leader that could have acknowledged the entry is known to have stopped before
 * it. Later leaders count too: they may have acknowledged a retry, or a write that builds on it.
 */
function awaitProof(entry: Position, reports: readonly (SkipReport | undefined)[]): SkipStep | undefined {
  const ended = reports.flatMap((report) => report?.endedTerms ?? []);
  const unproven = [entry.term, ...reports.flatMap((report) => report?.pendingTerms ?? [])].find(
    (term) => !ended.some((one) => one.term === term && one.applied < entry.index),
  );
  if (unproven === undefined) return undefined;
  const why = `entry ${entry.index} was not skipped: the leader of term ${unproven} may have acknowledged it; ${NEEDS_RELEASE}`;
  return { action: 'wait', why };
}

/**
 * Whether `other` can become leader and send its state. A node that has dropped its state can't
 * lead, so it drops the state only if it could vote for such a member.
 */
function canSendState(other: SkipReport | undefined, own: SkipReport, entry: Position): boolean {
  if (other?.mayLead !== true || other.last === undefined || own.last === undefined) return false;
  return other.applied >= entry.index && !endsBefore(other.last, own.last);
}

/** A follower may never have learned that the entry was committed. */
function findEntry(own: SkipReport, others: Reports): SkipStep {
  const reports = [...others.values()];
  if (reports.some((report) => report?.isServing === true)) return { action: 'continue' };
  const entry = reports
    .flatMap((report) => report?.prepared ?? report?.blockedAt ?? [])
    .find((one) => one.index > own.applied && !own.skipped.some((done) => isSamePosition(done, one)));
  if (entry !== undefined) return { action: 'try', entry };
  return awaitAll(others, ({ hasTried }) => hasTried) ?? { action: 'continue' };
}

function awaitAll(others: Reports, isReady: (report: SkipReport) => boolean): SkipStep | undefined {
  const missing = [...others].flatMap(([id, report]) => (report !== undefined && isReady(report) ? [] : id));
  if (missing.length === 0) return undefined;
  const why = `every member must agree: restart ${missing.join(', ')} with --skip-failed-entry or recovery.skipFailedEntry`;
  return { action: 'wait', why };
}
