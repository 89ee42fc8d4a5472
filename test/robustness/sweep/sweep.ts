/**
 * Damages one file of a stopped node at a time, restarts it in its cluster, and compares every
 * node's answers with what was acknowledged. The node must repair itself or refuse to start;
 * anything else rejects.
 */

import { rmSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { Cluster } from '../../support/cluster.js';
import { NoResponseError } from '../../support/http.js';
import { filesBelow, filesWith } from '../../support/plain-text.js';
import { waitFor } from '../../support/wait-for.js';
import { Random } from '../../../apps/testing/random.js';
import type { Damage, FaultKind } from './damage.js';
import { damageOne } from './damage.js';
import type { Ending } from './hosted-node.js';
import { HostedNode } from './hosted-node.js';
import { PREFIX, Truth, listing } from './truth.js';

/** Long enough for a busy machine. */
const TIMEOUT_MS = 120_000;
const KEYS = 150;
const GETS = 25;
/**
 * A node may end once it finds the damage that its start did not, and is started again, as by a
 * supervisor.
 */
const STARTS_MAX = 3;
const VICTIM = 'n3';
/** In every value, as `PREFIX` is in every key. */
const VALUE_MARKER = 'swept/';

export interface SweepOptions {
  readonly flips: number;
  readonly cuts: number;
  readonly seed: number;
  /** Default: auto. */
  readonly engine?: string;
  /** Default: false. */
  readonly isEncrypted?: boolean;
  readonly report: (line: string) => void;
}

/**
 * - `no effect`: the damaged part was not needed, or was repaired silently.
 * - `state rebuilt`: from the node's own snapshots and log, or from the leader.
 * - `log repaired`: its lost end came from the other nodes.
 * - `rejoined`: the node has discarded its data, and joined as a new member.
 * - `refused`: exit code 2 and one line; the restored file works again.
 */
export type SweepOutcome = 'no effect' | 'state rebuilt' | 'log repaired' | 'rejoined' | 'refused';

/** The count of each outcome, by kind of file. */
export type SweepTable = ReadonlyMap<string, ReadonlyMap<SweepOutcome, number>>;

export interface SweepReport {
  readonly table: SweepTable;
  readonly outcomes: Readonly<Record<string, number>>;
  /**
   * Stale reads of the damaged node while it started, each compared with what was there at its
   * revision.
   */
  readonly earlyReads: number;
}

/**
 * @throws Error for the first fault that was neither repaired nor refused, or changed what is read
 */
export async function sweep(options: SweepOptions): Promise<SweepReport> {
  const snapshots = { snapshotInterval: 0.2, snapshotThreshold: 1024, trailingLog: '64KiB', maxSnapshots: 2 };
  const raft = { ...snapshots, electionTimeout: ['800ms', '1600ms'] };
  const encryption = { keyCommand: options.isEncrypted === true ? 'printf %064d 1' : '' };
  const settings = { storage: { engine: options.engine ?? 'auto', encryption } };
  const cluster = await Cluster.create({ raft, settings });
  const run = new Run(cluster, options);
  try {
    return await run.all();
  } finally {
    await run.close();
  }
}

class Run {
  readonly #cluster: Cluster;
  readonly #options: SweepOptions;
  readonly #node: HostedNode;
  readonly #dataDir: string;
  readonly #random: Random;
  readonly #truth = new Truth();
  readonly #table = new Map<string, Map<SweepOutcome, number>>();
  #earlyReads = 0;
  #writes = 0;

  constructor(cluster: Cluster, options: SweepOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#node = new HostedNode(path.join(cluster.folder, `${VICTIM}.yaml`));
    this.#dataDir = cluster.dataDir(VICTIM);
    this.#random = new Random(options.seed);
  }

  async all(): Promise<SweepReport> {
    for (const id of this.#cluster.ids) if (id !== VICTIM) this.#cluster.start(id);
    this.#node.start();
    await this.#cluster.ready();
    await this.#serves();
    for (let at = 0; at < KEYS; at += 1) await this.#write(`${PREFIX}${at}`);
    const { flips, cuts, report } = this.#options;
    const kinds: FaultKind[] = [
      ...Array.from({ length: flips }, (): FaultKind => 'flip'),
      ...Array.from({ length: cuts }, (): FaultKind => 'cut'),
    ];
    const outcomes: Record<string, number> = {};
    for (const [at, kind] of kinds.entries()) {
      const { damage, outcome } = await this.#fault(kind, at % 2 === 0);
      const row = this.#table.get(damage.group) ?? new Map<SweepOutcome, number>();
      row.set(outcome, (row.get(outcome) ?? 0) + 1);
      this.#table.set(damage.group, row);
      const name = `${kind}: ${outcome}`;
      outcomes[name] = (outcomes[name] ?? 0) + 1;
      report(`${at + 1} of ${kinds.length}: ${damage.file} ${kind} at ${damage.at}: ${outcome}`);
    }
    return { table: this.#table, outcomes, earlyReads: this.#earlyReads };
  }

  async close(): Promise<void> {
    await this.#node.kill();
    await this.#cluster.close();
  }

  async #fault(kind: FaultKind, byKind: boolean): Promise<{ damage: Damage; outcome: SweepOutcome }> {
    await this.#writeSome(5);
    await this.#stop().catch((error: unknown) => {
      throw this.#explain('at a stop', error);
    });
    await this.#writeSome(5);
    const damage = damageOne(this.#dataDir, kind, byKind, this.#random);
    try {
      let outcome = await this.#startDamaged(damage);
      if (!(await this.#check())) {
        this.#endedByDamage();
        outcome = await this.#startDamaged(damage);
        if (!(await this.#check())) throw new Error('the node ends again after its repair');
      }
      for (const name of readdirSync(this.#dataDir)) {
        if (name.startsWith('set-aside-')) rmSync(path.join(this.#dataDir, name), { recursive: true });
      }
      return { damage, outcome };
    } catch (error) {
      throw this.#explain(`${damage.file} ${kind} at ${damage.at}`, error);
    }
  }

  /** Adds to the error how the node has ended, and the last lines of the node's log. */
  #explain(when: string, error: unknown): Error {
    const what = error instanceof Error ? error.message : String(error);
    const lines = this.#node.lines.slice(-10).join('');
    const { ending } = this.#node;
    const reported = ending === undefined ? '' : ` (${ending.is}, ${ending.fault}: ${ending.message})`;
    return new Error(`${when}: ${what}${reported}\n${lines}`, { cause: error });
  }

  /**
   * Stops the node. If it has ended by itself, because it found the previous damage only now, it
   * repairs that first.
   */
  async #stop(): Promise<void> {
    for (let start = 1; ; start += 1) {
      this.#node.stop();
      await this.#waitFor('the node stops', () => this.#node.isDown);
      if (this.#node.ending === undefined) return;
      this.#endedByDamage();
      if (start === STARTS_MAX) throw new Error('the node ends again after its repair');
      this.#node.start();
      await this.#serves();
    }
  }

  async #startDamaged(damage: Damage): Promise<SweepOutcome> {
    const lines: string[] = [];
    for (let start = 1; ; start += 1) {
      this.#node.start();
      const serves = await this.#serves();
      lines.push(...this.#node.lines);
      if (serves) return outcomeOf(lines);
      const ending = this.#endedByDamage();
      if (ending.is === 'ended' && start < STARTS_MAX) continue;
      damage.undo();
      this.#node.start();
      if (!(await this.#serves())) throw new Error('a refusal changed what it refused');
      return 'refused';
    }
  }

  /** How the node ended: by a refusal that names the damage, in one line. */
  #endedByDamage(): Ending {
    const { ending } = this.#node;
    if (
      ending === undefined ||
      ending.fault === 'bug' ||
      ending.fault === 'crash' ||
      ending.fault === 'write'
    )
      throw new Error('the node neither repairs itself nor refuses');
    if (ending.message.includes('\n')) throw new Error('the refusal is more than one line');
    return ending;
  }

  /**
   * Waits until it answers with everything that was acknowledged (true), or is down (false). Until
   * then none of its answers may be wrong.
   */
  #serves(): Promise<boolean> {
    const { http } = this.#cluster;
    const url = this.#cluster.url(VICTIM);
    const probe = async (): Promise<'serves' | 'down' | undefined> => {
      if (this.#node.isDown) return 'down';
      const stale = await listing(http, url, 'stale', 10_000);
      if (stale.status !== 200) return undefined;
      this.#verify(stale, 'a stale listing while it starts');
      this.#earlyReads += 1;
      if (Number(stale.body['revision']) < this.#truth.newest) return undefined;
      const { status } = await http.call(url, 'GET', '/readyz', undefined, 10_000);
      return status === 200 ? 'serves' : undefined;
    };
    const wrong: { error?: Error } = {};
    return this.#waitFor('the node serves', async () => {
      try {
        return await probe();
      } catch (error) {
        if (error instanceof NoResponseError) return undefined;
        wrong.error = error instanceof Error ? error : new Error(String(error));
        return 'down';
      }
    }).then((what) => {
      if (wrong.error !== undefined) throw wrong.error;
      return what === 'serves';
    });
  }

  /**
   * Checks all keys on every node. False if the node ended meanwhile: damage to a value that only
   * the history needs is found when its file is compacted.
   */
  async #check(): Promise<boolean> {
    const { http, ids } = this.#cluster;
    if (this.#options.isEncrypted === true) this.#checkNoPlainText();
    for (const id of ids) {
      const url = this.#cluster.url(id);
      for (const consistency of ['linearizable', 'stale'] as const) {
        // A busy machine may cause a leader change meanwhile.
        const answer = await this.#waitFor(`${id} answers a ${consistency} listing`, async () => {
          if (this.#node.isDown) return 'down';
          const one = await listing(http, url, consistency, TIMEOUT_MS);
          return one.status === 200 && one;
        });
        if (answer === 'down') return false;
        this.#verify(answer, `a ${consistency} listing of ${id}`);
      }
    }
    const keys = Array.from({ length: GETS }, () => this.#random.pick(this.#truth.keys));
    for (const key of keys) {
      const answer = await this.#waitFor(`a stale read of ${key} is answered`, async () =>
        this.#node.isDown ? 'down' : await http.get(this.#cluster.url(VICTIM), key, 'stale'),
      );
      if (answer === 'down') return false;
      const { status, body } = answer;
      const wanted = this.#truth.valueAt(key, this.#truth.newest);
      if (status !== (wanted === undefined ? 404 : 200) || body['value'] !== wanted?.value)
        throw new Error(`a stale read of ${key} is answered ${status} ${JSON.stringify(body).slice(0, 100)}`);
    }
    return true;
  }

  /** Checks all nodes, since the damaged one was repaired from the others. */
  #checkNoPlainText(): void {
    const files = this.#cluster.ids.flatMap((id) => filesBelow(this.#cluster.dataDir(id)));
    const [shown] = filesWith([PREFIX, VALUE_MARKER], files);
    if (shown !== undefined) throw new Error(`a key or value can be read in ${shown}`);
  }

  #verify(answer: Parameters<Truth['faultOf']>[0], what: string): void {
    const fault = this.#truth.faultOf(answer);
    if (fault !== undefined) throw new Error(`${what}: ${fault}`);
  }

  async #writeSome(count: number): Promise<void> {
    for (let at = 0; at < count; at += 1) await this.#write(`${PREFIX}${this.#random.integer(0, KEYS - 1)}`);
  }

  /** Small values, large ones, and now and then a deletion; through a node that is not damaged. */
  async #write(key: string): Promise<void> {
    this.#writes += 1;
    const { http } = this.#cluster;
    const url = this.#cluster.url(this.#writes % 2 === 0 ? 'n1' : 'n2');
    const isPresent = this.#truth.valueAt(key, this.#truth.newest) !== undefined;
    const value = isPresent && this.#random.chance(0.15) ? undefined : this.#value();
    const [method, route, body] =
      value === undefined
        ? (['DELETE', `/delete?key=${encodeURIComponent(key)}`, undefined] as const)
        : (['POST', '/set', { key, value }] as const);
    await this.#waitFor('a write is acknowledged', async () => {
      const answer = await http.call(url, method, route, body);
      if (answer.status === 200) {
        this.#truth.acknowledged(key, value, Number(answer.body['revision']));
        return true;
      }
      if (answer.body['outcome'] !== 'not-applied') throw new Error(`a write is answered ${answer.status}`);
      return false;
    });
  }

  #value(): string {
    const bytes = this.#random.chance(0.03) ? 40_000 : this.#random.integer(15, 600);
    return `${this.#writes}:${VALUE_MARKER}`.padEnd(bytes, this.#random.next().toString(36).slice(2));
  }

  #waitFor<T>(what: string, probe: () => T | Promise<T>): Promise<NonNullable<Exclude<T, false>>> {
    return waitFor(what, probe);
  }
}

function outcomeOf(lines: readonly string[]): SweepOutcome {
  const reported = (text: string): boolean => lines.some((line) => line.includes(text));
  if (reported('were set aside; delete them')) return 'rejoined';
  if (reported('rebuilding it')) return 'state rebuilt';
  if (reported('will send it again')) return 'log repaired';
  return 'no effect';
}
