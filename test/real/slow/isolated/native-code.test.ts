/** The native code that an embedded node loads into the process of its application. */

import { readFileSync } from 'node:fs';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import type * as Embedded from '../../../../server/embedded/index.js';
import { onLinux } from '../../../support/needs.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

// koffi aborts the process if the thread that is loading it ends, as at `process.exit`.
onLinux('an embedded node with a port loads no addon but its storage engine', async (t) => {
  const listAddons = () => new Set(readFileSync('/proc/self/maps', 'utf8').match(/[^/]+\.node$/gm));
  const before = listAddons();
  const [httpAddr] = await freeAddresses(1);
  const node = await startNode({ raft: { nodeID: 'a' }, httpAddr }, { temporary: true });
  t.teardown(() => node.stop());
  await node.kv.set('key', 'value');
  t.deepEqual(
    [...listAddons()].filter((addon) => !before.has(addon) && !/rocksdb|classic-level/.test(addon)),
    [],
  );
});
