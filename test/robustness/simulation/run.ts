/**
 * One run of one seed: clients and faults, then the cluster is healed and must converge, serve, and
 * have lost nothing.
 */

import { messageOf } from '../../../configs/problem.js';
import { SPECIFIED_FEATURES } from '../../../server/members/address-book.js';
import type { NodeStore } from '../../../store/node-store.js';
import { checkHistory } from '../linearizability/checker.js';
import type { Operation } from '../linearizability/history.js';
import { describeOperation } from '../linearizability/history.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Fault } from '../../../apps/testing/faults/faults.js';
import { describeFault, drawFaults, inject } from '../../../apps/testing/faults/faults.js';
import type { Host } from '../../../apps/testing/cluster/host.js';
import { isActiveVoter, isMemberFault, isSettled } from '../../../apps/testing/faults/member-faults.js';
import { simulateClocks } from './clocks/run.js';
import { HistoryWorkload, OLDER_FORMAT, CONTINUATIONS_FORMAT, drawProfile } from './history/workload.js';
import { JobsWorkload } from './jobs/workload.js';
import { simulateLiveness } from './liveness/run.js';
import { QueuesWorkload, chooseOlderFormat, drawQuickSnapshots } from './queues/workload.js';
import { QuotasWorkload } from './quotas/workload.js';
import { Random } from '../../../apps/testing/random.js';
import {
  drawCacheBytes,
  drawSettings,
  drawSnapshots,
  drawValues,
} from '../../../apps/testing/cluster/settings.js';
import { upgradeAsOlderRelease } from './workload/older-release.js';
import { OLDEST_SERVED_FORMAT } from '../../../api/served-format.js';
import { RightsWorkload } from './rights/workload.js';
import { simulateThrifty } from './thrifty/run.js';
import { Client } from './workload/client.js';

/** All but `mixed` have their clients in a folder of that name. Each gives a seed another run. */
export const WORKLOADS = [
  'swarm',
  'mixed',
  'history',
  'rights',
  'quotas',
  'queues',
  'jobs',
  'lifecycle',
  'clocks',
  'thrifty',
  'liveness',
] as const;
export type Workload = (typeof WORKLOADS)[number];

export interface RunOptions {
  readonly seed: number;
  /** By default `mixed`. */
  readonly workload?: Workload | undefined;
  /** Replaces the faults that the seed draws, to find out which ones a failure needs. */
  readonly faults?: readonly Fault[];
  /** Features of `swarm` that stay off though the seed draws them, for the same purpose. */
  readonly without?: readonly string[];
  /** Receives the lines of the trace. */
  readonly traceTo?: (line: string) => void;
  /**
   * Omits what the TLA+ specification does not model: data loss, membership changes, duplicated
   * messages and commits in outcomes. This changes the run of the seed.
   */
  readonly isSpecified?: boolean;
}

export interface RunReport {
  readonly seed: number;
  readonly steps: number;
  readonly simulatedMs: number;
  readonly operations: number;
  readonly acknowledged: number;
  readonly faults: ReadonlyMap<string, number>;
  /** How often the workload has reached each of its cases. */
  readonly cases: ReadonlyMap<string, number>;
  /** What a seed of `swarm` has drawn. */
  readonly features?: Features;
  /** Equal for equal runs. */
  readonly digest: number;
}

/** The settings of each feature that is on. */
export type Features = ReadonlyMap<string, readonly string[]>;

export class SimulationFailure extends Error {
  override readonly name = 'SimulationFailure';
  readonly seed: number;
  readonly workload: Workload;
  readonly faults: readonly Fault[];
  readonly log: readonly string[];
  readonly without: readonly string[];
  readonly features: Features;
  constructor(
    {
      seed,
      workload = 'mixed',
      without = [],
      features = new Map(),
    }: RunOptions & Pick<RunReport, 'features'>,
    message: string,
    faults: readonly Fault[],
    log: readonly string[],
    cause: unknown,
  ) {
    super(`seed ${seed}: ${message}`, { cause });
    this.seed = seed;
    this.workload = workload;
    this.faults = faults;
    this.log = log;
    this.without = without;
    this.features = features;
  }
}

/**
 * A few slow clients for longer, or many fast ones for a short time. With almost no load, logs stay
 * equal while leaders change.
 */
