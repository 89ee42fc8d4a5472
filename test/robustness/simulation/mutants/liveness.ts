/** Mutants of elections on slow disks, and of handovers. */

import type { Mutant } from './mutants.js';

const FAULTS: readonly Omit<Mutant, 'workload'>[] = [
  {
    name: 'candidate-forgets-votes',
    breaks: 'a candidate counts the votes that arrive after its election timeout',
    original: "if (state.current.role === 'candidate')\n        requestVotes(state, false);",
    replacement: 'if (false)\n        requestVotes(state, false);',
  },
  {
    name: 'slow-leader-always-leaves',
    breaks: 'a leader stays if all disks are as slow as its own',
    original: 'if (this.#times.isWriteUsual())',
    replacement: 'if (false)',
  },
  {
    name: 'handovers-unlimited',
    breaks: 'a cluster makes at most one automatic transfer in ten minutes',
    original: 'export const HANDOVER_INTERVAL_MS = 10 *',
    replacement: 'export const HANDOVER_INTERVAL_MS = 0 *',
  },
];

export const LIVENESS_MUTANTS: readonly Mutant[] = [
  ...FAULTS.map((fault) => ({ ...fault, workload: 'liveness' as const })),
  {
    name: 'stall-handovers-unlimited',
    breaks: 'the limit of one transfer in ten minutes covers stalled leaders too',
    original: 'return term !== this.#permittedTerm && sinceMs < HANDOVER_INTERVAL_MS;',
    replacement: 'return false;',
    workload: 'swarm',
    features: ['sick-leaders', 'host-probes'],
  },
];
