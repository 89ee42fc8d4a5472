/**
 * Runs the examples as long-lived applications through faults and outages. Each must work normally
 * again soon after the last fault, without a restart, and must keep working.
 */

import { setImmediate } from 'node:timers/promises';
import { createNamespace } from '../../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import { REAL_LIMITS } from '../../../../apps/testing/cluster/settings.js';
import { drawFaults, inject } from '../../../../apps/testing/faults/faults.js';
import { isMemberFault } from '../../../../apps/testing/faults/member-faults.js';
import { Random } from '../../../../apps/testing/random.js';
import { skipTime } from '../../../../apps/testing/skip.js';
import { KVClient } from '../../../../client/client.js';
import { drainTicks } from '../swarm/simulated-globals.js';
import { fetchSimulated, type Machine, Program } from './program.js';
import { SOURCES, type Sources } from './sources.js';

const RECOVERY_MS = 5000;
/** The examples' time to live, and a moment for the expiry to reach the next holder. */
const EXPIRY_MS = 10_500;
const FAULTS_MS = 2000;
const OUTAGES_MS = [1000, 3000, 8000, 12_000, 30_000, 300_000, 3_600_000];
/** Time leaps only after this much of an outage, so that all backoffs have reached their limit. */
const UNSKIPPED_MS = 15_000;
const POLL_MS = 100;

export const TROUBLES = [
  'all nodes crash',
  'a majority crashes',
  'the nodes are partitioned',
  'the programs are cut off',
  'the holders freeze',
  'the holders die',
  'the holders die in an outage',
] as const;

export interface Episode {
  readonly trouble: (typeof TROUBLES)[number];
  readonly ms: number;
  /** Whether a series of the simulator's random faults comes first. */
  readonly hasFaults: boolean;
}

export function drawEpisodes(seed: number): Episode[] {
  const random = new Random(seed);
  // The first trouble follows the seed, so that a few seeds cover all of them.
  return [TROUBLES[seed % TROUBLES.length]!, random.pick(TROUBLES)].map((trouble) => ({
    trouble,
    ms: random.pick(OUTAGES_MS),
    hasFaults: random.chance(0.5),
  }));
}

/** Rejects with the applications that don't work. Resolves with each recovery time. */
export async function runApplications(
  seed: number,
  episodes: readonly Episode[] = drawEpisodes(seed),
  sources: Sources = SOURCES,
): Promise<number[]> {
  // A run never yields to the event loop, so the test runner could not report the previous one.
  await setImmediate();
  const run = new Run(seed, sources);
  try {
    return await run.play(episodes);
  } catch (cause) {
    throw new Error(`seed ${seed}, ${JSON.stringify(episodes)}: ${String(cause)}\n${run.describe()}`, {
      cause,
    });
  }
}

class Run {
  readonly #machine: Machine;
  readonly #cluster: SimulatedCluster;
  readonly #sources: Sources;
  readonly #programs: (readonly [keyof Sources, Program])[] = [];
  #probes = 0;

  constructor(seed: number, sources: Sources) {
    const random = new Random(seed).fork();
    this.#cluster = new SimulatedCluster(3, random.fork(), REAL_LIMITS);
    this.#machine = { cluster: this.#cluster, random, servers: new Map() };
    this.#sources = sources;
  }

