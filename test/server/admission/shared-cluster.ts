/** A cluster on a virtual clock, whose users reach it as a transport would. */

import { pino } from 'pino';
import { ServiceError } from '../../../api/service-error.js';
import { encodeLockValue } from '../../../api/types/locks.js';
import { accessCheck } from '../../../server/access/access-check.js';
import { Authenticator } from '../../../server/access/authenticator.js';
import type { Permit } from '../../../server/access/permit.js';
import { UserAdmin } from '../../../server/access/user-admin.js';
import type { ClientService, PipelineResult } from '../../../server/service/service.js';
import { type ClusterOptions, type TestNode, startCluster } from '../cluster.js';
import { CONFIG } from '../http/harness.js';
import { virtualClock } from '../virtual-clock.js';

const logger = pino({ level: 'silent' });

export const set = (key: string, value: string | Buffer = 'v') =>
  ({ op: 'set', key, value: Buffer.from(value) }) as const;

export const sets = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, at) => set(`${prefix}${at}`));

/** As the SDK renews a lock; with the revision 0, it takes it. */
export const renewal = (key: string, ifRevision: number) =>
  ({ ...set(key, encodeLockValue('id', 'holder')), ifRevision, ttlMs: 60_000 }) as const;

export const codeOf = (outcome: Promise<unknown>): Promise<string> =>
  outcome.then(
    () => 'done',
    (error: unknown) => (error instanceof ServiceError ? error.code : String(error)),
  );

export const failuresOf = ({ outcomes }: PipelineResult): string[] =>
  outcomes.flatMap((outcome) => (outcome.op === 'failed' ? outcome.error.code : []));

export interface Connection {
  /** The service for one more request. */
  request(): ClientService;
  isClosed: boolean;
  /** How long its requests say that they wait. */
  timeoutMs?: number;
}

export interface SharedClusterOptions extends ClusterOptions {
  readonly limits?: Partial<Record<`${'requests' | 'operations' | 'bytes'}PerSecond`, number>>;
}

/** Each of the users may write every key. Without any, the cluster requires no credentials. */
export async function startSharedCluster(names: readonly string[], options: SharedClusterOptions = {}) {
  const cluster = await startCluster({ clock: virtualClock(() => undefined), ...options });
  const leader = await cluster.leader();
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'a request', 600_000);
  const admin = new UserAdmin({ users: leader.users, logger, hasPeerAuth: () => true });
  const root = { service: leader.service, by: {} };
  const tokens = new Map<string | undefined, string>();
  await run(admin.changeRole(root, 'all', { rules: [{ prefix: '', right: 'write' }] }));
  for (const name of ['root', ...names]) {
    await run(admin.changeUser(root, name, { roles: [name === 'root' ? 'admin' : 'all'] }));
    tokens.set(name, (await run(admin.createToken(root, name))).token);
  }
  if (names.length > 0) await run(admin.require(root, true));
  for (const { service } of cluster.nodes) await run(service.catchUp(1000));
  // The first write of a leader waits for a recount.
  await run(leader.service.update(set('first')));
  const config = {
    auth: { clients: [], peerSecret: 'peers-0123456789', open: true },
    limits: { ...CONFIG.limits, ...options.limits },
  };
  const checks = new Map(
    cluster.nodes.map((node) => [
      node,
      accessCheck(node.service, config, logger, new Authenticator(config, node.users)),
    ]),
  );

  function connect(
    user: string | undefined,
    node: TestNode = leader,
    remoteAddress = '127.0.0.1',
  ): Connection {
    const token = tokens.get(user);
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const socket = { remoteAddress };
    const connection: Connection = {
      isClosed: false,
      request() {
        const permit = checks.get(node)!({ headers, socket }, 'write', true) as Permit;
        const { timeoutMs = Infinity } = connection;
        return Object.assign(permit, { timeoutMs, isGone: () => connection.isClosed }).service;
      },
    };
    return connection;
  }

  return {
    tokens,
    config,
    cluster,
    clock: cluster.clock,
    leader,
    follower: cluster.followers()[0]!,
    admin,
    root,
    run,
    connect,
  };
}
