/** To whom a thrifty leader sends at once, and what that must not change. */

import test from 'ava';
import type { NodeId } from '../../membership/configuration.js';
import type { Message } from '../../raft/messages.js';
import { MAJORITY_WAIT_MS } from '../../raft/replication/thrifty.js';
import { Cluster } from './cluster.js';
import type { Setup } from './toy-node.js';

const HEARTBEAT_TICKS = 5;
const FIVE = ['a', 'b', 'c', 'd', 'e'];

/** `a` leads, and has just sent its heartbeats. Followers answer in the order of their names. */
function begin(setup: Setup = {}, silent?: NodeId): Cluster {
  const cluster = new Cluster({
    ...setup,
    raft: { thrifty: true, heartbeatTicks: HEARTBEAT_TICKS, ...setup.raft },
  });
  for (const [id, { raft }] of cluster.nodes) if (id !== silent) raft.reportClients(false);
  cluster.elect('a');
  for (let left = 3; left > 0; left -= 1) runToHeartbeat(cluster);
  return cluster;
}

function runToHeartbeat(cluster: Cluster): void {
  const { heartbeatTick, now } = cluster.state('a');
  cluster.run(heartbeatTick - now);
}

function receivers(cluster: Cluster, type: Message['type'], action: () => unknown): string {
  const { length } = cluster.sent;
  action();
  cluster.settle();
  const sent = cluster.sent.slice(length).filter((message) => message.type === type);
  return sent.map(({ to }) => to).join('');
}

const write = (cluster: Cluster): string =>
  receivers(cluster, 'appendEntries', () => cluster.propose('a', 'x'));
const read = (cluster: Cluster): string => receivers(cluster, 'heartbeat', () => cluster.read('a'));
const isCommitted = (cluster: Cluster): boolean =>
  cluster.state('a').log.commit === cluster.state('a').log.lastIndex;
const isRead = (cluster: Cluster): boolean =>
  [...cluster.reads.values()].every(({ state }) => state === 'answered');

test('writes and reads go to a majority, and a spare gets the entries in one append with the heartbeat', (t) => {
  const cluster = begin();
  t.deepEqual([write(cluster), write(cluster), read(cluster), write(cluster)], ['b', 'b', 'b', 'b']);
  t.true(isCommitted(cluster) && isRead(cluster));
  t.is(
    receivers(cluster, 'appendEntries', () => runToHeartbeat(cluster)),
    'c',
  );
  t.is(cluster.state('c').log.applied, cluster.state('a').log.lastIndex);
  const five = begin({ ids: FIVE });
  t.deepEqual([write(five), read(five)], ['bc', 'bc']);
  const four = begin({ ids: FIVE.slice(0, 4) });
  t.deepEqual([write(four), read(four)], ['bc', 'bc']);
});

test('without the setting, or beside a member that does not report its clients, all get everything', (t) => {
  for (const cluster of [begin({ raft: { thrifty: false } }), begin({}, 'b'), begin({}, 'c')]) {
    t.deepEqual([write(cluster), read(cluster)], ['bc', 'bc']);
    t.false(cluster.sent.some((message) => 'ahead' in message));
  }
});

test('a learner is no part of the majority, and no spare', (t) => {
  const cluster = begin({ ids: FIVE.slice(0, 4), learners: ['b'] });
  t.deepEqual([write(cluster), read(cluster)], ['bc', 'bc']);
});

test('if a follower of the majority stalls, the next tick asks the spare, which takes its place', (t) => {
  for (const [ask, isDone] of [
    [write, isCommitted],
    [read, isRead],
  ] as const) {
    const cluster = begin();
    cluster.hold = ({ to }) => to === 'b';
    t.is(ask(cluster), 'b');
    t.false(isDone(cluster));
    cluster.run(1);
    t.true(isDone(cluster));
    t.regex(ask(cluster), /c/);
    t.true(isDone(cluster));
  }
});

