/**
 * The workload `rights`: callers keep trying on every node while their rights come and go. Nothing
 * may take effect, or be read, for a caller whose right had been taken away before its call began.
 * The exception is a read without a barrier, of data from before, on a disk from before. And nobody
 * who has the right may be refused.
 */

import type { RequiredRights } from '../../../../api/operations/operation.js';
import { invariant } from '../../../../raft/invariant.js';
import { Authenticator } from '../../../../server/access/authenticator.js';
import { type AccessCheck, accessCheck } from '../../../../server/access/access-check.js';
import type { ClientService } from '../../../../server/service/service.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Process } from '../../../../apps/testing/cluster/process.js';
import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';
import type { Random } from '../../../../apps/testing/random.js';
import { exchange, faultOf, type Answer } from '../workload/exchange.js';
import { upgradeAsOlderRelease } from '../workload/older-release.js';
import { Administrator, type Caller, type Revocation } from './administrator.js';

const CLIENTS = 6;
const THINK_MS = 20;
const PACE = { requestTimeoutMs: 1500 };
const CONFIG = { auth: { clients: [], peerSecret: 'secret', open: true }, limits: { requestsPerSecond: 0 } };
const SILENT = { warn: () => undefined };

/** What the runs must reach, or they would prove nothing. */
export const RIGHTS_CASES = [
  'served',
  'refused',
  'refused by a node that had to catch up',
  'served by a node that had to catch up',
  'asked a new disk after a revocation',
  'stale read after a revocation',
] as const;
export type RightsCase = (typeof RIGHTS_CASES)[number];

interface Request {
  readonly name: string;
  readonly kind: 'write' | 'read' | 'stale';
  readonly rights: Exclude<RequiredRights, 'public'>;
  /** Resolves with the revision of its write or of its data. A write sets `key`. */
  run(service: ClientService, key: string): Promise<number>;
}

const set = (key: string) => ({ op: 'set', key, value: Buffer.from(key) }) as const;

async function runOne(service: ClientService, op: Parameters<ClientService['pipeline']>[0][0]) {
  const { outcomes, revision } = await service.pipeline([op], 'linearizable');
  if (outcomes[0]?.op === 'failed') throw outcomes[0].error;
  return revision;
}

const PAGE = { limit: 1, bytesMax: 100, reverse: true, keysOnly: true };
const NO_BRANCHES = { op: 'compare-txn', compares: [], else: [] } as const;

const REQUESTS: readonly Request[] = [
  {
    ...{ name: 'set', kind: 'write', rights: 'write' },
    run: (service, key) =>
      service.update(set(key)).then((result) => ('revision' in result ? result.revision : 0)),
  },
  { name: 'pipelined set', kind: 'write', rights: 'read', run: (service, key) => runOne(service, set(key)) },
  {
    ...{ name: 'get', kind: 'read', rights: 'read' },
    run: async (service, key) => (await service.read([key], 'linearizable')).revision,
  },
  {
    ...{ name: 'list', kind: 'read', rights: 'read' },
    run: async (service) => (await service.list(PAGE, 'lease')).revision,
  },
  {
    ...{ name: 'pipelined get', kind: 'read', rights: 'read' },
    run: (service, key) => runOne(service, { op: 'get', key }),
  },
  {
    ...{ name: 'read-only transaction', kind: 'read', rights: 'read' },
    run: async (service, key) =>
      (await service.readTxn({ ...NO_BRANCHES, then: [{ op: 'get', key }] }, 'linearizable')).revision,
  },
  {
    ...{ name: 'stale get', kind: 'stale', rights: 'read' },
    run: async (service, key) => (await service.read([key], 'stale')).revision,
  },
  // Like `/events`, which the service has no part in.
  { name: 'events', kind: 'stale', rights: 'read-all', run: () => Promise.resolve(0) },
];

/** A request, and what was known when it began. */
interface Attempt {
  readonly caller: Caller;
  readonly request: Request;
  readonly key: string;
  readonly revocation: Revocation | undefined;
  /** Known once it has arrived. */
  disk?: string;
  wasKnown?: boolean;
}

export class RightsWorkload {
  readonly cases = new Map<RightsCase, number>();
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #administrator: Administrator;
  readonly #checks = new WeakMap<Process, AccessCheck>();
  readonly #written = new Set<string>();
  /** The keys that must never be set, each with the reason. */
  readonly #forbidden = new Map<string, string>();
  /** The acknowledged writes that were sent in a state that orders them against rights. */
  readonly #ordered: { readonly caller: Caller; readonly revision: number }[] = [];
  #attempts = 0;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    this.#administrator = new Administrator(cluster, random.fork());
    const rows: Rows = new Map();
    cluster.oracle.onCommitted = (entry) => {
      for (const { key } of applyEntry(rows, entry).changes) {
        invariant(!this.#written.has(key), `${key} was set twice`);
        this.#written.add(key);
      }
    };
  }

