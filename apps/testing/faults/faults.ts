/**
 * The faults of a run. They are drawn from the seed in advance, so that a failing run can be
 * repeated with fewer of them.
 */

import type { Random } from '../random.js';
import type { SimulatedCluster } from '../cluster/cluster.js';
import type { Host } from '../cluster/host.js';
import { FAULT_KINDS, type FaultKind } from './fault-kinds.js';
import { injectMemberFault, isMemberFault, type MemberFaultKind } from './member-faults.js';
import { isTimedFault, injectTimedFault, type TimedFaultKind } from './timed-faults.js';

export { FAULT_KINDS, type FaultKind };

export interface Fault {
  readonly atMs: number;
  readonly kind: FaultKind;
  readonly durationMs: number;
  /** The seed for all other choices of this fault. */
  readonly roll: number;
}

/**
 * The speeds of clocks differ by less than leases allow (`CLOCK_DRIFT_MAX`): by up to 1.045 / 0.955
 * = 1.094.
 */
const SLOWEST_CLOCK = 0.955;
const FASTEST_CLOCK = 1.045;
/** About the longest that the snapshot of a small state takes. */
const SMALL_SNAPSHOT_MS = 4;

/** Each seed has its own mix: some kinds often, most never. */
export function drawFaults(random: Random, untilMs: number): Fault[] {
  const share = random.pick([0.1, 0.25, 0.4]);
  // Members change in every other run, and then often: most changes are over before anything else
  // goes wrong.
  const memberShare = random.pick([0, 0.5]);
  const mix = FAULT_KINDS.filter((kind) => random.chance(isMemberFault(kind) ? memberShare : share));
  if (mix.length === 0) return [];
  // Relative to the length of the run, since a short one under heavy load costs as much as a long
  // one.
  const meanMs = random.between(0.03, 0.22) * untilMs;
  const faults: Fault[] = [];
  let atMs = random.between(0.05, 0.3) * untilMs;
  while (atMs < untilMs) {
    const durationMs = random.chance(0.2) ? random.between(500, 1500) : random.between(20, 500);
    faults.push({ atMs, kind: random.pick(mix), durationMs, roll: random.integer(0, 2 ** 30) });
    atMs += random.between(0.2, 1.8) * meanMs;
  }
  return faults;
}

export function describeFault({ atMs, kind, durationMs, roll }: Fault): string {
  return `${atMs.toFixed(1)} ms: ${kind} for ${durationMs.toFixed(1)} ms (roll ${roll})`;
}

/** Injects a fault, which is repaired after its duration. */
export function inject(cluster: SimulatedCluster, fault: Fault, random: Random): void {
  const { world, network, journal } = cluster;
  const hosts = cluster.hostList;
  const leader = cluster.leader();
  const ofLeader = fault.kind.endsWith('leader') || fault.kind === 'slow-answers';
  const victim = ofLeader ? (leader ?? random.pick(hosts)) : random.pick(hosts);
  const isVictim = (id: string): boolean => id === victim.id;
  const later = (task: () => void): void => void world.after(fault.durationMs, task);
  const cutOff = (from: (id: string) => boolean, to: (id: string) => boolean): void => {
    for (const a of hosts)
      for (const b of hosts) if (a !== b && from(a.id) && to(b.id)) network.cut(a.id, b.id);
  };
  /** Isolated alone or with a few others, a leader appends entries that are lost later. */
  const isolateWithFew = (elected: Host, healLater: (task: () => void) => void, favourite?: Host): void => {
    world.after(random.chance(0.5) ? 0 : random.between(0, 15), () => {
      const group = new Set(
        hosts.filter((host) => host === elected || random.chance(host === favourite ? 0.6 : 0.25)),
      );
      const isWithin = (id: string): boolean => [...group].some((host) => host.id === id);
      cutOff(isWithin, (id) => !isWithin(id));
      if (random.chance(0.5)) cutOff((id) => !isWithin(id), isWithin);
      healLater(() => network.heal());
    });
  };
  journal.fault(fault.kind, `${victim.id} for ${fault.durationMs.toFixed(1)} ms`);

  if (isMemberFault(fault.kind)) {
    injectMemberFault(cluster, fault.kind, { victim, random, later });
    return;
  }
  if (isTimedFault(fault.kind)) {
    injectTimedFault(cluster, fault.kind, { victim, durationMs: fault.durationMs, random, later });
    return;
  }
  const { kind, durationMs } = fault;
  const scene = { cluster, world, network, hosts, leader, victim, kind, durationMs, random };
  INJECTORS[fault.kind]({ ...scene, later, cutOff, isVictim, isolateWithFew });
}

type NodeFilter = (id: string) => boolean;
const isAny: NodeFilter = () => true;

