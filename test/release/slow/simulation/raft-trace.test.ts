import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import type { Message } from '../../../../raft/messages.js';
import type { Trace } from '../../../../raft/trace.js';
import { traceLine } from '../../../../raft/trace.js';
import { simulate } from '../../../robustness/simulation/run.js';
import { Cluster } from '../../../raft/cluster.js';
import { prng } from '../../../raft/tools.js';
import type { Line } from '../../../raft/trace-model.js';
import { checkTrace } from '../../../raft/trace-model.js';

const IDS = ['a', 'b', 'c'];

const parsed = (lines: readonly string[]): Line[] => lines.map((line) => JSON.parse(line) as Line);

const receivesSnapshot = (line: string): boolean => line.includes('Receive') && line.includes('MsgSnap');

/** A cluster that begins as the specification does: in term 1, with one committed entry. */
function traced(seed = 1, spares: string[] = []): { readonly cluster: Cluster; readonly lines: string[] } {
  const lines: string[] = [];
  const places = [...IDS];
  const trace: Trace = (event) => void lines.push(traceLine(event, places));
  const each = <T>(value: T): Record<string, T> => Object.fromEntries(IDS.map((id) => [id, value]));
  const cluster = new Cluster({ seed, ids: IDS, spares, logs: each([1]), commits: each(1), raft: { trace } });
  return { cluster, lines };
}

function electedAndWritten(): Line[] {
  const { cluster, lines } = traced();
  cluster.elect('a');
  cluster.propose('a', 'x', 'y');
  cluster.settle();
  cluster.run(3);
  return parsed(lines);
}

test('a run matches the specification: election, writes, partition, a leader without followers, crash, transfer', (t) => {
  const { cluster, lines } = traced();
  cluster.elect('a');
  cluster.propose('a', 'x', 'y');
  cluster.run(3);
  cluster.partition(['a'], ['b', 'c']);
  cluster.propose('a', 'lost');
  cluster.run(40);
  const later = cluster.leader;
  t.not(later?.id, 'a');
  cluster.propose(later?.id ?? '', 'z');
  cluster.heal();
  cluster.run(30);
  const leader = cluster.leader?.id ?? '';
  const other = IDS.find((id) => id !== leader) ?? '';
  cluster.crash(other);
  cluster.propose(leader, 'w');
  cluster.restart(other);
  cluster.run(60);
  const from = cluster.leader?.id ?? '';
  const to = IDS.find((id) => id !== from) ?? '';
  t.is(cluster.node(from).raft.transfer(to), 'taken');
  cluster.run(20);
  t.is(cluster.leader?.id, to);
  const { names } = checkTrace(parsed(lines));
  for (const name of [
    'InitState',
    'BecomeFollower',
    'BecomeCandidate',
    'BecomeLeader',
    'Replicate',
    'Commit',
    'Ready',
  ])
    t.true((names.get(name) ?? 0) > 1, name);
});

test('random runs match the specification: slow disks, lost and late messages, snapshots', (t) => {
  let snapshots = 0;
  for (let seed = 1; seed <= 20; seed += 1) {
    const { cluster, lines } = traced(seed);
    const random = prng(seed);
    const pick = (): string => IDS[Math.floor(random() * IDS.length)] ?? '';
    for (let step = 0; step < 1500; step += 1) {
      const roll = random();
      const id = pick();
      if (roll < 0.4) cluster.tick(id);
      else if (roll < 0.8) cluster.deliver(Math.floor(random() * cluster.network.length * 0.3));
      else if (roll < 0.84) cluster.network.shift();
      else if (roll < 0.9) cluster.propose(id, `${step}`);
      else if (roll < 0.93) cluster.holdDisk(id);
      else if (roll < 0.97) cluster.holdDisk(id, false);
      else if (roll < 0.98) cluster.sendAgain(id);
      else if (roll < 0.99 && cluster.node(id).applied.length > 1)
        cluster.snapshot(id, cluster.node(id).raft.state.log.applied);
      else {
        cluster.crash(id);
        cluster.restart(id);
      }
    }
    const { names } = checkTrace(parsed(lines));
    t.true((names.get('BecomeLeader') ?? 0) > 0);
    snapshots += lines.filter(receivesSnapshot).length;
  }
  t.true(snapshots > 0);
});

