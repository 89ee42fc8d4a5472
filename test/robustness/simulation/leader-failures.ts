/** Scripted failures of a leader, which are repeated with several seeds. */

import './v8-flags.js';
import test from 'ava';
import type { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../apps/testing/cluster/host.js';
import {
  MAX_ELECTION_MS,
  begin,
  pass,
  until,
  finish,
  leaderOf,
  avoid,
  acknowledged,
} from './scripted-run.js';

const STALL_TIMEOUT_MS = 1000;

/** A leader that its followers recognize. */
function anotherLeads(cluster: SimulatedCluster, old: Host): boolean {
  const now = cluster.leader();
  return now !== undefined && now !== old;
}

/** Declares the tests for the seeds `from`..`to`, inclusive. */
export function testLeaderFailures(from: number, to: number): void {
  test('a leader whose disk hangs while its heartbeats continue is replaced in time, and nothing is lost', async (t) => {
    for (let seed = from; seed <= to; seed += 1) {
      const run = await begin(seed);
      const { cluster } = run;
      const old = leaderOf(cluster);
      old.disk.stall(cluster.world.nowMs + 8000, false);
      avoid(run, old);
      await until(cluster, `seed ${seed}: a leader with a disk`, STALL_TIMEOUT_MS + 5 * MAX_ELECTION_MS, () =>
        anotherLeads(cluster, old),
      );
      const before = acknowledged(run.history);
      await pass(cluster, 3000);
      t.true(acknowledged(run.history) > before + 20, `seed ${seed}: the new leader serves`);
      t.true(anotherLeads(cluster, old), 'and the sick one does not take over again');
      cluster.heal();
      await pass(cluster, 8000);
      finish(run);
    }
  });

  test('a leader whose process is suspended is replaced within five elections, and serves nothing stale afterwards', async (t) => {
    for (let seed = from; seed <= to; seed += 1) {
      const run = await begin(seed);
      const { cluster } = run;
      const old = leaderOf(cluster);
      old.pause(3000);
      await until(cluster, `seed ${seed}: another leader`, 5 * MAX_ELECTION_MS, () =>
        anotherLeads(cluster, old),
      );
      await pass(cluster, 4000);
      t.true(acknowledged(run.history) > 50);
      finish(run);
    }
  });

  test('leadership is transferred under load without losing or repeating anything', async (t) => {
    for (let seed = from; seed <= to; seed += 1) {
      const run = await begin(seed);
      const { cluster } = run;
      for (let at = 0; at < 5; at += 1) {
        const old = leaderOf(cluster);
        const target = cluster.hostList.find((host) => host !== old)!;
        old.node!.transfer(target.id);
        await until(
          cluster,
          `seed ${seed}: the target leads`,
          2 * MAX_ELECTION_MS,
          () => cluster.leader() === target,
        );
        await pass(cluster, 300);
      }
      t.true(acknowledged(run.history) > 30);
      finish(run);
    }
  });
}
