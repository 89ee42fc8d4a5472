/** One banner for one cause, from the alarms that a node really raises. */

import test from 'ava';
import type { MemberStatus } from '../../../../api/types.js';
import { describeHealth, findProblems } from '../../../../apps/console/src/cluster/problems.js';
import { STATE_FORMAT } from '../../../../state-machine/kv/state-format.js';
import { type AlarmFacts, AlarmTracker, detectAlarms } from '../../../../server/observability/alarms.js';

const DOWN = { reachable: false };

/** The first one leads, unless `role` says otherwise. */
function membersOf(...changes: readonly Partial<MemberStatus>[]): readonly MemberStatus[] {
  return changes.map((change, at) => {
    const role = at === 0 ? 'leader' : 'follower';
    return { id: `n${at + 1}`, http: 'h:1', voter: true, reachable: true, role, ...change } as MemberStatus;
  });
}

function problemsOf(members: readonly MemberStatus[], facts: Partial<AlarmFacts> = {}) {
  const leader = members.find(({ role }) => role === 'leader')?.id;
  const found = detectAlarms({
    ...{ self: 'n1', nowMs: 0, leader, members, vitals: new Map(), unreachable: [] },
    ...{ reserveBytes: 0, quotaBytes: 0, storedBytes: 0, nodes: [] },
    ...{ isPeerSecretMissing: false, stateFormat: STATE_FORMAT },
    ...facts,
  });
  const alarms = new AlarmTracker().update(found, 0);
  const problems = findProblems({ members, leaderId: leader ?? null }, alarms);
  return {
    alarms,
    problems,
    texts: problems.map(({ level, messages }) => `${level}: ${messages.join(' ')}`),
  };
}

test('a dead node is one problem, with all that follows from it', (t) => {
  const { alarms, problems } = problemsOf(membersOf({}, {}, DOWN), { stateFormat: STATE_FORMAT - 1 });
  t.is(alarms.length, 3);
  t.like(problems, { length: 1, 0: { level: 'critical', nodes: ['n3'] } });
  t.regex(
    problems[0]!.messages.join(' '),
    /^n3 is not responding\. 2 of 3 voters are up\. If .* The upgrade /,
  );
});

test('an outage is as severe as the margin that it leaves', (t) => {
  const follower = { role: 'follower' } as const;
  const texts = [
    membersOf({}, {}, {}, {}, DOWN),
    membersOf({}, {}, {}, DOWN, DOWN),
    membersOf({}, {}, {}, { ...DOWN, voter: false }),
    membersOf(follower, {}, DOWN),
    membersOf(follower, DOWN, DOWN),
  ].map((members) => problemsOf(members).texts);
  const noLeader = 'critical: There is no leader, so nothing can be written.';
  t.deepEqual(texts, [
    ['warning: n5 is not responding. 4 of 5 voters are up. The cluster can tolerate one failure.'],
    ['critical: n4 and n5 are not responding. 3 of 5 voters are up. If one more fails, writes will stop.'],
    ['warning: n4 is not responding. 3 of 3 voters are up. The cluster can tolerate one failure.'],
    [`${noLeader} n3 is not responding. An election is in progress.`],
    [`${noLeader} n2 and n3 are not responding. 1 of 3 voters is up, and 2 are needed.`],
  ]);
});

test('other causes have their own problems, the critical ones first', (t) => {
  const members = membersOf({}, { lagEntries: 20_000 }, { lagEntries: 30_000 });
  const { problems } = problemsOf(members, { quotaBytes: 10, storedBytes: 10 });
  t.deepEqual(
    problems.map(({ cause, nodes, remedies }) => [cause, nodes, remedies.length]),
    [
      ['quota-near', [], 1],
      ['follower-lags', ['n2', 'n3'], 1],
    ],
  );
});

test('an outage ends with the status, although the last alarms still name it', (t) => {
  const { alarms } = problemsOf(membersOf({}, {}, DOWN));
  const status = { members: membersOf({}, {}, {}), leaderId: 'n1' };
  t.deepEqual(findProblems(status, alarms), []);
  t.is(describeHealth(status), 'All 3 voters are up. The cluster can tolerate one failure.');
});

test('a stalled node is named before the healthy node whose calls were slow', (t) => {
  const peerSecret = { fingerprint: '', graceLeftMs: 0 };
  const node = { isDiskStalled: false, unreachableRpcs: [], hasBackups: false, peerSecret };
  const stalls = Array.from({ length: 6 }, () => ({ notRunning: 7300, disk: 0 }));
  const handover = { from: 'n3', cause: 'not-running', ageMs: 60_000 } as const;
  const nodes = [
    { ...node, id: 'n1', slowPeriods: 6, handover },
    { ...node, id: 'n3', slowPeriods: 0, stalls },
  ];
  const { texts } = problemsOf(membersOf({}, {}, {}), { nodes });
  t.is(texts.length, 1);
  t.regex(texts[0]!, /^warning: n3 was not running for 73% of the last minute\. n3 handed .* calls to n1 /);
});
