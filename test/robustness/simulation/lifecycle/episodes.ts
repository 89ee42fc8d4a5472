/** What happens to a healthy cluster. The seed chooses the order, the moments and the victims. */

import { invariant } from '../../../../raft/invariant.js';
import type { Deployment } from './deployment.js';
import type { Machine } from './machine.js';
import { TIMING } from './node-process.js';

/** Long enough for a new node to listen, probe the archive, and restore it. */
const TAKEOVER_MS = 3 * TIMING.probeMs;

export const EPISODES = {
  async stops(deployment) {
    const {
      production,
      environment: { random },
    } = deployment;
    if (random.chance(0.3)) deployment.leader!.volume.disk.freeBytes = 0;
    if (random.chance(0.4)) await disturbBucket(deployment, random.between(0, 3000));
    if (random.chance(0.2)) cutOff(deployment, [random.pick(production)], production);
    if (random.chance(0.2)) deployment.leader?.kill();
    await stopInAnyOrder(deployment);
    if (random.chance(0.6)) for (const machine of production) machine.loseVolume();
    await startUnsteadily(deployment, production);
  },

  /** The leader stops while its likely successor is stopping too, but waits for a request. */
  async 'overlapping-stops'(deployment) {
    const {
      production,
      leader,
      environment: { random },
    } = deployment;
    const successor = production.find((machine) => machine !== leader);
    const stopped = successor?.stop(random.between(1200, 2500));
    await deployment.sleep(random.between(0, 100));
    await leader?.stop();
    await deployment.sleep(random.between(300, 1000));
    await Promise.all(production.map(async (machine) => (machine === successor ? stopped : machine.stop())));
  },

  /** The machines with empty volumes come back first, and may take the others for lost. */
  async 'lost-volumes'(deployment) {
    const {
      production,
      layout,
      environment: { random },
    } = deployment;
    await disturbBucket(deployment, random.between(0, 2000), production);
    for (const machine of production) machine.kill();
    const minority = random.shuffled(production).slice(0, (production.length - 1) / 2);
    const drawn = minority.length === 0 || random.chance(0.5) ? production : minority;
    // The settings of that node name no other one.
    const lost = layout.kind === 'grown' ? production.slice(0, 1) : drawn;
    for (const machine of lost) machine.loseVolume();
    await startUnsteadily(deployment, lost);
    await deployment.sleep(lost === production ? 0 : TIMING.stallMs + TAKEOVER_MS);
  },

  async rival(deployment) {
    const {
      production,
      layout,
      environment: { random, ledger },
    } = deployment;
    const rivals = deployment.createSite();
    if (random.chance(0.7)) cutOff(deployment, rivals, production);
    for (const machine of rivals) machine.start();
    await deployment.waitFor(
      'the rival sees the owner',
      () => rivals[0]!.volume.notes.seenOwner !== undefined,
    );
    await disturbBucket(deployment, TAKEOVER_MS, production);
    if (random.chance(0.3)) for (const machine of production) machine.kill();
    await startUnsteadily(deployment, rivals);
    await deployment.sleep(TAKEOVER_MS);
    await deployment.recover();
    ledger.count('a rival that waits');
    // Any other rival needs the word of an operator.
    if (layout.kind !== 'peers' || random.chance(0.3)) {
      deployment.removeSite(rivals);
      return;
    }
    await stopInAnyOrder(deployment);
    deployment.production = rivals;
    await deployment.recover();
    deployment.removeSite(production);
    ledger.count('a rival that takes over after a close');
  },

  async 'copied-volumes'(deployment) {
    const {
      production,
      layout,
      environment: { random, ledger },
    } = deployment;
    const copies = deployment.createSite();
    const isCopy = random.chance(0.5);
    copies.forEach((machine, at) => machine.copyVolume(production[at]!, isCopy));
    const victim = random.pick(production);
    // A single node can't tell a copy from a move, nor can one whose settings name nobody.
    if (layout.kind === 'pods' || (layout.kind === 'peers' && layout.size > 1))
      for (const machine of random.pick([[victim], production])) machine.kill();
    for (const machine of copies) machine.start();
    await deployment.sleep(100);
    await victim.stop();
    await deployment.sleep(1000);
    invariant(
      copies.every(({ process }) => process?.waitsFor !== ''),
      () => 'a copy says why it waits',
    );
    ledger.count('a copy that waits');
    deployment.removeSite(copies);
  },
} satisfies Record<string, (deployment: Deployment) => Promise<void>>;