  async play(episodes: readonly Episode[]): Promise<number[]> {
    for (const kind of ['service', 'scheduler', 'lock'] as const) this.#start(kind);
    for (const kind of Object.keys(this.#sources)) this.#start(kind as keyof Sources);
    await this.#expectRecovery('at the start', RECOVERY_MS);
    const recoveriesMs: number[] = [];
    for (const episode of episodes) {
      if (episode.hasFaults) await this.#injectFaults();
      const limitMs = await this.#cause(episode);
      this.#cluster.heal();
      recoveriesMs.push(await this.#expectRecovery(`after "${episode.trouble}"`, limitMs));
    }
    // A key that nobody renews any more is still there right after an outage.
    await this.#run(EXPIRY_MS);
    await this.#expectRecovery('a time to live later', RECOVERY_MS);
    this.#checkFencing();
    return recoveriesMs;
  }

  describe(): string {
    const describeLines = ({ lines }: Program) =>
      lines.slice(-3).map(({ atMs, text }) => `${Math.round(atMs)} ${text}`);
    const programs = this.#programs.map(([, one]) => `${one.name}: ${describeLines(one).join(' | ')}`);
    return [`at ${Math.round(this.#cluster.world.nowMs)} ms`, ...programs].join('\n');
  }

  #start(kind: keyof Sources): void {
    const name = `${kind}${this.#programs.length}`;
    const args = kind === 'worker' ? [] : [name];
    this.#programs.push([kind, new Program(this.#machine, name, this.#sources[kind], args)]);
  }

  #list(wanted: keyof Sources): Program[] {
    return this.#programs.filter(([kind, one]) => kind === wanted && one.isAlive).map(([, one]) => one);
  }

  async #run(ms: number, isDone?: () => boolean): Promise<boolean> {
    await drainTicks();
    return this.#cluster.run(this.#cluster.world.nowMs + ms, isDone, drainTicks);
  }

  async #injectFaults(): Promise<void> {
    const cluster = this.#cluster;
    const faults = drawFaults(this.#machine.random, FAULTS_MS).filter(({ kind }) => !isMemberFault(kind));
    for (const fault of faults)
      cluster.world.after(fault.atMs, () => inject(cluster, fault, new Random(fault.roll)));
    // The last fault may take as long again.
    await this.#run(2 * FAULTS_MS);
    cluster.heal();
  }

