/** For `scripts/checks/test-nodes.mjs`: the tests that depend on the Node.js release. */
import base from './ava.config.js';
import { writeGroup } from './scripts/checks/test-groups.mjs';

writeGroup('nodes/all', [
  'persistence/directory/choose-engine.test.js',
  'persistence/engine/engine.test.js',
  'persistence/state/disk-state-store.test.js',
  'server/engine.test.js',
  'scripts/cluster.test.js',
  'client/modules.test.js',
]);

export default { ...base, files: ['dist/test-groups/nodes/*.test.js'] };
