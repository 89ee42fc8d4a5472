/** An operator who runs `kv restore` on one, some or all nodes, at once or in turn. */

import { openBucket } from './bucket.js';
import type { Deployment } from './deployment.js';
import type { Machine } from './machine.js';
import { encodeBackup, listKeys, replayArchive, type BackupFile } from './replay.js';

/** The restores begin on new machines with an empty bucket, so they can follow any episode. */
export async function restoreBackups(deployment: Deployment): Promise<void> {
  const { random, ledger, journal, bucket } = deployment.environment;
  if (deployment.layout.size === 1) return;
  journal.fault('restores', 'begins');
  const earlier = await takeBackup(deployment);
  const origin = await takeBackup(deployment);
  deployment.removeSite(deployment.production);
  bucket.clear();
  deployment.production = deployment.createSite();
  await restoreAtOnce(deployment.production, origin);
  await deployment.recover();
  // Only a majority can admit a new disk.
  if (deployment.layout.size > 2) {
    await restoreAtOnce(drawOrder(deployment).slice(0, 1), origin);
    await deployment.recover();
    ledger.count('a node that joins the cluster of its backup');
  }
  await restoreOtherBackup(deployment, random.chance(0.7) ? earlier : await takeBackup(deployment));
}

/** The restored nodes wait, until the operator takes one of the two ways out that they name. */
async function restoreOtherBackup(deployment: Deployment, backup: BackupFile): Promise<void> {
  const { random, ledger } = deployment.environment;
  const order = drawOrder(deployment);
  const restored = order.slice(0, -1).filter((_, at) => at === 0 || random.chance(0.5));
  const rest = order.filter((machine) => !restored.includes(machine));
  const formerVolumes = new Map(restored.map((machine) => [machine, machine.volume]));
  for (const group of random.pick([[restored], restored.map((machine) => [machine])])) {
    await restoreAtOnce(group, backup);
    await deployment.waitFor('a restored node says that its backup is unused', () =>
      group.every(({ process }) => /restore\.snap .* was not restored/.test(process!.waitsFor)),
    );
    await deployment.sleep(random.between(0, 1000));
  }
  if (random.chance(0.5)) {
    await restoreAtOnce(rest, backup);
    ledger.count('an unused backup that is restored on the other nodes too');
  } else {
    for (const [machine, volume] of formerVolumes) {
      machine.kill();
      machine.volume = volume;
    }
    ledger.count('an unused backup that gives way to the former data');
  }
  await deployment.recover();
}

/** A node whose settings name nobody comes last, since a backup makes it start a cluster alone. */
function drawOrder({ production, layout, environment }: Deployment): readonly Machine[] {
  return layout.kind === 'grown' ? production.toReversed() : environment.random.shuffled(production);
}

async function restoreAtOnce(machines: readonly Machine[], backup: BackupFile): Promise<void> {
  await Promise.all(machines.map((machine) => machine.stop()));
  for (const machine of machines) {
    machine.loseVolume();
    machine.note('gets a backup');
    machine.volume.backup = backup;
    machine.start();
  }
}

/** Waits for a write first, so that no two backups are the same. */
async function takeBackup(deployment: Deployment): Promise<BackupFile> {
  const { ledger, bucket } = deployment.environment;
  const before = ledger.acknowledged.length;
  await deployment.waitFor('a further write', () => ledger.acknowledged.length > before);
  await deployment.recover();
  const replayed = (await replayArchive(openBucket(bucket)))!;
  return { ...(await encodeBackup(replayed)), keys: listKeys(replayed) };
}