/** What a fault acts on, and with. */
interface Scene extends Pick<SimulatedCluster, 'world' | 'network'>, Pick<Fault, 'kind' | 'durationMs'> {
  readonly cluster: SimulatedCluster;
  readonly hosts: readonly Host[];
  readonly leader: Host | undefined;
  readonly victim: Host;
  readonly random: Random;
  /** Runs the task at the end of the fault. */
  readonly later: (task: () => void) => void;
  readonly cutOff: (from: NodeFilter, to: NodeFilter) => void;
  readonly isVictim: NodeFilter;
  readonly isolateWithFew: (elected: Host, healLater: Scene['later'], favourite?: Host) => void;
}

const INJECTORS: Record<Exclude<FaultKind, MemberFaultKind | TimedFaultKind>, (scene: Scene) => void> = {
  crash: crash,
  'crash-leader': crash,
  'crash-all'({ cluster, hosts, later }) {
    for (const host of hosts) cluster.crash(host);
    later(() => {
      for (const host of hosts) cluster.restart(host);
    });
  },
  pause: pause,
  'pause-leader': pause,
  partition({ network, hosts, random, later, cutOff }) {
    const side = new Set(hosts.filter(() => random.chance(0.5)).map(({ id }) => id));
    cutOff(
      (id) => side.has(id),
      (id) => !side.has(id),
    );
    cutOff(
      (id) => !side.has(id),
      (id) => side.has(id),
    );
    later(() => network.heal());
  },
  'isolate-leader'({ network, later, cutOff, isVictim }) {
    cutOff(isVictim, isAny);
    cutOff(isAny, isVictim);
    later(() => network.heal());
  },
  'isolate-next-leader'({ cluster, later, isolateWithFew }) {
    cluster.whenElected((elected) => isolateWithFew(elected, later));
  },
  'relay-of-leaders'({ cluster, world, network, leader, victim, durationMs, random, isolateWithFew }) {
    // Figure 8: each leader reaches only a few nodes, and its successor has not heard from it.
    const untilMs = world.nowMs + 2 * durationMs;
    if (random.chance(0.7)) victim.disk.stall(untilMs, false);
    const next = (elected: Host): void => {
      if (world.nowMs >= untilMs) return;
      network.heal();
      isolateWithFew(elected, (task) => void world.after(untilMs - world.nowMs, task), victim);
      cluster.whenElected(next);
    };
    cluster.whenElected(next);
    if (leader !== undefined) next(leader);
  },
  'one-way'({ network, random, later, cutOff, isVictim }) {
    if (random.chance(0.5)) cutOff(isVictim, isAny);
    else cutOff(isAny, isVictim);
    later(() => network.heal());
  },
  bridge({ network, hosts, victim, random, later, cutOff }) {
    // Two halves that only the victim can reach.
    const side = new Set(hosts.filter((host) => host !== victim && random.chance(0.5)).map(({ id }) => id));
    const far = (id: string): boolean => id !== victim.id && !side.has(id);
    cutOff((id) => side.has(id), far);
    cutOff(far, (id) => side.has(id));
    later(() => network.heal());
  },
  'flaky-network'({ network, random, later }) {
    network.quality = {
      delayMs: [0.05, random.between(1, 20)],
      loss: random.between(0, 0.3),
      duplicated: random.between(0, 0.3),
      late: random.between(0, 0.2),
    };
    later(() => network.heal());
  },
  'slow-network'({ network, random, later }) {
    network.quality = { delayMs: [5, random.between(10, 120)], loss: 0, duplicated: 0, late: 0 };
    later(() => network.heal());
  },
  'deaf-follower'({ network, leader, random, later, cutOff, isVictim }) {
    // It hears no leader, and campaigns; the others may hear both.
    cutOff((id) => id === leader?.id, isVictim);
    if (random.chance(0.5)) cutOff(isVictim, (id) => id === leader?.id);
    // The leader learns the outcome last, and keeps using its lease meanwhile.
    if (leader !== undefined && random.chance(0.4)) network.slowDown(leader.id, random.between(10, 80));
    later(() => network.heal());
  },
  'slow-answers'({ world, network, victim, durationMs, random, later, cutOff, isVictim }) {
    // Responses reach the leader after it has been deposed.
    network.slowDown(victim.id, random.between(50, 500));
    world.after(random.between(0, 0.5) * durationMs, () => cutOff(isVictim, isAny));
    later(() => network.heal());
  },
  'disk-stall': stallDisk,
  'disk-stall-leader': stallDisk,
  'disk-failure': failDisk,
  'disk-failure-leader': failDisk,
  'quick-restart'({ cluster, world, victim, random }) {
    cluster.crash(victim);
    world.after(random.between(0.1, 10), () => cluster.restart(victim));
  },
  'forgetful-voters'({
    cluster,
    world,
    network,
    hosts,
    leader,
    victim,
    durationMs,
    random,
    later,
    cutOff,
    isVictim,
  }) {
    // One node is cut off from the leader, while the others restart again and again.
    if (leader === undefined || leader === victim) return;
    cutOff((id) => id === leader.id, isVictim);
    cutOff(isVictim, (id) => id === leader.id);
    for (let atMs = random.between(10, 100); atMs < durationMs; atMs += random.between(15, 80)) {
      world.after(atMs, () => {
        for (const host of hosts) if (host !== leader && host !== victim) cluster.crash(host);
        world.after(random.between(0.1, 5), () => {
          for (const host of hosts) cluster.restart(host);
        });
      });
    }
    later(() => network.heal());
  },
  'crash-sending': crashWhileSending,
  'crash-sending-leader': crashWhileSending,
  'graceful-stop': stopGracefully,
  'graceful-stop-leader': stopGracefully,
  'slow-disk'({ victim, random, later }) {
    victim.disk.quality = { delayMs: [2, random.between(5, 60)] };
    later(() => victim.disk.repair());
  },
  'clock-drift'({ victim, random }) {
    victim.drift(random.between(SLOWEST_CLOCK, FASTEST_CLOCK));
  },
  'slow-clock-leader'({ network, hosts, victim, later, cutOff, isVictim }) {
    // Tests the lease on the slowest clock against the election timeouts on the fastest.
    for (const host of hosts) host.drift(host === victim ? SLOWEST_CLOCK : FASTEST_CLOCK);
    cutOff(isVictim, isAny);
    cutOff(isAny, isVictim);
    later(() => network.heal());
  },
  transfer({ leader, victim }) {
    leader?.node?.transfer(victim.id);
  },
  'transfer-unheard'({ network, leader, victim, later, cutOff }) {
    // The old leader does not learn the outcome.
    if (leader === undefined) return;
    leader.node?.transfer(victim.id);
    cutOff(isAny, (id) => id === leader.id);
    later(() => network.heal());
  },
  'snapshot-now'({ hosts, victim, random }) {
    for (const host of hosts) if (host === victim || random.chance(0.3)) host.takeSnapshot();
  },
  'full-snapshot-disk'({ victim, later }) {
    victim.disk.snapshots.writeFault = 'no space left on the device';
    later(() => victim.disk.repair());
  },
  'damaged-snapshot'({ victim }) {
    victim.disk.damageSnapshot();
  },
  'lost-state': loseData,
  'lost-log-end': loseData,
  'lost-when-needed'({ cluster, world, network, hosts, leader, durationMs, random, later, cutOff }) {
    // Some nodes are cut off while the others commit. Then only one of the latter is left, and it
    // has lost data.
    if (leader === undefined) return;
    const others = random.shuffled(hosts.filter((host) => host !== leader && host.isUp));
    const away = others.slice(0, Math.floor(others.length / 2));
    const isAway = (id: string): boolean => away.some((host) => host.id === id);
    const forgetful = others.at(-1);
    if (forgetful === undefined || away.includes(forgetful)) return;
    cutOff(isAway, (id) => !isAway(id));
    cutOff((id) => !isAway(id), isAway);
    // A state that can be rebuilt from the log is not lost.
    if (random.chance(0.5)) forgetful.takeSnapshot();
    world.after(random.between(0.3, 1) * durationMs, () => {
      const down = hosts.filter(({ id, isUp }) => isUp && !isAway(id));
      if (!forgetful.isUp || !cluster.canLose(forgetful)) return;
      for (const host of down) cluster.crash(host);
      if (random.chance(0.5)) forgetful.disk.loseEnd();
      else forgetful.disk.loseState();
      network.heal();
      cluster.restart(forgetful);
      later(() => {
        for (const host of down) cluster.restart(host);
      });
    });
  },
  'connection-loss'({ hosts, victim }) {
    for (const host of hosts) host.arrive(({ node }) => node.unreachable(victim.id));
  },
};