  /** Resolves at the end of the trouble, with the time that the applications get to recover. */
  async #cause({ trouble, ms }: Episode): Promise<number> {
    const locker = this.#list('lock')[0]!;
    let hasBegun = false;
    // The worst moment is while a lock is held, and the example prints just before its release.
    locker.onNextLine = () => {
      hasBegun = true;
      this.#begin(trouble, Math.min(ms, 2 * UNSKIPPED_MS), locker);
    };
    if (!(await this.#run(EXPIRY_MS, () => hasBegun)))
      throw new Error('the lock example does not get its lock');
    if (trouble === 'the holders die') return EXPIRY_MS;
    // The cluster keeps working in these troubles, so nothing more happens once the keys expire.
    const isClusterUp = trouble === 'the holders freeze' || trouble === 'the programs are cut off';
    await this.#run(Math.min(ms, UNSKIPPED_MS));
    const skippedMs = isClusterUp ? 0 : ms - 2 * UNSKIPPED_MS;
    if (skippedMs > 0)
      await skipTime(this.#cluster, skippedMs, async (stepMs) => {
        await this.#run(stepMs);
      });
    await this.#run(Math.max(0, Math.min(ms - UNSKIPPED_MS, UNSKIPPED_MS)));
    if (trouble !== 'the holders die in an outage') return RECOVERY_MS;
    // Keys don't expire in an outage, so their time only starts to run once the cluster is back.
    for (const kind of ['service', 'scheduler', 'lock'] as const) this.#start(kind);
    this.#cluster.heal();
    if (!(await this.#run(RECOVERY_MS, () => this.#cluster.leader() !== undefined)))
      throw new Error('the cluster elects no leader');
    return EXPIRY_MS;
  }

  #begin(trouble: Episode['trouble'], freezeMs: number, locker: Program): void {
    const cluster = this.#cluster;
    const { hostList: hosts, network } = cluster;
    const lastRunMs = ({ lines }: Program) =>
      lines.findLast(({ text }) => text.startsWith('run '))?.atMs ?? 0;
    const [leader] = this.#list('scheduler').toSorted((a, b) => lastRunMs(b) - lastRunMs(a));
    const holders = [leader!, locker, this.#list('service')[0]!];
    const cut = (names: readonly string[]): void => {
      for (const name of names)
        for (const { id } of hosts.filter((host) => host.id !== name)) {
          network.cut(name, id);
          network.cut(id, name);
        }
    };
    if (trouble.startsWith('the holders die')) for (const holder of holders) holder.kill();
    if (trouble === 'the holders die')
      for (const kind of ['service', 'scheduler', 'lock'] as const) this.#start(kind);
    else if (trouble === 'the holders freeze')
      for (const holder of [...holders, ...this.#list('worker')]) holder.freeze(freezeMs);
    else if (trouble === 'the nodes are partitioned') cut(hosts.map(({ id }) => id));
    else if (trouble === 'the programs are cut off') cut(this.#programs.map(([, { name }]) => name));
    else {
      const survivor = trouble === 'a majority crashes' ? this.#machine.random.pick(hosts) : undefined;
      for (const host of hosts) if (host !== survivor) cluster.crash(host);
    }
  }

  /** Resolves with the time that the slowest application has needed. */
  async #expectRecovery(when: string, limitMs: number): Promise<number> {
    const { world } = this.#cluster;
    const startMs = world.nowMs;
    const probe = `probe${(this.#probes += 1)}`;
    const kv = new KVClient(createNamespace<string>(probe, this.#cluster, this.#machine.random.fork(), {}));
    kv.atomic()
      .set(`flags/${probe}`, '{"percent": 100}')
      .enqueue(kv.queue('tasks'), probe)
      .commit({ timeoutMs: limitMs })
      .then(
        () => kv.close(),
        (error: unknown) => this.#cluster.fail(error),
      );
    for (;;) {
      await this.#run(POLL_MS);
      const broken = await this.#findBroken(probe, startMs);
      if (broken.length === 0) return world.nowMs - startMs;
      if (world.nowMs - startMs >= limitMs - 1)
        throw new Error(`not working within ${limitMs} ms ${when}: ${broken.join(', ')}`);
    }
  }

  async #findBroken(probe: string, sinceMs: number): Promise<string[]> {
    const printed = (pattern: RegExp) => (program: Program) => program.hasPrinted(pattern, sinceMs);
    const isWorking = {
      registry: await this.#isRouting(),
      scheduler: this.#list('scheduler').some(printed(/^run /)),
      lock: this.#list('lock').every(printed(/^written$/)),
      mirror: this.#list('mirror').every(printed(new RegExp(`^${probe} is on`))),
      worker: this.#list('worker').every(printed(new RegExp(`^${probe}: done`))),
    };
    return Object.entries(isWorking).flatMap(([name, works]) => (works ? [] : [name]));
  }

  /** The router must know exactly the live services, and reach each of them. */
  async #isRouting(): Promise<boolean> {
    const router = this.#list('router')[0]!;
    const services = this.#list('service');
    const keys = services.map(({ name }) => `services/web/${name}`).toSorted();
    if (
      router.lines.findLast(({ text }) => text.startsWith('services:'))?.text !==
      `services: ${keys.join(' ')}`
    )
      return false;
    const responses = await Promise.all(services.map(() => fetchSimulated(this.#machine, router.port)));
    return services.every(
      ({ name, lines }) =>
        lines.at(-1)?.text.startsWith('registered') === true &&
        responses.some(({ text }) => text() === `hello from ${name}\n`),
    );
  }

  /** No run may be made twice, or by a leader whose successor has made an earlier one. */
  #checkFencing(): void {
    const runs = this.#programs
      .flatMap(([, { lines }]) => lines.map(({ text }) => /^run (\d+) with token (\d+)$/.exec(text)))
      .flatMap((match) => (match === null ? [] : [{ number: Number(match[1]), token: Number(match[2]) }]))
      .toSorted((a, b) => a.number - b.number);
    for (const [at, run] of runs.slice(1).entries())
      if (run.number === runs[at]!.number || run.token < runs[at]!.token)
        throw new Error(`a deposed leader was not fenced off: run ${run.number} with token ${run.token}`);
  }
}
