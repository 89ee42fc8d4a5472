/**
 * Compares a replayed state's hash with the hashes that the nodes wrote to the log for the same
 * `mark` (`server/node/maintenance/verification.ts`).
 */

import type { ChainHash } from '../../state-machine/kv/hash-chain.js';
import type { Index } from '../../raft/entry.js';
import type { AppliedEntry } from '../../store/store.js';

export interface Comparison {
  /** The newest mark at which the hashes agree. */
  readonly confirmed: { readonly index: Index; readonly hash: ChainHash } | undefined;
  /** Describes the first mark at which they don't. */
  readonly difference: string | undefined;
}

export class HashComparison {
  readonly #marks = new Map<Index, { readonly own: ChainHash; readonly attested: ChainHash[] }>();

  add(applied: readonly AppliedEntry[]): void {
    for (const { entry, results } of applied) {
      const [result] = results;
      if (result?.status === 'marked') this.#marks.set(entry.index, { own: result.chain, attested: [] });
      else if (result?.status === 'attested') this.#marks.get(result.index)?.attested.push(result.chain);
    }
  }

  /** A differing hash counts only if more nodes reported it than the replayed hash. */
  get result(): Comparison {
    let confirmed: Comparison['confirmed'];
    for (const [index, { own, attested }] of this.#marks) {
      const count = (hash: ChainHash): number => attested.filter((one) => one === hash).length;
      const other = attested.find((hash) => count(hash) > count(own));
      if (other !== undefined) {
        const difference = `the restored state has the hash ${own} at revision ${index}, but the cluster had ${other}`;
        return { confirmed, difference };
      }
      if (attested.length > 0) confirmed = { index, hash: own };
    }
    return { confirmed, difference: undefined };
  }
}
