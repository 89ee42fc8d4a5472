import test from 'ava';
import type { MemberStatus } from '../../../api/types.js';
import { refused } from '../../configs/fixture.js';
import { testNodes } from './nodes.js';

test('with cluster.learner, a node joins by itself and stays a learner', async (t) => {
  const [first, learner, voter] = await testNodes(t, 3);
  first!.start();
  learner!.start({ join: [first!.address], learner: true });
  await learner!.waitUntilReady();
  // The leader would have promoted the earlier node first.
  voter!.start({ join: [first!.address] });
  await voter!.waitUntilReady();
  await first!.waitForVoters(2);
  const { text } = await first!.request('/cluster/members');
  t.deepEqual(
    (JSON.parse(text) as { members: MemberStatus[] }).members.map((member) => [member.id, member.voter]),
    [
      ['n1', true],
      ['n2', false],
      ['n3', true],
    ],
  );
});

test('cluster.learner needs a cluster to join', (t) => {
  t.deepEqual(refused(t, 'raft: { nodeID: n1 }\ncluster: { learner: true }'), [
    'F:2:12: cluster.learner: requires cluster.join or cluster.discovery, because a new cluster starts with voters only',
  ]);
});
