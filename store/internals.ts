/** What the store's own modules can see, beyond the public `Store` interface. */

import type { Index } from '../raft/entry.js';
import type { Applier, StateSummary } from './apply/applier.js';
import type { StoreHost } from './host.js';
import type { Store } from './store.js';

export interface StoreInternals<HostPart extends keyof StoreHost = keyof StoreHost>
  extends
    Pick<StateSummary, 'stateFormat' | 'newestChange' | 'pendingDeletes'>,
    Pick<Applier, 'continuedIndex' | 'keyCounts' | 'isStopped'>,
    Pick<Store, 'now'> {
  readonly host: Pick<StoreHost, HostPart>;
  readonly appliedIndex: Index;
}
