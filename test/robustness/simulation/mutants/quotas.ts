/** Mutants of quotas, which the workload `quotas` finds. */

import type { Mutant } from './mutants.js';

export const QUOTA_MUTANTS: readonly Mutant[] = [
  {
    name: 'ledger-outlives-its-quota',
    breaks: 'a change of a quota makes the leader count again',
    original: 'this.#accounts.set({ prefix, keysMax: 1, bytesMax: 1, keys: Infinity, bytes: Infinity });',
    replacement: ';',
    workload: 'quotas',
  },
  {
    name: 'ledger-outlives-its-term',
    breaks: 'a node that leads again counts what other leaders have stored',
    original: 'basis?.term === this.#options.node.state.term &&',
    replacement: 'basis !== undefined &&',
    workload: 'quotas',
    faults: ['transfer'],
  },
  {
    name: 'recount-misses-proposals',
    breaks: 'a recount waits until all that was proposed is applied',
    original: '(await this.#drain(term)) && ',
    replacement: '',
    workload: 'quotas',
  },
  {
    name: 'last-byte-refused',
    breaks: 'all of a quota can be used',
    original: 'used + added > max',
    replacement: 'used + added >= max',
    workload: 'quotas',
  },
];
