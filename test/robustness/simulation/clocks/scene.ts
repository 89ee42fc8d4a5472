/** A cluster whose clocks can be set, with a client that gives it durations and dates. */

import { JOB_DEFAULTS } from '../../../../api/queues.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Random } from '../../../../apps/testing/random.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { pass, until } from '../scripted-run.js';
import { faultOf } from '../workload/exchange.js';
import { Ledger } from './ledger.js';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
/** In place of `JUMPS.settleMs`, since a run spends most of its time waiting for that. */
export const SETTLE_MS = 3000;
/** With the time that idle nodes take to notice a jump, and the leader to poll. */
export const FOLLOW_MS = SETTLE_MS + 5000;

/** After a step, the schedule adds the 30 jobs of the last minute, five in a second. */
const CATCH_UP_MS = 6000;

const QUEUE = 'queues/q/';

export class Scene {
  readonly cluster: SimulatedCluster;
  readonly random: Random;
  readonly ledger: Ledger;
  operations = 0;
  acknowledged = 0;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.cluster = cluster;
    this.random = random;
    this.ledger = new Ledger(() => cluster.world.wallMs);
    cluster.oracle.onCommitted = (entry) => this.ledger.apply(entry);
  }

  async putSchedules(): Promise<void> {
    const { keepIdMs: _, ...retry } = JOB_DEFAULTS;
    const common = { key: 'queues/s/', timeZone: 'UTC', missed: 'once', ...retry } as const;
    for (const [name, cron] of Object.entries({ often: '*/2 * * * * *', hourly: '0 * * * *' }))
      await this.#ask((service) => service.putSchedule({ ...common, name, cron, value: this.#nextValue() }));
  }

  setClocks(hosts: readonly Host[], skewMs: number): void {
    for (const host of hosts) host.wallSkewMs = skewMs;
  }

  /** The monotonic clocks stand still. */
  sleep(durationMs: number): void {
    this.cluster.world.epochMs += durationMs;
  }

  /** Restarts all nodes. */
  async boot(meanwhile: () => void): Promise<void> {
    const { cluster } = this;
    for (const host of cluster.hostList) cluster.crash(host);
    await pass(cluster, this.random.between(100, 1000));
    meanwhile();
    for (const host of cluster.hostList) cluster.restart(host);
    await until(cluster, 'a leader', 10_000, () => cluster.leader() !== undefined);
  }

  /** Writes for that long, and now and then changes the leader. */
  async work(durationMs: number): Promise<void> {
    const { cluster, random } = this;
    for (const endMs = cluster.world.nowMs + durationMs; cluster.world.nowMs < endMs;) {
      await this.#write();
      const { id } = random.pick(cluster.hostList);
      if (random.chance(0.08)) cluster.leader()?.arrive(({ node }) => void node.transfer(id));
      await pass(cluster, Math.max(0, Math.min(random.between(50, 1200), endMs - cluster.world.nowMs)));
    }
  }

  /** To be called when all clocks are right again. */
  async settle(): Promise<void> {
    await this.work(FOLLOW_MS + 1500);
    await pass(this.cluster, 1000);
    await until(this.cluster, 'the schedule on time', CATCH_UP_MS, () => this.ledger.isScheduleOnTime());
    const query = { key: QUEUE, state: 'delayed', limit: 1000 } as const;
    const page = await this.#ask((service) => service.jobPage(query, 'linearizable'));
    const leftMs = new Map(page?.jobs.map(({ id, ttlMs = Infinity }) => [id, ttlMs]));
    const found = await this.#ask((service) => service.read(this.ledger.listTtlKeys(), 'linearizable'));
    for (const entry of found?.entries ?? []) if (entry) leftMs.set(entry.key, entry.ttlMs ?? Infinity);
    this.ledger.checkSettled(leftMs);
  }

  async #write(): Promise<void> {
    const { random } = this;
    const delayMs = random.pick([random.integer(1, 5000), 2 * HOUR_MS, 30 * DAY_MS, 500 * DAY_MS]);
    const name = `w${this.operations}`;
    if (random.chance(0.3)) {
      const expiresAt = Math.ceil(this.cluster.world.wallMs + delayMs);
      await this.#ask((service) =>
        service.update({ op: 'set', key: name, value: this.#nextValue(), expiresAt }),
      );
      return;
    }
    if (random.chance(0.4)) {
      this.ledger.requestTtl(name, delayMs);
      await this.#ask((service) =>
        service.update({ op: 'set', key: name, value: this.#nextValue(), ttlMs: delayMs }),
      );
      return;
    }
    const ids = [`${name}-2`, `${name}-10`];
    this.ledger.request(ids, delayMs);
    const jobs = ids.map((id) => ({ ...JOB_DEFAULTS, id, value: this.#nextValue(), delayMs }));
    await this.#ask((service) => service.update({ op: 'enqueue', key: QUEUE, jobs }));
  }

  /** The oracle tells writes apart by their values. */
  #nextValue(): Buffer {
    return Buffer.from(String(this.operations).padStart(9, '0'));
  }

  /** Undefined if the request fails, as at a change of the leader. */
  async #ask<T>(call: (service: StoreService) => Promise<T>): Promise<T | undefined> {
    const { cluster } = this;
    const host = this.random.pick(cluster.hostList);
    await until(cluster, 'a start', 10_000, () => host.isUp);
    const outcomes: PromiseSettledResult<T>[] = [];
    this.operations += 1;
    host.arrive(
      ({ service }) => void Promise.allSettled([call(service)]).then((all) => outcomes.push(...all)),
    );
    await until(cluster, 'an answer', 20_000, () => outcomes.length > 0);
    const outcome = outcomes[0]!;
    if (outcome.status === 'rejected') return void faultOf(outcome.reason);
    this.acknowledged += 1;
    return outcome.value;
  }
}
