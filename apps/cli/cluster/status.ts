/** `kv status`, `kv cluster status`, `kv replication status` and `kv node status`. */

import type { ClusterStatusResponse, MemberStatus } from 'quorumkv-client';
import { messageOf } from '../../../configs/problem.js';
import { PATHS } from '../../../api/paths.js';
import type { StatusResponse } from '../../../api/types.js';
import { EXIT, type Context } from '../context.js';
import { describeAnswer, getFrom } from '../http.js';
import { print, printLine, printable, warn, write } from '../output.js';
import { surveyEndpoints } from './endpoints.js';
import { probeNode, warnOfLostMajority } from './health.js';
import { LOG_HEAD, logCells, printLogs } from './logs.js';
import { warnOfSeparateClusters } from './separate-clusters.js';

export async function status(context: Context): Promise<number> {
  const report = await fetchStatus(context);
  const { cluster, leader, term, commitIndex, id, members, clusterId } = report;
  const leading = leader === null ? 'no leader' : `leader ${leader.id} (${leader.http})`;
  const summary = `cluster ${cluster}: ${leading}, term ${term}, commit index ${commitIndex}; seen by ${id}`;
  if (context.format === 'table') await write(process.stdout, `${printable(summary)}\n`);
  await printMembers(context, report, members);
  const ids = members.map((member) => member.id);
  if (context.format === 'table' && ids.length > 0) await printLogs({ ...context, clusterId }, ids);
  for (const warning of report.warnings ?? []) warn(warning);
  const isSplit =
    context.endpoints.length > 1 && (await warnOfSeparateClusters(await surveyEndpoints(context)));
  return isSplit ? EXIT.error : checkLeader(context, report);
}

/** Only the leader knows the others' progress. After one response, the client knows the leader. */
async function fetchStatus({ client, signal }: Context): Promise<ClusterStatusResponse> {
  const first = await client.cluster.status({ signal });
  return first.isLeader || first.leader === null ? first : client.cluster.status({ signal });
}

/**
 * Warns of what the table can't show: a member without lag may still be applying its log, and a
 * node whose leader does not answer in time lists the members without their state. Returns whether
 * their state is unknown.
 */
export function warnIfUnknown(members: readonly MemberStatus[]): boolean {
  const isUnknown = members.length > 0 && members.every(({ reachable }) => reachable === null);
  if (isUnknown) warn('member status is unknown, because no leader has reported it; try again');
  for (const { id, ready, reachable } of members)
    if (ready === false && reachable === true)
      warn(`${id} is not ready to serve yet; kv health check says why`);
  return isUnknown;
}

/** Without a leader, nothing can be read or written: reports which nodes are missing. */
async function checkLeader(context: Context, report: ClusterStatusResponse): Promise<number> {
  const { id, addresses, leader, members, clusterId } = report;
  if (leader !== null) return warnIfUnknown(members) ? EXIT.error : EXIT.done;
  const nodes = await Promise.all(members.map((member) => probeNode({ ...context, clusterId }, member)));
  const missing = nodes.filter(({ alive }) => !alive).map((node) => node.id);
  const own = nodes.find((node) => node.id === id)?.reason;
  if (members.length === 0)
    warn(`${id} is not in a cluster yet; ${addresses.http}/readyz shows what it is waiting for`);
  // The other nodes reject this one, which matters more than which nodes are unreachable.
  else if (own?.startsWith('no leader is known: ') === true) warn(`${id}: ${own}`);
  else if (missing.length === 0)
    warn('no leader: every node responds, so an election may be in progress; try again');
  else {
    warn(`no leader: ${missing.length} of ${members.length} nodes are unreachable (${missing.join(', ')})`);
    warnOfLostMajority(members, nodes);
  }
  return EXIT.error;
}

/** Prints the same text on a terminal and in a pipe. */
export async function clusterStatus(context: Context): Promise<number> {
  const report = await fetchStatus(context);
  const { leader, term, commitIndex, members } = report;
  const followers = members
    .filter(({ id }) => id !== leader?.id)
    .map(({ id, matchIndex, lagEntries, reachable }) => {
      const progress = `  ${id}: Match Index ${matchIndex ?? '-'}, lag ${lagEntries ?? '-'}`;
      return reachable === false ? `${progress}, unreachable` : progress;
    });
  const lines = [
    `Leader: ${leader === null ? 'none' : `${leader.id} (${leader.http})`}`,
    `Term: ${term}`,
    `Commit Index: ${commitIndex}`,
    `Followers: ${followers.length}`,
    ...followers,
  ];
  await printLine(context.format, report, lines.map(printable).join('\n'));
  return checkLeader(context, report);
}

