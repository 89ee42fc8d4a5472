import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import {
  CLUSTER_RULES,
  DISK_RULES,
  decideStart,
  type DiskRule,
} from '../../../server/startup/decision/decide-start.js';
import type {
  ClusterEvidence,
  DiskEvidence,
  OwnerEvidence,
} from '../../../server/startup/decision/evidence.js';

const MEMBER: DiskEvidence = {
  about: 'disk',
  hasLeader: false,
  move: undefined,
  isAccepted: false,
  requestedBy: 'nobody',
  isDamaged: false,
  isCopy: false,
  isRejoining: false,
  isUnused: false,
  others: 'peers',
  knowsCluster: true,
};
const MOVE = { original: 'silent', shares: 'seat', isPod: false } as const;
const DOUBTED = { ...MOVE, doubt: 'n2 does not answer' };
const ALONE = { others: 'none', knowsCluster: false } as const;

const CASES: readonly (readonly [string, Partial<DiskEvidence>, DiskRule])[] = [
  ['a healthy member', {}, 'keep'],
  ['an unused single node', { ...ALONE, isUnused: true }, 'keep'],
  ['an unused node that has peers now', { isUnused: true }, 'leave'],
  ['an unused node that is to join', { isUnused: true, others: 'join', hasLeader: true }, 'leave'],
  ['an unused node that finds nobody to join', { isUnused: true, others: 'join' }, 'keep'],
  ['a used node that is to join', { others: 'join' }, 'keep'],
  ['a copy of a member', { isCopy: true }, 'rejoin-copied'],
  ['a copy of an unused node with peers', { isCopy: true, isUnused: true }, 'rejoin-copied'],
  ['a copy of a single node', { ...ALONE, isCopy: true }, 'adopt-copy'],
  ['a copy with an open archive', { ...ALONE, isCopy: true, archiveUse: 'open' }, 'copy-shares-archive'],
  ['a member whose move is confirmed', { move: MOVE }, 'keep'],
  ['an unconfirmed move', { move: DOUBTED }, 'move-unconfirmed'],
  ['an unconfirmed move beside a leader', { move: DOUBTED, hasLeader: true }, 'rejoin-moved'],
  ['an accepted move', { move: DOUBTED, isAccepted: true }, 'copy-accepted'],
  ['a member whose original was seen', { move: { ...MOVE, original: 'seen' } }, 'copy-elsewhere'],
  ['a pod in another namespace', { move: { ...MOVE, isPod: true } }, 'copy-elsewhere'],
  ['an accepted pod', { move: { ...MOVE, isPod: true }, isAccepted: true }, 'copy-accepted'],
  ['a moved copy whose settings name nobody', { ...ALONE, isCopy: true, move: MOVE }, 'copy-elsewhere'],
  [
    'an accepted copy whose cluster runs',
    { isCopy: true, isAccepted: true, hasLeader: true },
    'rejoin-copied',
  ],
  [
    'a single pod that shares an archive',
    { ...ALONE, move: { ...MOVE, isPod: true, shares: 'archive' } },
    'copy-elsewhere',
  ],
  [
    'a single pod that shares nothing',
    { ...ALONE, move: { ...MOVE, isPod: true, shares: 'nothing' } },
    'keep',
  ],
  ['a damaged member', { isDamaged: true }, 'rejoin-damaged'],
  ['a damaged single node', { ...ALONE, isDamaged: true }, 'refuse-damaged'],
  ['a damaged copy of a single node', { ...ALONE, isDamaged: true, isCopy: true }, 'refuse-damaged'],
  ['--rejoin', { requestedBy: 'operator' }, 'rejoin-requested'],
  ['--rejoin with damage', { requestedBy: 'operator', isDamaged: true }, 'rejoin-requested'],
  ['--rejoin without a cluster', { ...ALONE, requestedBy: 'operator' }, 'refuse-rejoin'],
  ['an empty wrong cluster', { requestedBy: 'node', isUnused: true }, 'rejoin-requested'],
  [
    'an empty wrong cluster without addresses',
    { ...ALONE, requestedBy: 'node', isUnused: true },
    'refuse-rejoin',
  ],
  ['a wrong cluster that got a write meanwhile', { requestedBy: 'node' }, 'used-meanwhile'],
  ['an interrupted rejoin', { isRejoining: true }, 'resume-rejoin'],
  [
    'an interrupted rejoin, with --rejoin again',
    { isRejoining: true, requestedBy: 'operator' },
    'resume-rejoin',
  ],
  ['a copy of an interrupted rejoin', { isRejoining: true, isCopy: true }, 'rejoin-copied'],
  ['damage during a rejoin', { isRejoining: true, isDamaged: true }, 'rejoin-damaged'],
];

