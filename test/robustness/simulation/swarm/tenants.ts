/**
 * The tenants of a run, their limits, and their clients. With users, only `ann` has limits. Without
 * them, a tenant is an address, and the limits of the nodes' configuration hold for each.
 */

import { SimulatedTransport } from '../../../../apps/testing/http/transport.js';
import type { KVClient } from '../../../../client/client.js';
import type { KVClientOptions } from '../../../../client/options.js';

import { ClientProcess, type ProcessParts } from './client-process.js';
import { OPTIONS, drawOptions } from './draws/options.js';
import { ADMIN_TOKEN, type Limits, NO_LIMITS } from './servers/node.js';
import { GATEWAY, PROXY, type Servers } from './servers/servers.js';

const NAMES = ['ann', 'bob', 'eve', 'guest'] as const;
type TenantName = (typeof NAMES)[number];

interface Parts extends ProcessParts {
  readonly servers: Servers;
}

interface TenantParts extends Parts {
  /** For each of its clients. */
  readonly options: Partial<KVClientOptions>;
  readonly processes: Map<string, ClientProcess>;
}

export class Tenant {
  readonly name: string;
  /** Undefined if the cluster has no users. */
  token: string | undefined;
  /** When the last change of its rights was acknowledged; infinite while one may be under way. */
  rightsChangedMs = -Infinity;
  readonly #parts: TenantParts;

  constructor(name: string, parts: TenantParts) {
    this.name = name;
    this.#parts = parts;
  }

  get isLimited(): boolean {
    const { plan } = this.#parts;
    const hasLimits = plan.has('operations-limit') || plan.has('requests-limit') || plan.has('bytes-limit');
    return hasLimits && (this.name === 'ann' || !plan.has('users'));
  }

  client(number: number): KVClient {
    return this.process(number).kv;
  }

  /** The process of its application with this number. It may take the proxy or the gateway. */
  process(number: number): ClientProcess {
    const { plan, processes } = this.#parts;
    const name = `${this.name}${number}`;
    const isDrawn = (feature: 'proxy' | 'gateway' | 'unbatched-calls'): boolean =>
      plan.find(feature)?.choose(name, name === 'ann1' ? [true] : [true, false]) === true;
    const create = (): ClientProcess => {
      const ways = [...(isDrawn('proxy') ? [PROXY] : []), ...(isDrawn('gateway') ? [GATEWAY] : [])];
      const middle = ways.length === 0 ? undefined : plan.cluster.pick(ways);
      const route = middle === undefined ? {} : { endpoints: [middle], discovery: false };
      return this.connect(name, { ...route, autoPipeline: !isDrawn('unbatched-calls') });
    };
    return processes.get(name) ?? create();
  }

  /** Starts a further process. */
  connect(name: string, options: Partial<KVClientOptions> = {}): ClientProcess {
    const { servers, processes } = this.#parts;
    const auth = this.token === undefined ? {} : { auth: { token: () => this.token ?? '' } };
    const all = { endpoints: servers.nodeOrigins, ...auth, ...this.#parts.options, ...options };
    const process = new ClientProcess(name, all, servers.from(this.name), this.#parts);
    processes.set(name, process);
    return process;
  }

  /** For a program without the SDK. */
  createTransport(name: string): SimulatedTransport {
    return new SimulatedTransport(name, this.#parts.cluster, this.#parts.servers.from(this.name));
  }
}

export class Tenants {
  /** The client of the operator. */
  readonly admin: KVClient;
  /** Starts further processes with the operator's rights. */
  readonly operator: Tenant;
  /** Those that the seed has drawn; 0 stands for none. */
  readonly limits: Limits;
  /** By name. All are kept: a client that is garbage-collected stops its timers. */
  readonly processes = new Map<string, ClientProcess>();

  readonly #parts: Parts;
  readonly #tenants: Readonly<Record<TenantName, Tenant>>;
  #lastChange = Promise.resolve();

  constructor(given: Parts) {
    const { plan } = given;
    const random = plan.find('client-options');
    const options = random?.show('options', drawOptions(OPTIONS.KVClientOptions, random)) ?? {};
    const parts = { ...given, options, processes: this.processes };
    this.#parts = parts;

    this.#tenants = {
      ann: new Tenant('ann', parts),
      bob: new Tenant('bob', parts),
      eve: new Tenant('eve', parts),
      guest: new Tenant('guest', parts),
    };
    // The operator has the default options, and none of its messages is late.
    const admin = new Tenant('admin', { ...parts, options: {}, ended: AbortSignal.abort() });
    if (plan.has('users')) admin.token = ADMIN_TOKEN;
    this.operator = admin;
    this.admin = admin.connect('admin').kv;
    this.limits = {
      operationsPerSecond: plan.find('operations-limit')?.choose('perSecond', [10, 10, 10, 100, 100]) ?? 0,
      requestsPerSecond: plan.find('requests-limit')?.choose('perSecond', [10, 10, 100]) ?? 0,
      bytesPerSecond: plan.find('bytes-limit')?.choose('perSecond', [2000, 50_000]) ?? 0,
    };
  }

  get(name: TenantName): Tenant {
    return this.#tenants[name];
  }

  /** Gives each tenant a user that may write the keys below its name. */
  async create(): Promise<void> {
    const { auth } = this.admin;
    for (const name of this.#parts.plan.has('users') ? NAMES : []) {
      await auth.setRole(name, { rules: [{ prefix: `${name}/`, right: 'write' }] });
      await auth.setUser(name, { roles: [name] });
      this.#tenants[name].token = (await auth.createToken(name)).token;
    }
    await this.setLimits(this.limits);
  }

  /** A change that is being retried would otherwise undo a later one. */
  setLimits(limits: Limits = NO_LIMITS): Promise<void> {
    const apply = () => this.#applyLimits(limits);
    return (this.#lastChange = this.#lastChange.then(apply, apply));
  }

  async #applyLimits(limits: Limits): Promise<void> {
    if (!this.#parts.plan.has('users')) {
      this.#parts.servers.reload(limits);
      return;
    }
    const orNone = (limit: number): number | null => (limit === 0 ? null : limit);
    return this.admin.auth.setUser('ann', {
      operationsPerSecond: orNone(limits.operationsPerSecond),
      requestsPerSecond: orNone(limits.requestsPerSecond),
      bytesPerSecond: orNone(limits.bytesPerSecond),
    });
  }
}