const PACES = [
  { faultPhaseMs: 2000, clients: [1, 5], requestTimeoutMs: 2500, thinkMs: 40, leaseShare: 0.3 },
  { faultPhaseMs: 2000, clients: [2, 6], requestTimeoutMs: 600, thinkMs: 20, leaseShare: 0.1 },
  { faultPhaseMs: 2000, clients: [1, 2], requestTimeoutMs: 1000, thinkMs: 400, leaseShare: 0.5 },
  { faultPhaseMs: 900, clients: [5, 10], requestTimeoutMs: 300, thinkMs: 6, leaseShare: 0.5 },
] as const;
/**
 * The time after healing for elections, catching up and pending requests. Most of it is for
 * snapshots of large values in chunks of 64 bytes.
 */
const CONVERGE_MS = 40_000;
/**
 * Ten times the steps of the longest among hundreds of healthy runs, and far more than any takes at
 * one instant.
 */
const LIMITS = { stepsMax: 600_000, stepsAtOnceMax: 20_000 };
/** The number of machines that may join. */
const SPARES = 2;

/**
 * The members start with an older release, and are upgraded one by one. The state keeps its format
 * until an upgraded one leads.
 */
function startWithOlderReleases(
  cluster: SimulatedCluster,
  random: Random,
  untilMs: number,
  format: number | undefined,
): void {
  if (format === undefined) return;
  for (const host of cluster.hostList) {
    if (host.membership === 'outside') continue;
    host.olderFormat = format;
    cluster.world.after(random.between(0, untilMs), () => cluster.upgrade(host, random.between(1, 100)));
  }
}

const QUEUE_WORKLOADS = new Set<Workload | undefined>(['queues', 'jobs']);

/** Undefined for `mixed`. */
function createWorkload(
  workload: Workload | undefined,
  cluster: SimulatedCluster,
  profile: ReturnType<typeof drawProfile> | undefined,
  random: Random,
) {
  if (workload === 'rights') return new RightsWorkload(cluster, random.fork());
  if (workload === 'quotas') return new QuotasWorkload(cluster, random.fork());
  if (workload === 'queues') return new QueuesWorkload(cluster, random.fork());
  if (workload === 'jobs') return new JobsWorkload(cluster, random.fork());
  return profile && new HistoryWorkload(cluster, profile, random.fork());
}

export async function simulate(options: RunOptions): Promise<RunReport> {
  const toFailure = (
    error: unknown,
    log: readonly string[],
    drawn: Pick<RunOptions, 'faults'> & Pick<RunReport, 'features'> = {},
  ): Error =>
    new SimulationFailure({ ...options, ...drawn }, messageOf(error), drawn.faults ?? [], log, error);
  // On demand, since no other workload needs the gateway, etcd's handlers or the adapters.
  if (options.workload === 'swarm') return (await import('./swarm/run.js')).simulateSwarm(options, toFailure);
  if (options.workload === 'thrifty') return simulateThrifty(options.seed, LIMITS, toFailure);
  if (options.workload === 'liveness') return simulateLiveness(options.seed, LIMITS, toFailure);
  if (options.workload === 'clocks') return simulateClocks(options.seed, LIMITS, toFailure);
  if (options.workload !== 'lifecycle') return simulateClients(options);
  // On demand, since no other workload needs the code of a start.
  const { simulateLifecycle } = await import('./lifecycle/run.js');
  return simulateLifecycle(options.seed, LIMITS, toFailure);
}

/** The first choices of a run. They are cheap, so a search can pick its seeds by them. */
export function drawScenario(random: Random) {
  const nodes = random.pick([1, 2, 2, 3, 3, 3, 4, 4, 5, 5]);
  const pace = random.pick(PACES);
  return { nodes, pace, faults: drawFaults(random.fork(), pace.faultPhaseMs) };
}