test('a tick that finds a call which has only just been sent does not ask the spares', (t) => {
  for (const ask of [write, read]) {
    const cluster = begin();
    const { raft } = cluster.node('a');
    const passTo = (nowMs: number, action = () => {}): number => {
      const { length } = cluster.sent;
      raft.clock(nowMs);
      cluster.turn(action);
      cluster.settle();
      return cluster.sent.slice(length).filter(({ to }) => to === 'c').length;
    };
    const startMs = raft.state.clockMs;
    cluster.hold = ({ to }) => to === 'b';
    ask(cluster);
    t.is(
      passTo(startMs + MAJORITY_WAIT_MS - 1, () => raft.tick()),
      0,
    );
    t.true(passTo(startMs + MAJORITY_WAIT_MS) > 0);
  }
});

test('a follower that is lost is replaced without waiting for a tick', (t) => {
  const cluster = begin();
  cluster.crash('b');
  write(cluster);
  cluster.turn(() => cluster.node('a').raft.unreachable('b'));
  cluster.settle();
  t.true(isCommitted(cluster));
});

test('the quickest disk gets the entries, and the quickest network the reads', (t) => {
  const cluster = begin();
  cluster.holdDisk('b');
  write(cluster);
  cluster.run(1);
  cluster.holdDisk('b', false);
  cluster.settle();
  runToHeartbeat(cluster);
  t.deepEqual([write(cluster), read(cluster)], ['c', 'b']);
});

test('a follower that takes longer than a tick to answer is no spare, until it is prompt again', (t) => {
  const cluster = begin();
  cluster.hold = ({ from }) => from === 'c';
  runToHeartbeat(cluster);
  cluster.run(1);
  cluster.hold = () => false;
  cluster.settle();
  t.deepEqual([write(cluster), read(cluster)], ['bc', 'bc']);
  cluster.run(2 * HEARTBEAT_TICKS);
  t.deepEqual([write(cluster), read(cluster)], ['b', 'b']);
});

test('a follower with clients is no spare, whether it reports them or forwards their requests', (t) => {
  const cluster = begin();
  const { raft } = cluster.node('c');
  write(cluster);
  const noted = () => cluster.turn(() => cluster.node('a').raft.noteClientsOf('c'));
  t.is(receivers(cluster, 'appendEntries', noted), 'c');
  t.deepEqual([write(cluster), read(cluster)], ['bc', 'bc']);
  raft.reportClients(true);
  cluster.run(50);
  t.is(write(cluster), 'bc');
  raft.reportClients(false);
  cluster.run(50);
  t.is(write(cluster), 'b');
});

test('there is no spare during a transfer, a change of the members, or a stall of the disk', (t) => {
  const transferring = begin();
  write(transferring);
  transferring.turn(() => transferring.node('a').raft.transfer('c'));
  transferring.settle();
  t.is(transferring.leader?.id, 'c');

  const changing = begin();
  write(changing);
  changing.hold = ({ to }) => to === 'a';
  t.is(
    receivers(changing, 'appendEntries', () => changing.change('a', { type: 'remove', id: 'b' })),
    'bc',
  );

  const stalled = begin();
  stalled.node('a').raft.diskStalled(true);
  t.is(write(stalled), 'bc');
});

test('a follower that is ahead of the spares campaigns sooner, but never before the shortest timeout', (t) => {
  const cluster = begin();
  const timeout = (random: number): number => {
    cluster.node('b').fixedRandom = random;
    write(cluster);
    return cluster.state('b').electionTick - cluster.state('b').now;
  };
  t.deepEqual([timeout(0), timeout(0.999)], [10, 15]);
  cluster.run(3 * HEARTBEAT_TICKS);
  runToHeartbeat(cluster);
  t.is(cluster.state('b').electionTick - cluster.state('b').now, 20);
});

test('the next leader has what a spare lacks, and sends it', (t) => {
  const cluster = begin();
  write(cluster);
  const { lastIndex } = cluster.state('a').log;
  cluster.crash('a');
  cluster.run(40);
  t.is(cluster.leader?.id, 'b');
  t.true(cluster.state('c').log.applied > lastIndex);
});
