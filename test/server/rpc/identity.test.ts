import test from 'ava';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { FEATURES, formatKnownBy } from '../../../server/members/address-book.js';
import { pendingMembers } from '../../../server/service/upgrade-error.js';
import { PROTOCOL_VERSION } from '../../../server/rpc/connection/upgrade.js';
import { HELLO_METHOD } from '../../../server/rpc/methods/hello.js';
import { RAFT_METHODS } from '../../../server/rpc/methods/raft-wire.js';
import type { Roster } from '../../../server/rpc/methods/identity.js';
import { CLUSTER_ID, ELECTION_TIMEOUT_MS, envelope, startNode } from './fixtures.js';
import type { TestNode } from './fixtures.js';
import { longTest } from '../../support/size.js';

const BODIES: Record<string, object> = {
  [RAFT_METHODS.preVote]: { term: 9, lastIndex: 0, lastTerm: 0 },
  [RAFT_METHODS.requestVote]: { term: 9, lastIndex: 0, lastTerm: 0, transfer: false },
  [RAFT_METHODS.appendEntries]: { term: 9, prevIndex: 0, prevTerm: 0, entries: [], commit: 0 },
  [RAFT_METHODS.heartbeat]: { term: 9, commit: 0, round: 1 },
  [RAFT_METHODS.timeoutNow]: { term: 9 },
};

interface Answer {
  readonly result?: unknown;
  readonly error?: { code: number; message: string; data?: { field?: string } };
}

async function ask(node: TestNode, method: string, params: object): Promise<Answer> {
  const response = await node.served.post({ jsonrpc: '2.0', id: 1, method, params });
  return (await response.json()) as Answer;
}

function granting(roster: Partial<Roster> = {}): Promise<TestNode> {
  return startNode('n1', {
    roster,
    react: (message, transport) => {
      if (message.type === 'preVote') {
        const { from, to, term, call } = message;
        transport.send([
          { type: 'preVoteResponse', from: to, to: from, term, granted: true, call: call ?? 0 },
        ]);
      }
    },
  });
}

const person = (id: string, incarnation = `${id}-disk`): object => ({ id, incarnation });

longTest('every method refuses calls for other nodes, and nothing reaches the core', async (t) => {
  const node = await granting({ isReplaced: (id, incarnation) => id === 'n3' && incarnation === 'old' });
  t.teardown(node.close);
  const good = envelope();
  const without = (field: string): object =>
    Object.fromEntries(Object.entries(good).filter(([key]) => key !== field));
  const cases: readonly [object, number, string][] = [
    [{}, -32004, 'cluster'],
    [without('cluster'), -32004, 'cluster'],
    [without('clusterId'), -32004, 'clusterId'],
    [{ ...good, clusterId: null }, -32004, 'clusterId'],
    [without('from'), -32004, 'from'],
    [without('to'), -32004, 'to'],
    [{ ...good, from: { id: 'n2' } }, -32004, 'from.incarnation'],
    [{ ...good, to: { incarnation: 'n1-disk' } }, -32004, 'to.id'],
    [{ ...good, from: 'n2' }, -32004, 'from'],
    [{ ...good, cluster: '' }, -32004, 'cluster'],
    [{ ...good, cluster: 'other' }, -32001, 'cluster'],
    [{ ...good, clusterId: 'c-2' }, -32001, 'clusterId'],
    [{ ...good, to: person('n3') }, -32002, 'to'],
    [{ ...good, to: person('n1', 'older-disk') }, -32002, 'to'],
    [{ ...good, from: person('n3', 'old') }, -32003, 'from'],
    [{ ...good, from: person('n1') }, -32003, 'from'],
  ];
  for (const [method, body] of Object.entries(BODIES)) {
    for (const [head, code, field] of cases) {
      const { error } = await ask(node, method, { ...head, ...body });
      t.is(error?.code, code, `${method} ${JSON.stringify(head)}`);
      t.is(error?.data?.field, field);
    }
  }
  t.deepEqual(node.inbox.received, []);
});

test('positional params do not identify the caller', async (t) => {
  const node = await granting();
  t.teardown(node.close);
  t.is((await ask(node, RAFT_METHODS.preVote, [1, 2])).error?.code, -32004);
  t.deepEqual(node.inbox.received, []);
});

test('an unknown sender is accepted', async (t) => {
  const node = await granting({ isReplaced: (id, incarnation) => id === 'n3' && incarnation === 'old' });
  t.teardown(node.close);
  const body = BODIES[RAFT_METHODS.preVote];
  for (const from of [person('n9'), person('n3', 'new')]) {
    const { result } = await ask(node, RAFT_METHODS.preVote, { ...envelope(), from, ...body });
    t.deepEqual(result, { term: 9, granted: true });
  }
  t.is(node.inbox.received.length, 2);
});

test('a node without a cluster id checks the name and the incarnations', async (t) => {
  const node = await granting({ clusterId: () => undefined });
  t.teardown(node.close);
  const body = BODIES[RAFT_METHODS.preVote];
  for (const clusterId of [null, CLUSTER_ID]) {
    const { result } = await ask(node, RAFT_METHODS.preVote, { ...envelope(), clusterId, ...body });
    t.deepEqual(result, { term: 9, granted: true });
  }
});

test('a release before 0.18.0, or without the state format, is refused before it receives anything', async (t) => {
  let format = 1;
  const node = await granting({ stateFormat: () => format });
  t.teardown(node.close);
  const hello = async (version: string, ...features: readonly string[]): Promise<Answer> => {
    const params = {
      ...{
        cluster: 'demo',
        clusterId: CLUSTER_ID,
        from: person('n2'),
        toId: 'n1',
        protocol: PROTOCOL_VERSION,
      },
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      introduction: { addresses: { raft: 'h:1', rpc: 'h:2', http: 'h:3' }, version, features },
    };
    return ask(node, HELLO_METHOD, params);
  };
  for (format of [1, 11]) {
    for (const version of ['0.2.0', '0.10.0', '0.17.0']) {
      const { error } = await hello(version, 'state-11');
      t.like(error, { code: -32005, data: { field: 'introduction' } });
      t.regex(error?.message ?? '', /n2 runs a release \(0\.\d+\.0\) .*upgrade every node to 0\.18\.0/);
    }
    for (const version of ['0.18.0', '0.100.0', '1.0.0'])
      t.like((await hello(version, 'state-11')).result, { id: 'n1' });
  }
  format = 12;
  t.regex(
    (await hello('0.18.0', 'state-11')).error?.message ?? '',
    /format 12.*start it with a later release/,
  );
});

test('a node announces its newest state format, and the feature that leaders of 0.18.0 ask for', (t) => {
  t.is(formatKnownBy({ features: FEATURES }), STATE_FORMAT);
  t.true(FEATURES.includes('commit-in-outcome'));
  t.is(formatKnownBy({ features: ['state-2', 'state-3'] }), 3);
  t.is(formatKnownBy({ features: [] }), 1);
});

test('a member of a later release is not named as one that needs an upgrade', (t) => {
  const next = STATE_FORMAT + 1;
  const members = [FEATURES, [...FEATURES, `state-${next}`]].map((features, at) => ({
    id: `n${at + 1}`,
    reachable: true,
    stateFormat: formatKnownBy({ features }),
  }));
  t.deepEqual(pendingMembers(next, members), ['n1: upgrade to this release']);
});
