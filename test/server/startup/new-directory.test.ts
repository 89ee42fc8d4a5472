import { realpathSync, rmSync } from 'node:fs';
import { longTest } from '../../support/size.js';
import { peersOf, testNodes } from './nodes.js';

longTest('a new data directory is logged, with a warning if the node was already a member', async (t) => {
  const nodes = await testNodes(t, 3);
  const node = nodes[2]!;
  for (const each of nodes) each.start(peersOf(nodes));
  for (const each of nodes) await each.waitUntilReady();
  const dataDir = realpathSync(node.dataDir);
  const count = (text: string): number => node.log.filter((line) => line.includes(text)).length;
  await node.restart(peersOf(nodes));
  await node.waitUntilReady();
  t.is(count(`creating a new data directory in ${dataDir}`), 1);
  t.is(count('already a member'), 0);

  await node.stop();
  rmSync(dataDir, { recursive: true });
  node.start(peersOf(nodes));
  t.like(JSON.parse(await node.waitForLog('already a member')), { level: 40 });
  t.is(count(`${dataDir} is empty`), 1);
});
