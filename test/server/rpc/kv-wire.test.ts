import test from 'ava';
import type { CommandResult } from '../../../state-machine/command.js';
import { readProposalOutcomes, wireOutcome } from '../../../server/rpc/methods/kv-wire.js';
import type { ProposalOutcome } from '../../../server/node/proposals/waiters.js';

/** One of each: a new kind of result needs one here. */
const RESULTS: { readonly [S in CommandResult['status']]: Extract<CommandResult, { status: S }> } = {
  set: { status: 'set', revision: 1 },
  compacted: { status: 'compacted', isRaised: true },
  'rule-overlaps': { status: 'rule-overlaps', prefix: 'config/' },
  'rules-full': { status: 'rules-full' },
  'expiry-backlog': { status: 'expiry-backlog' },
  'clock-set': { status: 'clock-set' },
  'rights-changed': { status: 'rights-changed' },
  enqueued: { status: 'enqueued', revision: 1, jobs: [{ id: 'é', duplicate: true }] },
  claimed: {
    status: 'claimed',
    revision: 1,
    more: true,
    jobs: [{ record: Buffer.from('{}'), value: Buffer.of(255) }],
  },
  settled: { status: 'settled', revision: 1, jobs: [{ id: 'a', state: 'lost' }] },
  'job-full': { status: 'job-full', id: 'a' },
  'not-a-job': { status: 'not-a-job', id: 'j' },
  'job-lost': { status: 'job-lost', id: 'a' },
  upgraded: { status: 'upgraded', format: 2 },
  granted: { status: 'granted', id: 7, ttlMs: 5 },
  renewed: { status: 'renewed', ttlsMs: [5, 0] },
  aborted: { status: 'aborted', failureId: 1 },
  incremented: { status: 'incremented', revision: 1, value: -5 },
  locked: { status: 'locked', revision: 2, key: 'l', token: 1 },
  'not-locked': { status: 'not-locked', revision: 2, position: 3, currentRevision: 1 },
  'holds-data': { status: 'holds-data', revision: 2, position: 0, currentRevision: 1 },
  unlocked: { status: 'unlocked', revision: 2, isReleased: true },
  'not-an-integer': { status: 'not-an-integer', key: 'n' },
  'out-of-bounds': { status: 'out-of-bounds', key: 'n', current: -5, ttlMs: 9 },
  'lease-exists': { status: 'lease-exists' },
  'leases-full': { status: 'leases-full' },
  'kept-alive': { status: 'kept-alive', ttlMs: 5 },
  'lease-ended': { status: 'lease-ended', revision: 9, deleted: 2 },
  'no-lease': { status: 'no-lease' },
  'lease-full': { status: 'lease-full' },
  deleted: { status: 'deleted', revision: 1 },
  'not-found': { status: 'not-found', revision: 1 },
  'revision-mismatch': { status: 'revision-mismatch', currentRevision: 1 },
  'session-expired': { status: 'session-expired' },
  'session-conflict': { status: 'session-conflict' },
  registered: { status: 'registered', clientId: 1 },
  'sessions-full': { status: 'sessions-full' },
  marked: { status: 'marked', chain: 'c'.repeat(16) },
  attested: { status: 'attested', node: 'n1', index: 1, chain: 'c'.repeat(16) },
  expired: { status: 'expired', count: 1 },
  txn: {
    status: 'txn',
    revision: 1,
    results: [
      { status: 'set' },
      { status: 'got', revision: 1, value: Buffer.from([0, 255]) },
      { status: 'got', revision: 1, value: Buffer.alloc(0), ttlMs: 0, pauseTtl: true },
    ],
  },
  compared: {
    status: 'compared',
    succeeded: false,
    revision: 9,
    newest: { revision: 8, commandIndex: 3 },
    results: [
      { count: 0, entries: [] },
      {
        count: 2,
        entries: [
          {
            ...{ key: 'é', value: Buffer.from([0, 255]), revision: 8, ttlMs: 0 },
            ...{ commandIndex: 3, created: { revision: 7, commandIndex: 1 }, version: 2, lease: 5 },
          },
        ],
      },
    ],
  },
  'key-missing': { status: 'key-missing' },
  'check-failed': { status: 'check-failed', failed: [0] },
  'prefix-deleted': { status: 'prefix-deleted', revision: 1, deleted: 2 },
  'too-large': { status: 'too-large' },
};

test('every result of a command is returned unchanged by the leader, whatever shares its call', (t) => {
  const outcomes = Object.values(RESULTS).map((result): ProposalOutcome => ({
    status: 'applied',
    index: 1,
    result,
  }));
  const sent: unknown = JSON.parse(JSON.stringify(outcomes.map((outcome) => wireOutcome(outcome))));
  t.deepEqual(readProposalOutcomes(sent, outcomes.length), outcomes);
});