test('what a start does with its data directory', (t) => {
  for (const [name, facts, decision] of CASES)
    t.is(decideStart({ ...MEMBER, ...facts }).rule, decision, name);
});

test('whatever else holds, a damaged log is never used, and used data is never dropped without a cause', (t) => {
  const flags = ['isDamaged', 'isCopy', 'isRejoining', 'isUnused', 'knowsCluster'] as const;
  for (const requestedBy of ['nobody', 'operator', 'node'] as const)
    for (const others of ['none', 'peers', 'join'] as const)
      for (let bits = 0; bits < 2 ** flags.length; bits += 1) {
        const set = Object.fromEntries(flags.map((flag, at) => [flag, (bits & (1 << at)) !== 0]));
        const facts = { ...MEMBER, ...set, requestedBy, others };
        const decision = decideStart(facts).rule;
        const name = JSON.stringify(facts);
        if (facts.isDamaged) t.regex(decision, /^(rejoin|refuse)-/, name);
        else if (!facts.isCopy && !facts.isUnused && requestedBy !== 'operator')
          t.regex(decision, /^(keep|used-meanwhile|resume-rejoin)$/, name);
        if (!facts.knowsCluster) t.notRegex(decision, /^rejoin-/, name);
      }
});

/** `a2` is the node `a` at its second address. */
function nodes(...names: string[]) {
  return names.map((name) => ({ id: name[0]!, raft: name, rpc: name, http: name }));
}

function decideRestore(owner: Partial<OwnerEvidence>, more: Partial<ClusterEvidence> = {}): string {
  const silentOwner = {
    hasOtherName: false,
    isClosed: false,
    wasSeenAlive: false,
    isGivenUp: false,
    takeOver: '',
  };
  return decideStart({
    about: 'cluster',
    ...{ mustJoin: false, hasBackupFile: false, isPod: false, isFounder: false, hasListened: true },
    ...{ peers: nodes('a', 'b'), holders: [], empty: [], silent: [], dissenting: [], lackingBackup: [] },
    archive: {
      content: 'backups',
      isRequired: false,
      isManual: false,
      owner: { ...silentOwner, liveness: 'silent', members: nodes('a', 'b'), ...owner },
    },
    ...more,
  }).rule;
}

test('a restore needs every member accounted for', (t) => {
  const [grown, moved] = [nodes('a', 'b', 'c'), nodes('a2', 'b2')];
  t.is(decideRestore({}), 'restore');
  t.is(decideRestore({ members: grown, isClosed: true }), 'members-missing');
  t.is(decideRestore({ members: grown }, { empty: nodes('c') }), 'restore');
  t.is(decideRestore({ members: grown, isGivenUp: true }), 'restore');
  t.is(decideRestore({ members: moved }), 'members-missing');
  t.is(decideRestore({ members: moved, isClosed: true }), 'restore');
  t.is(decideRestore({ members: moved, isClosed: true }, { isPod: true }), 'members-missing');
  t.is(decideRestore({ members: nodes('z') }), 'restore');
});

test('neither a clean close nor an operator outweighs a sign of life', (t) => {
  const released = { isClosed: true, isGivenUp: true };
  t.is(decideRestore({ ...released, liveness: 'alive' }), 'owner-alive');
  t.is(decideRestore({ ...released, liveness: 'unknown' }), 'probing');
  t.is(decideRestore(released, { holders: nodes('c') }), 'cluster-exists');
});

test('the manual lists every rule with its action, in their order', (t) => {
  const page = readFileSync(path.join(ROOT, 'docs/reference/start.md'), 'utf8');
  const rows = [...page.matchAll(/^\| `([\w-]+)` +\|.*\| \*\*([\w ]+)\*\*/gm)];
  t.deepEqual(
    rows.map(([, name, action]) => [name, action]),
    [...DISK_RULES, ...CLUSTER_RULES].map(([name, action]) => [name, action]),
  );
});
