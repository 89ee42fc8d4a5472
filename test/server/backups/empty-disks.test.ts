/** What nodes with empty disks do beside an archive, if they don't restore it automatically. */

import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { listNames } from '../../backup/archive.js';
import { peersOf } from '../startup/nodes.js';
import { setUp, whenHeld, write } from './restoring-nodes.js';
import { whenAlarm } from './steps.js';
import { longTest } from '../../support/size.js';

const BY_DEFAULT = { restore: undefined };

test('a node with an empty disk waits beside an archive, until it is told to restore or to start empty', async (t) => {
  const { create, target } = setUp(t);
  const { first: node, start } = await create(1, BY_DEFAULT);
  const restartEmpty = async (backups: object): Promise<void> => {
    await node.stop();
    rmSync(node.dataDir, { recursive: true });
    node.settings = { backups: { to: target.location, ...backups } };
    start();
  };
  start();
  await write(node, 'kept');
  await node.stop();
  const names = await listNames(target);

  await restartEmpty(BY_DEFAULT);
  t.regex(
    await whenHeld(node, /holds an archive/),
    /backups\.restore to always.*kv restore.*to never.*after a restart/,
  );
  t.is((await node.request('/set', { key: 'lost', value: 'x' })).status, 503);

  await restartEmpty({ restore: 'never' });
  await whenAlarm(node, 'backup-conflict');
  t.is((await node.request('/kv/kept')).status, 404);
  t.deepEqual(await listNames(target), names);

  await restartEmpty({ restore: 'always' });
  await node.waitUntilReady();
  t.is((await node.request('/kv/kept')).status, 200);
});

longTest(
  'a first start waits for a target that it cannot read, and creates a missing directory',
  async (t) => {
    const { create, folder } = setUp(t);
    const obstacle = path.join(folder, 'volume');
    writeFileSync(obstacle, '');
    const { first: node, start } = await create(1, { ...BY_DEFAULT, to: path.join(obstacle, 'production') });
    start();
    t.regex(await whenHeld(node, /backups\.to can't be used/), /backups\.restore to never/);
    rmSync(obstacle);
    await write(node, 'first');
  },
);

longTest('a wiped member rejoins whether its target holds an archive or is unavailable', async (t) => {
  const { create, target, unmount } = setUp(t);
  const { nodes, first, start } = await create(3, BY_DEFAULT);
  start();
  await write(first, 'kept');
  for (const node of nodes.slice(1)) {
    await node.stop();
    rmSync(node.dataDir, { recursive: true });
    node.start(peersOf(nodes));
    await node.waitUntilReady();
    t.is((await node.request('/kv/kept')).status, 200);
    await first.waitForVoters(3);
    if (node === nodes[1]) {
      unmount();
      writeFileSync(target.location, '');
    }
  }
});
