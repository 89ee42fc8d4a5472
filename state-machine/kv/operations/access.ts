/**
 * Lists what a command reads and writes. The rights that it needs follow from that, for every API.
 */

import type { LeaseId } from '../codec/integers.js';
import type { KeyOrRange } from './operation.js';

/** A command reads a key if its result reveals more than the outcome of its own write. */
export type KeyAccess = { readonly right: 'read' | 'write' } & (
  | { readonly keys: KeyOrRange }
  | { readonly prefix: string }
);

export interface Access {
  /** The accesses of all branches, since the branch that will run isn't known in advance. */
  readonly keys: readonly KeyAccess[];
  /** The leases to which the command attaches keys. */
  readonly leases: readonly LeaseId[];
}
