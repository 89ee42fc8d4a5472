/**
 * Real clients write to real nodes in memory, in virtual time, while their cluster is replaced, an
 * advertised address leads elsewhere, and requests and answers are late or lost. Each write
 * increments a key of its own, so the sum over all clusters tells how often it was applied. A write
 * that two clusters have applied would be doubled if one were a restore of the other.
 */

import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createServer } from '../../../apps/testing/http/server.js';
import { Random } from '../../../apps/testing/random.js';
import { KVClient } from '../../../client/client.js';
import type { Clock } from '../../../client/clock.js';
import type { KVError } from '../../../client/errors.js';
import { createContext, Namespace } from '../../../client/namespace.js';
import { type Platform, systemPlatform } from '../../../client/platform.js';
import { settingsOf } from '../../../client/settings.js';
import { withTimeout } from '../../../client/transport/signals.js';
import { contentType, type Exchange, type Request } from '../../../client/transport/transport.js';
import { type MemoryNode, startMemoryNode } from '../../server/memory-node.js';
import { describeAs, readValues } from './proxy.js';

export const FAULTS = [
  'nodes ignore the header',
  'all clusters have one id',
  'a lost answer counts as unsent',
] as const;
type Fault = (typeof FAULTS)[number];

const ENDPOINTS = ['http://first:1', 'http://second:1'];
/** An endpoint by mistake: it leads to the stranger once the client knows its cluster. */
const MISTAKEN = 'http://mistaken:1';
const ADVERTISED = 'advertised:1';
const STEPS = 40;

interface Cluster {
  readonly service: MemoryNode;
  readonly serve: ReturnType<typeof createServer>;
}

/** Rejects if a write has reached the wrong cluster, or was not applied as often as reported. */
export async function checkSeed(seed: number, fault?: Fault): Promise<void> {
  const clock = new SteppedClock();
  await clock.run(new Scenario(new Random(seed), clock, fault).run());
}

class Scenario {
  readonly #random: Random;
  readonly #clock: SteppedClock;
  readonly #fault: Fault | undefined;
  /** The first is the stranger; each further one replaces that before it. */
  readonly #clusters: Cluster[] = [];
  readonly #routes = new Map<string, Cluster | undefined>();
  /** The stranger's headers are dropped. It then has the advertised address all the time. */
  readonly #dropsHeaders: boolean;
  #lossRate: number;

  constructor(random: Random, clock: SteppedClock, fault: Fault | undefined) {
    this.#random = random;
    this.#clock = clock;
    this.#fault = fault;
    this.#dropsHeaders = random.chance(0.3);
    this.#lossRate = random.pick([0, 0.05, 0.15]);
  }

