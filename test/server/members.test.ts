import test from 'ava';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { deadlineAfter } from '../../server/common/deadline.js';
import { Members } from '../../membership/lifecycle/members.js';
import type { ClusterAnswer, ClusterRequest } from '../../membership/lifecycle/request.js';
import type { Node } from '../../server/node/node.js';
import type { Cluster, TestNode } from './cluster.js';
import { startCluster } from './cluster.js';
import { ended, setOf, write } from './requests.js';

function ask(cluster: Cluster, at: TestNode, request: ClusterRequest): Promise<ClusterAnswer> {
  return cluster.clock.until(at.service.changeCluster(request), `an answer to ${request.type}`);
}

test('a follower forwards an address change to the leader, and answers once it is effective', async (t) => {
  const cluster = await startCluster();
  await cluster.leader();
  const [follower] = cluster.followers();
  const request = { type: 'readdress', id: 'n2', addresses: { http: 'elsewhere:3' } } as const;
  t.deepEqual(await ask(cluster, follower!, request), { status: 'done' });
  t.deepEqual(await ask(cluster, follower!, request), { status: 'done' }, 'again, it is so already');
  const member = follower!.service.clusterStatus().members.find(({ id }) => id === 'n2');
  t.is(member?.raft, 'n2:1');
});

test('a change that contradicts the configuration is refused with the reason', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const refused = async (request: ClusterRequest, expected: RegExp): Promise<void> => {
    await t.throwsAsync(ask(cluster, leader, request), { code: 'membership-conflict', message: expected });
  };
  await refused({ type: 'remove', id: 'n9' }, /no member n9; the members are n1, n2, n3/);
  await refused({ type: 'transfer', to: 'n9' }, /no member n9/);
  const addresses = { raft: 'h:1', rpc: 'h:2', http: 'h:3' };
  await refused({ type: 'add', id: 'n2', voter: true, ...addresses }, /n2 is already a member at n2:1/);
  await refused(
    { type: 'add', id: 'n4', voter: true, ...addresses },
    /could not find n4 waiting to join at h:1/,
  );
});

test('a node that asks to join with too old a release is refused, and no member changes', async (t) => {
  let introduction = { version: '0.18.0', features: ['state-9'] };
  const greet = () => Promise.resolve({ incarnation: 'new', clusterId: null, introduction });
  const cluster = await startCluster({ greet });
  const { id: leaderId, node } = await cluster.leader();
  const join = (id: string) => {
    const request = { cluster: 'test', clusterId: null, from: { id, incarnation: 'new' } };
    const params = { ...request, returning: false, probe: false, raft: 'h:1', rpc: 'h:2', http: 'h:3' };
    const answer = cluster.methodsOf(leaderId)['cluster.join']!(params, {});
    return cluster.clock.until(Promise.resolve(answer), `an answer to ${id}`);
  };
  const before = node.configuration;
  // A newcomer, and a member on a new disk.
  for (const id of ['n4', cluster.followers()[0]!.id])
    t.deepEqual(await join(id), {
      status: 'refused',
      why: `${id} runs a release (0.18.0) that does not support state format ${STATE_FORMAT}, which this cluster uses: start it with a later release`,
    });
  t.is(node.configuration, before);

  introduction = { version: '1.0.0', features: [`state-${STATE_FORMAT}`] };
  await join('n4');
  t.true(node.configuration.members.some(({ id }) => id === 'n4'));
});

test('promoting a learner that lags: what it waits for, and what to do', async (t) => {
  const progress = new Map([['n4', { mode: 'replicate', match: 7, contactTick: 0 }]]);
  const node = {
    isStopped: false,
    state: {
      current: { role: 'leader', progress },
      log: { lastIndex: 10 },
      now: 0,
      options: { electionTicks: [15, 30] },
    },
    configuration: { members: [{ id: 'n4', voter: false }] },
    change: () => ({ status: 'refused', why: 'behind', id: 'n4' }),
  };
  const handshake = (): Promise<never> => Promise.reject(new Error('nobody is to be asked'));
  const members = new Members({
    node: node as unknown as Node,
    handshake,
    tickMs: 10,
    explainOldRelease: () => undefined,
  });
  const deadline = deadlineAfter({ nowMs: () => 0, after: () => () => undefined }, 1000);
  t.deepEqual(await members.execute({ type: 'promote', id: 'n4' }, deadline), {
    status: 'refused',
    why: 'the promotion has to wait for n4 to catch up: it is 3 entries behind; try again after that',
  });
});

test('leadership is transferred to the requested node', async (t) => {
  const cluster = await startCluster();
  await cluster.leader();
  const [follower] = cluster.followers();
  t.deepEqual(await ask(cluster, follower!, { type: 'transfer', to: follower!.id }), { status: 'done' });
  t.is((await cluster.leader()).id, follower!.id);
});

test('a node takes over only once it has applied its log, and is not ready until then', async (t) => {
  const stateDelaysMs = new Map<string, number>();
  const cluster = await startCluster({ stateDelaysMs });
  const leader = await cluster.leader();
  const { id } = cluster.followers()[0]!;
  await cluster.stop(id);
  await write(cluster, leader, 'k', 'v');
  const slow = await cluster.start(id);
  stateDelaysMs.set(id, 3000);
  const hasLog = (): boolean => slow.node.state.log.durable === leader.node.state.log.lastIndex;
  await cluster.clock.when(hasLog, 'the node has the log');
  t.true(slow.node.appliedIndex < leader.node.appliedIndex);

  const transfer = { type: 'transfer', to: id } as const;
  // The leader can't tell whether its request is still on its way, so the outcome is unknown.
  for (const asked of [leader, cluster.followers().find((one) => one.id !== id)!]) {
    const error = await t.throwsAsync(ask(cluster, asked, transfer), { message: /has not taken over yet/ });
    t.like(error, { code: 'membership-conflict', outcome: 'unknown' });
  }
  t.true(leader.node.isLeader());
  const findMember = async () =>
    (await cluster.clock.until(leader.service.leaderMembers(), 'the members'))?.members.find(
      (one) => one.id === id,
    );
  t.like(await findMember(), { lagEntries: 0, ready: false });

  stateDelaysMs.delete(id);
  await cluster.clock.when(() => slow.node.appliedIndex === leader.node.appliedIndex, 'it has caught up');
  slow.lifecycle.hasCaughtUp = true;
  t.like(await findMember(), { ready: true });
  t.deepEqual(await ask(cluster, leader, transfer), { status: 'done' });
});

test('a removed leader answers waiting requests when it redirects its clients', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  // The first write of a leader waits for a recount.
  await write(cluster, leader, 'first', 'v');
  cluster.partition([leader], cluster.followers());
  const { node, service } = leader;
  const appended = ended(cluster, service.update(setOf('k', '1')));
  await cluster.clock.when(() => node.raftStatus.leader === undefined, 'the leader steps down');
  const unsent = ended(cluster, service.update(setOf('l', '1')));
  const read = ended(cluster, service.read(['k'], 'linearizable'));
  const beforeMs = cluster.clock.nowMs();
  service.redirectClients(undefined);
  t.like(await appended, { as: 'leadership-lost unknown' });
  t.like(await unsent, { as: 'shutting-down not-applied' });
  t.like(await read, { as: 'shutting-down not-applied' });
  t.is(cluster.clock.nowMs(), beforeMs);
});
