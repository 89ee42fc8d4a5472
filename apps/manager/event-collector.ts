/** Polls the events of all nodes, and catches up after a node or the manager was down. */

import { createHash, timingSafeEqual } from 'node:crypto';
import got, { type Got, type Headers } from 'got';
import type { Logger } from 'pino';
import { EVENTS_LIMIT_MAX } from '../../api/limits.js';
import type { ClusterEvent, EventsResponse } from '../../api/observability.js';
import { PATHS } from '../../api/paths.js';
import { systemClock } from '../../client/clock.js';
import { type Channel, createChannel } from '../../client/calls/attempt.js';
import type { Exchange } from '../../client/transport/transport.js';
import { sleep } from '../../client/transport/signals.js';
import type { ClusterStatusResponse, MemberStatus } from '../../api/types.js';
import { messageOf } from '../../configs/problem.js';
import { OBJECTION_HEADER, type Objection } from '../../configs/protected-mode.js';
import type { GatewaySettings } from '../gateway/settings.js';
import type { EventStore } from './event-store.js';
import { originOf } from '../../client/transport/origin.js';

export interface CollectorSettings {
  readonly gateway: GatewaySettings;
  /** Older events are removed. */
  readonly retentionMs: number;
}

const POLL_MS = 1_000;
const TIMEOUT_MS = 5_000;
const REMOVE_EVERY_MS = 3_600_000;

const REFUSALS = [401, 403];
/** It need not exist. */
const ANY_KEY = 'kv-manager';

type Query = Record<string, string | number>;

type Failure = 'unreachable' | 'refused';

const NEEDS_TOKEN = 'set KV_TOKEN to a token that can read every key';

export class EventCollector {
  readonly #settings: CollectorSettings;
  readonly #store: EventStore;
  readonly #logger: Logger;
  readonly #client: Got;
  /** Knows the cluster, so that no other one supplies events or vouches for a token. */
  readonly #channel: Channel;
  readonly #scheme: 'http' | 'https';
  /** The configured nodes by `host:port`, with a path if any; the others are discovered. */
  readonly #configured: ReadonlySet<string>;
  /** All nodes that are polled. */
  #hosts: ReadonlySet<string>;
  /** Nodes whose events could not be fetched. */
  readonly #failed = new Map<string, Failure>();
  /** The members as last seen by the leader; undefined before the first answer. */
  status: ClusterStatusResponse | undefined;
  /** Whether a node has confirmed `status` in the last round. */
  isCurrent = false;
  /** Whether the last node that was shown the manager's own token has refused it. */
  #isOwnRefused = false;
  #lastRemovalMs = 0;
  /** Why the last round could not store or remove events; undefined if it could. */
  #storeFailure: string | undefined;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;

