import test from 'ava';
import { configurationAfter } from '../../membership/change.js';
import type { Configuration } from '../../membership/configuration.js';
import { configuration, hasLeft, awaitsReplacement } from '../../membership/configuration.js';

const member = (id: string) => ({ id, incarnation: `${id}-1`, raft: '', rpc: '', http: '', voter: true });

test('a pending replacement of a disk can be cancelled', (t) => {
  const cluster: Configuration = {
    ...configuration('c', [member('a'), member('b')]),
    departed: [
      { id: 'd', incarnation: 'd-1', replaced: true },
      { id: 'e', incarnation: 'e-1', replaced: true },
    ],
  };
  t.true(awaitsReplacement(cluster, 'd'));
  const changed = configurationAfter(cluster, { type: 'remove', id: 'd' });
  if (!('configuration' in changed)) return t.fail(changed.fault);
  const after = changed.configuration;
  t.false(awaitsReplacement(after, 'd'));
  t.true(hasLeft(after, 'd'));
  t.true(awaitsReplacement(after, 'e'));
  t.deepEqual(after.members, cluster.members);
  t.deepEqual(configurationAfter(after, { type: 'remove', id: 'd' }), { fault: 'unknown' });
  return undefined;
});
