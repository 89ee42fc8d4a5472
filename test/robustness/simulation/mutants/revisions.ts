/** Mutants in which two readers of one revision disagree, which the swarm finds. */

import type { Mutant } from './mutants.js';

const IS_FIRST_PAGE = 'const isFirst = expire !== undefined &&';

export const REVISION_MUTANTS: readonly Mutant[] = [
  {
    name: 'transaction-page-hides-expired',
    breaks: "a transaction's first page has the keys that the log has not deleted by its revision",
    original: IS_FIRST_PAGE,
    replacement: `${IS_FIRST_PAGE} query.forTxn !== true &&`,
    features: ['expiries'],
  },
  {
    name: 'initial-entries-hide-expired',
    breaks: 'the first page of a plain listing or of a watch adds up with the events after it',
    original: IS_FIRST_PAGE,
    replacement: `${IS_FIRST_PAGE} query.forTxn === true &&`,
    features: ['expiries'],
  },
  {
    name: 'commit-keeps-compared-expired',
    breaks: 'a transaction deletes the expired keys in its compared ranges',
    original: 'view.skippedRows.size > 0 &&',
    replacement: 'false &&',
    features: ['expiries'],
  },
  {
    name: 'mirror-passes-erased-write',
    breaks: 'a mirror never stops between an erased write and its successor',
    original: 'watch.erasedWrites > erasedWrites',
    replacement: 'false',
    features: ['eraser'],
  },
].map((mutant) => ({ ...mutant, workload: 'swarm' }));
