/** Members skip an entry together or not at all, whatever their operator does. */

import test from 'ava';
import fc from 'fast-check';
import type { SkipReport } from '../../../server/rpc/methods/skip-methods.js';
import { decideSkip } from '../../../server/startup/failed-entry/decide-skip.js';

const ENTRY = { index: 5, term: 1 };
const ENDED = [{ term: 1, applied: 4 }];

interface Member {
  report: SkipReport;
  /** Its release can apply the entry. */
  isMended: boolean;
  isWaiting: boolean;
  /** The answers that it has collected, which may be outdated by the time it decides. */
  readonly heard: Map<string, SkipReport | undefined>;
}

const EVENT = fc.record({
  at: fc.nat(2),
  kind: fc.oneof(
    { weight: 20, arbitrary: fc.constantFrom('ask', 'decide') },
    { weight: 2, arbitrary: fc.constantFrom('restart', 'restart without the option', 'upgrade') },
  ),
});

function tryEntry(member: Member): void {
  const { report, isMended, isWaiting } = member;
  if (report.skipped.length > 0 || report.applied >= ENTRY.index) return;
  if (isMended) member.report = { ...report, applied: ENTRY.index };
  else if (isWaiting) member.report = { ...report, blockedAt: ENTRY };
}

function restart(member: Member, hasOption: boolean): void {
  const { prepared } = member.report;
  member.isWaiting = hasOption || prepared !== undefined;
  member.report = { ...member.report, blockedAt: undefined, hasTried: member.isWaiting };
  for (const id of member.heard.keys()) member.heard.set(id, undefined);
  if (prepared === undefined) tryEntry(member);
}

function step(member: Member, decide: typeof decideSkip): void {
  const { action } = decide({ ...member.report, endedTerms: ENDED }, member.heard);
  if (action === 'try') tryEntry(member);
  else if (action === 'prepare') member.report = { ...member.report, prepared: ENTRY };
  else if (action !== 'wait') {
    const skipped = action === 'skip' ? [ENTRY] : member.report.skipped;
    member.report = { skipped, applied: member.report.applied, hasTried: true };
    member.isWaiting = false;
    tryEntry(member);
  }
}

function agreement(decide: typeof decideSkip) {
  return fc.property(fc.array(EVENT, { maxLength: 80, size: 'max' }), (events) => {
    const members = [0, 1, 2].map((at): Member => ({
      report: { skipped: [], applied: 4, hasTried: true, blockedAt: at === 2 ? undefined : ENTRY },
      isMended: false,
      isWaiting: true,
      heard: new Map([1, 2].map((offset) => [String((at + offset) % 3), undefined])),
    }));
    const ask = ({ heard }: Member): void =>
      heard.forEach((_, id) => heard.set(id, members[Number(id)]!.report));
    for (const { at, kind } of events) {
      const member = members[at]!;
      member.isMended ||= kind === 'upgrade';
      if (kind === 'ask') ask(member);
      else if (kind !== 'decide') restart(member, kind === 'restart');
      else if (member.isWaiting) step(member, decide);
    }
    for (const member of members) restart(member, true);
    for (const member of [...members, ...members, ...members]) {
      ask(member);
      if (member.isWaiting) step(member, decide);
    }
    const wasApplied = members.some(({ report }) => report.applied >= ENTRY.index);
    return members.every(({ report }) => report.skipped.length === (wasApplied ? 0 : 1));
  });
}

test('all members skip an entry, unless one has applied it, and then none does', (t) => {
  t.notThrows(() => fc.assert(agreement(decideSkip), { numRuns: 1000 }));
});

test('the generator finds members that skip without preparing', (t) => {
  const hasty: typeof decideSkip = (own, others) => {
    const next = decideSkip(own, others);
    return next.action === 'prepare' ? { ...next, action: 'skip' } : next;
  };
  t.true(fc.check(agreement(hasty), { numRuns: 1000, endOnFailure: true }).failed);
});

/** A leader of the entry's term or a later one, whose state has lost the entry since. */
const LEADER = fc.record({ at: fc.nat(2), applied: fc.integer({ min: 3, max: 5 }), wasKilled: fc.boolean() });

function keepsAcknowledged(decide: typeof decideSkip) {
  return fc.property(fc.array(LEADER, { minLength: 1, maxLength: 3 }), (history) => {
    const leaders = history.map((leader, turn) => ({ ...leader, term: ENTRY.term + turn }));
    const report = (member: number): SkipReport => {
      const led = leaders.filter(({ at }) => at === member);
      const pendingTerms = led.map(({ term }) => term);
      const endedTerms = led.filter(({ wasKilled }) => !wasKilled);
      return { skipped: [], applied: 4, hasTried: true, blockedAt: ENTRY, pendingTerms, endedTerms };
    };
    const { action } = decide(report(0), new Map([1, 2].map((at) => [`n${at}`, report(at)])));
    if (leaders.some(({ applied }) => applied >= ENTRY.index)) return action === 'wait';
    return action === 'prepare' || leaders.some(({ wasKilled }) => wasKilled);
  });
}

test('an entry that some leader has applied is not skipped at a replay', (t) => {
  t.notThrows(() => fc.assert(keepsAcknowledged(decideSkip), { numRuns: 1000 }));
});

test('the generator finds members that overlook a later leader', (t) => {
  const hasty: typeof decideSkip = (own, others) => decideSkip({ ...own, pendingTerms: [] }, others);
  t.true(fc.check(keepsAcknowledged(hasty), { numRuns: 1000, endOnFailure: true }).failed);
});

test('a node drops its state only for a member that has applied the entry, and can be elected', (t) => {
  const own = { skipped: [], hasTried: true, applied: 4, blockedAt: ENTRY, last: ENTRY };
  const holder = { skipped: [], hasTried: true, applied: 5, last: ENTRY, mayLead: true };
  const decide = (one: SkipReport, other: SkipReport) => decideSkip(one, new Map([['n1', other]])).action;
  t.is(decide(own, holder), 'fetch');
  t.is(decide(own, { ...holder, mayLead: false }), 'wait');
  t.is(decide({ ...own, last: { index: 6, term: 2 } }, holder), 'wait');
});
