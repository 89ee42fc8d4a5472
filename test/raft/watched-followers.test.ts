/** When a follower learns of a commit (§5.3), with and without watches. */

import test from 'ava';
import { Cluster } from './cluster.js';

function begin(thrifty: boolean): Cluster {
  const cluster = new Cluster({ raft: { thrifty, heartbeatTicks: 5 } });
  for (const { raft } of cluster.nodes.values()) raft.reportClients(true);
  cluster.elect('a');
  cluster.run(15);
  return cluster;
}

/** Writes without a tick. Returns who has got appends, and which followers know of the commit. */
function write(cluster: Cluster): { appends: string; informed: string } {
  const { length } = cluster.sent;
  cluster.propose('a', 'x');
  cluster.settle();
  const appends = cluster.sent.slice(length).filter(({ type }) => type === 'appendEntries');
  const { lastIndex } = cluster.state('a').log;
  return {
    appends: appends.map(({ to }) => to).join(''),
    informed: ['b', 'c'].filter((id) => cluster.state(id).log.commit === lastIndex).join(''),
  };
}

for (const thrifty of [true, false])
  test(`only a follower with watches gets a message for each commit, with thrifty ${thrifty}`, (t) => {
    const cluster = begin(thrifty);
    t.deepEqual(write(cluster), { appends: 'bc', informed: '' });
    cluster.node('c').raft.noteWatches();
    t.deepEqual(write(cluster), { appends: 'bcc', informed: 'c' });
    t.deepEqual(write(cluster), { appends: 'bcc', informed: 'c' });

    cluster.run(cluster.state('c').options.electionTicks[1]);
    write(cluster);
    t.deepEqual(write(cluster), { appends: 'bc', informed: '' });
  });

test('a follower with watches learns of a commit before its own response arrives', (t) => {
  const cluster = begin(false);
  cluster.node('c').raft.noteWatches();
  write(cluster);
  cluster.hold = ({ from }) => from === 'c';
  t.is(write(cluster).informed, 'c');
});

test('a follower with watches commits nothing that it has missed', (t) => {
  const cluster = begin(false);
  cluster.node('c').raft.noteWatches();
  write(cluster);
  const { commit } = cluster.state('c').log;
  cluster.hold = (message) => message.to === 'c' && 'entries' in message && message.entries.length > 0;
  t.deepEqual(write(cluster).informed, '');
  t.is(cluster.state('c').log.commit, commit);
});

test('a new leader learns of the watches from its first append', (t) => {
  const cluster = begin(false);
  cluster.node('c').raft.noteWatches();
  cluster.turn(() => cluster.node('a').raft.transfer('b'));
  cluster.settle();
  t.is(cluster.leader?.id, 'b');
  t.is(cluster.state('c').log.commit, cluster.state('b').log.lastIndex);
});
