/** Mutants of quotas, which the workload `quotas` finds. */

import type { Mutant } from './mutants.js';

const GUARD = 'server/node/proposals/quota-guard.js';

export const QUOTA_MUTANTS: readonly Mutant[] = [
  {
    name: 'ledger-outlives-its-quota',
    file: GUARD,
    breaks: 'a change of a quota makes the leader count again',
    original: 'basis.quotaChanges === this.#quotaChanges &&',
    replacement: '',
    workload: 'quotas',
  },
  {
    name: 'ledger-outlives-its-term',
    file: GUARD,
    breaks: 'a node that leads again counts what other leaders have stored',
    original: 'basis?.term === this.#options.node.state.term &&',
    replacement: 'basis !== undefined &&',
    workload: 'quotas',
    faults: ['transfer'],
  },
  {
    name: 'recount-misses-proposals',
    file: GUARD,
    breaks: 'a recount waits until all that was proposed is applied',
    original: '(await this.#drain(term)) && ',
    replacement: '',
    workload: 'quotas',
  },
  {
    name: 'last-byte-refused',
    file: 'server/node/proposals/quota-ledger.js',
    breaks: 'all of a quota can be used',
    original: 'used + added > max',
    replacement: 'used + added >= max',
    workload: 'quotas',
  },
];