/**
 * A member comes back from an outdated snapshot, under another address. At first it meets only the
 * members that lack the same writes. No episode can follow, since `cluster.peers` now differs.
 */
export async function moveOutdatedSnapshot(deployment: Deployment): Promise<void> {
  const {
    production,
    layout,
    environment: { random, ledger, journal },
  } = deployment;
  if (layout.kind === 'pods' || layout.size === 1) return;
  journal.fault('outdated-snapshot', 'begins');
  const original = random.pick(production);
  const others = random.shuffled(production.filter((machine) => machine !== original));
  const lagging = others.slice(0, others.length / 2);
  const moved = deployment.createSubstitute(original);
  moved.copyVolume(original, false);
  const { volume } = moved;
  for (const machine of lagging) machine.kill();
  const before = ledger.acknowledged.length;
  await deployment.waitFor('further writes', () => ledger.acknowledged.length > before + 3);
  for (const machine of others) machine.kill();
  deployment.removeSite([original]);
  moved.isDuplicate = false;
  deployment.production = [moved, ...others];
  await startUnsteadily(deployment, [moved, ...lagging]);
  await deployment.sleep(random.between(500, 3000));
  await deployment.recover();
  ledger.count(`an outdated snapshot that ${moved.volume === volume ? 'catches up' : 'rejoins'}`);
}

async function stopInAnyOrder(deployment: Deployment): Promise<void> {
  const { random } = deployment.environment;
  const spreadMs = random.pick([0, 5, 100, 3000]);
  await Promise.all(
    deployment.production.map(async (machine) => {
      await deployment.sleep(random.between(0, spreadMs));
      await machine.stop(random.pick([0, 0, 20, 1000]));
    }),
  );
}

/** One of them may be killed at any step of its start, and starts again. */
async function startUnsteadily(deployment: Deployment, machines: readonly Machine[]): Promise<void> {
  const { random } = deployment.environment;
  for (const machine of random.shuffled(machines)) {
    machine.start();
    await deployment.sleep(random.pick([0, 10, 200]));
  }
  if (random.chance(0.5)) return;
  await deployment.sleep(random.between(0, 2 * TIMING.probeMs));
  const victim = random.pick(machines);
  victim.kill();
  victim.start();
}

/** Resolves when there are likely to be writes that the archive lacks. The fault goes on. */
async function disturbBucket(
  deployment: Deployment,
  durationMs: number,
  victims?: readonly Machine[],
): Promise<void> {
  const { random, world, journal } = deployment.environment;
  const access = random.pick(['failing', 'hanging'] as const);
  const machines = victims ?? deployment.production.filter(() => random.chance(0.8));
  journal.fault(`${access}-bucket`, machines.map(({ address }) => address).join(', '));
  for (const machine of machines) machine.bucketAccess = access;
  await deployment.sleep(TIMING.shipMs);
  world.after(durationMs, () => {
    journal.note('the bucket works again');
    for (const machine of machines) machine.bucketAccess = 'working';
  });
}

function cutOff({ environment }: Deployment, some: readonly Machine[], others: readonly Machine[]): void {
  environment.journal.fault('partition', some.map(({ address }) => address).join(', '));
  for (const one of some)
    for (const other of others.filter((machine) => machine !== one)) {
      environment.network.cut(one.address, other.address);
      environment.network.cut(other.address, one.address);
    }
}