async function simulateClients({
  seed,
  workload,
  faults: given,
  traceTo,
  isSpecified = false,
}: RunOptions): Promise<RunReport> {
  const random = new Random(seed);
  const { nodes, pace, ...scenario } = drawScenario(random);
  const drawn = given ?? scenario.faults;
  const faults = isSpecified
    ? drawn.filter(({ kind }) => !kind.startsWith('lost-') && !isMemberFault(kind))
    : drawn;
  const profile = workload === 'history' ? drawProfile(random) : undefined;
  const values = profile?.values ?? drawValues(random);
  const cluster = new SimulatedCluster(nodes, random.fork(), {
    settings: drawSettings(random),
    snapshots:
      profile?.snapshots ?? (QUEUE_WORKLOADS.has(workload) ? drawQuickSnapshots : drawSnapshots)(random),
    values,
    cacheBytes: drawCacheBytes(new Random(seed).fork()),
    spares: faults.some(({ kind }) => isMemberFault(kind)) ? SPARES : 0,
    limits: LIMITS,
    mayDuplicate: !isSpecified,
    ...(isSpecified && { features: SPECIFIED_FEATURES }),
    ...(traceTo && { traceTo }),
  });
  const { world, journal } = cluster;
  const history: Operation[] = [];
  const parts = {
    world,
    network: cluster.network,
    hosts: cluster.hostList,
    random: random.fork(),
    history,
    pace,
    blobShare: values.blobShare,
    oracle: cluster.oracle,
    fail: (error: unknown) => cluster.fail(error),
  };
  const clients = Array.from(
    { length: random.integer(pace.clients[0], pace.clients[1]) },
    (_, at) => new Client(`c${at + 1}`, parts),
  );
  const ownClients = createWorkload(workload, cluster, profile, random);
  // The history workload needs time after the upgrade, to read what was written before it.
  if (profile?.olderFormat === CONTINUATIONS_FORMAT)
    startWithOlderReleases(cluster, random.fork(), pace.faultPhaseMs, CONTINUATIONS_FORMAT);
  else if (profile?.olderFormat === OLDER_FORMAT)
    startWithOlderReleases(cluster, random.fork(), 0.6 * pace.faultPhaseMs, OLDER_FORMAT);
  else if (workload === 'queues')
    startWithOlderReleases(cluster, random.fork(), pace.faultPhaseMs, chooseOlderFormat(seed));
  else if (profile === undefined && !QUEUE_WORKLOADS.has(workload) && random.chance(0.3)) {
    // The other workloads use what the first format lacks.
    const format = ownClients === undefined ? 1 : OLDEST_SERVED_FORMAT;
    startWithOlderReleases(cluster, random.fork(), 0.6 * pace.faultPhaseMs, format);
    upgradeAsOlderRelease(
      cluster,
      () => world.nowMs > pace.faultPhaseMs,
      () => undefined,
    );
  }
  journal.note(`seed ${seed}: ${nodes} nodes, ${clients.length} clients, ${faults.length} faults`);
  try {
    for (const fault of faults) {
      world.after(fault.atMs, () => inject(cluster, fault, new Random(fault.roll)));
    }
    for (const client of ownClients ? [ownClients] : clients) client.start();
    await cluster.run(pace.faultPhaseMs);
    ownClients?.stop();
    await recover(cluster, clients);
    await ownClients?.checkDisks();
    for (const client of clients) client.finish();
    const verdict = checkHistory(history);
    if (verdict.type !== 'linearizable')
      throw new Error(`${verdict.type} on key ${verdict.key}\n${verdict.report}`);
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    const log = [...journal.lines(), ...history.map(describeOperation)];
    throw new SimulationFailure({ seed, workload }, message, faults, log, error);
  }
  return {
    seed,
    steps: world.steps,
    simulatedMs: world.nowMs,
    operations: history.length,
    acknowledged: history.filter(
      ({ outcome }) => outcome.type !== 'unknown' && outcome.type !== 'not-applied',
    ).length,
    faults: journal.faults,
    cases: ownClients?.cases ?? new Map(),
    digest: journal.digest,
  };
}

/**
 * Safety was checked throughout; this checks liveness: a healed cluster serves, converges, and has
 * lost nothing.
 */
async function recover(cluster: SimulatedCluster, clients: readonly Client[]): Promise<void> {
  const { world, journal } = cluster;
  for (const client of clients) client.stop();
  cluster.heal();
  journal.note('healed');
  const untilMs = world.nowMs + CONVERGE_MS;
  const [client] = clients;
  if (client === undefined) throw new Error('a run has a client');
  if (!(await cluster.run(untilMs, () => isSettled(cluster)))) throw new Error(unsettled(cluster));
  // An earlier removal may still take effect, since its request may be in flight.
  const members = (): Host[] => {
    const configuration = cluster.leader()?.node?.configuration;
    return cluster.hostList.filter(
      (host) => configuration !== undefined && isActiveVoter(configuration, host),
    );
  };
  // Reads the keys back through every node, into the same history.
  for (const host of members()) {
    for (const key of ['a', 'b', 'c']) {
      let answered = false;
      client.read(host, key, () => (answered = true));
      const isLeft = (): boolean => isSettled(cluster) && !members().includes(host);
      if (!(await cluster.run(untilMs, () => answered || isLeft())))
        throw new Error(`${host.id} does not serve after everything healed`);
    }
  }
  const converged = (): boolean => isSettled(cluster) && members().every((host) => isCaughtUp(cluster, host));
  if (!(await cluster.run(untilMs, converged))) {
    const indexes = members()
      .map(({ id, node }) => `${id} applied ${node?.appliedIndex ?? '-'}`)
      .join(', ');
    throw new Error(`the nodes did not converge: ${indexes}`);
  }
  const states = members().map(({ disk }) => disk.fingerprint());
  if (new Set(states).size > 1)
    throw new Error(`states differ at the same applied index:\n${states.join('\n')}`);
}

