/** Elections and check-quorum when a node is silent, but its connections are open. */

import test from 'ava';
import type { Message } from '../../raft/messages.js';
import { Cluster } from './cluster.js';
import { OPTIONS } from './tools.js';

const [MIN, MAX] = OPTIONS.electionTicks;
const SLOW = 5 * MAX;

/** Cuts the leader `a` off while all connections stay open, until `connections.open` is cleared. */
function silentLeader(): { cluster: Cluster; connections: { open: boolean } } {
  const connections = { open: true };
  const cluster = new Cluster({ raft: { slowNodes: { ticks: SLOW, isConnected: () => connections.open } } });
  cluster.elect('a');
  cluster.run(3);
  for (const other of ['b', 'c']) {
    cluster.cut('a', other);
    cluster.cut(other, 'a');
  }
  return { cluster, connections };
}

const rolesOf = (cluster: Cluster): string[] => ['a', 'b', 'c'].map((id) => cluster.state(id).current.role);

test('a leader that is silent but connected keeps its term, and serves no read meanwhile', (t) => {
  const { cluster } = silentLeader();
  const { term } = cluster.state('a');
  const read = cluster.read('a');
  cluster.run(SLOW - MIN);
  t.deepEqual(rolesOf(cluster), ['leader', 'follower', 'follower']);
  t.is(cluster.reads.get(Number(read))?.state, 'asked');
  cluster.heal();
  cluster.run(SLOW);
  t.is(cluster.leader?.id, 'a');
  t.is(cluster.state('b').term, term);
});

test('a leader that stays silent is replaced although its connections are open', (t) => {
  const { cluster } = silentLeader();
  cluster.run(SLOW + 3 * MAX);
  t.not(cluster.state('a').current.role, 'leader');
  t.true(rolesOf(cluster).includes('leader'));
});

test('closed connections end the wait for a silent leader', (t) => {
  const { cluster, connections } = silentLeader();
  cluster.run(MAX);
  connections.open = false;
  cluster.run(3 * MAX);
  t.not(cluster.state('a').current.role, 'leader');
  t.true(rolesOf(cluster).includes('leader'));
});

/** Starts a final transfer from `a` to `b`, whose acknowledgements of new entries never arrive. */
function finalTransfer(isLost: (message: Message) => boolean = () => false): Cluster {
  const cluster = new Cluster({ raft: { slowNodes: { ticks: SLOW, isConnected: () => true } } });
  cluster.elect('a');
  cluster.run(3);
  cluster.lose = (message) =>
    (message.type === 'appendEntriesResponse' && message.to === 'a') || isLost(message);
  cluster.propose('a', 'x');
  cluster.settle();
  cluster.node('a').raft.transfer('b', true);
  return cluster;
}

test('a final transfer asks its target after an election timeout, when the lease has ended', (t) => {
  const cluster = finalTransfer((message) => message.type === 'requestVote' && message.to === 'a');
  cluster.run(MAX - 1);
  t.false(cluster.sent.some(({ type }) => type === 'timeoutNow'));
  // The old leader doesn't hear of the election, so it must have stepped down by itself.
  cluster.cut('b', 'a');
  cluster.run(1);
  t.deepEqual(rolesOf(cluster), ['follower', 'leader', 'follower']);
  t.is(cluster.node('a').raft.readIndex(1, true), 'not-leader');
});

test('after a final transfer whose request is lost, the old leader does not win again', (t) => {
  const cluster = finalTransfer(({ type }) => type === 'timeoutNow');
  cluster.run(SLOW + 4 * MAX);
  t.is(cluster.state('a').current.role, 'follower');
  t.true(rolesOf(cluster).includes('leader'));
});
