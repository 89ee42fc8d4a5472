/**
 * The workload `swarm`: real programs use a cluster through its real way in, under faults. Then the
 * faults end and the limits are lifted, and every program must finish within a bound, as in the
 * liveness mode of TigerBeetle's simulator.
 */

import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import {
  FEW_REQUESTS,
  REAL_LIMITS,
  drawCacheBytes,
  drawSettings,
} from '../../../../apps/testing/cluster/settings.js';
import { type Fault, inject } from '../../../../apps/testing/faults/faults.js';
import { isMemberFault } from '../../../../apps/testing/faults/member-faults.js';
import { Random } from '../../../../apps/testing/random.js';
import { invariant } from '../../../../raft/invariant.js';
import { drawQuickSnapshots } from '../queues/workload.js';
import type { RunOptions, RunReport } from '../run.js';
import { ActorContext, type Swarm } from './actor.js';
import { ACTORS } from './actors/actors.js';
import { Ledger } from './checks/ledger.js';
import { checkExpiries, findLeftovers } from './checks/leftovers.js';
import { Outages } from './checks/outages.js';
import { Draws, Plan } from './plan.js';
import { Servers } from './servers/servers.js';
import { scheduleSickLeaders } from './sick-leaders.js';
import { drainTicks, withSimulatedGlobals } from './simulated-globals.js';
import { Tenants } from './tenants.js';

const LIMITS = { stepsMax: 3_000_000, stepsAtOnceMax: 50_000 };
const EPOCH_MS = Date.UTC(2030, 0, 1);
/** The time for a cluster to become whole, at its start and after the faults. */
const RECOVER_MS = 40_000;
/** The time for the actors to finish, once there are neither faults nor limits. */
const FINISH_MS = 40_000;
/** The time for what they have given up to go. A client may still be pausing for a limit. */
const CLEAN_UP_MS = 5000;
const LOOK_EVERY_MS = 100;

type ToFailure = (
  error: unknown,
  log: readonly string[],
  drawn: Pick<RunOptions, 'faults'> & Pick<RunReport, 'features'>,
) => Error;

export async function simulateSwarm(options: RunOptions, toFailure: ToFailure): Promise<RunReport> {
  const { seed } = options;
  const plan = new Plan(seed, options.without);
  const faults = options.faults ?? plan.faults;
  const cluster = createCluster(plan, faults, seed);
  const { world, journal } = cluster;
  const [ledger, outages, ended] = [new Ledger(), new Outages(cluster), new AbortController()];
  const servers = new Servers(plan, cluster, outages);
  cluster.oracle.onCommitted = (entry, changes) => ledger.apply(entry, changes, world.nowMs);
  const swarm: Swarm = {
    plan,
    cluster,
    servers,
    ledger,
    tenants: new Tenants({ plan, cluster, servers, outages, seed, ended: ended.signal }),
    outages,
    cases: new Map(),
    calls: { started: 0, answered: 0 },
    ended: ended.signal,
  };
  try {
    await withSimulatedGlobals(world, new Draws(seed, 'globals'), () => run(swarm, faults, ended));
  } catch (error) {
    throw toFailure(error, journal.lines(), { faults, features: plan.features });
  }
  const { calls, cases } = swarm;
  journal.note(`${calls.started} calls, ${ledger.changes.length} changes, ${world.steps} steps`);
  return {
    seed,
    steps: world.steps,
    simulatedMs: world.nowMs,
    operations: calls.started,
    acknowledged: calls.answered,
    faults: journal.faults,
    cases,
    features: plan.features,
    digest: journal.digest,
  };
}

function createCluster(plan: Plan, faults: readonly Fault[], seed: number): SimulatedCluster {
  const [small, sessions, snapshots] = [
    plan.find('small-buffers'),
    plan.find('short-sessions'),
    plan.find('snapshots'),
  ];
  const cluster = new SimulatedCluster(plan.nodes, new Draws(seed, 'nodes'), {
    ...REAL_LIMITS,
    cacheBytes: drawCacheBytes(new Draws(seed, 'cache')),
    settings: {
      ...(small === undefined ? REAL_LIMITS.settings : drawSettings(small)),
      uncommittedBytesMax: REAL_LIMITS.settings.uncommittedBytesMax,
      thrifty: plan.has('thrifty'),
    },
    ...(small && {
      requests: {
        ...REAL_LIMITS.requests,
        pendingMax: small.choose('pendingMax', [FEW_REQUESTS.pendingMax, 1000]),
      },
    }),
    ...(sessions && { sessions: { ...REAL_LIMITS.sessions, ttlMs: sessions.choose('ttlMs', [2000, 5000]) } }),
    ...(snapshots && { snapshots: drawQuickSnapshots(snapshots) }),
    ...(plan.has('host-probes') && { timeouts: { slowNodeTimeoutMs: 'auto' } }),
    spares: faults.some(({ kind }) => isMemberFault(kind)) ? 2 : 0,
    limits: LIMITS,
  });
  cluster.world.epochMs = EPOCH_MS;
  return cluster;
}

