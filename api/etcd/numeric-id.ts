/** etcd's clients identify clusters and members by numbers. */

import { createHash } from 'node:crypto';

const ID_BYTES = 6;

/** Derives the number of a member or cluster from its name; never 0. */
export function numericId(name: string): number {
  return createHash('sha256').update(name).digest().readUIntBE(0, ID_BYTES) || 1;
}
