/** A follower that is told of a committed entry outside of Raft's messages (§5.3). */

import test from 'ava';
import { Cluster } from './cluster.js';

test('a follower takes a reported commit only for an entry that its own log holds', (t) => {
  const cluster = new Cluster({ ids: ['a', 'b', 'c'], logs: { a: [1, 2, 2], b: [1, 2, 2], c: [1, 1, 1] } });
  const learn = (id: string, index: number, term: number): number => {
    cluster.node(id).raft.learnCommit({ index, term });
    return cluster.state(id).log.commit;
  };
  const before = cluster.state('c').log.commit;
  t.is(learn('c', 2, 2), before, 'another entry is at that index');
  t.is(learn('c', 4, 2), before, 'the log ends earlier');
  t.is(learn('b', 3, 2), 3);
  t.is(learn('b', 2, 2), 3, 'the commit index never decreases');
});
