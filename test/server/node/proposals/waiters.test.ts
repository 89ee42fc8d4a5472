import test from 'ava';
import type { ProposalOutcome } from '../../../../server/node/proposals/waiters.js';
import { ProposalWaiters } from '../../../../server/node/proposals/waiters.js';

function waiting(): { waiters: ProposalWaiters; add: (index: number, term: number) => ProposalOutcome[] } {
  const waiters = new ProposalWaiters();
  return {
    waiters,
    add(index, term) {
      const outcomes: ProposalOutcome[] = [];
      waiters.add(index, term, [(outcome) => void outcomes.push(outcome)]);
      return outcomes;
    },
  };
}

const result = { status: 'set', revision: 5 } as const;

test('a proposal is applied with its entry, once', (t) => {
  const { waiters, add } = waiting();
  const outcomes = add(5, 2);
  waiters.applied(4, 2, [result]);
  t.deepEqual(outcomes, []);
  waiters.applied(5, 2, [result]);
  waiters.applied(5, 2, [result]);
  waiters.abandon();
  t.deepEqual(outcomes, [{ status: 'applied', index: 5, result }]);
  t.is(waiters.size, 0);
});

test('a proposal is overwritten when an entry of another term is applied at its index', (t) => {
  const { waiters, add } = waiting();
  const [byCommand, byNoop] = [add(5, 2), add(6, 2)];
  waiters.applied(5, 3, [result]);
  waiters.applied(6, 3, []);
  t.deepEqual([...byCommand, ...byNoop], [{ status: 'overwritten' }, { status: 'overwritten' }]);
  t.is(waiters.size, 0);
});

test('all pending proposals of earlier terms are overwritten once an entry of a later one is applied before them', (t) => {
  const { waiters, add } = waiting();
  const [first, lost, later] = [add(5, 2), add(9, 2), add(7, 3)];
  waiters.applied(5, 2, [result]);
  t.deepEqual(lost, []);
  waiters.applied(6, 3, []);
  t.deepEqual([first[0]?.status, lost, later], ['applied', [{ status: 'overwritten' }], []]);
  waiters.applied(7, 3, [result]);
  t.is(later[0]?.status, 'applied');
  t.is(waiters.size, 0);
});

test('a proposal whose index is reused, but not committed, does not count as overwritten', (t) => {
  // Leader A of term 2 replicated (5, 2) to B, and lost it from its own log to a leader of term 3
  // that reached only A. A leads term 4 and appends (5, 4); B may still be elected in term 5, with
  // (5, 2) in its log, and commit it.
  const { waiters, add } = waiting();
  const first = add(5, 2);
  const second = add(5, 4);
  t.deepEqual(first, [{ status: 'unresolved' }]);
  waiters.applied(5, 2, [result]);
  t.deepEqual(second, [{ status: 'overwritten' }]);
});

test('commands of a batch each get their own result, and are overwritten together', (t) => {
  const { waiters } = waiting();
  const outcomes: ProposalOutcome[] = [];
  const settle = (outcome: ProposalOutcome): void => void outcomes.push(outcome);
  waiters.add(5, 2, [settle, settle]);
  waiters.add(6, 2, [settle, settle]);
  t.is(waiters.size, 4);
  waiters.applied(5, 2, [result, { status: 'not-found', revision: 5 }]);
  waiters.applied(6, 3, [result, result]);
  t.deepEqual(outcomes, [
    { status: 'applied', index: 5, result },
    { status: 'applied', index: 5, result: { status: 'not-found', revision: 5 } },
    { status: 'overwritten' },
    { status: 'overwritten' },
  ]);
  t.is(waiters.size, 0);
  t.is(waiters.added, 4);
});

test('abandoned proposals are unresolved', (t) => {
  const { waiters, add } = waiting();
  const outcomes = [add(5, 2), add(6, 2)];
  waiters.abandon();
  t.deepEqual(outcomes.flat(), [{ status: 'unresolved' }, { status: 'unresolved' }]);
  t.is(waiters.size, 0);
});

test('proposals skipped by a snapshot are unresolved, and later ones keep waiting', (t) => {
  const { waiters, add } = waiting();
  const [before, at, behind] = [add(5, 2), add(6, 2), add(7, 2)];
  waiters.skipped(6);
  t.deepEqual([...before, ...at], [{ status: 'unresolved' }, { status: 'unresolved' }]);
  t.deepEqual(behind, []);
  t.is(waiters.size, 1);
});
