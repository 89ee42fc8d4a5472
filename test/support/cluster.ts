/**
 * Clusters of real nodes: processes on ports of the kernel's choice, with data in a temporary
 * folder.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parse, stringify } from 'yaml';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { notifyReaper } from './reaper-client.js';
import { HttpClient } from './http.js';
import { ServerProcess } from './server-process.js';
import type { Scope } from './shared-fixture.js';
import { waitFor, withLongRests } from './wait-for.js';

/** A paused node never answers. */
const PROBE_MS = 2_000;
/**
 * If `LOOPBACK_HOST` is shared, a port may be taken between its choice and its use; then the start
 * is repeated.
 */
const STARTS_MAX = 3;

export interface ClusterOptions {
  /** Default: 3. */
  readonly nodes?: number;
  /** Further keys at the top of every configuration file. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /**
   * Returns the Raft address that a node advertises, given its id and the address that it listens
   * on. Default: that same address.
   */
  readonly raftAddress?: (id: string, bound: string) => Promise<string>;
  /** Further variables of a node's environment; called at each start. */
  readonly env?: (id: string) => Readonly<Record<string, string>>;
  /** The Node.js that runs a node; called at each start. Default: that of the tests. */
  readonly nodePath?: (id: string) => string;
  /** Further keys under `raft`. */
  readonly raft?: Readonly<Record<string, unknown>>;
}

export interface Addresses {
  readonly raft: string;
  readonly rpc: string;
  readonly http: string;
}

interface Member {
  readonly id: string;
  readonly addresses: Addresses;
  readonly url: string;
  readonly configFile: string;
  process: ServerProcess | undefined;
  /** The flags of its last start. */
  flags: readonly string[];
}

/** Starts a cluster and waits until every node is ready; it ends with the test, or the file. */
export async function startCluster(t: Scope, options: ClusterOptions = {}): Promise<Cluster> {
  for (let attempt = 1; ; attempt += 1) {
    const cluster = await Cluster.create(options);
    t.teardown(() => cluster.close());
    try {
      cluster.startAll();
      await cluster.ready();
      return cluster;
    } catch (error) {
      const portTaken = cluster.ids.some((id) => cluster.hadPortConflict(id));
      if (!portTaken || attempt === STARTS_MAX) throw error;
      await cluster.close();
    }
  }
}

export class Cluster {
  readonly http = new HttpClient();
  readonly folder: string;
  readonly #members: Map<string, Member>;
  readonly #settings: NonNullable<ClusterOptions['settings']>;
  readonly #env: NonNullable<ClusterOptions['env']>;
  readonly #nodePath: NonNullable<ClusterOptions['nodePath']>;
  #closed = false;

  private constructor(folder: string, members: readonly Member[], options: ClusterOptions) {
    this.folder = folder;
    this.#settings = options.settings ?? {};
    this.#env = options.env ?? (() => ({}));
    this.#nodePath = options.nodePath ?? (() => process.execPath);
    this.#members = new Map(members.map((member) => [member.id, member]));
    notifyReaper(`folder ${folder}`);
  }

  /** Writes the configuration files, without starting the nodes. */
  static async create(options: ClusterOptions): Promise<Cluster> {
    const count = options.nodes ?? 3;
    const free = await freeAddresses(count * 3);
    const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-test-'));
    const bound = Array.from({ length: count }, (_, at) => {
      const [raft = '', rpc = '', http = ''] = free.slice(at * 3);
      return { id: `n${at + 1}`, raft, rpc, http };
    });
    const raftAddress = options.raftAddress ?? ((_, given) => Promise.resolve(given));
    const peers = await Promise.all(
      bound.map(async (peer) => ({ ...peer, raft: await raftAddress(peer.id, peer.raft) })),
    );
    const members = bound.map(({ id, raft, rpc, http }): Member => {
      const configFile = path.join(folder, `${id}.yaml`);
      const advertisedAddr = peers.find((peer) => peer.id === id)?.raft;
      const raftSettings = {
        nodeID: id,
        bindAddr: raft,
        advertisedAddr,
        dataDir: path.join(folder, id),
        logLevel: 'info',
        ...options.raft,
      };
      const cluster = { name: 'test', peers };
      const config = { rpcAddr: rpc, httpAddr: http, raft: raftSettings, cluster, ...options.settings };
      writeFileSync(configFile, stringify(config));
      return {
        id,
        url: `http://${http}`,
        configFile,
        addresses: { raft, rpc, http },
        process: undefined,
        flags: [],
      };
    });
    return new Cluster(folder, members, options);
  }