async function run(swarm: Swarm, faults: readonly Fault[], ended: AbortController): Promise<void> {
  const { plan, cluster, tenants, outages } = swarm;
  const { world, journal } = cluster;
  const runUntil = async (ms: number, holds: () => boolean, failure: () => string): Promise<void> =>
    invariant(await cluster.run(world.nowMs + ms, holds, drainTicks), failure);
  const finish = (what: string, task: Promise<unknown>): Promise<void> => {
    let isDone = false;
    task.then(
      () => (isDone = true),
      (error: unknown) => cluster.fail(error),
    );
    return runUntil(
      RECOVER_MS,
      () => isDone,
      () => `the operator can't ${what}`,
    );
  };
  const recover = () =>
    runUntil(
      RECOVER_MS,
      () => outages.isWhole,
      () => 'the cluster does not recover',
    );

  await recover();
  await finish('create the tenants', tenants.create());
  journal.note('the actors start');
  checkExpiries(swarm);
  const running = startActors(swarm);
  outages.watch();
  const endMs = world.nowMs + plan.activeMs;
  const healedMs = Math.max(scheduleFaults(swarm, faults), scheduleSickLeaders(swarm));
  await cluster.run(healedMs, undefined, drainTicks);
  await recover();
  abandonNode(swarm);
  await cluster.run(endMs, undefined, drainTicks);
  ended.abort();
  await recover();
  await finish('lift the limits', liftLimits(swarm));
  journal.note('the faults and the limits have ended');
  await runUntil(
    FINISH_MS,
    () => running.size === 0,
    () => describeWaits(running),
  );
  await checkLeftovers(swarm);
}

async function checkLeftovers(swarm: Swarm): Promise<void> {
  const { cluster } = swarm;
  const endMs = cluster.world.nowMs + CLEAN_UP_MS;
  for (let left = findLeftovers(swarm); left.length > 0; left = findLeftovers(swarm)) {
    invariant(cluster.world.nowMs < endMs, `nobody owns ${left.join('; ')}`);
    await cluster.run(cluster.world.nowMs + LOOK_EVERY_MS, undefined, drainTicks);
  }
}

/** Returns those that have not finished, by name. */
function startActors(swarm: Swarm): ReadonlyMap<string, ActorContext> {
  const running = new Map<string, ActorContext>();
  for (const actor of ACTORS) {
    const random = swarm.plan.find(actor.name);
    if (random === undefined) continue;
    const context = new ActorContext(swarm, actor.name, random);
    running.set(actor.name, context);
    actor.run(context).then(
      () => running.delete(actor.name),
      (error: unknown) => swarm.cluster.fail(error),
    );
  }
  return running;
}

/** Heals the cluster whenever no fault is left. Returns the time of the last healing. */
function scheduleFaults({ plan, cluster, outages }: Swarm, faults: readonly Fault[]): number {
  const { world } = cluster;
  let active = 0;
  for (const fault of faults) {
    world.after(fault.atMs, () => {
      active += 1;
      outages.add(fault.durationMs);
      inject(cluster, fault, new Random(fault.roll));
      cutPower(plan, cluster);
      world.after(fault.durationMs, () => {
        active -= 1;
        if (active === 0) cluster.heal();
      });
    });
  }
  return world.nowMs + Math.max(0, ...faults.map(({ atMs, durationMs }) => atMs + durationMs + 1));
}

/** Turns half of the crashes into power losses, which leave the peers' connections open. */
function cutPower(plan: Plan, { hostList }: SimulatedCluster): void {
  if (plan.find('host-probes')?.chance(0.5) !== true) return;
  for (const host of hostList) if (!host.isUp && !host.isStarting) host.silentUntilMs = Infinity;
}

/** A fault that ends may hide that nothing works while it lasts. So this one never ends. */
function abandonNode({ plan, cluster, outages }: Swarm): void {
  const random = plan.find('lasting-outage');
  const members = cluster.leader()?.node?.configuration.members ?? [];
  if (random === undefined || members.filter(({ voter }) => voter).length < 3) return;
  const { id } = random.pick(members);
  const host = cluster.hostList.find((one) => one.id === id);
  if (host === undefined || cluster.pendingChanges > 0) return;
  outages.abandoned = host;
  outages.add(0);
  cluster.crash(host);
  cutPower(plan, cluster);
  // So that no earlier fault restarts it.
  host.membership = 'outside';
}

/** The SDK does not repeat a change of a user whose outcome is unknown. */
async function liftLimits({ tenants }: Swarm): Promise<void> {
  await tenants.setLimits().catch(() => tenants.setLimits());
}

function describeWaits(running: ReadonlyMap<string, ActorContext>): string {
  const waits = [...running].map(([name, { pending }]) => {
    const kinds = new Set([...pending].map(({ what }) => what));
    return `${name} waits for ${[...kinds].join(', ') || 'its end'} (${pending.size})`;
  });
  return `an actor hangs: ${waits.join('; ')}`;
}
