/**
 * Failures that consensus must survive: each is a scripted run of a simulated cluster, with a time
 * limit.
 */

import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { RAFT } from '../../../../apps/testing/cluster/settings.js';
import { testLeaderFailures } from '../../../robustness/simulation/leader-failures.js';
import {
  MAX_ELECTION_MS,
  begin,
  pass,
  until,
  finish,
  leaderOf,
  avoid,
  acknowledged,
} from '../../../robustness/simulation/scripted-run.js';

function terms(cluster: SimulatedCluster): number {
  return Math.max(...cluster.hostList.map(({ node }) => node?.state.term ?? 0));
}

// `test/release/sweeps/` has further seeds.
testLeaderFailures(1, 2);

test('a follower that hangs delays nobody, stays bounded, and catches up without a restart', async (t) => {
  const run = await begin(7, 3, 5);
  const { cluster, history } = run;
  const slow = cluster.hostList.find((host) => host !== cluster.leader())!;
  const quiet = acknowledged(history);
  await pass(cluster, 3000);
  const healthy = acknowledged(history) - quiet;
  slow.pause(6000);
  avoid(run, slow);
  await pass(cluster, 2500);
  const before = acknowledged(history);
  await pass(cluster, 3000);
  t.true(acknowledged(history) - before > 0.8 * healthy, `${acknowledged(history) - before} of ${healthy}`);
  const lead = leaderOf(cluster).node!.state.current;
  if (lead.role !== 'leader') throw new Error('not a leader');
  const progress = lead.progress.get(slow.id)!;
  t.true(progress.inflightAppends <= RAFT.window.appendsMax);
  t.true(progress.inflightBytes <= RAFT.window.bytesMax + RAFT.appendBytesMax);
  const term = terms(cluster);
  slow.resume();
  await until(cluster, 'the follower catches up', 8000, () => {
    const { log } = leaderOf(cluster).node!.state;
    return slow.node!.appliedIndex >= log.commit - 5 && slow.node!.appliedIndex > 20;
  });
  t.is(terms(cluster), term, 'no election');
  finish(run);
});

test('a node that was isolated, or restarted, returns without an election', async (t) => {
  for (const mode of ['cut off', 'restarted'] as const) {
    const run = await begin(11);
    const { cluster } = run;
    const leader = leaderOf(cluster);
    const away = cluster.hostList.find((host) => host !== leader)!;
    const term = terms(cluster);
    if (mode === 'restarted') cluster.crash(away);
    else isolate(cluster, away);
    await pass(cluster, 20 * MAX_ELECTION_MS);
    cluster.heal();
    await pass(cluster, 10 * MAX_ELECTION_MS);
    t.is(terms(cluster), term, `${mode}: the term is the same`);
    t.is(cluster.leader(), leader, `${mode}: the leader is the same`);
    finish(run);
  }
});

test('with any single link cut, in one direction or both, a leader with a majority exists in time, and terms stay bounded', async (t) => {
  let seed = 0;
  for (const both of [true, false]) {
    for (const [a, b] of [
      ['n1', 'n2'],
      ['n2', 'n3'],
      ['n3', 'n1'],
    ] as const) {
      const run = await begin((seed += 1));
      const { cluster } = run;
      const term = terms(cluster);
      cluster.network.cut(a, b);
      if (both) cluster.network.cut(b, a);
      await pass(cluster, 10 * MAX_ELECTION_MS);
      const before = acknowledged(run.history);
      await pass(cluster, 20 * MAX_ELECTION_MS);
      t.true(acknowledged(run.history) > before + 5, `${a} - ${b}, both ${both}: writes go on`);
      t.true(terms(cluster) <= term + 12, `${a} - ${b}: ${terms(cluster) - term} terms`);
      cluster.heal();
      finish(run);
    }
  }
});

test('a bridge between two halves leads to a leader with a majority, and to no split brain', async (t) => {
  const run = await begin(5, 5, 4);
  const { cluster } = run;
  const halves = [
    ['n1', 'n2'],
    ['n4', 'n5'],
  ] as const;
  for (const a of halves[0]) {
    for (const b of halves[1]) {
      cluster.network.cut(a, b);
      cluster.network.cut(b, a);
    }
  }
  await pass(cluster, 10 * MAX_ELECTION_MS);
  const before = acknowledged(run.history);
  const term = terms(cluster);
  await pass(cluster, 30 * MAX_ELECTION_MS);
  t.true(acknowledged(run.history) > before + 10, 'writes go on');
  t.true(terms(cluster) - term <= 20, `${terms(cluster) - term} terms`);
  cluster.heal();
  finish(run);
});

test('a flapping link causes at most six elections a minute', async (t) => {
  const run = await begin(3);
  const { cluster } = run;
  const leader = leaderOf(cluster);
  const flapping = cluster.hostList.find((host) => host !== leader)!;
  const term = terms(cluster);
  for (let at = 0; at < 60; at += 1) {
    isolate(cluster, flapping);
    await pass(cluster, 500);
    cluster.network.heal();
    await pass(cluster, 500);
  }
  t.true(terms(cluster) - term <= 6, `${terms(cluster) - term} elections in a minute`);
  finish(run);
});

test('after a transfer to a dead node the old leader continues', async (t) => {
  const run = await begin(9);
  const { cluster, history } = run;
  const leader = leaderOf(cluster);
  const dead = cluster.hostList.find((host) => host !== leader)!;
  cluster.crash(dead);
  leader.node!.transfer(dead.id);
  await pass(cluster, 2 * MAX_ELECTION_MS);
  const before = acknowledged(history);
  await pass(cluster, 2000);
  t.is(cluster.leader(), leader);
  t.true(acknowledged(history) > before + 10, 'writes go on');
  cluster.heal();
  finish(run);
});

test('without a majority, writes and linearizable reads time out; the cluster recovers without a restart', async (t) => {
  const run = await begin(4);
  const { cluster, history } = run;
  const leader = leaderOf(cluster);
  isolate(cluster, leader);
  for (const host of cluster.hostList) if (host !== leader) isolate(cluster, host);
  await pass(cluster, 3000);
  const during = history.length;
  await pass(cluster, 6000);
  t.true(history.length > during, 'everybody has an answer');
  const recent = history.slice(during).filter(({ invokeMs }) => invokeMs > cluster.world.nowMs - 5000);
  t.true(recent.every(({ outcome }) => outcome.type === 'not-applied' || outcome.type === 'unknown'));
  cluster.network.heal();
  const before = acknowledged(history);
  await pass(cluster, 5000);
  t.true(acknowledged(history) > before + 10, 'it serves again');
  finish(run);
});

function isolate(cluster: SimulatedCluster, host: Host): void {
  for (const other of cluster.hostList) {
    if (other === host) continue;
    cluster.network.cut(host.id, other.id);
    cluster.network.cut(other.id, host.id);
  }
}