/** Describes why the membership has not settled. */
function unsettled(cluster: SimulatedCluster): string {
  const lead = cluster.leader();
  const hosts = cluster.hostList.map(({ id, membership, isUp, isJoining, disk }) => {
    const state = isUp ? 'runs' : isJoining ? 'asks to join' : 'does not run';
    return `${id} (${disk.incarnation}, ${membership}) ${state}`;
  });
  const configuration = JSON.stringify(lead?.node?.configuration);
  return `the members do not settle: leader ${lead?.id ?? '-'}; ${hosts.join(', ')}; ${configuration}`;
}

/** Whether the node has applied the whole log, and written that to its disk. */
function isCaughtUp(cluster: SimulatedCluster, { node, disk }: Host): boolean {
  const last = cluster.leader()?.node?.state.log.lastIndex;
  return (
    last !== undefined &&
    node?.appliedIndex === last &&
    (node.store as NodeStore).pendingDeletes.length === 0 &&
    disk.state.applied.index === last &&
    !disk.hasUnfinishedEntry
  );
}

/**
 * Minimizes what still causes the failure. It omits each feature, and then ever smaller groups of
 * faults.
 */
export async function shrink(failure: SimulationFailure, runsMax: number): Promise<SimulationFailure> {
  let smallest = failure;
  let runs = 0;
  // Actors come last in the list, and cost most.
  for (const feature of [...failure.features.keys()].reverse()) {
    if (runs >= runsMax) break;
    runs += 1;
    smallest = (await failureOf(smallest, { without: [...smallest.without, feature] })) ?? smallest;
  }
  for (
    let size = Math.ceil(smallest.faults.length / 2);
    size >= 1;
    size = size === 1 ? 0 : Math.ceil(size / 2)
  ) {
    for (let from = 0; from < smallest.faults.length && runs < runsMax;) {
      runs += 1;
      const fewer = smallest.faults.filter((_, at) => at < from || at >= from + size);
      const again = await failureOf(smallest, { faults: fewer });
      if (again === undefined) from += size;
      else smallest = again;
    }
  }
  return smallest;
}

async function failureOf(
  { seed, workload, faults, without, message }: SimulationFailure,
  change: Pick<RunOptions, 'faults' | 'without'>,
): Promise<SimulationFailure | undefined> {
  try {
    await simulate({ seed, workload, faults, without, ...change });
    return undefined;
  } catch (error) {
    if (!(error instanceof SimulationFailure)) throw error;
    // With many features, a smaller run may well show another bug.
    return workload !== 'swarm' || findSymptom(error.message) === findSymptom(message) ? error : undefined;
  }
}

/** What follows the seed, up to the details. */
function findSymptom(message: string): string | undefined {
  return message
    .replace('invariant broken: ', '')
    .split(': ')[1]
    ?.replace(/[\d.]+/g, '');
}

export function describeFeatures(features: Features): string[] {
  return [...features].map(([name, settings]) => `  ${[name, ...settings].join(' ')}`);
}

export function describeFailure(failure: SimulationFailure, lines: number): string {
  return [
    failure.message,
    ...(failure.features.size === 0
      ? []
      : ['features that it needs:', ...describeFeatures(failure.features)]),
    `faults that it needs (${failure.faults.length}):`,
    ...failure.faults.map((fault) => `  ${describeFault(fault)}`),
    `the end of its log:`,
    ...failure.log.slice(-lines),
    `to replay: npm run simulate -- --seed ${failure.seed}${failure.workload === 'swarm' ? '' : ` --workload ${failure.workload}`}`,
  ].join('\n');
}
