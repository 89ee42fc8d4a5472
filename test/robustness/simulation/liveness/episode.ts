/** Chooses a majority as the core, and gives the other nodes faults that last. */

import type { Host } from '../../../../apps/testing/cluster/host.js';
import { majority } from '../../../../membership/quorum.js';
import { pass } from '../scripted-run.js';
import { setSyncTime, type Scene } from './scene.js';

/** Disks that work, however slowly. */
const DISKS: Readonly<Record<string, (scene: Scene, host: Host) => void>> = {
  'equal-disks': ({ syncMsMax }, host) => setSyncTime(host, syncMsMax),
  'jittery-disks': ({ syncMsMax }, host) => setSyncTime(host, 0.1, syncMsMax),
  'unequal-disks'({ syncMsMax, random }, host) {
    const syncMs = syncMsMax * random.pick([0.001, 0.1, 0.3, 0.7, 1]);
    setSyncTime(host, 0.9 * syncMs, syncMs);
  },
  'slow-leader-disk'({ syncMsMax, cluster }, host) {
    setSyncTime(host, host === cluster.leader() ? syncMsMax : 0.5);
  },
};

/** Cuts each link to and from the host with the given probability. */
function cutLinks({ cluster, random }: Scene, host: Host, inbound: number, outbound: number): void {
  const cut = (from: Host, to: Host): void => {
    cluster.network.cut(from.id, to.id);
    cluster.journal.note(`${from.id} can't reach ${to.id}`);
  };
  for (const other of cluster.hostList) {
    if (other === host) continue;
    if (random.chance(inbound)) cut(other, host);
    if (random.chance(outbound)) cut(host, other);
  }
}

const LASTING_FAULTS: Readonly<Record<string, (scene: Scene, host: Host) => void>> = {
  killed: (_, host) => host.crash(),
  'power-loss'(_, host) {
    host.crash();
    host.silentUntilMs = Infinity;
  },
  frozen: (_, host) => host.pause(Infinity),
  'stalled-disk': ({ random }, host) => host.disk.stall(Infinity, random.chance(0.3)),
  isolated: (scene, host) => cutLinks(scene, host, 1, 1),
  'cannot-receive': (scene, host) => cutLinks(scene, host, 1, 0),
  'cannot-send': (scene, host) => cutLinks(scene, host, 0, 1),
  'some-links-cut': (scene, host) => cutLinks(scene, host, 0.4, 0.4),
};

/** Only a restart ends these faults. */
const HANGS = new Set(['frozen', 'stalled-disk']);

/** Without `isChecked`, the episode ends at a random time, such as in the middle of an election. */
export async function runEpisode(scene: Scene, isChecked: boolean): Promise<void> {
  const { cluster, random } = scene;
  const { hostList, journal } = cluster;
  const [disks, setDisk] = random.pick(Object.entries(DISKS));
  for (const host of hostList) setDisk(scene, host);
  journal.fault(disks, hostList.map(({ id, disk }) => `${id} ${disk.quality.delayMs[1]} ms`).join(', '));

  const core = chooseCore(scene);
  const hung = new Set<Host>();
  for (const host of hostList.filter((one) => !core.includes(one))) {
    const [kind, inject] = random.pick(Object.entries(LASTING_FAULTS));
    journal.fault(kind, host.id);
    inject(scene, host);
    if (HANGS.has(kind)) hung.add(host);
  }
  if (random.chance(0.15)) {
    journal.fault('core-restart', core.map(({ id }) => id).join(', '));
    for (const host of core) host.crash();
    for (const host of core) cluster.restart(host);
  }

  if (isChecked) await scene.requireProgress(core);
  else await pass(cluster, random.between(0, 1000 + 6 * scene.syncMsMax));
  for (const host of hostList) if (hung.has(host) || host.isStarting) host.crash();
  cluster.heal();
  journal.note('healed');
  await scene.start();
}

/** Usually a bare majority without the leader, so that an election needs every node of it. */
function chooseCore({ cluster, random }: Scene): Host[] {
  const leader = cluster.leader();
  const hosts = random.shuffled(cluster.hostList);
  if (random.chance(0.7)) hosts.sort((a, b) => Number(a === leader) - Number(b === leader));
  const least = majority(hosts.length);
  return hosts.slice(0, random.pick([least, least, least + 1, hosts.length]));
}
