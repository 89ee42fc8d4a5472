/**
 * The service that the listeners call. While a node starts, it reports the status and refuses other
 * requests with the reason; afterwards it delegates to the real service.
 */

import type { StatusResponse } from '../../api/types.js';
import type { Config } from '../../configs/config.js';
import { messageOf } from '../../configs/problem.js';
import type { PeersWarning } from './cluster/configured-peers.js';
import type { ClusterAnswer, ClusterRequest } from '../members/request.js';
import { throttledWarn } from '../common/throttled-warn.js';
import { noLeader } from '../service/leadership.js';
import type { Caller, Service } from '../service/service.js';
import { consensusOf } from '../service/status.js';
import { addressesOf, type StartOptions } from './options.js';

export function createStartupService({ config, version, logger }: StartOptions) {
  const startMs = performance.now();
  const info = throttledWarn({ warn: (fields, message) => logger.info(fields, message) });
  let reason = 'the node is starting';
  let isServing = false;
  let peersWarnings: () => readonly PeersWarning[] = () => [];
  const status = (): StatusResponse => statusAtStart(config, version, performance.now() - startMs);
  const unavailable = refusingService(status, () => reason);
  /** The real service, once there is one. It provides the status even while it is suspended. */
  let running = unavailable;
  const service = { ...unavailable };

  const withWarnings = <Status extends StatusResponse>(answer: Status): Status => {
    const isSuspended = running !== unavailable && !isServing;
    const warnings = [...(isSuspended ? [reason] : []), ...peersWarnings().map(({ text }) => text)];
    return warnings.length === 0 ? answer : { ...answer, warnings };
  };
  /** Copies the methods of `current` into `service`, which saves a wrapper for each of them. */
  const delegateTo = (current: Service): void => {
    isServing = current !== unavailable;
    Object.assign(service, current, {
      status: () => withWarnings(running.status()),
      clusterStatus: () => withWarnings(running.clusterStatus()),
      notReady() {
        const critical = isServing ? peersWarnings().find(({ isCritical }) => isCritical) : undefined;
        return critical?.text ?? current.notReady();
      },
      changeCluster: (request, by) => logMembershipChange(info, request, by, current.changeCluster(request)),
    } satisfies Partial<Service>);
  };
  delegateTo(unavailable);
  return {
    service,
    /** Sets the reason that `/readyz` and refused requests report, in one line. */
    waitFor(what: string): void {
      reason = what;
    },
    /** From now on `next` answers, unless it is suspended. */
    serve(next: Service, warnings: () => readonly PeersWarning[]): void {
      running = next;
      peersWarnings = warnings;
      delegateTo(next);
    },
    /** Refuses requests with this reason, but still reports the status; undefined resumes. */
    suspend(why: string | undefined): void {
      reason = why ?? reason;
      delegateTo(why === undefined ? running : unavailable);
    },
  };
}

/** Reports the status, and refuses everything else with the current reason. */
function refusingService(status: () => StatusResponse, reason: () => string): Service {
  const refuse = (): Promise<never> => Promise.reject(noLeader(reason()));
  return {
    read: refuse,
    list: refuse,
    watch: refuse,
    log: refuse,
    backup: refuse,
    takeSnapshot: refuse,
    write: refuse,
    transact: refuse,
    compareTxn: refuse,
    deletePrefix: refuse,
    pipeline: refuse,
    grantLease: refuse,
    keepAlive: refuse,
    revokeLease: refuse,
    leases: refuse,
    lease: refuse,
    openSession: refuse,
    changeAuth: refuse,
    changeQuota: refuse,
    quotas: refuse,
    changeCluster: refuse,
    status,
    clusterStatus: () => ({ ...status(), members: [], waitingFor: null }),
    leaderMembers: () => Promise.resolve(undefined),
    health: () => ({ status: 'unhealthy', keys: 0, role: 'follower', leader: null, reason: reason() }),
    notReady: reason,
    leader: () => undefined,
    membersIndex: () => undefined,
    isLeader: () => false,
    term: () => 0,
    revision: () => 0,
    etcdRevision: () => 0,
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
    info({ ...fields, refused: messageOf(error) }, 'a membership change was requested, and refused');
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