test('a snapshot chunk that introduces a term, and one that is late, match the specification', (t) => {
  const { cluster, lines } = traced();
  const withC = ({ from, to }: Message): boolean => from === 'c' || to === 'c';
  cluster.hold = withC;
  cluster.elect('a');
  cluster.propose('a', 'x', 'y');
  cluster.settle();
  cluster.snapshot('a', cluster.node('a').raft.state.log.applied);
  cluster.tick('a', 10);
  cluster.settle();
  const chunk = cluster.network.find(({ type }) => type === 'installSnapshot');
  t.truthy(chunk);
  cluster.hold = (message) => withC(message) && message !== chunk;
  cluster.settle();
  t.is(cluster.node('c').raft.state.term, cluster.node('a').raft.state.term);
  checkTrace(parsed(lines));

  cluster.hold = () => true;
  cluster.sendAgain('a');
  const late = cluster.network.find(({ type }) => type === 'installSnapshot');
  t.truthy(late);
  cluster.network.length = 0;
  cluster.hold = ({ from, to }) => from === 'a' || to === 'a';
  cluster.tick('b', 20);
  cluster.tick('c', 20);
  cluster.elect('b');
  cluster.hold = () => true;
  cluster.network.length = 0;
  cluster.step(late!);
  const [stale] = cluster.network;
  t.like(stale, { type: 'installSnapshotResponse', stale: true });
  cluster.step(stale!);
  t.like(cluster.node('a').raft.state, {
    term: cluster.node('b').raft.state.term,
    current: { role: 'follower' },
  });
  checkTrace(parsed(lines));
});

test('the simulator’s runs match the specification', async (t) => {
  let checked = 0;
  let snapshots = 0;
  // About one run in ten sends a snapshot, and which ones do changes with the code that runs.
  for (let seed = 1; seed <= 12 || (snapshots === 0 && seed <= 120); seed += 1) {
    const lines: string[] = [];
    await simulate({ seed, isSpecified: true, traceTo: (line) => void lines.push(line) });
    checked += checkTrace(parsed(lines)).lines;
    snapshots += lines.filter(receivesSnapshot).length;
  }
  t.true(checked > 1000);
  t.true(snapshots > 0);
});

interface Broken {
  readonly what: string;
  readonly says: RegExp;
  readonly breaks: (lines: Line[]) => Line[];
}

const without = (lines: Line[], which: (line: Line, at: number) => boolean): Line[] => {
  const at = lines.findIndex(which);
  return lines.filter((_, other) => other !== at);
};

/** Changes the first line that `which` finds; what is given replaces fields of the event. */
const changed = (lines: Line[], which: (line: Line) => boolean, fields: (line: Line) => object): Line[] => {
  const at = lines.findIndex(which);
  return lines.map((line, other) =>
    other === at ? { ...line, event: { ...line.event, ...fields(line) } } : line,
  );
};

const named = (name: string, type?: string) => (line: Line) =>
  line.event.name === name && (type === undefined || line.event.msg?.type === type);

const grant = (line: Line): boolean =>
  line.event.msg?.type === 'MsgVoteResp' && line.event.msg.from !== line.event.msg.to;

const BROKEN: readonly Broken[] = [
  {
    what: 'a leader without the votes',
    says: /no majority has voted/,
    breaks: (lines) => lines.filter((line) => line.event.name !== 'ReceiveRequestVoteResponse'),
  },
  {
    what: 'a message that nobody sent',
    says: /nobody has sent that/,
    breaks: (lines) => without(lines, named('SendRequestVoteRequest')),
  },
  {
    what: 'a message that came twice',
    says: /nobody has sent that/,
    breaks: (lines) =>
      lines.flatMap((line) => (line.event.name === 'ReceiveRequestVoteResponse' ? [line, line] : [line])),
  },
  {
    what: 'a vote that was never durable',
    says: /its term is not durable|the vote is not durable/,
    breaks: (lines) => {
      const vote = lines.findIndex((line) => line.event.name === 'SendRequestVoteResponse' && grant(line));
      const voter = lines[vote]?.event.nid;
      return lines.filter((line, at) => at > vote || line.event.name !== 'Ready' || line.event.nid !== voter);
    },
  },
  {
    what: 'an acknowledgement before its entries are durable',
    says: /the entries are not durable/,
    breaks: (lines) => {
      const acked = lines.findIndex(
        ({ event }) =>
          event.name === 'SendAppendEntriesResponse' &&
          event.msg?.type === 'MsgAppResp' &&
          event.msg.to !== event.nid,
      );
      const own = lines.findLastIndex(
        (line, at) => at < acked && line.event.name === 'Ready' && line.event.nid === lines[acked]?.event.nid,
      );
      return lines.filter((_, at) => at !== own);
    },
  },
  {
    what: 'a commit that no majority holds',
    says: /the state is/,
    breaks: (lines) =>
      changed(lines, named('Commit'), ({ event }) => ({ state: { ...event.state, commit: event.log } })),
  },
  {
    what: 'a commit without the answers',
    says: /the state is/,
    breaks: (lines) => lines.filter((line) => !named('ReceiveAppendEntriesResponse', 'MsgAppResp')(line)),
  },
  {
    what: 'a term that goes back',
    says: /the state is/,
    breaks: (lines) =>
      changed(lines, named('BecomeLeader'), ({ event }) => ({
        state: { ...event.state, term: event.state.term - 1 },
      })),
  },
  {
    what: 'a second vote in a term',
    says: /the state is/,
    breaks: (lines) =>
      changed(lines, named('ReceiveAppendEntriesRequest'), ({ event }) => ({
        state: { ...event.state, vote: '3' },
      })),
  },
  {
    what: 'a heartbeat that commits what may not match',
    says: /not known to match/,
    breaks: (lines) =>
      changed(lines, named('SendAppendEntriesRequest', 'MsgHeartbeat'), ({ event }) => ({
        msg: { ...event.msg, commit: 99 },
      })),
  },
  {
    what: 'an entry out of nothing',
    says: /its own answer is for its whole log/,
    breaks: (lines) => without(lines, named('Replicate')),
  },
  {
    what: 'a later term without a step down',
    says: /become a follower first/,
    breaks: (lines) => without(lines, named('BecomeFollower')),
  },
];

