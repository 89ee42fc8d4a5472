import type { Settlement } from '../../../api/types/queues.js';
import type { Codec } from '../../codec.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import type { QueueTarget } from './encoding.js';

/** A queue as its workers see it. */
export interface QueueContext<J, V> extends QueueTarget<J> {
  readonly name: string;
  readonly namespace: Namespace<V>;
  readonly resultCodec: Codec<unknown>;
  /** See `Namespace.pinned`. Another cluster may give the same ids and claims to other jobs. */
  pinned(): QueueContext<J, V>;
  /** Resolves with the job's new state. */
  settle(settlement: Settlement, options?: CallOptions): Promise<unknown>;
}