  start(): void {
    const isStopped = (): boolean => this.#administrator.isStopped;
    upgradeAsOlderRelease(this.#cluster, isStopped, () => {
      this.#administrator.start();
      for (let client = 0; client < CLIENTS; client += 1) this.#next();
    });
  }

  stop(): void {
    this.#administrator.isStopped = true;
  }

  /** At the end, when every write has been decided. */
  checkDisks(): void {
    for (const [key, why] of this.#forbidden) invariant(!this.#written.has(key), `${key} was set, ${why}`);
    for (const { caller, revision } of this.#ordered)
      invariant(
        revision < (caller.revocation?.revision ?? Infinity),
        `${caller.name} wrote at ${revision}, after the entry that took its rights away`,
      );
  }

  #next(): void {
    const random = this.#random;
    const { world, network, hostList } = this.#cluster;
    world.after(random.between(0, THINK_MS), () => {
      const { callers, isStopped } = this.#administrator;
      if (isStopped) return;
      const caller = random.pick([...callers.slice(0, 1), ...callers.slice(-2), ...callers.slice(-1)]);
      const request = random.pick(REQUESTS);
      this.#attempts += 1;
      const attempt: Attempt = { caller, request, key: `k${this.#attempts}`, revocation: caller.revocation };
      if (attempt.revocation !== undefined)
        this.#forbidden.set(attempt.key, `though ${caller.name} had lost its rights`);
      const host = random.pick(hostList);
      const parts = { world, network, random, name: 'caller', pace: PACE, timeout: [0.05, 0.3] } as const;
      const ask = (_: unknown, process: Process) => this.#serve(attempt, host, process);
      exchange(parts, host, ask, () => this.#next());
    });
  }

  /** Does what the middleware does. The answer is checked here, even if it is lost later. */
  async #serve(attempt: Attempt, host: Host, process: Process): Promise<void> {
    const { caller, request, key } = attempt;
    const { service, users } = process;
    const admit =
      this.#checks.get(process) ?? accessCheck(service, CONFIG, SILENT, new Authenticator(CONFIG, users));
    this.#checks.set(process, admit);
    attempt.disk = host.disk.incarnation;
    attempt.wasKnown = caller.token === undefined ? !users.isRequired : users.users.has(caller.name);
    const headers = caller.token === undefined ? {} : { authorization: `Bearer ${caller.token}` };
    let answer: Answer<number>;
    try {
      const permit = await admit({ headers, socket: {} }, request.rights);
      await permit.confirmUnlessForKeys();
      answer = { type: 'done', value: await request.run(permit.service, key) };
      if (request.kind === 'write') this.#ordered.push({ caller, revision: answer.value });
    } catch (error) {
      answer = { type: 'failed', ...faultOf(error) };
    }
    try {
      this.#check(attempt, answer);
    } catch (error) {
      this.#cluster.fail(error);
    }
  }

  #check({ caller, request, key, revocation, disk = '', wasKnown }: Attempt, answer: Answer<number>): void {
    const what = `the ${request.name} of ${caller.name} on ${disk}`;
    const isNewDisk = revocation?.disks.has(disk) === false;
    if (isNewDisk) this.#reached('asked a new disk after a revocation');
    if (answer.type === 'failed') {
      if (answer.outcome === 'not-applied' && !this.#forbidden.has(key))
        this.#forbidden.set(key, 'which was reported as not applied');
      if (answer.code !== 'unauthenticated' && answer.code !== 'forbidden') return;
      invariant(caller.isInDoubt, `${what} was refused, though it has the right`);
      this.#reached(wasKnown === true ? 'refused by a node that had to catch up' : 'refused');
    } else if (answer.type === 'done' && revocation === undefined)
      this.#reached(wasKnown === true ? 'served' : 'served by a node that had to catch up');
    else if (answer.type === 'done') {
      invariant(request.kind === 'stale', `${what} succeeded, though it had lost its rights`);
      invariant(!isNewDisk, `${what} succeeded, though it had lost its rights before that disk existed`);
      invariant(answer.value < (revocation?.revision ?? Infinity), `${what} has data from after its rights`);
      this.#reached('stale read after a revocation');
    }
  }

  #reached(what: RightsCase): void {
    this.cases.set(what, (this.cases.get(what) ?? 0) + 1);
  }
}
