/** `kv health check`: whether every node responds and is ready. */

import type { MemberStatus } from 'quorumkv-client';
import { messageOf } from '../../../configs/problem.js';
import type { Alarm, AlarmsResponse } from '../../../api/observability.js';
import { PATHS } from '../../../api/paths.js';
import { EXIT, type Context } from '../context.js';
import { describeAnswer, describeOtherCluster, getFrom, stringIn, tryEndpoints, urlOf } from '../http.js';
import { DEFAULT_ENDPOINTS } from '../options.js';
import { print, warn } from '../output.js';
import { PROBE_MS_MAX, rankEndpoints, surveyEndpoints, type EndpointReport } from './endpoints.js';
import { warnOfSeparateClusters } from './separate-clusters.js';

export const RECOVERY_HINT =
  'if most voters are permanently lost, see --force-new-cluster in docs/operations/troubleshooting.md';

/** Probes the readiness of a node; `reason` says why it is not ready. */
export async function probeNode(context: Context, { id, http }: Pick<MemberStatus, 'id' | 'http'>) {
  const waitMs = Math.min(context.timeoutMs, PROBE_MS_MAX);
  try {
    const { status, body } = await getFrom(context, http, PATHS.readyz, waitMs);
    const reason = status === 200 ? null : (stringIn(body, 'reason') ?? `it returned status ${status}`);
    return { id, http, reason, alive: true, ready: reason === null };
  } catch (error) {
    context.signal.throwIfAborted();
    return { id, http, reason: messageOf(error), alive: false, ready: false };
  }
}

/** Points to the recovery procedure if too few voters responded to a probe to elect a leader. */
export function warnOfLostMajority(
  members: readonly MemberStatus[],
  probes: readonly { readonly id: string; readonly alive: boolean }[],
): void {
  const voters = members.filter(({ voter }) => voter);
  const down = voters.filter(({ id }) => probes.some((probe) => probe.id === id && !probe.alive));
  if (down.length > 0 && down.length >= voters.length / 2) warn(RECOVERY_HINT);
}

/** The status from the best informed endpoint, and a report on each one if there are several. */
async function fetchStatus(context: Context) {
  const { client, endpoints, signal } = context;
  const survey = async () => (endpoints.length > 1 ? rankEndpoints(await surveyEndpoints(context)) : []);
  let reports = await survey();
  if (reports[0]?.status !== undefined) return { status: reports[0].status, reports };
  // The SDK keeps trying until its time limit, since the nodes may be starting.
  const status = await client.cluster.status({ signal }).catch((error: unknown) => {
    for (const report of reports) if (report.fault !== undefined) warn(describeFault(report));
    throw error;
  });
  reports = await survey();
  return { status: reports[0]?.status ?? status, reports };
}

function describeFault({ http, fault }: EndpointReport): string {
  return `the endpoint ${http} ${fault?.text ?? ''}`;
}

/** Finds the endpoints of other clusters, and the faulty ones that have no row in the table. */
export function classifyEndpoints(
  { clusterId: ownId, access, endpoints }: Pick<Context, 'clusterId' | 'access' | 'endpoints'>,
  reports: readonly EndpointReport[],
  listed: readonly { readonly http: string }[],
) {
  const strangers = reports.flatMap(({ http, clusterId }) =>
    clusterId === undefined || clusterId === (ownId ?? clusterId)
      ? []
      : [{ id: '-', http, reason: describeOtherCluster(http, clusterId), alive: true, ready: false }],
  );
  const rows = new Set([...listed, ...strangers].map(({ http }) => http));
  const others = reports.filter(({ http }) => !rows.has(http) && !rows.has(urlOf(http, '/', access).host));
  // The default endpoints are guesses, so a silent one is normal, as with a single node.
  const areGiven = endpoints !== DEFAULT_ENDPOINTS;
  const faulty = others.filter(({ fault }) => fault !== undefined && (areGiven || !fault.isSilent));
  return { strangers, faulty };
}

/** Rejects unless the node reports its alarms. */
async function readAlarms(context: Context, endpoint: string, waitMs: number): Promise<readonly Alarm[]> {
  const response = await getFrom(context, endpoint, PATHS.alarms, waitMs);
  const { alarms } = (response.body ?? {}) as Partial<AlarmsResponse>;
  if (response.status !== 200 || alarms === undefined) throw new Error(describeAnswer(response));
  return alarms;
}

interface Reading {
  readonly alarms: readonly Alarm[];
  /** Why the alarms are unknown. */
  readonly failure?: string;
}

async function tryToRead({ signal }: Context, answer: Promise<readonly Alarm[]>): Promise<Reading> {
  try {
    return { alarms: await answer };
  } catch (error) {
    signal.throwIfAborted();
    return { alarms: [], failure: messageOf(error) };
  }
}

