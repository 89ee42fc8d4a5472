/** What a command reads and writes. Rights follow from it, whichever API has sent the command. */

import type { LeaseId } from '../codec/integers.js';
import type { KeyOrRange } from './operation.js';

/** A command reads a key if its result reveals more than the outcome of its own write. */
export type KeyAccess = { readonly right: 'read' | 'write' } & (
  | { readonly keys: KeyOrRange }
  | { readonly prefix: string }
);

export interface Access {
  /** Those of all branches, since it is not known beforehand which one is taken. */
  readonly keys: readonly KeyAccess[];
  /** The leases to which it attaches keys. */
  readonly leases: readonly LeaseId[];
}