function crash({ cluster, victim, later }: Scene): void {
  cluster.crash(victim);
  later(() => cluster.restart(victim));
}

function pause({ victim, durationMs }: Scene): void {
  victim.pause(durationMs);
}

function stallDisk({ world, victim, durationMs, random }: Scene): void {
  victim.disk.stall(world.nowMs + durationMs, random.chance(0.3));
}

function failDisk({ cluster, victim, durationMs }: Scene): void {
  cluster.failDisk(victim, durationMs);
}

function crashWhileSending({ cluster, victim, random, later }: Scene): void {
  victim.whenSending(random.integer(1, 4), () => {
    cluster.crash(victim);
    later(() => cluster.restart(victim));
  });
}

/** Some stops meet a snapshot at one of its steps, which chance alone would hardly bring about. */
function stopGracefully({ cluster, victim, durationMs, random, kind }: Scene): void {
  const leave = (): void => cluster.leave(victim, durationMs);
  if (kind !== 'graceful-stop' || random.chance(0.5)) leave();
  else {
    victim.takeSnapshot();
    cluster.world.after(random.between(0, SMALL_SNAPSHOT_MS), leave);
  }
}

function loseData({ cluster, victim, kind, later }: Scene): void {
  // Data that every node has lost can't be recovered, and files don't vanish during recovery.
  if (victim.isStarting) return;
  if (victim.disk.isEmpty || victim.membership === 'outside' || !cluster.canLose(victim)) return;
  cluster.crash(victim);
  if (kind === 'lost-state') victim.disk.loseState();
  else victim.disk.loseEnd();
  later(() => cluster.restart(victim));
}
