/** Mutants of `kv apply` and `kv revert --prefix`. */

import type { Mutant } from './mutants.js';

/** The swarm's actor `deployers` finds these. */
export const PLAN_MUTANTS: readonly Mutant[] = [
  {
    name: 'plan-has-no-range',
    breaks: 'a plan has a revision of its own, and with --prune it leaves no other key',
    original: '[createRangeCompare(plan), ...ofKeys]',
    replacement: 'ofKeys',
  },
  {
    name: 'plan-has-no-condition',
    breaks: 'a plan overwrites no change that it has not shown',
    original: 'value: to.value, ...condition',
    replacement: 'value: to.value',
  },
].map((mutant) => ({ ...mutant, workload: 'swarm', features: ['deployers'] }));

/** The swarm never compacts, so `test/release/sweeps/reverts.test.ts` looks for these. */
export const REVERT_MUTANTS: readonly Mutant[] = [
  {
    name: 'undo-overwrites-later-change',
    breaks: 'an undo stops at a later change of the same key',
    original: 'refuseKeys(changedAgain,',
    replacement: 'refuseKeys([],',
  },
  {
    name: 'revert-trusts-new-rule',
    breaks: 'a rule knows nothing of the keys that were deleted before it',
    original: 'return rule.id;',
    replacement: 'return 0;',
  },
  {
    name: 'revert-trusts-full-rule',
    breaks: 'a full rule may have forgotten a deleted key',
    original: 'rule.first === 0',
    replacement: 'true',
  },
  {
    name: 'revert-trusts-creation',
    breaks: 'a key may have existed before its oldest kept creation',
    original: 'at < changesSince',
    replacement: 'false',
  },
  {
    name: 'revert-trusts-single-creation',
    breaks: 'under a limit of one change, a creation pushes out the delete before it',
    original: 'revisionsWithRoom.has(only.revision)',
    replacement: 'true',
  },
];
