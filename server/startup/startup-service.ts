/**
 * The service that the listeners call. While a node starts, it reports the status and refuses other
 * requests with the reason; afterwards it delegates to the real service.
 */

import { ServiceError } from '../../api/service-error.js';
import type { StatusResponse } from '../../api/types.js';
import type { Config } from '../../configs/config.js';
import { messageOf } from '../../configs/problem.js';
import type { PeersWarning } from './cluster/configured-peers.js';
import type { ClusterAnswer, ClusterRequest } from '../../membership/lifecycle/request.js';
import { throttledWarn } from '../../system/throttled-warn.js';
import { noLeader } from '../service/leadership.js';
import type { Caller, ClientService, NodeStatusSource, Service } from '../service/service.js';
import { consensusOf } from '../service/status.js';
import { addressesOf, type StartOptions } from './options.js';

/** How far the start has come. */
interface Stage {
  /** The real service, once there is one. It provides the status even while it is suspended. */
  running?: Service;
  /** The same service, unless it is suspended. */
  serving?: Service | undefined;
  /** Why requests are refused while there is no `serving`. */
  reason: string;
  peersWarnings: () => readonly PeersWarning[];
}

/** @param clusterId the id in the data directory, since the log may begin with an earlier id */
export function createStartupService(options: StartOptions, clusterId: Service['clusterId']) {
  const stage: Stage = { reason: 'the node is starting', peersWarnings: () => [] };
  const info = throttledWarn({ warn: (fields, message) => options.logger.info(fields, message) });
  let requests: ClientService | undefined;
  const service: Service = {
    ...delegateStatus(stage, options),
    clusterId,
    admission: () => stage.running?.admission(),
    serving() {
      if (stage.serving === undefined || requests === undefined) throw noLeader(stage.reason);
      return requests;
    },
  };
  return {
    service,
    /** Sets the reason that `/readyz` and refused requests report, in one line. */
    waitFor(what: string): void {
      stage.reason = what;
    },
    /** From now on `next` answers, unless it is suspended. */
    serve(next: Service, warnings: () => readonly PeersWarning[]): void {
      const real = next.serving();
      requests = {
        ...real,
        changeCluster: (request, by, context) =>
          logMembershipChange(info, request, by, real.changeCluster(request, by, context)),
      };
      stage.running = next;
      stage.serving = next;
      stage.peersWarnings = warnings;
    },
    /** Refuses requests with this reason, but still reports the status; undefined resumes. */
    suspend(why: string | undefined): void {
      stage.reason = why ?? stage.reason;
      stage.serving = why === undefined ? stage.running : undefined;
    },
  };
}

function delegateStatus(
  stage: Readonly<Stage>,
  { config, version }: StartOptions,
): Omit<NodeStatusSource, 'clusterId'> {
  const startMs = performance.now();
  const starting = (): StatusResponse => statusAtStart(config, version, performance.now() - startMs);
  const withWarnings = <Status extends StatusResponse>(answer: Status): Status => {
    const isSuspended = stage.running !== stage.serving;
    const warnings = [
      ...(isSuspended ? [stage.reason] : []),
      ...stage.peersWarnings().map(({ text }) => text),
    ];
    return warnings.length === 0 ? answer : { ...answer, warnings };
  };
  return {
    status: () => withWarnings(stage.running?.status() ?? starting()),
    clusterStatus: () =>
      withWarnings(stage.running?.clusterStatus() ?? { ...starting(), members: [], waitingFor: null }),
    leaderMembers: async () => stage.serving?.leaderMembers(),
    health: () =>
      stage.serving?.health() ?? {
        status: 'unhealthy',
        keys: 0,
        role: 'follower',
        leader: null,
        reason: stage.reason,
      },
    notReady() {
      if (stage.serving === undefined) return stage.reason;
      return stage.peersWarnings().find(({ isCritical }) => isCritical)?.text ?? stage.serving.notReady();
    },
    leader: () => stage.serving?.leader(),
    membersIndex: () => stage.serving?.membersIndex(),
    stateFormat: () => stage.serving?.stateFormat(),
    isLeader: () => stage.serving?.isLeader() ?? false,
    isCutOff: () => stage.serving?.isCutOff() ?? true,
    isLeaderless: () => stage.serving?.isLeaderless() ?? false,
    hasClusterState: () => stage.running?.hasClusterState() ?? false,
    sessionTtlMsMin: () => stage.running?.sessionTtlMsMin() ?? 0,
    catchUp: async (timeoutMs) => stage.serving?.catchUp(timeoutMs) ?? 'cut-off',
    term: () => stage.serving?.term() ?? 0,
    revision: () => stage.serving?.revision() ?? 0,
    etcdRevision: () => stage.serving?.etcdRevision() ?? 0,
  };
}

/** Logs who requested a membership change, and its result. */
async function logMembershipChange(
  info: ReturnType<typeof throttledWarn>,
  request: ClusterRequest,
  { client: name, remote: address = '' }: Caller = {},
  outcome: Promise<ClusterAnswer>,
): Promise<ClusterAnswer> {
  const fields = {
    event: 'members-asked',
    client: { ...(name !== undefined && { name }), address },
    request,
  };
  try {
    const answer = await outcome;
    info({ ...fields, ...answer }, 'a membership change was requested');
    return answer;
  } catch (error) {
    const ending = error instanceof ServiceError && error.outcome === 'unknown' ? 'not confirmed' : 'refused';
    info({ ...fields, refused: messageOf(error) }, `a membership change was requested and ${ending}`);
    throw error;
  }
}

function statusAtStart(config: Config, version: string, uptimeMs: number): StatusResponse {
  return {
    id: config.raft.nodeID,
    ...consensusOf('follower', 0, null),
    commitIndex: 0,
    lastApplied: 0,
    lastLogIndex: 0,
    lastLogTerm: 0,
    firstLogIndex: 1,
    addresses: addressesOf(config),
    cluster: config.cluster.name,
    clusterId: null,
    version,
    uptimeMs: Math.round(uptimeMs),
    snapshot: null,
    snapshots: [],
    space: { shortOf: null, freeBytes: null, dataBytes: null },
  };
}
