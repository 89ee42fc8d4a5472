/**
 * Dates under outages and wrong clocks: none ends early, and no key is served, or meets a
 * condition, once its date has passed.
 */

import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { JOB_DEFAULTS } from '../../../../api/queues.js';
import { invariant } from '../../../../raft/invariant.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { DateInvariants } from '../../../../apps/testing/invariants/dates.js';
import { Random } from '../../../../apps/testing/random.js';
import { pass } from '../../../robustness/simulation/scripted-run.js';
import { exchange } from '../../../robustness/simulation/workload/exchange.js';
import { isFullMatrix } from '../../matrix.js';

const FORTY_DAYS_MS = 40 * 86_400_000;
const SEEDS = isFullMatrix ? Number(process.env['DATE_SEEDS'] ?? 8) : 2;

let valueCount = 0;
/** The oracle tells writes apart by their values. */
const nextValue = (): Buffer => Buffer.from(String((valueCount += 1)).padStart(9, '0'));

/** `wrongMs` is the lasting error of one clock. */
const LAYOUTS = [
  { nodes: 1, wrongMs: 0 },
  { nodes: 3, wrongMs: 0 },
  { nodes: 3, wrongMs: FORTY_DAYS_MS },
  { nodes: 3, wrongMs: -FORTY_DAYS_MS },
];

async function restart(cluster: SimulatedCluster, random: Random, hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) cluster.crash(host);
  await pass(cluster, random.between(200, 3000));
  for (const host of hosts) cluster.world.after(random.between(0, 300), () => cluster.restart(host));
}

const FAULTS: readonly ((
  cluster: SimulatedCluster,
  random: Random,
  dates: DateInvariants,
) => Promise<void>)[] = [
  (cluster, random) => restart(cluster, random, cluster.hostList),
  (cluster, random) => restart(cluster, random, [cluster.leader() ?? random.pick(cluster.hostList)]),
  async function pauseAll(cluster, random) {
    const durationMs = random.between(500, 3000);
    for (const host of cluster.hostList) host.pause(durationMs);
    await pass(cluster, durationMs);
  },
  async function jumpAll(cluster, random, dates) {
    const jumpMs = random.pick([FORTY_DAYS_MS, -FORTY_DAYS_MS, 5000]);
    if (jumpMs < 0) dates.doubtedUntilMs = cluster.world.wallMs + 2500;
    for (const host of cluster.hostList) host.wallSkewMs += jumpMs;
    cluster.leader()?.arrive(({ node }) => void node.transfer('n1'));
    await pass(cluster, 2500);
    for (const host of cluster.hostList) host.wallSkewMs -= jumpMs;
  },
];

/** Each resolves with whether it has found the key. */
const PROBES: readonly ((service: StoreService, key: string) => Promise<boolean>)[] = [
  async (service, key) => (await service.read([key], 'linearizable')).entries[0] !== undefined,
  async (service, key) => (await service.read([key], 'lease')).entries[0] !== undefined,
  async (service, key) =>
    (await service.update({ op: 'set', key, value: nextValue(), ifExists: true, keepTtl: true })).status ===
    'set',
  async (service, key) =>
    (await service.update({ op: 'txn', checks: [{ key, revision: 0 }], ops: [] })).status !== 'txn',
];

/** Returns what stops them. */
function startClients(cluster: SimulatedCluster, random: Random, dates: DateInvariants): () => void {
  const { world, network, hostList } = cluster;
  const parts = {
    world,
    network,
    random,
    name: 'c',
    pace: { requestTimeoutMs: 5000 },
    timeout: [1, 1],
  } as const;
  const ask = <T>(call: (service: StoreService) => Promise<T>, then?: (result: T) => void): void =>
    exchange(parts, random.pick(hostList), call, (answer) => {
      if (answer.type === 'done') then?.(answer.value);
    });
  const written: { key: string; date: number }[] = [];
  let cancel = world.after(0, function act() {
    cancel = world.after(random.between(10, 120), act);
    const askedMs = world.wallMs;
    if (written.length > 0 && random.chance(0.7)) {
      const { key, date } = random.pick(written.slice(-6));
      const probe = random.pick(PROBES);
      ask(
        (service) => probe(service, key),
        (isFound) => dates.checkAnswer({ key, date, askedMs, isFound }),
      );
      return;
    }
    const [key, date] = [`k${world.steps}`, Math.round(askedMs + random.between(-100, 2000))];
    const jobs = [{ value: nextValue(), delayMs: 0, runAt: date, ...JOB_DEFAULTS }];
    if (random.chance(0.2)) ask((service) => service.update({ op: 'enqueue', key: 'queues/q/', jobs }));
    else
      ask(
        (service) => service.update({ op: 'set', key, value: nextValue(), expiresAt: date }),
        () => written.push({ key, date }),
      );
  });
  return () => cancel();
}

for (let seed = 1; seed <= SEEDS; seed += 1) {
  const { nodes, wrongMs } = LAYOUTS[seed % LAYOUTS.length]!;
  test.serial(`dates hold on ${nodes} nodes with one clock off by ${wrongMs} ms, seed ${seed}`, async (t) => {
    const random = new Random(seed);
    const cluster = new SimulatedCluster(nodes, random.fork());
    cluster.world.epochMs = Date.UTC(2030, 0);
    cluster.hostList[0]!.wallSkewMs = wrongMs;
    // A clock that is behind holds the time back while it is one of only two that run.
    const dates = new DateInvariants(() => cluster.world.wallMs, { mayBeLate: wrongMs < 0 });
    cluster.oracle.onCommitted = (entry) => dates.apply(entry);
    const stop = startClients(cluster, random.fork(), dates);
    const first = random.integer(0, FAULTS.length - 1);
    for (const fault of [...FAULTS.slice(first), ...FAULTS.slice(0, first)]) {
      await pass(cluster, 1500);
      await fault(cluster, random, dates);
    }
    await pass(cluster, 1000);
    stop();
    await pass(cluster, 3000);
    invariant(dates.openCount === 0, `${dates.openCount} dates have not ended`);
    t.true(dates.answers.found > 5 && dates.answers.missing > 5, JSON.stringify(dates.answers));
  });
}
