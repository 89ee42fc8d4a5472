import test from 'ava';
import type { ObserveRequest } from '../../../server/observability/cluster-observer.js';
import type { ControlClient } from '../../../server/rpc/control-client.js';
import { askObserver, observeMethods } from '../../../server/rpc/methods/observe-methods.js';
import { testObserver } from '../http/observer.js';
import { startMemoryNode } from '../memory-node.js';
import { envelope, rosterOf } from './fixtures.js';

test('a node tells no names of keys to one that has missed a change of rights', async (t) => {
  const { observer } = testObserver(await startMemoryNode());
  const methods = observeMethods(rosterOf('n1'), observer, () => Promise.resolve(7));
  const call: ControlClient['call'] = async (_id, method, params) =>
    await methods[method]!({ ...envelope(), ...params }, {});
  const ask = (request: ObserveRequest, authRevision?: number) =>
    askObserver({ call }, 'n1', request, authRevision);
  for (const request of [
    { what: 'events', query: { limit: 1 } },
    { what: 'watches', limit: 1 },
  ] as const) {
    await t.throwsAsync(ask(request, 6), { code: 'no-quorum' });
    await t.notThrowsAsync(ask(request, 7));
    await t.notThrowsAsync(ask(request));
  }
  await t.notThrowsAsync(ask({ what: 'vitals', sinceMs: 0 }, 6));
});
