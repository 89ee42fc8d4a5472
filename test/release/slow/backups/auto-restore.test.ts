/** Clusters that lose all their disks, and come back from their archive by `backups.restore`. */

import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { KVClient } from 'quorumkv-client';
import { readCatalog } from '../../../../backup/catalog.js';
import { restoreOnTrial } from '../../../../backup/restore/trial-restore.js';
import { verifyArchive } from '../../../../backup/restore/verify.js';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { TIMING } from '../../../../backup/archiver/parts.js';
import { listNames } from '../../../backup/archive.js';
import { rest, waitFor } from '../../../support/wait-for.js';
import { runKv } from '../../../backup/restore/steps.js';
import type { TestNode } from '../../../server/startup/nodes.js';
import { lastSegment, setUp, whenWaiting, write } from '../../../server/backups/restoring-nodes.js';
import {
  DEADLINE_MS,
  listKeys,
  openAccess,
  restoreKeys,
  set,
  whenArchived,
  wipe,
} from '../../../server/backups/steps.js';

const JUMP = 100_000_000;

test.serial('three nodes come back twice, and every earlier moment stays restorable', async (t) => {
  const { target, create } = setUp(t);
  const { nodes, first, start } = await create(3);
  const revisions: number[] = [];
  for (const key of ['a', 'b', 'c']) {
    await wipe(nodes);
    start();
    revisions.push(await write(first, key));
  }
  t.true(revisions[1]! > revisions[0]! + JUMP && revisions[2]! > revisions[1]! + JUMP, String(revisions));
  for (const node of nodes) t.deepEqual(await listKeys(node), ['a', 'b', 'c']);
  t.like((await whenArchived(first, 0)).archive, { spans: { length: 3 }, gaps: [] });
  t.like(await verifyArchive(openAccess(t, target)), { problems: [], spans: { length: 3 } });
  t.like(await restoreOnTrial(openAccess(t, target)), { problems: [], keyCount: 3 });
  const restored = [];
  for (const index of revisions) {
    const { keys, moment } = await restoreKeys(t, target, { index });
    restored.push(keys.join(''), (await restoreKeys(t, target, { timeMs: moment.timeMs })).keys.join(''));
  }
  t.deepEqual(restored, ['a', 'a', 'ab', 'ab', 'abc', 'abc']);
});

test.serial('an encrypted node that comes back serves no request without credentials', async (t) => {
  const { folder, create } = setUp(t);
  const keyFile = path.join(folder, 'key');
  writeFileSync(keyFile, 'ab'.repeat(32), { mode: 0o600 });
  const { nodes, first, start } = await create(
    1,
    {},
    { storage: { encryption: { keyFile } }, auth: { peerSecret: 'a-secret-of-the-nodes' } },
  );
  const connect = (options: object = {}): KVClient => {
    const client = new KVClient({ endpoints: `http://${first.address}`, timeoutMs: DEADLINE_MS, ...options });
    t.teardown(() => client.close());
    return client;
  };
  start();
  await set(first, 'secret');
  const open = connect();
  await open.auth.setUser('root', { roles: ['admin'] });
  const { token } = await open.auth.createToken('root');
  const admin = connect({ auth: { token } });
  await admin.auth.require(true);
  await wipe(nodes);
  start();
  const statuses = new Set<number>();
  while (!statuses.has(401) && !statuses.has(200)) {
    await rest();
    for (const answer of await Promise.allSettled([
      first.request('/get?key=secret'),
      first.request('/set', { key: 'secret', value: 'of anybody' }),
    ]))
      if (answer.status === 'fulfilled') statuses.add(answer.value.status);
  }
  t.false(statuses.has(200));
  t.is(await admin.get('secret'), 'v');
});

test.serial(
  'a node with an empty disk joins the living members, even while the target is away',
  async (t) => {
    const { target, create, unmount, mount } = setUp(t);
    const { nodes, first, start } = await create(3);
    start();
    await write(first, 'a');
    const clusterId = await first.clusterId();
    unmount();
    await set(first, 'not archived');
    await wipe(nodes.slice(2));
    start(nodes.slice(2));
    t.deepEqual(await listKeys(nodes[2]!), ['a', 'not archived']);
    t.is(await nodes[2]!.clusterId(), clusterId);
    mount();
    t.deepEqual((await readCatalog(target)).generations, []);
  },
);