/**
 * Probes a member, and asks it for its alarms. Members can disagree: each one judges by its own
 * settings, and by the nodes that it reaches.
 */
async function examine(context: Context, member: Pick<MemberStatus, 'id' | 'http'>) {
  const node = await probeNode(context, member);
  // A node that is not ready has failed the check already, and need not be waited for.
  const waitMs = Math.min(context.timeoutMs, node.ready ? Infinity : PROBE_MS_MAX);
  const { alarms, failure }: Reading = node.alive
    ? await tryToRead(context, readAlarms(context, member.http, waitMs))
    : { alarms: [] };
  const unknown =
    node.ready && failure !== undefined ? `could not read ${node.id}'s alarms: ${failure}` : undefined;
  // A member without a leader is listed as not ready, while the cluster may well have a leader.
  return { node, alarms: alarms.filter(({ type }) => type !== 'no-leader'), unknown };
}

/** Keeps each alarm once, at the highest level that any node reports. */
function mergeAlarms(reported: readonly Alarm[]): readonly Alarm[] {
  const merged = new Map<string, Alarm>();
  for (const alarm of reported) {
    const level = merged.get(alarm.id)?.level;
    if (level === undefined || (level === 'warning' && alarm.level === 'critical'))
      merged.set(alarm.id, alarm);
  }
  return [...merged.values()];
}

/** Exits with 1 unless all nodes are ready and agree, and no alarm is critical or unknown. */
export async function checkHealth(context: Context): Promise<number> {
  const { status, reports } = await fetchStatus(context);
  const { id: self, leader, members, clusterId } = status;
  const endpoints = reports.length > 0 ? reports.map(({ http }) => http) : context.endpoints;
  const own = { ...context, clusterId, endpoints };
  // A node that waits at its start knows no members, but each endpoint says what it waits for.
  const probed = members.length > 0 ? members : context.endpoints.map((http) => ({ id: '-', http }));
  const { strangers, faulty } = classifyEndpoints(
    { ...context, clusterId },
    members.length > 0 ? reports : [],
    members,
  );
  const [examined, shared] = await Promise.all([
    Promise.all(probed.map((member) => examine(own, member))),
    tryToRead(
      own,
      tryEndpoints(own, "could not read the cluster's alarms", (http, ms) => readAlarms(own, http, ms)),
    ),
  ]);
  const alarms = mergeAlarms([...shared.alarms, ...examined.flatMap((one) => one.alarms)]);
  const unknown = [shared.failure, ...examined.map((one) => one.unknown)].flatMap((text) => text ?? []);
  const nodes = [...examined.map(({ node }) => node), ...strangers];
  const unready = examined.map(({ node }) => node).filter(({ ready }) => !ready);
  // If any node is ready, there is a leader, even if the node that gave the status knows none.
  const noLeader = unready.length < examined.length ? `${self} doesn't know of a leader` : 'no leader';
  const problems = [
    ...(strangers.length > 0 ? [describeStrangers(self, strangers)] : []),
    ...(leader === null ? [noLeader] : []),
    ...(unready.length > 0 ? [`${unready.length} of ${examined.length} nodes are not ready`] : []),
    ...(members.length === 0 ? unready.map(({ http, reason }) => `${http}: ${reason ?? ''}`) : []),
    ...unknown,
  ];
  const healthy = problems.length === 0 && !alarms.some(({ level }) => level === 'critical');
  const rows = nodes.map(({ id, http, alive, ready, reason }, at) => {
    if (examined[at]?.unknown !== undefined) return [id, http, 'unknown', 'its alarms could not be read'];
    return [id, http, ready ? 'healthy' : alive ? 'not ready' : 'unreachable', reason];
  });
  const document = {
    healthy,
    leader: leader?.id ?? null,
    nodes,
    alarms,
    ...(unknown.length > 0 && { unknown }),
  };
  await print(context.format, [document], ['node', 'http', 'health', 'reason'], rows);
  for (const { level, node, message, remedy } of alarms)
    warn(`${level}: ${node === undefined ? '' : `${node}: `}${message} ${remedy}`);
  // These fail no check, since their nodes may have left the cluster, or wait to be added.
  for (const report of faulty) warn(`warning: ${describeFault(report)}`);
  if (healthy) return EXIT.done;
  await warnOfSeparateClusters(reports);
  if (leader === null && strangers.length === 0) warnOfLostMajority(members, nodes);
  warn(`unhealthy: ${problems.join('; ') || 'see above'}`);
  return EXIT.error;
}

function describeStrangers(self: string, strangers: readonly { readonly http: string }[]): string {
  const list = strangers.map(({ http }) => http).join(', ');
  return `the endpoints are in different clusters: ${self}'s cluster does not include ${list}`;
}
