/**
 * The setting `sick-leaders`: two leaders in a row get too little CPU time or a bad link. The first
 * hands over, and `HandoverLimit` checks that the second doesn't.
 */

import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Swarm } from './actor.js';
import type { Draws } from './plan.js';

const SICKNESSES = {
  swap: (_, { processor }, random) => processor.dutyCycle(random.between(10, 100), random.between(150, 700)),
  throttle: (_, { processor }) => processor.dutyCycle(10, 90),
  'cpu-limit'({ hostList }, victim) {
    for (const { processor } of hostList) processor.taskMs = 0.1;
    victim.processor.cores = 0.02;
  },
  delay: ({ network }, { id }, random) => network.degradeLink(id, { delayMs: random.between(30, 200) }),
  loss: ({ network }, { id }, random) => network.degradeLink(id, { loss: random.between(0.05, 0.2) }),
  mtu: ({ network }, { id }) => network.degradeLink(id, { bytesMax: 1400 }),
} satisfies Record<string, (cluster: SimulatedCluster, victim: Host, random: Draws) => void>;

const NAMES = Object.keys(SICKNESSES) as (keyof typeof SICKNESSES)[];
/** Long enough for a transfer. */
const SICK_MS = 2000;

/** Returns the time at which the last sickness has ended. */
export function scheduleSickLeaders({ plan, cluster, outages, cases }: Swarm): number {
  const { world, journal } = cluster;
  const random = plan.find('sick-leaders');
  if (random === undefined) return world.nowMs;
  const repair = (): void => {
    cluster.network.repairLinks();
    for (const { processor } of cluster.hostList) processor.repair();
  };
  const startMs = random.between(0, plan.activeMs / 2);
  for (const [at, turn] of ['first', 'second'].entries()) {
    const name = random.choose(turn, NAMES);
    world.after(startMs + at * SICK_MS, () => {
      repair();
      const victim = cluster.leader();
      if (victim === undefined) return;
      journal.fault(name, `${victim.id} for ${SICK_MS} ms`);
      outages.add(SICK_MS);
      SICKNESSES[name](cluster, victim, random);
    });
  }
  const endMs = startMs + 2 * SICK_MS;
  world.after(endMs, () => {
    repair();
    cases.set('automatic transfers', cluster.handovers.transfers);
  });
  return world.nowMs + endMs + 1;
}
