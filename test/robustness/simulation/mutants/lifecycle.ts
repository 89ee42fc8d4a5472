/** Mutants of starts and stops. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'stopping-leader-archives-nothing',
    breaks: 'a node that is elected while it stops archives its writes',
    original: '!isMember ||',
    replacement: '!isMember || this.#parts.node.state.vote === this.#parts.node.state.id ||',
  },
  {
    name: 'silent-owner-taken-over',
    breaks: 'a node that has seen the owner alive waits for a clean close',
    original: 'o.wasSeenAlive && !o.isClosed',
    replacement: 'false',
  },
  {
    name: 'recorded-members-evicted',
    breaks: 'a restore waits for the members that the archive records',
    original: 'findMissingMembers(e).length > 0',
    replacement: 'false',
  },
  {
    name: 'outdated-snapshot-votes',
    breaks: 'a disk under a new address does not vote beside members that have stayed',
    original: 'if (isOverseen(own, seats))',
    replacement: 'if (seats.some(({ log }) => log === undefined))',
  },
  {
    name: 'any-backup-taken-for-origin',
    breaks: 'a node with a backup joins only a cluster that began with that backup',
    original: 'backup === this.#backup.digest',
    replacement: 'backup !== null',
  },
];

export const LIFECYCLE_MUTANTS = MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'lifecycle' }));
