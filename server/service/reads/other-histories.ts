/**
 * Histories differ in length: a node that has caught up from a snapshot has only the newest
 * changes. So before a node refuses a revision, it asks how far back the other members reach, and
 * tells the client whether one of them is worth asking.
 */

import { ServiceError } from '../../../api/service-error.js';
import { indexOfRevision } from '../../../state-machine/kv/layout/etcd-revision.js';
import type { Index } from '../../../raft/entry.js';
import { ErasedError } from '../../../store/queries.js';
import type { HistorySpan, LeaderParts } from '../parts.js';

/** How long a node waits for the other members before it refuses a revision. */
const ASK_TIMEOUT_MS = 500;

export class OtherHistories {
  readonly #parts: Pick<LeaderParts, 'node' | 'link'>;
  /** The calls in flight, which concurrent refusals share. */
  #asking: Promise<readonly (HistorySpan | undefined)[]> | undefined;

  constructor(parts: Pick<LeaderParts, 'node' | 'link'>) {
    this.#parts = parts;
  }

  /**
   * Awaits a read that needs the changes after the revision `after`. If the read fails with
   * `revision-compacted`, adds to the error whether another member still has those changes.
   */
  async explain<T>(after: Index | undefined, read: Promise<T>): Promise<T> {
    try {
      return await read;
    } catch (error) {
      const isCompacted = error instanceof ServiceError && error.code === 'revision-compacted';
      const mayBeElsewhere = isCompacted && after !== undefined && !(error instanceof ErasedError);
      throw mayBeElsewhere ? await this.#withOthers(after, error) : error;
    }
  }

  async #withOthers(after: Index, refusal: ServiceError): Promise<ServiceError> {
    const { store } = this.#parts.node;
    const { lost, compacted } = await store.history.extent();
    // An explicit compaction applies to every node, so no other member has more history.
    if (lost < indexOfRevision(compacted)) return refusal;
    const spans = await (this.#asking ??= this.#askOthers().finally(() => (this.#asking = undefined)));
    const answers = spans.filter((span) => span !== undefined);
    // Ignore members that have not reached the revision: they have lost nothing, but can't serve
    // it.
    const lowest = Math.min(...answers.filter(({ applied }) => applied > after).map((span) => span.lost));
    const isCutOff = spans.length > 0 && answers.length === 0;
    if (lowest >= lost && !isCutOff) return refusal;
    const { code, message, details } = refusal;
    if (lowest > after && !isCutOff)
      return new ServiceError(code, message, { oldestRevisionElsewhere: lowest + 1, ...details });
    return new ServiceError(code, `${message}, or try another node, which may have a longer history`, {
      askAnotherNode: true,
      // Behind a load balancer, only a new connection leads to another node.
      headers: { Connection: 'close' },
      ...details,
    });
  }

  #askOthers(): Promise<readonly (HistorySpan | undefined)[]> {
    const { node, link } = this.#parts;
    const others = node.configuration.members.filter(({ id }) => id !== node.state.id);
    return Promise.all(others.map(({ id }) => link.floor(id, ASK_TIMEOUT_MS)));
  }
}