  constructor(settings: CollectorSettings, store: EventStore, logger: Logger) {
    this.#settings = settings;
    this.#store = store;
    this.#logger = logger;
    const { client, token, ca } = settings.gateway;
    this.#scheme = client.endpoints.some((endpoint) => endpoint.startsWith('https:')) ? 'https' : 'http';
    this.#configured = new Set(client.endpoints.map((endpoint) => endpoint.replace(/^\w+:\/\//, '')));
    this.#hosts = this.#configured;
    this.#channel = createChannel(client);
    this.#client = got.extend({
      throwHttpErrors: false,
      retry: { limit: 0 },
      timeout: { request: TIMEOUT_MS },
      // A connection that is polled never becomes idle, and would stay with a node whose name has
      // moved to another one.
      headers: { connection: 'close', ...(token !== undefined && { authorization: `Bearer ${token}` }) },
      ...(ca !== undefined && { https: { certificateAuthority: ca } }),
    });
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
    this.#channel.transport.destroy();
  }

  async #run(): Promise<void> {
    await this.#store.hideStoredKeyNames(this.#stopping.signal).catch((error: unknown) =>
      this.#logger.error(
        { why: messageOf(error) },
        // A restart doesn't rebuild the database if all of its rows are already masked.
        'could not remove all key names from stored events; restart kv-manager to mask the ' +
          'rest, then stop it and run "sqlite3 FILE VACUUM" to wipe them from free space',
      ),
    );
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#poll();
        this.#storeFailure = undefined;
      } catch (error) {
        const why = messageOf(error);
        if (why !== this.#storeFailure)
          this.#logger.error({ why }, 'could not store or remove events; retrying');
        this.#storeFailure = why;
      }
      await sleep(systemClock, POLL_MS, this.#stopping.signal);
    }
  }

  /** Whether the node answered the last request. */
  isReachable({ http }: MemberStatus): boolean {
    return this.#failed.get(http) !== 'unreachable';
  }

  /** The nodes that do not answer: ids, or addresses if they are not known as members. */
  get unreachable(): readonly string[] {
    return this.#nodesWith('unreachable');
  }

  /** Why events are missing: the manager's files, or its credentials. */
  get warning(): string | undefined {
    if (this.#storeFailure !== undefined) return `kv-manager can't store events: ${this.#storeFailure}`;
    const nodes = this.#nodesWith('refused');
    return nodes.length === 0
      ? undefined
      : `kv-manager is not receiving events, because ${nodes.join(', ')} rejected its ` +
          `credentials; ${NEEDS_TOKEN}, and restart it`;
  }

  #nodesWith(failure: Failure): readonly string[] {
    return [...this.#failed]
      .filter(([host, known]) => known === failure && this.#hosts.has(host))
      .map(([host]) => this.status?.members.find(({ http }) => http === host)?.id ?? host)
      .sort();
  }

  async #poll(): Promise<void> {
    const results = await Promise.allSettled([...this.#hosts].map((host) => this.#collect(host)));
    await this.#findMembers();
    // Old events are removed even if storing has failed, since that frees space in a full file.
    await this.#removeExpired();
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #removeExpired(): Promise<void> {
    const now = Date.now();
    if (now - this.#lastRemovalMs < REMOVE_EVERY_MS) return;
    this.#lastRemovalMs = now;
    await this.#store.removeBefore(new Date(now - this.#settings.retentionMs), this.#stopping.signal);
  }

  async #collect(host: string): Promise<void> {
    await this.#store.add(host, await this.#fetchEvents(host, this.#store.lastIdOf(host)));
  }

  /** Returns no events if the node fails; the next round asks for them again. */
  async #fetchEvents(host: string, since: string | undefined): Promise<readonly ClusterEvent[]> {
    try {
      const { events } = await this.#get<EventsResponse>(host, PATHS.events, {
        limit: EVENTS_LIMIT_MAX,
        heartbeats: 'true',
        ...(since !== undefined && { since }),
      });
      this.#isOwnRefused = false;
      if (this.#failed.delete(host)) this.#logger.info({ node: host }, 'a node is reachable again');
      return events;
    } catch (error) {
      const isRefusal = error instanceof Error && REFUSALS.includes(Number(error.cause));
      this.#isOwnRefused ||= isRefusal;
      const failure = isRefusal ? 'refused' : 'unreachable';
      if (this.#failed.get(host) === failure) return [];
      this.#failed.set(host, failure);
      const why = isRefusal ? `the node rejected the credentials; ${NEEDS_TOKEN}` : messageOf(error);
      this.#logger.warn({ node: host, why }, "could not fetch a node's events");
      return [];
    }
  }

  async #findMembers(): Promise<void> {
    const status = await this.#firstResponse((host) =>
      this.#get<ClusterStatusResponse>(host, PATHS.clusterStatus),
    );
    this.isCurrent = status !== undefined;
    if (status === undefined) return;
    this.status = status;
    if (!this.#settings.gateway.client.discovery) return;
    const members = status.members.map(({ http }) => http);
    this.#channel.nodes.setMembers(members, 0);
    // Nodes that left the cluster are dropped, unless they are configured endpoints.
    this.#hosts = new Set([...this.#configured, ...members]);
  }

  /** Tries one reachable node after the other; undefined if none responds. */
  async #firstResponse<T>(ask: (host: string) => Promise<T | undefined>): Promise<T | undefined> {
    for (const host of this.#hosts) {
      if (this.#failed.get(host) === 'unreachable') continue;
      const answer = await ask(host).catch(() => undefined);
      if (answer !== undefined) return answer;
    }
    return undefined;
  }

  /** Rejects unless the answer is a success; the cause is then its status. */
  async #get<T>(host: string, path: string, searchParams: Query = {}): Promise<T> {
    const { status, body } = await this.#request(host, path, searchParams);
    if (status !== 200) throw new Error(`the node returned status ${status}`, { cause: status });
    return JSON.parse(new TextDecoder().decode(body)) as T;
  }

  async #request(host: string, path: string, searchParams: Query, given: Headers = {}) {
    const origin = originOf(host, this.#scheme) ?? host;
    const target = { origin, remainingMs: TIMEOUT_MS, signal: new AbortController().signal };
    const exchange = await this.#channel.identity.guard(target, async ({ headers }): Promise<Exchange> => {
      try {
        const response = await this.#client(origin + path, {
          searchParams,
          headers: { ...headers, ...given },
        });
        return {
          kind: 'response',
          status: response.statusCode,
          headers: response.headers,
          body: response.rawBody,
        };
      } catch (cause) {
        return { kind: 'failed', sent: true, timedOutMs: undefined, cause };
      }
    });
    if (exchange.kind === 'response') return exchange;
    // Only the message: an error of got contains the request, including its token.
    throw new Error(exchange.kind === 'rejected' ? exchange.failure.message : messageOf(exchange.cause));
  }

  /**
   * Whether the nodes accept these credentials for reading events; undefined if none can tell. The
   * manager's own token has fetched the events, so it stays valid here until a node refuses it.
   */
  async isAuthorized(
    authorization: string | undefined,
    objection?: Objection,
  ): Promise<boolean | 'protected' | undefined> {
    // Sending no token matches a manager without one, which proves nothing about a stranger.
    const isOwn =
      this.#isOwnToken(authorization) &&
      (objection === undefined || this.#settings.gateway.token !== undefined);
    const given = { authorization, [OBJECTION_HEADER]: objection };
    const answer = await this.#firstResponse(async (host) => {
      const ask = async (path: string, query: Query): Promise<number> =>
        (await this.#request(host, path, query, given)).status;
      // A node that is cut off may have missed a revocation, but it fails a linearizable read.
      const isCurrent = isOwn || [200, 404].includes(await ask(PATHS.get, { key: ANY_KEY }));
      const { status, body } = await this.#request(host, PATHS.events, { limit: 1 }, given);
      if (status === 403 && new TextDecoder().decode(body).includes('"code":"protected-mode"'))
        return 'protected';
      if (REFUSALS.includes(status)) return false;
      return status === 200 && isCurrent ? true : undefined;
    });
    if (isOwn && answer !== undefined) this.#isOwnRefused = answer !== true;
    return answer ?? (isOwn && !this.#isOwnRefused ? true : undefined);
  }

  #isOwnToken(authorization = ''): boolean {
    const { token } = this.#settings.gateway;
    return timingSafeEqual(sha256(authorization), sha256(token === undefined ? '' : `Bearer ${token}`));
  }
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