  /** Configures another node, on new ports, that joins through the nodes in `join`. */
  async addNode(id: string, join: readonly string[], raftKeys: object = {}): Promise<Addresses> {
    const [raft = '', rpc = '', http = ''] = await freeAddresses(3);
    this.#configure(
      id,
      { raft, rpc, http },
      { name: 'test', join: join.map((other) => this.addresses(other).rpc) },
      raftKeys,
    );
    return { raft, rpc, http };
  }

  /** Gives all nodes, which must be down, new addresses in every file. */
  async moveAll(): Promise<void> {
    const free = await freeAddresses(this.ids.length * 3);
    const peers = this.ids.map((id, at) => {
      const [raft = '', rpc = '', http = ''] = free.slice(at * 3);
      return { id, raft, rpc, http };
    });
    for (const { id, ...addresses } of peers) this.#configure(id, addresses, { name: 'test', peers });
  }

  /** Gives one stopped node new addresses, in its own file only. */
  async move(id: string): Promise<void> {
    const [raft = '', rpc = '', http = ''] = await freeAddresses(3);
    const peers = this.ids.map((other) => ({
      id: other,
      ...(other === id ? { raft, rpc, http } : this.addresses(other)),
    }));
    this.#configure(id, { raft, rpc, http }, { name: 'test', peers });
  }

  #configure(id: string, addresses: Addresses, cluster: object, raftKeys: object = {}): void {
    const configFile = path.join(this.folder, `${id}.yaml`);
    const { raft, rpc, http } = addresses;
    const raftSettings = {
      nodeID: id,
      bindAddr: raft,
      dataDir: this.dataDir(id),
      logLevel: 'info',
      ...raftKeys,
    };
    writeFileSync(
      configFile,
      stringify({ rpcAddr: rpc, httpAddr: http, raft: raftSettings, cluster, ...this.#settings }),
    );
    this.#members.set(id, {
      id,
      url: `http://${http}`,
      configFile,
      addresses,
      process: undefined,
      flags: [],
    });
  }

  dataDir(id: string): string {
    return path.join(this.folder, id);
  }

  addresses(id: string): Addresses {
    return this.#member(id).addresses;
  }

  get ids(): readonly string[] {
    return [...this.#members.keys()];
  }

  get urls(): readonly string[] {
    return [...this.#members.values()].map(({ url }) => url);
  }

  url(id: string): string {
    return this.#member(id).url;
  }

  /** The newest lines logged by the node's current or last process. */
  logs(id: string): readonly string[] {
    return this.#member(id).process?.lines ?? [];
  }

  /** Whether the node's current or last process found one of its ports in use. */
  hadPortConflict(id: string): boolean {
    return this.logs(id).some((line) => line.includes('another process is listening on it'));
  }

  pid(id: string): number {
    return this.#member(id).process?.pid ?? 0;
  }

  isRunning(id: string): boolean {
    return this.#member(id).process?.running === true;
  }

  startAll(): void {
    for (const id of this.ids) this.start(id);
  }

  start(id: string, flags: readonly string[] = []): void {
    const member = this.#member(id);
    if (this.#closed) throw new Error('the cluster is closed');
    if (member.process?.running === true) throw new Error(`${id} is already running`);
    const started = new ServerProcess(member.configFile, flags, this.#env(id), this.#nodePath(id));
    member.process = started;
    member.flags = flags;
    notifyReaper(`pid ${started.pid}`);
    void started.ended().then(() => notifyReaper(`gone ${started.pid}`));
  }

  /** Starts a node that is down, and waits until it is ready. */
  async restart(id: string): Promise<void> {
    this.start(id);
    await this.ready([id]);
  }

  /** `kill -9`; resolves once the process is gone. */
  async kill9(id: string): Promise<void> {
    const { process: running } = this.#member(id);
    running?.signal('SIGKILL');
    await running?.ended();
  }

  /** Resolves once a process has exited, with its exit code. */
  async exitCode(id: string): Promise<number | null> {
    await this.waitFor(`${id} ends`, () => !this.isRunning(id) && !this.#restartAfterPortConflict(id));
    return this.#member(id).process?.ended() ?? null;
  }

  /**
   * Where `LOOPBACK_HOST` is shared, a concurrent test may get the port of a node that is down.
   * Then the node is started again.
   */
  #restartAfterPortConflict(id: string): boolean {
    if (!this.hadPortConflict(id)) return false;
    this.start(id, this.#member(id).flags);
    return true;
  }

  /** SIGTERM; resolves with the exit code. Rejects when the node is not gone in time. */
  async stop(id: string, deadlineMs?: number): Promise<number | null> {
    const { process: running } = this.#member(id);
    if (running === undefined) throw new Error(`${id} was never started`);
    running.signal('SIGTERM');
    await this.waitFor(`${id} stops`, () => !running.running, deadlineMs);
    return running.ended();
  }

  /** Changes a node's file, and makes the node reload it. */
  reload(id: string, change: (file: Record<string, unknown>) => object): void {
    const { configFile, process: running } = this.#member(id);
    const file = parse(readFileSync(configFile, 'utf8')) as Record<string, unknown>;
    writeFileSync(configFile, stringify(change(file)));
    running?.signal('SIGHUP');
  }

  pause(id: string): void {
    this.#member(id).process?.signal('SIGSTOP');
  }

  resume(id: string): void {
    this.#member(id).process?.signal('SIGCONT');
  }

  /** Waits until these nodes (default: those that run) answer /readyz with 200. */
  async ready(ids: readonly string[] = this.#running()): Promise<void> {
    const probe = async (id: string): Promise<boolean> => {
      const { url } = this.#member(id);
      if (!this.isRunning(id)) return !this.#restartAfterPortConflict(id);
      const { status, body } = await this.http.call(url, 'GET', '/readyz', undefined, PROBE_MS);
      if (status !== 200) throw new Error(`/readyz answers ${status} ${JSON.stringify(body)}`);
      return true;
    };
    const listens = async (id: string): Promise<boolean> =>
      !this.isRunning(id) ||
      (await this.http.call(this.url(id), 'GET', '/livez', undefined, PROBE_MS)).status > 0;
    await withLongRests(Promise.all(ids.map((id) => this.waitFor(`${id} listens`, () => listens(id)))));
    await Promise.all(ids.map((id) => this.waitFor(`${id} is ready`, () => probe(id))));
    const down = ids.filter((id) => !this.isRunning(id));
    if (down.length > 0) throw new Error(`exited during startup: ${down.join(', ')}\n${this.#state()}`);
  }

  /** The id of the leader that a majority of the cluster agrees on; waits for one. */
  async leader(): Promise<string> {
    return this.waitFor('a majority agrees on a leader that runs', async () => {
      const views = await Promise.all(this.#running().map((id) => this.#leaderSeenBy(id)));
      return this.ids.find(
        (id) => this.isRunning(id) && views.filter((seen) => seen === id).length * 2 > this.ids.length,
      );
    });
  }

  async #leaderSeenBy(id: string): Promise<unknown> {
    try {
      return (await this.http.call(this.url(id), 'GET', '/status', undefined, PROBE_MS)).body['leaderId'];
    } catch {
      return undefined;
    }
  }

  /** A number of a node's /status, such as `lastApplied`. */
  async statusNumber(id: string, name: string): Promise<number> {
    const { body } = await this.http.call(this.url(id), 'GET', '/status');
    const value = body[name];
    if (typeof value !== 'number') throw new Error(`/status of ${id} has no number ${name}`);
    return value;
  }

  /** Waits until every running node has applied what the furthest one has committed by now. */
  async caughtUp(): Promise<void> {
    const ids = this.#running();
    const commits = await Promise.all(ids.map((id) => this.statusNumber(id, 'commitIndex')));
    const target = Math.max(...commits);
    await this.waitFor(`all have applied ${target}`, async () => {
      const applied = await Promise.all(ids.map((id) => this.statusNumber(id, 'lastApplied')));
      return applied.every((index) => index >= target);
    });
  }

  /** As `waitFor`; the error also contains the state of every node and its latest log lines. */
  async waitFor<T>(
    description: string,
    probe: () => T | Promise<T>,
    deadlineMs?: number,
  ): Promise<NonNullable<Exclude<T, false>>> {
    try {
      return await waitFor(description, probe, deadlineMs);
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      throw new Error(`${message}\n${this.#state()}`, { cause: error });
    }
  }

  /** Ends every process and removes every file. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await Promise.all(this.ids.map(async (id) => this.#member(id).process?.end()));
    this.http.close();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }

  #running(): readonly string[] {
    return this.ids.filter((id) => this.isRunning(id));
  }

  #member(id: string): Member {
    const member = this.#members.get(id);
    if (member === undefined) throw new Error(`there is no node ${id}`);
    return member;
  }

  #state(): string {
    return this.ids
      .map((id) => {
        const node = this.#member(id).process;
        const lines = (node?.lines ?? []).slice(-8).map((line) => `    ${line.slice(0, 300)}`);
        return [`  ${id}: ${node?.describe() ?? 'not started'}`, ...lines].join('\n');
      })
      .join('\n');
  }
}
