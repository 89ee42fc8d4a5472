/** For `scripts/checks/test-nodes.mjs`: the tests of what depends on the release of Node.js. */
import plain from './ava.config.js';
import { writeGroup } from './scripts/checks/test-groups.mjs';

writeGroup('nodes/all', [
  'persistence/directory/choose-engine.test.js',
  'persistence/engine/engine.test.js',
  'persistence/state/disk-state-store.test.js',
  'server/engine.test.js',
  'scripts/cluster.test.js',
  'client/modules.test.js',
]);

export default { ...plain, files: ['dist/test-groups/nodes/*.test.js'] };
