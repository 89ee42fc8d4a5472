/** One cluster as a client knows it. A wipe or a restore makes another one. */

import type { Failure } from '../transport/failure.js';

/** Sessions, revisions, leases and claims mean something only in the cluster that gave them out. */
export class KnownCluster {
  /** Undefined until an endpoint has named it. It never changes afterwards. */
  id: string | undefined;
  readonly #replaced = new AbortController();

  constructor(id?: string) {
    this.id = id;
  }

  /** Aborted when another cluster has taken its place. */
  get replaced(): AbortSignal {
    return this.#replaced.signal;
  }

  isReplaced(): boolean {
    return this.#replaced.signal.aborted;
  }

  markReplaced(): void {
    this.#replaced.abort();
  }
}

/** Keeps calls that build on each other in one cluster: that which answers the first of them. */
export interface ClusterPin {
  cluster?: KnownCluster;
}

/** The failure of what has begun in this cluster, and can't go on in its successor. */
export function replacedFailure({ id = 'of this client' }: KnownCluster): Failure {
  const message = `the cluster ${id} was replaced by another one, for example by a restore or a wipe`;
  return { code: 'wrong-cluster', message, retryable: false, outcome: 'not-applied' };
}
