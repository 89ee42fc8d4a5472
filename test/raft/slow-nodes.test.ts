/** Elections and check-quorum when a node is silent, but its connections are open. */

import test from 'ava';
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