export async function replicationStatus(context: Context): Promise<number> {
  const report = await fetchStatus(context);
  const followers = report.members.filter(({ role }) => role !== 'leader');
  const rows = followers.map((member) => {
    const { id, matchIndex, lagEntries, lagBytes } = member;
    return [id, matchIndex, lagEntries, { bytes: lagBytes }, contactOf(member), snapshotProgressOf(member)];
  });
  const head = ['follower', 'Match Index', 'lag', 'lag bytes', 'last contact', 'snapshot'];
  await print(context.format, [{ commitIndex: report.commitIndex, followers }], head, rows);
  return checkLeader(context, report);
}

/** The status of one node, as reported by itself and by the leader. */
export async function nodeStatus(context: Context, id: string): Promise<number> {
  const { members, clusterId } = await fetchStatus(context);
  const member = members.find((known) => known.id === id);
  if (member === undefined) {
    warn(`there is no node ${id}; the members are ${members.map((known) => known.id).join(', ')}`);
    return EXIT.notFound;
  }
  let own: Partial<StatusResponse> = {};
  let problem: string | undefined;
  try {
    const response = await getFrom({ ...context, clusterId }, member.http, PATHS.status);
    if (response.status === 200 && response.body !== undefined) own = response.body as StatusResponse;
    else problem = `could not read ${id}'s status: ${describeAnswer(response)}`;
  } catch (error) {
    context.signal.throwIfAborted();
    problem = `${id} is not responding at ${member.http}: ${messageOf(error)}`;
  }
  const [cells, ownCells] = [memberRow(member), logCells(own)];
  const rows = [
    ...headFor(context.format).map((name, index) => [name, cells[index]]),
    ['raft', member.raft],
    ['rpc', member.rpc],
    ['term', own.term],
    ['commit index', own.commitIndex],
    ['applied', own.lastApplied],
    ['last log index', own.lastLogIndex],
    ['uptime', own.uptimeMs === undefined ? undefined : `${Math.round(own.uptimeMs / 1000)}s`],
    ...LOG_HEAD.map((name, index) => [name, ownCells[index]]),
    ['sync time', own.sync && `${own.sync.medianMs}ms`],
    ['slowest sync', own.sync && `${own.sync.maxMs}ms`],
  ];
  // The table's header already shows the id.
  await print(
    context.format,
    [{ ...member, ...own }],
    ['node', id],
    rows.slice(context.format === 'table' ? 1 : 0),
  );
  if (problem === undefined) return EXIT.done;
  warn(problem);
  return EXIT.error;
}

export function printMembers(
  { format }: Context,
  document: object,
  members: readonly MemberStatus[],
): Promise<void> {
  const hasSnapshots = members.some(({ snapshot }) => snapshot !== null);
  const optional = ['lag bytes', 'match index', 'last contact', 'http', 'version', 'voter'];
  const ordered = hasSnapshots ? [...optional, PROGRESS_HEAD] : [PROGRESS_HEAD, ...optional];
  return print(format, [document], headFor(format), members.map(memberRow), ordered);
}

const PROGRESS_HEAD = 'snapshot progress';

/** Renames the column `snapshot` in tables, where people would take it for the last snapshot. */
function headFor(format: Context['format']): readonly string[] {
  return MEMBER_HEAD.map((name) => (name === 'snapshot' && format === 'table' ? PROGRESS_HEAD : name));
}

export const MEMBER_HEAD = [
  ...['id', 'role', 'http', 'voter'],
  ...['match index', 'lag', 'lag bytes', 'last contact'],
  ...['reachable', 'snapshot', 'version'],
];

function memberRow(member: MemberStatus) {
  const { id, role, http, voter, matchIndex, lagEntries, lagBytes, reachable, version } = member;
  const progress = [matchIndex, lagEntries, { bytes: lagBytes }, contactOf(member)];
  return [id, role, http, voter, ...progress, reachable, snapshotProgressOf(member), version];
}

function snapshotProgressOf({ snapshot }: MemberStatus): string | null {
  if (snapshot === null) return null;
  const { phase, bytes, totalBytes } = snapshot;
  return totalBytes === null ? `${phase} ${bytes}` : `${phase} ${bytes}/${totalBytes}`;
}

function contactOf({ lastContactMs }: MemberStatus): string | null {
  return lastContactMs === null ? null : `${Math.round(lastContactMs)}ms`;
}