test.serial('nodes wait for a target that is away, empty, or of another name, and say why', async (t) => {
  const { target, create, unmount, mount } = setUp(t);
  const { nodes, first, start } = await create(1);
  start();
  await write(first, 'a');
  await wipe(nodes);
  first.start({ name: 'other' });
  await whenWaiting(first, /belongs to a cluster with a different cluster\.name/);
  await wipe(nodes);
  unmount();
  start();
  t.false((await whenWaiting(first, /backups.to can't be used/)).text.includes(target.location));
  await first.stop();
  mkdirSync(target.location);
  first.settings = { backups: { to: target.location, restore: 'always' } };
  start();
  await whenWaiting(first, /the backup target is empty/);
  mount();
  t.deepEqual(await listKeys(first), ['a']);
});

test.serial('a new cluster waits for its first full backup, also after a restart', async (t) => {
  const { target, create, unmount } = setUp(t);
  const { first, start } = await create(1);
  // The target can be read, but not written.
  const obstacle = path.join(target.location, 'partial');
  writeFileSync(obstacle, '');
  start();
  await whenWaiting(first, /first full backup, which can't be written/);
  await first.restart();
  await first.waitForResponse('/readyz', ({ status, text }) => status === 200 || /first full/.test(text));
  t.like(await first.request('/set', { key: 'unsafe', value: 'v' }), { status: 503 });
  rmSync(obstacle);
  await write(first, 'a');
  await first.stop();
  unmount();
  start();
  t.deepEqual(await listKeys(first), ['a']);
});

test.serial('a node that joins a new cluster serves nobody before its first full backup', async (t) => {
  const { target, create } = setUp(t);
  const { nodes, start } = await create(3);
  const obstacle = path.join(target.location, 'partial');
  writeFileSync(obstacle, '');
  start();
  for (const node of nodes) await whenWaiting(node, /first full backup/);
  const replaced = nodes[2]!;
  await wipe([replaced]);
  start([replaced]);
  t.regex(await replaced.waitForLog(/joined the cluster|first full backup.*to be added/), /to be added/);
  rmSync(obstacle);
  await write(replaced, 'a');
  await replaced.waitForVoters(3);
});

test.serial('an idle cluster keeps its archive while it lives, and its disk is refused later', async (t) => {
  const { create } = setUp(t);
  const [old, next] = [await create(1), await create(1)];
  old.start();
  await write(old.first, 'a');
  Object.assign(TIMING, { probeMs: DEADLINE_MS });
  next.start();
  await whenWaiting(next.first, /another cluster is still using the archive/);
  await set(old.first, 'b');
  await old.first.stop();
  Object.assign(TIMING, { probeMs: 150 });
  t.deepEqual(await listKeys(next.first), ['a', 'b']);
  old.start();
  t.regex(await old.first.waitForLog(/this node is stopping/), /replaced this cluster .* --rejoin/);
});

test.serial('a cluster that was only cut off stops when it reads the target again', async (t) => {
  const { folder, target, create } = setUp(t);
  const link = path.join(folder, 'link');
  symlinkSync(target.location, link);
  // With another secret, the new node does not reach the old one either.
  const old = await create(1, { to: link }, { auth: { peerSecret: 'a-secret-of-the-nodes' } });
  const next = await create(1);
  old.start();
  await write(old.first, 'a');
  rmSync(link);
  const cutOff = await set(old.first, 'cut off');
  next.start();
  t.true((await write(next.first, 'b')) > cutOff + JUMP / 2);
  const failure = new Promise((resolve) => (old.first.onFatal = resolve));
  symlinkSync(target.location, link);
  t.regex(String(await failure), /replaced this cluster/);
  await old.first.stop();
  t.like(await restoreKeys(t, target), { keys: ['a', 'b'] });
  t.false((await readCatalog(target)).runs.some(({ index }) => index >= cutOff && index < JUMP));
});

test.serial('of two single nodes that restore one archive at once, one serves it', async (t) => {
  const { create } = setUp(t);
  const [one, other] = [await create(1), await create(1)];
  one.start();
  await write(one.first, 'a');
  await wipe(one.nodes);
  Object.assign(TIMING, { probeMs: DEADLINE_MS });
  const rivals = [one.first, other.first];
  for (const node of rivals) node.start();
  for (const node of rivals) await whenWaiting(node, /this node is restoring the archive/);
  // Ends both probes, and makes the next one of the loser as long again.
  Object.assign(TIMING, { probeMs: 0 });
  for (const node of rivals) await node.waitForLog(/restoring the archive in/);
  Object.assign(TIMING, { probeMs: DEADLINE_MS });
  const isBlocked = (node: TestNode): boolean => node.log.some((line) => line.includes('still using'));
  const loser = await waitFor('a node that waits', () => rivals.find(isBlocked), DEADLINE_MS);
  t.deepEqual(await listKeys(rivals.find((node) => node !== loser)!), ['a']);
  t.is((await loser.request('/readyz')).status, 503);
});

test.serial('nodes that have read different ends of the archive agree on the later one', async (t) => {
  const { folder, target, create } = setUp(t);
  const { nodes, first, start } = await create(3);
  start();
  await write(first, 'a');
  await write(first, 'b');
  await wipe(nodes);
  const [late, hidden] = [await lastSegment(target), path.join(folder, 'late')];
  const { newest } = await readCatalog(target);
  renameSync(late, hidden);
  start([first]);
  await whenWaiting(first, /a new cluster needs every peer/);
  renameSync(hidden, late);
  start(nodes.slice(1));
  for (const node of nodes) t.deepEqual(await listKeys(node), ['a', 'b']);
  t.true(
    first.log
      .findLast((line) => line.includes('restoring the archive in'))
      ?.includes(`"index":${newest!.index},`),
  );
});

test.serial('nodes that crash before they have written their logs resume the same restore', async (t) => {
  const { target, create, unmount, mount } = setUp(t);
  const { nodes, first, start } = await create(3);
  start();
  await write(first, 'a');
  await wipe(nodes);
  const before = await listNames(target);
  unmount();
  start();
  for (const node of nodes) await whenWaiting(node, /is waiting to restore/);
  const identities = nodes.map(({ dataDir }) => readFileSync(path.join(dataDir, 'identity.json')));
  mount();
  for (const node of nodes) await node.waitUntilReady();
  const clusterId = await first.clusterId();
  await Promise.all(nodes.map((node) => node.stop()));
  // What is left if all crash after the takeover, with a restored state and an empty log.
  await target.delete(
    (await listNames(target)).filter((name) => !before.includes(name) && !name.endsWith('.json')),
  );
  for (const [at, { dataDir }] of nodes.entries()) {
    for (const name of ['log', 'snapshots', 'watermark.0', 'watermark.1'])
      rmSync(path.join(dataDir, name), { recursive: true, force: true });
    writeFileSync(path.join(dataDir, 'identity.json'), identities[at]!);
  }
  start();
  await write(first, 'b');
  for (const node of nodes) t.deepEqual(await listKeys(node), ['a', 'b']);
  t.is(await first.clusterId(), clusterId);
  t.is((await readCatalog(target)).generations.length, 1);
});

test.serial('a damaged archive is refused, and goes on from a moment of kv restore', async (t) => {
  const { target, create } = setUp(t);
  const { nodes, first, start } = await create(1);
  start();
  await write(first, 'a');
  const lost = await write(first, 'b');
  await wipe(nodes);
  const { fullBackups } = await readCatalog(target);
  t.true(fullBackups.length === 1 && fullBackups[0]!.index < lost);
  for (const name of await listNames(target))
    if (name.endsWith('.seg') && Number(/\/(\d{16})-/.exec(name)![1]) >= lost)
      await target.put(name, Buffer.from('damaged'));
  start();
  const [, revision] = /--revision (\d+)/.exec(
    await first.waitForLog(/cannot be restored: log\/.* is damaged/),
  )!;
  await wipe(nodes);
  const args = ['restore', '--from', target.location, '--revision', revision!, '--data-dir', first.dataDir];
  t.is((await runKv(t, args)).code, 0);
  start();
  t.true((await write(first, 'c')) > lost + JUMP);
  await wipe(nodes);
  start();
  t.deepEqual(await listKeys(first), ['a', 'c']);
});

/** Release 0.3.0 has written it: `a`, `b` and `c` were set at 5 to 7, and `a` was deleted at 9. */
test.serial('an archive of release 0.3.0 is restored, and goes on', async (t) => {
  const { target, create } = setUp(t);
  cpSync(path.join(ROOT, 'test/server/backups/archive-0.3.0'), target.location, { recursive: true });
  const { first, start } = await create(1, { restore: 'always', keep: 10 });
  start();
  await write(first, 'd');
  t.deepEqual(await listKeys(first), ['b', 'c', 'd']);
  t.like(await restoreKeys(t, target), { keys: ['b', 'c', 'd'] });
  t.like(await restoreKeys(t, target, { index: 7 }), { keys: ['a', 'b', 'c'] });
});
