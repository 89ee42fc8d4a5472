/** The service while a node starts: reports status and what it waits for; refuses requests. */

import type { StatusResponse } from '../../api/types.js';
import type { Config } from '../../configs/config.js';
import type { PeersWarning } from './cluster/named-peers.js';
import type { ClusterAnswer, ClusterRequest } from '../members/request.js';
import { warnOnce } from '../common/repeats.js';
import { noLeader } from '../service/leadership.js';
import type { Caller, Service } from '../service/service.js';
import { consensusOf } from '../service/status.js';
import { addressesOf, type StartOptions } from './options.js';

export type StartingService = ReturnType<typeof startingService>;

export function startingService({ config, version, logger }: StartOptions) {
  const startMs = performance.now();
  const info = warnOnce({ warn: (fields, message) => logger.info(fields, message) });
  let reason = 'the node is starting';
  let isServing = false;
  let warn: () => PeersWarning | undefined = () => undefined;
  const status = (): StatusResponse => statusAtStart(config, version, performance.now() - startMs);
  const refuse = (): Promise<never> => Promise.reject(noLeader(reason));
  const idle: Service = {
    ...{ read: refuse, list: refuse, watch: refuse, log: refuse, backup: refuse, takeSnapshot: refuse },
    ...{ write: refuse, transact: refuse, compareTxn: refuse, deletePrefix: refuse, pipeline: refuse },
    ...{ grantLease: refuse, keepAlive: refuse, revokeLease: refuse, leases: refuse, lease: refuse },
    ...{
      openSession: refuse,
      changeAuth: refuse,
      changeQuota: refuse,
      quotas: refuse,
      changeCluster: refuse,
    },
    status,
    clusterStatus: () => ({ ...status(), members: [], waitingFor: null }),
    leaderMembers: () => Promise.resolve(undefined),
    health: () => ({ status: 'unhealthy', keys: 0, role: 'follower', leader: null, reason }),
    notReady: () => reason,
    leader: () => undefined,
    membersIndex: () => undefined,
    isLeader: () => false,
    term: () => 0,
    revision: () => 0,
    etcdRevision: () => 0,
  };
  /** Provides the status, also while it is suspended. */
  let running = idle;
  const service = { ...idle };

  const warned = <Status extends StatusResponse>(answer: Status): Status => {
    const reasons = [running !== idle && !isServing ? reason : undefined, warn()?.text];
    const warnings = reasons.filter((text) => text !== undefined);
    return warnings.length === 0 ? answer : { ...answer, warnings };
  };
  /** Its methods become those of `service`, so that a request takes no detour. */
  const answerBy = (current: Service): void => {
    isServing = current !== idle;
    Object.assign(service, current, {
      status: () => warned(running.status()),
      clusterStatus: () => warned(running.clusterStatus()),
      notReady() {
        const warning = isServing ? warn() : undefined;
        return warning?.isSplit === true ? warning.text : current.notReady();
      },
      changeCluster: (request, by) => logged(info, request, by, current.changeCluster(request)),
    } satisfies Partial<Service>);
  };
  answerBy(idle);
  return {
    service,
    /** In one line, for `/readyz`. */
    waitFor(what: string): void {
      reason = what;
    },
    /** From now on `service` answers, unless it is suspended. */
    handOver(next: Service, warning: () => PeersWarning | undefined): void {
      running = next;
      warn = warning;
      answerBy(next);
    },
    /** Refuses requests for this reason, but still tells the status; undefined: serves again. */
    suspend(why: string | undefined): void {
      reason = why ?? reason;
      answerBy(why === undefined ? running : idle);
    },
  };
}

/** Logs who requested which change of the members, and the result. */
async function logged(
  info: ReturnType<typeof warnOnce>,
  request: ClusterRequest,
  { client: name, remote: address = '' }: Caller = {},
  outcome: Promise<ClusterAnswer>,
): Promise<ClusterAnswer> {
  const asked = { event: 'members-asked', client: { ...(name !== undefined && { name }), address }, request };
  try {
    const answer = await outcome;
    info({ ...asked, ...answer }, 'a change of the members was asked for');
    return answer;
  } catch (error) {
    const refused = error instanceof Error ? error.message : String(error);
    info({ ...asked, refused }, 'a change of the members was asked for, and refused');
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
