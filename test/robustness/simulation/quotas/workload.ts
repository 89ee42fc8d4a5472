/**
 * The workload `quotas`: clients write more than two nested quotas allow, while an operator raises,
 * lowers and removes them. No entry may take a prefix beyond its quota, the recorded usage must be
 * the real one, and on the healed cluster all of the room must be usable.
 */

import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import { applyEntry, type Rows } from '../../../../apps/testing/invariants/replay.js';
import type { Random } from '../../../../apps/testing/random.js';
import type { Update } from '../../../../state-machine/command.js';
import type { QuotaCommand } from '../../../../state-machine/kv/keys/quotas.js';
import { listQuotas } from '../../../../apps/testing/invariants/apply-to-rows.js';
import type { Entry } from '../../../../raft/entry.js';
import { invariant } from '../../../../raft/invariant.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { exchange, type Answer } from '../workload/exchange.js';

const OUTER = 'team/';
const INNER = 'team/app/';
const KEYS = [OUTER, INNER].flatMap((prefix) => ['a', 'b', 'c', 'd'].map((name) => prefix + name));
const WRITERS = 6;
const WRITER_THINK_MS = 40;
const OPERATOR_THINK_MS = 500;
/** By then, no request of the time of the faults is under way. */
const QUIET_MS = 5000;

/** What the runs must reach, or they would prove nothing. */
export const QUOTA_CASES = ['refused a write', 'filled a quota', 'lowered below the usage'] as const;
type QuotaCase = (typeof QUOTA_CASES)[number];
type Ask<T> = (service: StoreService) => Promise<T>;

export class QuotasWorkload {
  readonly cases = new Map<QuotaCase, number>();
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #rows: Rows = new Map();
  /** The bytes of each committed key and its value. */
  readonly #sizes = new Map<string, number>();
  #values = 0;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    cluster.oracle.onCommitted = (entry) => this.#check(entry);
  }

  start(): void {
    this.#repeat(OPERATOR_THINK_MS, (service) => service.changeQuota(this.#drawQuota()));
    for (let count = 0; count < WRITERS; count += 1)
      this.#repeat(WRITER_THINK_MS, (service) => service.update(this.#drawUpdate()));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** A key that takes the last byte of a quota is stored, and one with a byte more is refused. */
  async checkDisks(): Promise<void> {
    await this.#cluster.run(this.#cluster.world.nowMs + QUIET_MS);
    const [key, valueBytes] = [`${OUTER}last`, 50];
    const bytesMax = this.#measure(OUTER).bytes + key.length + valueBytes;
    await this.#askLeader((service) =>
      service.changeQuota({ op: 'quota', prefix: OUTER, keysMax: 0, bytesMax }),
    );
    for (const bytes of [valueBytes - 1, valueBytes, valueBytes + 1])
      await this.#askLeader((service) => service.update({ op: 'set', key, value: this.#createValue(bytes) }));
    const { bytes } = this.#measure(OUTER);
    invariant(bytes === bytesMax, `${bytes} bytes are stored under a quota of ${bytesMax}`);
  }

  #check(entry: Entry): void {
    const before = listQuotas(this.#rows);
    for (const { key, value } of applyEntry(this.#rows, entry).changes) {
      if (value === undefined) this.#sizes.delete(key);
      else this.#sizes.set(key, key.length + value.length);
    }
    for (const quota of listQuotas(this.#rows)) {
      const usage = this.#measure(quota.prefix);
      const earlier = before.find(({ prefix }) => prefix === quota.prefix) ?? usage;
      for (const unit of ['keys', 'bytes'] as const) {
        const [used, max] = [usage[unit], quota[`${unit}Max`] || Infinity];
        const what = `after entry ${entry.index}, ${quota.prefix} has ${used} ${unit}`;
        invariant(used === quota[unit], `${what}, but its quota counts ${quota[unit]}`);
        invariant(used <= Math.max(max, earlier[unit]), `${what}, beyond its quota of ${max}`);
        if (used >= max) this.#reached(used === max ? 'filled a quota' : 'lowered below the usage');
      }
    }
  }

  #measure(prefix: string): { readonly keys: number; readonly bytes: number } {
    const sizes = [...this.#sizes].filter(([key]) => key.startsWith(prefix));
    return { keys: sizes.length, bytes: sizes.reduce((sum, [, bytes]) => sum + bytes, 0) };
  }

  #drawQuota(): QuotaCommand {
    const random = this.#random;
    const [keysMax, bytesMax] = [random.pick([0, 1, 2, 3, 5]), random.pick([0, 0, 80, 200])];
    return { op: 'quota', prefix: random.pick([OUTER, INNER]), keysMax, bytesMax };
  }

  #drawUpdate(): Update {
    const random = this.#random;
    const [a = '', b = '', c = ''] = random.shuffled(KEYS);
    const set = (key: string) =>
      ({ op: 'set', key, value: this.#createValue(random.integer(1, 60)) }) as const;
    const remove = { op: 'delete', key: a } as const;
    const exists = { key: c, target: 'version', operator: '>', operand: 0 } as const;
    return random.pick<Update>([
      set(a),
      set(a),
      { ...set(a), ifAbsent: true },
      { ...set(a), ttlMs: random.integer(1, 200) },
      remove,
      { op: 'increment', key: a, by: random.integer(1, 1e6) },
      { op: 'txn', checks: [{ key: c, revision: 0 }], ops: [remove, set(b)] },
      { op: 'compare-txn', compares: [exists], then: [remove, set(b)], else: [set(b), set(c)] },
      random.chance(0.2) ? { op: 'delete-prefix', prefix: INNER } : remove,
    ]);
  }

  /** The oracle requires that no value is set twice. */
  #createValue(bytes: number): Buffer {
    this.#values += 1;
    return Buffer.from(String(this.#values).padEnd(bytes, '.'));
  }

  #repeat(thinkMs: number, ask: Ask<unknown>): void {
    this.#cluster.world.after(this.#random.between(0, thinkMs), () => {
      if (this.#isStopped) return;
      exchange(this.#exchangeParts, this.#random.pick(this.#cluster.hostList), ask, (answer) => {
        if (answer.type === 'failed' && answer.code === 'disk-full') this.#reached('refused a write');
        this.#repeat(thinkMs, ask);
      });
    });
  }

  async #askLeader(ask: Ask<unknown>): Promise<void> {
    const leader = this.#cluster.leader();
    invariant(leader !== undefined, 'the healed cluster has no leader');
    let answer: Answer<unknown> | undefined;
    exchange(this.#exchangeParts, leader, ask, (given) => (answer = given));
    await this.#cluster.run(this.#cluster.world.nowMs + QUIET_MS, () => answer !== undefined);
  }

  get #exchangeParts() {
    const { world, network } = this.#cluster;
    const pace = { requestTimeoutMs: 500 };
    return { world, network, random: this.#random, name: 'client', pace, timeout: [0.4, 1] } as const;
  }

  #reached(what: QuotaCase): void {
    this.cases.set(what, (this.cases.get(what) ?? 0) + 1);
  }
}
