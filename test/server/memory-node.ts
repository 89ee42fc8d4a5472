/**
 * A real node in memory, the only one of its cluster, for tests of the APIs and their clients. Its
 * time stands still until the test lets it pass, so it needs no teardown.
 */

import type { LeaderHint } from '../../api/errors.js';
import type { Command } from '../../state-machine/command.js';
import type { AuthCommand } from '../../state-machine/kv/commands/auth.js';
import type { Users } from '../../server/access/users.js';
import type { StoredEntry } from '../../store/queries.js';
import type { ClientService, Service } from '../../server/service/service.js';
import type { StoreService } from '../../server/service/store-service.js';
import { startCluster, type TestNode } from './cluster.js';
import { virtualClock } from './virtual-clock.js';

/** The service of the node, with the means to observe and to disturb it. */
export interface MemoryNode extends Service, ClientService, Pick<StoreService, 'openWatches' | 'watchStats'> {
  readonly users: Users;
  readonly reclaimer: TestNode['reclaimer'];
  /** The commands that were passed to the service. */
  readonly proposed: Command[];
  /** The arguments of every call of this method. */
  callsOf<Name extends keyof ClientService>(name: Name): Parameters<ClientService[Name]>[];
  /** What the next call rejects with. */
  failure: unknown;
  /** Each command waits for this first. */
  gate: Promise<void> | undefined;
  /** What the node reports in place of its own role, leader and readiness. */
  leading: boolean;
  leaderHint: LeaderHint | undefined;
  unreadyReason: string | undefined;

  // These are neither recorded nor disturbed.

  /** Resolves with the revision. */
  put(key: string, value: string | Buffer, ttlMs?: number): Promise<number>;
  /** All keys, in their order. */
  entries(): Promise<Map<string, StoredEntry>>;
  /** Applies the command, whichever revision its record has. */
  applyAuth(command: Omit<AuthCommand, 'op' | 'ifRevision'>): Promise<void>;
  /** Lets time pass, in which keys may expire. */
  pass(durationMs: number): Promise<void>;
  /** Moves its time of day from 1970 to today, and resolves with a function that reads it. */
  setDate(): Promise<() => number>;
}

const ALL_KEYS = { limit: Infinity, bytesMax: Infinity, reverse: false, keysOnly: false };

export async function startMemoryNode(): Promise<MemoryNode> {
  const clock = virtualClock(() => undefined, { isEager: true });
  const raft = { uncommittedBytesMax: 64 * 1024 * 1024 };
  const limits = { pendingMax: 10_000, sessionsMax: 1000, raft };
  const cluster = await startCluster({ size: 1, clock, sweeping: true, ...limits });
  const { service, users, reclaimer } = await cluster.leader();
  // oxlint-disable-next-line typescript/no-misused-spread -- its methods are own properties
  const real: Service & ClientService = { ...service };
  const calls: { readonly name: string; readonly args: unknown[] }[] = [];

  const node: MemoryNode = Object.assign(service, {
    users,
    reclaimer,
    proposed: [],
    callsOf: <Name extends keyof ClientService>(name: Name) =>
      calls.filter((call) => call.name === name).map(({ args }) => args as Parameters<ClientService[Name]>),
    failure: undefined,
    gate: undefined,
    leading: true,
    leaderHint: { id: 'n1', http: '127.0.0.1:8080' },
    unreadyReason: undefined,
    isLeader: () => node.leading,
    leader: () => node.leaderHint,
    notReady: () => node.unreadyReason,
    async put(key: string, value: string | Buffer, ttlMs?: number) {
      await real.update({ op: 'set', key, value: Buffer.from(value), ...(ttlMs !== undefined && { ttlMs }) });
      return real.revision();
    },
    async entries() {
      const { entries } = await real.list(ALL_KEYS, 'linearizable');
      return new Map(entries.map((entry) => [entry.key, entry]));
    },
    async applyAuth(command: Omit<AuthCommand, 'op' | 'ifRevision'>) {
      const ifRevision = users.find(command.kind, command.name)?.revision ?? 0;
      await real.changeAuth({ op: 'auth', ifRevision, ...command });
    },
    pass: (durationMs: number) => clock.run(durationMs),
    async setDate() {
      clock.wallOffsetMs = Date.now();
      // A node ignores a jump of its clock at first.
      await clock.run(60_000);
      return () => Math.floor(clock.nowMs() + clock.wallOffsetMs);
    },
  });

  for (const [name, method] of Object.entries(real) as [string, (...args: unknown[]) => unknown][]) {
    if (name in STATUS_METHODS) continue;
    const observed = async (...args: unknown[]): Promise<unknown> => {
      const { failure } = node;
      node.failure = undefined;
      // oxlint-disable-next-line typescript/only-throw-error -- the test decides what it fails with
      if (failure !== undefined) throw failure;
      calls.push({ name, args });
      if (isCommand(args[0])) {
        node.proposed.push(args[0]);
        await node.gate;
      }
      return method(...args);
    };
    Object.assign(node, { [name]: observed });
  }
  return node;
}

const STATUS_METHODS: Record<keyof Service, true> = {
  ...{ status: true, clusterStatus: true, leaderMembers: true, health: true, notReady: true },
  ...{ leader: true, membersIndex: true, isLeader: true, term: true, serving: true },
  ...{ revision: true, etcdRevision: true, sessionTtlMsMin: true, isCutOff: true, isLeaderless: true },
  ...{ hasClusterState: true, catchUp: true, clusterId: true, stateFormat: true, admission: true },
};

function isCommand(value: unknown): value is Command {
  return typeof value === 'object' && value !== null && 'op' in value;
}
