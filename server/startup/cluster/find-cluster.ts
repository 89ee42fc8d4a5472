/** How a node with an empty disk joins a cluster: it asks the members until they have added it. */

import { setTimeout as delay } from 'node:timers/promises';
import type { Config } from '../../../configs/config.js';
import type { Configuration } from '../../../membership/configuration.js';
import { StorageError } from '../../../persistence/errors.js';
import { isDepartedRefusal } from '../../rpc/connection/errors.js';
import { CLUSTER_METHODS, readJoinAnswer } from '../../rpc/methods/membership-wire.js';
import { addressesOf } from '../options.js';
import type { JoinAnswer } from '../../members/join.js';
import type { Reachable } from '../stages/listen.js';
import { discover } from './discovery.js';

/** What a search for other nodes needs. */
export interface Search extends Pick<Reachable, 'roster'> {
  readonly options: Pick<Reachable['options'], 'config' | 'logger' | 'signal'>;
  readonly control: Pick<Reachable['control'], 'callAddress'>;
  readonly service: Pick<Reachable['service'], 'waitFor'>;
}

const ATTEMPT_TIMEOUT_MS = 1000;
const RETRY_MS = 100;
/** How often the same reason for waiting is logged again. */
const REMIND_MS = 10_000;

/**
 * Repeats `attempt` until it succeeds. `waiting` says why it has not: for `/readyz`, and the log.
 *
 * @throws DepartedError if the cluster has removed this node's disk; StorageError if it refuses the
 * node
 */
export async function retry<T>(
  { options: { config, logger, signal }, service }: Search,
  attempt: () => Promise<T>,
  waiting: (why: string) => { readonly status: string; readonly log: string; readonly fields?: object },
): Promise<T> {
  let logged: string | undefined;
  let loggedMs = 0;
  for (;;) {
    signal.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      if (isDepartedRefusal(error)) throw new DepartedError(config);
      if (isFinal(error) || signal.aborted) throw error;
      const why = error instanceof Error ? error.message : String(error);
      const { status, log, fields } = waiting(why);
      service.waitFor(status);
      if (why !== logged || performance.now() - loggedMs >= REMIND_MS) {
        logger.info({ ...fields, why }, log);
        logged = why;
        loggedMs = performance.now();
      }
      await delay(RETRY_MS, undefined, { signal });
    }
  }
}

/**
 * Resolves with a committed configuration that contains this node. Rejects as `retry`.
 *
 * @param places RPC addresses of members
 * @param returning see `joinSchema`
 */
export function findCluster(
  search: Search,
  places: () => readonly string[],
  returning: boolean,
): Promise<Configuration> {
  const attempt = async (): Promise<Configuration> => {
    const answer = await askLeader(search, places(), { returning, probe: false });
    if (answer.status === 'waiting') throw new Error(answer.why);
    return answer.configuration;
  };
  return retry(search, attempt, (why) => ({
    status: `this node waits to be taken in: ${why}`,
    log: 'waiting to be taken into the cluster',
  }));
}

/** Resolves if there is a cluster with a leader, and else rejects. Changes nothing. */
export async function findLeader(search: Search, places: readonly string[]): Promise<void> {
  await askLeader(search, places, { returning: true, probe: true });
}

/** Asks all members once, and those that DNS knows; the first answer of a leader counts. */
async function askLeader(
  { options: { config }, roster, control }: Search,
  places: readonly string[],
  request: { readonly returning: boolean; readonly probe: boolean },
): Promise<JoinAnswer & { readonly status: 'member' | 'waiting' }> {
  const params = {
    ...{ cluster: roster.clusterName, clusterId: roster.clusterId() ?? null, from: roster.self() },
    ...{ ...request, ...addressesOf(config) },
  };
  const whys: string[] = [];
  const note = (error: unknown): void =>
    void whys.push(error instanceof Error ? error.message : String(error));
  const open = [...places];
  const { dns } = config.cluster.discovery;
  if (dns !== '') await discover(dns).then((found) => open.push(...found), note);
  const asked = new Set([config.advertisedRpcAddr]);
  for (let place = open.shift(); place !== undefined; place = open.shift()) {
    if (asked.has(place)) continue;
    asked.add(place);
    try {
      const answer = readJoinAnswer(
        await control.callAddress(place, CLUSTER_METHODS.join, params, ATTEMPT_TIMEOUT_MS),
      );
      if (answer.status === 'member') return answer;
      if (answer.status === 'departed') throw new DepartedError(config);
      if (answer.status === 'refused') {
        const message = `${config.source}: ${config.raft.nodeID} can't join: ${answer.why}`;
        throw new StorageError('unusable', message);
      }
      if (answer.status === 'waiting') {
        if (answer.isUnnamed !== true) return answer;
        whys.push(answer.why);
      } else if (answer.rpc === undefined) whys.push(`${place} knows no leader`);
      else open.unshift(answer.rpc);
    } catch (error) {
      if (isFinal(error)) throw error;
      note(error);
    }
  }
  throw new Error(whys.length === 0 ? 'no address of a member is known' : whys.join('; '));
}

/** Whether the cluster does not want this node, or not with this disk. */
function isFinal(error: unknown): boolean {
  return error instanceof DepartedError || error instanceof StorageError || isDepartedRefusal(error);
}

/** The cluster has removed this node permanently: the process exits without an error. */
export class DepartedError extends Error {
  override readonly name = 'DepartedError';
  constructor({ raft: { nodeID, dataDir } }: Config) {
    super(
      `${nodeID} was removed from the cluster and stops; its data directory ${dataDir} is of no use any more, and may be deleted`,
    );
  }
}
