/** Turns the status and the alarms into one problem for each cause. */

import type { Alarm } from '../../../../api/observability.js';
import type { ClusterStatusResponse } from '../../../../api/types.js';
import { majorityOf } from './health.js';

export interface Problem {
  readonly cause: string;
  readonly level: Alarm['level'];
  /** The first one names the cause; the others name its effects, or further nodes with it. */
  readonly messages: readonly string[];
  readonly remedies: readonly string[];
  /** The nodes concerned; empty: the whole cluster. */
  readonly nodes: readonly string[];
}

/** The status shows these sooner than the alarms do, and also their end. */
const FROM_STATUS: ReadonlySet<string> = new Set(['no-leader', 'node-unreachable', 'no-quorum-margin']);

export const OUTAGE = 'outage';
export const BACKUPS = 'backups';
/** The alarms that the page of slow calls explains, from cause to effect. */
export const SLOWNESS: ReadonlySet<string> = new Set(['node-stalled', 'leader-replaced', 'calls-slow']);

type Status = Pick<ClusterStatusResponse, 'members' | 'leaderId'>;

/** Critical problems come first. */
export function findProblems(status: Status, alarms: readonly Alarm[]): readonly Problem[] {
  const outage = findOutage(status);
  const byCause = new Map<string, Problem>(outage && [[OUTAGE, outage]]);
  const isStalled = (id: string | undefined): boolean =>
    alarms.some(({ type, node }) => type === 'disk-slow' && node === id);
  const causeOf = ({ type, node }: Alarm): string => {
    if (type === 'upgrade-pending' || type === 'peer-secret-missing') return outage ? OUTAGE : type;
    if ((type === 'follower-lags' || type === 'node-stalled') && isStalled(node)) return 'disk-slow';
    // Calls are slow on healthy nodes too, so the sick node is named first.
    if (SLOWNESS.has(type)) return [...SLOWNESS].find((one) => alarms.some((it) => it.type === one)) ?? type;
    return type.startsWith('backup-') ? BACKUPS : type;
  };
  const isEffect = (alarm: Alarm): number => Number(causeOf(alarm) !== alarm.type);
  for (const alarm of alarms.toSorted((a, b) => isEffect(a) - isEffect(b))) {
    // A full quota is no fault of the cluster, and has a banner of its own for administrators.
    if (FROM_STATUS.has(alarm.type) || alarm.type === 'quota-full') continue;
    const cause = causeOf(alarm);
    const { level, messages = [], remedies = [], nodes = [] } = byCause.get(cause) ?? {};
    byCause.set(cause, {
      cause,
      level: level === 'critical' ? level : alarm.level,
      messages: [...messages, alarm.message],
      remedies: [...new Set([...remedies, alarm.remedy])],
      nodes: [...new Set([...nodes, ...(alarm.node === undefined ? [] : [alarm.node])])],
    });
  }
  const rank = ({ level }: Problem): number => (level === 'critical' ? 0 : 1);
  return [...byCause.values()].sort((a, b) => rank(a) - rank(b));
}

/** Members that don't answer, and what follows from it, up to the loss of the leader. */
function findOutage({ members, leaderId }: Status): Problem | undefined {
  const lost = members.filter(({ reachable, role }) => role !== 'leader' && reachable === false);
  if (leaderId !== null && lost.length === 0) return undefined;
  const nodes = lost.map(({ id }) => id).sort();
  const voters = members.filter(({ voter }) => voter).length;
  const up = voters - lost.filter(({ voter }) => voter).length;
  const spare = up - majorityOf(voters);
  const silent =
    `${new Intl.ListFormat('en').format(nodes)} ${nodes.length === 1 ? 'is' : 'are'} not ` + 'responding.';
  const count = `${up} of ${voters} voters ${up === 1 ? 'is' : 'are'} up`;
  if (leaderId === null)
    return {
      cause: OUTAGE,
      level: 'critical',
      messages: [
        'There is no leader, so nothing can be written.',
        ...(nodes.length === 0 ? [] : [silent]),
        spare < 0 ? `${count}, and ${majorityOf(voters)} are needed.` : 'An election is in progress.',
      ],
      remedies: spare < 0 ? ['Bring nodes back until a majority is up.'] : [],
      nodes,
    };
  const isAtRisk = up < voters && spare <= 0;
  return {
    cause: OUTAGE,
    level: isAtRisk ? 'critical' : 'warning',
    messages: [
      silent,
      isAtRisk ? `${count}. If one more fails, writes will stop.` : `${count}. ${describeSpare(spare)}.`,
    ],
    remedies: ['Check the process and its network. If the node is permanently lost, remove it.'],
    nodes,
  };
}

function describeSpare(spare: number): string {
  const failures = ['no failures', 'one failure'][spare] ?? `${spare} failures`;
  return `The cluster can tolerate ${failures}`;
}

/** The sentence for a cluster without an outage. */
export function describeHealth({ members }: Status): string {
  const voters = members.filter(({ voter }) => voter);
  if (voters.length === 1)
    return `${voters[0]?.id ?? ''} is the only voter. If it fails, the cluster is unavailable.`;
  return (
    `All ${voters.length} voters are up. ` + `${describeSpare(voters.length - majorityOf(voters.length))}.`
  );
}
