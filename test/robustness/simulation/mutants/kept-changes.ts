/** Mutants of kept changes, which the swarm's actor `editors` finds. */

import type { Mutant } from './mutants.js';

export const KEPT_MUTANTS: readonly Mutant[] = [
  {
    name: 'entry-has-one-author',
    breaks: 'each command has its own author, also in a shared batch',
    original: 'workingSet.author = command.author;',
    replacement: 'workingSet.author ??= command.author;',
    features: ['editors', 'users'],
  },
  {
    name: 'kept-blob-is-not-copied',
    breaks: 'a kept change has the value that it replaced, also if that is a blob',
    original: 'yield* readValue(workingSet, previous)',
    replacement: 'inlineValue(previous)',
    features: ['editors'],
  },
  {
    name: 'revert-has-no-condition',
    breaks: 'a revert overwrites no change that it has not seen',
    original: '{ ifRevision, keepTtl }',
    replacement: '{ keepTtl }',
    features: ['editors'],
  },
].map((mutant) => ({ ...mutant, workload: 'swarm' }));
