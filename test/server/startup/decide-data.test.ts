import test from 'ava';
import { decideData, type DataDecision, type DataFacts } from '../../../server/startup/data/decide-data.js';

const MEMBER: DataFacts = {
  requestedBy: 'nobody',
  isDamaged: false,
  isCopy: false,
  isRejoining: false,
  isUnused: false,
  others: 'peers',
  knowsCluster: true,
};
const ALONE = { others: 'none', knowsCluster: false } as const;

const CASES: readonly (readonly [string, Partial<DataFacts>, DataDecision])[] = [
  ['a healthy member', {}, 'keep'],
  ['an unused single node', { ...ALONE, isUnused: true }, 'keep'],
  ['an unused node that has peers now', { isUnused: true }, 'leave'],
  ['an unused node that is to join', { isUnused: true, others: 'join' }, 'leave-if-led'],
  ['a used node that is to join', { others: 'join' }, 'keep'],
  ['a copy of a member', { isCopy: true }, 'rejoin-copied'],
  ['a copy of an unused node with peers', { isCopy: true, isUnused: true }, 'rejoin-copied'],
  ['a copy of a single node', { ...ALONE, isCopy: true }, 'adopt-copy'],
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
  ['a wrong cluster that got a write meanwhile', { requestedBy: 'node' }, 'keep'],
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
  for (const [name, facts, decision] of CASES) t.is(decideData({ ...MEMBER, ...facts }), decision, name);
});

test('whatever else holds, a damaged log is never used, and used data is never dropped without a cause', (t) => {
  const flags = ['isDamaged', 'isCopy', 'isRejoining', 'isUnused', 'knowsCluster'] as const;
  for (const requestedBy of ['nobody', 'operator', 'node'] as const)
    for (const others of ['none', 'peers', 'join'] as const)
      for (let bits = 0; bits < 2 ** flags.length; bits += 1) {
        const set = Object.fromEntries(flags.map((flag, at) => [flag, (bits & (1 << at)) !== 0]));
        const facts = { ...MEMBER, ...set, requestedBy, others };
        const decision = decideData(facts);
        const name = JSON.stringify(facts);
        if (facts.isDamaged) t.regex(decision, /^(rejoin|refuse)-/, name);
        else if (!facts.isCopy && !facts.isUnused && requestedBy !== 'operator')
          t.regex(decision, /^(keep|resume-rejoin)$/, name);
        if (!facts.knowsCluster) t.notRegex(decision, /^rejoin-/, name);
      }
});
