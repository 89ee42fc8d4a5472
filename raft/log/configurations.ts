/**
 * Changes the log and its list of configurations together (§6). A configuration takes effect as
 * soon as its entry is appended, and is reverted if the entry is truncated, so every change to the
 * log must go through this file.
 */

import { isJoint } from '../../membership/change.js';
import { decodeConfiguration, memberOf, type Configuration } from '../../membership/configuration.js';
import { invariant } from '../invariant.js';
import type { ConfigurationAt, Entry, Index, Snapshot } from '../entry.js';
import { Progress } from '../replication/progress.js';
import type { RaftState } from '../state.js';

/** The configuration in use, committed or not. */
export function latestOf(configurations: readonly ConfigurationAt[]): ConfigurationAt {
  const latest = configurations.at(-1);
  invariant(latest !== undefined, 'the members must be known');
  return latest;
}

export function committedConfiguration({ configurations, configuration, log }: RaftState): Configuration {
  return configurations.findLast(({ index }) => index <= log.commit)?.configuration ?? configuration;
}

/**
 * Whether a membership change is still in progress: the latest configuration is uncommitted or
 * joint. No further change may begin while this is true.
 */
export function isChangePending({ configurations, configuration, log }: RaftState): boolean {
  return isJoint(configuration) || (configurations.at(-1)?.index ?? 0) > log.commit;
}

/** The only place where entries are appended. */
export function appendToLog(state: RaftState, entries: readonly Entry[]): void {
  state.log.append(entries);
  for (const { type, index, data } of entries) {
    if (type !== 'configuration') continue;
    state.configurations.push({ index, configuration: decodeConfiguration(data) });
    useLatestConfiguration(state);
  }
}

/**
 * Switches to the latest configuration. That ends the leader's lease, since the lease came from a
 * majority of the former voters, and another majority may now elect a leader.
 */
function useLatestConfiguration(state: RaftState): void {
  const { configuration } = latestOf(state.configurations);
  if (configuration === state.configuration) return;
  state.configuration = configuration;
  const { current, id, log, now, options } = state;
  if (current.role !== 'leader') return;
  for (const peer of current.progress.keys())
    if (memberOf(configuration, peer) === undefined) current.progress.delete(peer);
  for (const member of configuration.members) {
    if (member.id === id || current.progress.has(member.id)) continue;
    // Replication starts at the entry that adds the member, so the leader has an entry to probe the
    // member's log with even if no other entries follow.
    current.progress.set(member.id, new Progress(log.lastIndex, now, options.window));
  }
  current.reads.leaseUntilMs = -Infinity;
  current.reads.sent.length = 0;
}

/** Removes the entries from `index` on (§5.3), with their configurations. */
export function truncateLog(state: RaftState, index: Index): void {
  state.log.truncateFrom(index);
  state.offsetInProgress = Math.min(state.offsetInProgress, state.log.lastIndex);
  while (latestOf(state.configurations).index >= index) state.configurations.pop();
  useLatestConfiguration(state);
}

/** Describes a snapshot at `index`. Everything up to `index` must be committed. */
export function snapshotAt({ log, configurations }: RaftState, index: Index): Snapshot {
  const at = latestOf(configurations.filter((known) => known.index <= index));
  const term = log.termAt(index);
  invariant(term !== undefined, `the log does not contain entry ${index}`);
  return { index, term, configuration: at.configuration, configurationIndex: at.index };
}

/**
 * A snapshot includes everything up to `index` (§7): the log starts after it, and earlier
 * configurations are dropped.
 */
export function compactLog({ log, configurations }: RaftState, index: Index): void {
  log.compactTo(index);
  while ((configurations[1]?.index ?? Infinity) <= index) configurations.shift();
}

/**
 * A snapshot replaces the log (§7), and provides the configuration. The disk is updated with the
 * next append.
 */
export function replaceLog(state: RaftState, snapshot: Snapshot): void {
  const { configuration, configurationIndex: index } = snapshot;
  state.log.replaceBy(snapshot);
  state.offsetInProgress = snapshot.index;
  state.newBase = snapshot;
  state.configurations.splice(0, Infinity, { index, configuration });
  useLatestConfiguration(state);
}
