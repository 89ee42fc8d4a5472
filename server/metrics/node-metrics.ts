/** Metrics of consensus, snapshots and storage, updated by events or at each scrape. */

import { Counter, type Registry } from 'prom-client';
import type { HistoryStatus, SpaceStatus } from '../../api/types.js';
import type { EngineProperties } from '../../persistence/engine/engine-properties.js';
import type { LogSize } from '../../persistence/log/files/log-files.js';
import type { Progress } from '../../raft/replication/progress.js';
import type { RaftState, Role } from '../../raft/state.js';
import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import type { WatchStats } from '../../store/changes.js';
import type { Node } from '../node/node.js';
import { TICK_MS } from '../node/raft-options.js';
import type { RaftStatus } from '../node/raft-status.js';
import { addCounter, addGauge, addLabelledCounter, addLabelledGauge } from './collected.js';

const ROLES: readonly Role[] = ['leader', 'follower', 'candidate', 'pre-candidate'];

/** Sources that are read at each scrape. */
export interface NodeSources {
  /** Undefined while the node is starting. */
  readonly node: () => Node | undefined;
  readonly snapshots: () => readonly SnapshotFile[];
  readonly engine: () => readonly EngineProperties[];
  readonly log: () => LogSize;
  /** The space for more data; undefined while the node is starting. */
  readonly space: () => SpaceStatus | undefined;
  readonly history?: () => HistoryStatus | undefined;
  readonly watches?: () => WatchStats | undefined;
}

/** Elections and changes of the leader. Call the result when term, role or leader change. */
export function raftStatusMetrics(registry: Registry) {
  const registers = [registry];
  const elections = new Counter({
    name: 'kv_raft_elections_total',
    help: 'Elections in which this node was a candidate, and those that it won',
    labelNames: ['result'],
    registers,
  });
  for (const result of ['begun', 'won']) elections.inc({ result }, 0);
  const changes = new Counter({
    name: 'kv_raft_leader_changes_total',
    help: 'Leader changes seen by this node',
    registers,
  });
  let lastLeader: string | undefined;
  return (now: Pick<RaftStatus, 'role' | 'leader'>, before: Pick<RaftStatus, 'role'>): void => {
    if (now.role === 'candidate' && before.role !== 'candidate') elections.inc({ result: 'begun' });
    if (now.role === 'leader' && before.role !== 'leader') elections.inc({ result: 'won' });
    if (now.leader === undefined || now.leader === lastLeader) return;
    if (lastLeader !== undefined) changes.inc();
    lastLeader = now.leader;
  };
}

function watchMetrics(gauge: Register, total: Register, { watches }: NodeSources): void {
  gauge('kv_watches', 'Open watches', () => watches?.()?.watches);
  gauge('kv_watches_lagging', 'Watches that are catching up from the history', () => watches?.()?.lagging);
  gauge('kv_watch_backlog_bytes', 'Size of the events queued for watches', () => watches?.()?.backlogBytes);
  total('kv_watch_events_total', 'Events read by watches', () => watches?.()?.events);
  total(
    'kv_watch_evictions_total',
    "Times that a slow watch's event queue was dropped",
    () => watches?.()?.evictions,
  );
}

function stallMetrics(registry: Registry, { node }: NodeSources): void {
  const help = 'Time in which the node was not running, or waited for its disk or for a majority';
  addLabelledCounter(registry, 'kv_stalled_seconds_total', help, ['cause'], () => {
    const { notRunning = 0, disk = 0, majority = 0 } = node()?.stalls.totalMs ?? {};
    const totalsMs = Object.entries({ 'not-running': notRunning, disk, majority });
    return totalsMs.map(([cause, ms]) => [{ cause }, ms / 1000]);
  });
}

type Register = (name: string, help: string, read: () => number | undefined) => unknown;