for (const { what, says, breaks } of BROKEN) {
  test(`an invalid trace is refused: ${what}`, (t) => {
    const lines = electedAndWritten();
    t.notThrows(() => checkTrace(lines));
    const broken = breaks(lines);
    t.notDeepEqual(broken, lines);
    t.throws(() => checkTrace(broken), { message: says });
  });
}

test('the format is that of etcd’s state traces', (t) => {
  const lines = electedAndWritten();
  const first = lines.find(
    ({ event }) => event.name === 'SendAppendEntriesRequest' && event.msg?.type === 'MsgApp',
  );
  t.deepEqual(first, {
    tag: 'trace',
    event: {
      name: 'SendAppendEntriesRequest',
      nid: '1',
      state: { term: 2, vote: '1', commit: 1 },
      role: 'StateLeader',
      log: 2,
      conf: [['1', '2', '3'], []],
      msg: {
        ...{ type: 'MsgApp', term: 2, from: '1', to: '2', entries: 1, logTerm: 1, index: 1, commit: 1 },
        ...{ vote: '0', reject: false, rejectHint: 0 },
      },
    },
  } as unknown as Line);
  t.false(lines.some(({ event }) => /PreVote|preVote|timeoutNow/.test(JSON.stringify(event))));
});

interface ChangeLine {
  readonly event: {
    readonly name: string;
    readonly nid: string;
    readonly prop?: { readonly cc: object };
  };
}

test('membership changes are written as in etcd-io/raft: single changes, and a flat list of voters', (t) => {
  const { cluster, lines } = traced(1, ['d']);
  cluster.elect('a');
  cluster.settle();
  const lengthOf = (): number => cluster.node('a').raft.state.log.lastIndex;
  /** The changes in the leader's trace: those that it proposes, and those that it applies. */
  const written = (change: () => string): readonly unknown[] => {
    const [line, length] = [lines.length, lengthOf()];
    t.is(change(), 'taken');
    cluster.run(10);
    const events = lines.slice(line).map((text) => (JSON.parse(text) as ChangeLine).event);
    const own = events.filter(({ nid }) => nid === '1');
    const appended = own.filter(({ name }) => name === 'Replicate' || name === 'ChangeConf');
    t.is(appended.length, lengthOf() - length, 'every entry is in the trace');
    return own.flatMap(({ prop }) => (prop === undefined ? [] : [prop.cc]));
  };
  const proposes = (nid: string, action: string): object => ({ changes: [{ nid, action }] });
  const addresses = { raft: 'x', rpc: 'x', http: 'x' };
  const three = { newconf: ['1', '2', '3'] };
  const four = { newconf: ['1', '2', '3', '4'] };
  t.deepEqual(
    written(() => cluster.add('a', 'd')),
    [proposes('4', 'AddLearner'), three],
  );
  t.deepEqual(
    written(() => cluster.change('a', { type: 'readdress', id: 'b', addresses })),
    [three],
  );
  t.deepEqual(
    written(() => cluster.change('a', { type: 'promote', id: 'd' })),
    [proposes('4', 'AddNewServer'), four, four],
  );
  t.deepEqual(
    written(() => cluster.change('a', { type: 'remove', id: 'd' })),
    [proposes('4', 'RemoveServer'), three, three],
  );
});

test('tracing does not change the run of a seed, membership changes included', async (t) => {
  const seed = 7;
  const lines: string[] = [];
  const { digest } = await simulate({ seed, traceTo: (line) => void lines.push(line) });
  t.is(digest, (await simulate({ seed })).digest);
  t.true(lines.some((line) => line.includes('"ChangeConf"')));
});