  async run(): Promise<void> {
    const random = this.#random;
    const stranger = await this.#startCluster();
    const advertise = (cluster?: Cluster) =>
      this.#routes.set(`http://${ADVERTISED}`, this.#dropsHeaders ? stranger : cluster);
    const clients: KVClient[] = [];
    const writes: Promise<KVError | number>[] = [];
    let current = stranger;
    for (let step = 0; step < STEPS; step += 1) {
      if (step === 0 || random.chance(0.08)) {
        current = await this.#startCluster();
        for (const endpoint of ENDPOINTS) this.#routes.set(endpoint, current);
        advertise(random.pick([current, stranger]));
        clients.push(this.#createClient());
      }
      if (random.chance(0.2))
        advertise(random.chance(0.2) ? undefined : random.pick([...this.#clusters, current]));
      if (random.chance(0.1))
        this.#routes.set(random.pick(ENDPOINTS), random.chance(0.5) ? current : undefined);
      const kv = random.pick(clients);
      for (let count = random.integer(1, 3); count > 0; count -= 1)
        writes.push(kv.increment(`k${writes.length}`).catch((error: unknown) => error as KVError));
      await this.#clock.sleep(random.pick([0, 5, 50, 700]));
    }
    this.#lossRate = 0;
    for (const endpoint of ENDPOINTS) this.#routes.set(endpoint, current);
    advertise(stranger);
    const results = await Promise.all(writes);
    for (const kv of clients) await kv.increment('last', 1, { timeoutMs: '1m' }).catch(() => undefined);
    await Promise.all([...clients.map((kv) => kv.close()), this.#clock.sleep(5000)]);
    await this.#check(results, clients.length);
  }

  async #check(results: readonly (KVError | number)[], clients: number): Promise<void> {
    const [foreign, ...own] = await this.#clock.hold(Promise.all(this.#clusters.map(readValues)));
    assert.deepEqual(foreign, {}, 'a write has reached the stranger');
    for (const [at, result] of results.entries()) {
      const count = own.reduce((sum, values) => sum + Number(values[`k${at}`] ?? 0), 0);
      const allowed = typeof result === 'number' ? [1] : result.outcome === 'unknown' ? [0, 1] : [0];
      assert.ok(allowed.includes(count), `a write was applied ${count} times: k${at}, ${String(result)}`);
      assert.ok(
        typeof result === 'number' || result.code !== 'session-conflict',
        'a write has shared a session',
      );
    }
    assert.equal(own.at(-1)?.['last'], String(clients), 'a client has not followed');
  }

  async #startCluster(): Promise<Cluster> {
    const service = await this.#clock.hold(startMemoryNode());
    describeAs(
      service,
      this.#fault === 'all clusters have one id' ? 'c' : `c${this.#clusters.length}`,
      ADVERTISED,
    );
    const cluster = { service, serve: createServer('n1', service, (error) => assert.fail(error)) };
    this.#clusters.push(cluster);
    return cluster;
  }

  #createClient(): KVClient {
    const random = this.#random;
    const endpoints =
      random.chance(0.5) && !this.#dropsHeaders
        ? [ENDPOINTS[0]!, MISTAKEN]
        : ENDPOINTS.slice(random.integer(0, 1));
    const settings = settingsOf<string>({ endpoints, autoPipeline: random.chance(0.7) });
    const platform: Platform = {
      ...systemPlatform,
      clock: this.#clock,
      random: () => random.next(),
      createTransport: () => ({
        exchange: async (request) => {
          const timedOutMs = Math.min(request.remainingMs, request.phaseMs);
          const result = await withTimeout(
            this.#clock,
            this.#deliver(request, context.identity.cluster.id !== undefined),
            timedOutMs,
            request.signal,
          );
          return result.settled ? result.value : { kind: 'failed', sent: true, timedOutMs, cause: 'late' };
        },
        stream: () => assert.fail('nothing is watched'),
        destroy: () => undefined,
      }),
    };
    const context: ReturnType<typeof createContext> = createContext(settings, platform);
    return new KVClient(new Namespace(settings, context));
  }

  async #deliver(
    { method, origin, url, headers: given, body: createBody }: Request,
    knowsCluster: boolean,
  ): Promise<Exchange> {
    const random = this.#random;
    const travel = () => this.#clock.sleep(random.between(1, random.chance(this.#lossRate) ? 4000 : 20));
    const fail = (sent: boolean) => ({ kind: 'failed', sent, timedOutMs: undefined, cause: 'lost' }) as const;
    const body = createBody?.();
    await travel();
    const cluster = origin === MISTAKEN && knowsCluster ? this.#clusters[0] : this.#routes.get(origin);
    if (cluster === undefined)
      return random.chance(0.7)
        ? fail(false)
        : { kind: 'response', status: 404, headers: {}, body: Buffer.of() };
    const dropsHeaders = this.#dropsHeaders && cluster === this.#clusters[0];
    const headers = normalize(
      { ...given, ...contentType(body) },
      dropsHeaders || this.#fault === 'nodes ignore the header',
    );
    const request = {
      method,
      url: url.slice(origin.length),
      headers,
      socket: {},
      body: Buffer.from(body ?? ''),
    };
    const response = await this.#clock.hold(cluster.serve(request, new AbortController().signal));
    await travel();
    if (random.chance(this.#lossRate)) return fail(this.#fault !== 'a lost answer counts as unsent');
    return { kind: 'response', ...response, headers: normalize(response.headers, dropsHeaders) };
  }
}

function normalize(headers: Readonly<Record<string, string>>, dropsCluster: boolean): Record<string, string> {
  const entries = Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value] as const);
  return Object.fromEntries(entries.filter(([name]) => !dropsCluster || name !== 'kv-cluster'));
}

/** Its time stands still while a node works, so that a seed gives the same run on every machine. */
class SteppedClock implements Clock {
  #nowMs = 0;
  #holds = 0;
  readonly #timers = new Set<{ readonly dueMs: number; readonly task: () => void }>();

  readonly nowMs = (): number => this.#nowMs;
  readonly soon = (task: () => void): void => void this.after(0, task);
  readonly afterMicrotasks = this.soon;

  after(ms: number, task: () => void): () => void {
    const timer = { dueMs: this.#nowMs + ms, task };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.after(ms, resolve));
  }

  hold<T>(work: Promise<T>): Promise<T> {
    this.#holds += 1;
    return work.finally(() => (this.#holds -= 1));
  }

  async run(work: Promise<void>): Promise<void> {
    const ended = new AbortController();
    void Promise.allSettled([work]).then(() => ended.abort());
    for (;;) {
      await nextTurn();
      if (ended.signal.aborted) return work;
      if (this.#holds > 0) continue;
      const timer = [...this.#timers].reduce((a, b) => (b.dueMs < a.dueMs ? b : a));
      this.#timers.delete(timer);
      this.#nowMs = Math.max(this.#nowMs, timer.dueMs);
      timer.task();
    }
  }
}