/** Registers the metrics that are read at each scrape. */
export function nodeMetrics(registry: Registry, sources: NodeSources): void {
  const { node, snapshots, log, space } = sources;
  const gauge: Register = (name, help, read) => addGauge(registry, name, help, () => read() ?? 0);
  const total = addCounter.bind(undefined, registry);
  watchMetrics(gauge, total, sources);
  stallMetrics(registry, sources);
  gauge('kv_raft_term', 'The current term', () => node()?.state.term);
  gauge('kv_raft_has_leader', '1 while a leader is known', () => (node()?.raftStatus.leader ? 1 : 0));
  gauge(
    'kv_raft_commit_index',
    'Index of the last entry known to be committed',
    () => node()?.state.log.commit,
  );
  gauge('kv_raft_applied_index', 'Index of the last entry applied to the state', () => node()?.appliedIndex);
  gauge('kv_raft_last_index', 'Index of the last log entry', () => node()?.state.log.lastIndex);
  gauge('kv_raft_first_index', 'Index of the first log entry', () => node()?.state.log.firstIndex);
  gauge('kv_raft_pending_proposals', 'Proposals waiting to be applied', () => node()?.pendingProposals);
  gauge(
    'kv_raft_waiting_reads',
    'Reads and forwarded writes waiting for this node to apply an entry',
    () => node()?.waitingReads,
  );
  gauge('kv_keys', 'Keys in the store', () => node()?.keyCount);
  gauge(
    'kv_unpurged_keys',
    'Keys from large deletes whose rows have not been removed yet',
    () => node()?.store.stats().unpurgedKeys ?? 0,
  );
  total(
    'kv_raft_proposals_total',
    'Commands that this node has appended as the leader',
    () => node()?.proposalCount,
  );
  for (const [name, help, field] of APPLIED_TOTALS)
    total(name, help, () => node()?.store.stats().totals[field]);
  gauge('kv_snapshots', 'Complete snapshots on disk', () => snapshots().length);
  gauge('kv_snapshot_newest_bytes', 'Size of the newest snapshot', () => snapshots().at(-1)?.bytes);
  gauge(
    'kv_snapshot_newest_index',
    'Index of the last entry in the newest snapshot',
    () => snapshots().at(-1)?.position.index,
  );
  gauge('kv_log_files', 'Number of log files', () => log().files);
  gauge('kv_log_disk_bytes', 'Size of the log files', () => log().bytes);
  addGauge(
    registry,
    'kv_disk_free_bytes',
    'Free space on the data disk; reported if limits.freeBytes is set',
    () => space()?.freeBytes ?? undefined,
  );
  addGauge(
    registry,
    'kv_data_bytes',
    'Bytes of all keys, values and kept changes; reported if limits.dataBytes is set',
    () => space()?.dataBytes ?? undefined,
  );
  for (const [name, help, field] of HISTORY_GAUGES) gauge(name, help, () => sources.history?.()?.[field]);
  labelledMetrics(registry, sources);
}

const APPLIED_TOTALS = [
  ['kv_commands_applied_total', 'Commands that this node has applied', 'commands'],
  ['kv_key_puts_total', 'Key writes that this node has applied', 'puts'],
  ['kv_key_put_bytes_total', 'Total size of the keys and values in applied writes', 'putBytes'],
  ['kv_key_deletes_total', 'Keys that this node has deleted, including expired keys', 'deletes'],
] as const;

const HISTORY_GAUGES = [
  ['kv_history_oldest_revision', 'The oldest revision whose changes this node still has', 'oldestRevision'],
  ['kv_history_revisions', 'Revisions with changes in the history', 'revisions'],
  ['kv_history_bytes', 'Size of the history', 'bytes'],
  ['kv_history_max_bytes', 'The size above which the history is trimmed, regardless of its age', 'bytesMax'],
] as const;

function labelledMetrics(registry: Registry, { node, engine, space }: NodeSources): void {
  const gauge = addLabelledGauge.bind(undefined, registry);
  /** Only on the leader. Members that have left are not reported. */
  const follower = (name: string, help: string, read: (of: Progress, state: RaftState) => number): void =>
    gauge(name, help, ['peer'], () => {
      const state = node()?.state;
      if (state?.current.role !== 'leader') return [];
      const followers = [...state.current.progress].filter(([peer]) => peer !== state.id);
      return followers.map(([peer, progress]) => [{ peer }, read(progress, state)]);
    });
  gauge('kv_raft_role', "1 for this node's current role, 0 for the other roles", ['role'], () =>
    ROLES.map((role) => [{ role }, node()?.state.current.role === role ? 1 : 0]),
  );
  gauge('kv_space_short', '1 if the node is out of this kind of space: disk or quota', ['of'], () =>
    ['disk', 'quota'].map((of) => [{ of }, space()?.shortOf === of ? 1 : 0]),
  );
  gauge('kv_engine_property', 'Storage engine properties', ['database', 'property'], () =>
    engine()
      .flatMap(Object.entries<number>)
      .map(([property, value]) => [{ database: 'state', property }, value]),
  );
  follower(
    'kv_raft_follower_lag_entries',
    'How many entries a follower is behind the leader',
    (of, { log }) => log.lastIndex - of.match,
  );
  follower('kv_raft_follower_inflight_appends', 'Appends not acknowledged yet', (of) => of.inflightAppends);
  follower(
    'kv_raft_follower_inflight_bytes',
    'Bytes of entries not acknowledged yet',
    (of) => of.inflightBytes,
  );
  follower(
    'kv_raft_follower_last_contact_seconds',
    'Time since the last message from a follower',
    (of, { now }) => ((now - of.contactTick) * TICK_MS) / 1000,
  );
}
