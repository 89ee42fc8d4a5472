/** When nodes with empty disks must leave an archive alone, and what lets them take it over. */

import { once } from 'node:events';
import { cpSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import test from 'ava';
import { readCatalog } from '../../../../backup/catalog.js';
import { MARKER_NAME, generationName } from '../../../../backup/names.js';
import { readOwnerRecord, writeOwnerRecord } from '../../../../backup/owner-record.js';
import { readMarker } from '../../../../backup/ownership.js';
import { readObject, type Target } from '../../../../backup/targets/target.js';
import { loadConfig } from '../../../../configs/load.js';
import { verifyArchive } from '../../../../backup/restore/verify.js';
import { TIMING } from '../../../../backup/archiver/parts.js';
import { systemClock } from '../../../../system/clock.js';
import { ArchiveSurvey } from '../../../../server/startup/decision/archive-survey.js';
import { listNames } from '../../../backup/archive.js';
import { runKv } from '../../../backup/restore/steps.js';
import { TestNode, peersOf } from '../../../server/startup/nodes.js';
import { lastSegment, setUp, whenHeld, write } from '../../../server/backups/restoring-nodes.js';
import { DEADLINE_MS, listKeys, openAccess, set, wipe } from '../../../server/backups/steps.js';

const RELEASES = ['this release', '0.4.0'] as const;
const WITH_SECRET = { auth: { peerSecret: 'a-secret-of-the-nodes' } };
const OUTCOME = /cannot be restored|starting a new cluster/;

/** Removes what 0.4.0 does not write. */
async function makeArchiveOf(release: (typeof RELEASES)[number], target: Target): Promise<void> {
  if (release !== '0.4.0') return;
  await target.delete((await listNames(target)).filter((name) => name.endsWith('.owner')));
  const { clusterId, clusterName } = (await readMarker(target))!;
  await target.put(MARKER_NAME, Buffer.from(JSON.stringify({ format: 1, clusterId, clusterName })));
}

function allowTakeover(node: TestNode, reason: string): void {
  const { backups } = node.settings as { backups: object };
  const takeOver = /backups.takeOver: ([\w@]+)/.exec(reason)![1];
  node.settings = { ...node.settings, backups: { ...backups, takeOver } };
}

test.serial('an owner that was seen alive keeps its archive until an operator gives it up', async (t) => {
  const { folder, target, create } = setUp(t);
  const link = path.join(folder, 'link');
  symlinkSync(target.location, link);
  // With another secret, the second node learns of the first only through the target.
  const old = await create(1, { to: link }, WITH_SECRET);
  const next = await create(1);
  old.start();
  await write(old.first, 'a');
  Object.assign(TIMING, { probeMs: DEADLINE_MS });
  next.start();
  await whenHeld(next.first, /still using the archive/);
  rmSync(link);
  await set(old.first, 'b');
  Object.assign(TIMING, { probeMs: 150 });
  await whenHeld(next.first, /stopped responding/);
  await next.first.restart();
  const early = await whenHeld(next.first, /stopped responding/);
  await next.first.stop();

  symlinkSync(target.location, link);
  await write(old.first, 'c');
  rmSync(link);
  await old.first.stop();
  allowTakeover(next.first, early);
  next.start();
  allowTakeover(next.first, await whenHeld(next.first, /stopped responding/));
  await next.first.restart();
  t.deepEqual(await listKeys(next.first), ['a', 'b', 'c']);
});

test.serial('an owner that answers over the network keeps an archive that it does not reach', async (t) => {
  const { folder, target, create } = setUp(t);
  const link = path.join(folder, 'link');
  symlinkSync(target.location, link);
  const [old, next] = [await create(1, { to: link }, WITH_SECRET), await create(1, {}, WITH_SECRET)];
  old.start();
  await write(old.first, 'a');
  rmSync(link);
  await set(old.first, 'b');
  next.start();
  await whenHeld(next.first, /still using the archive/);
  symlinkSync(target.location, link);
  await old.first.stop();
  t.deepEqual(await listKeys(next.first), ['a', 'b']);
});

test.serial('an address that only the archive names gets nothing that a node accepts', async (t) => {
  const { target, create } = setUp(t);
  const { nodes, first, start } = await create(1, {}, WITH_SECRET);
  start();
  await write(first, 'a');
  await wipe(nodes);
  const stranger = createServer((_, response) => response.writeHead(401).end()).listen(0, '127.0.0.1');
  t.teardown(() => void stranger.close());
  await once(stranger, 'listening');
  const address = `127.0.0.1:${(stranger.address() as AddressInfo).port}`;
  const record = (await readOwnerRecord(target, 0))!;
  const members = [...record.members, { id: 'n2', raft: address, rpc: address, http: address }];
  await writeOwnerRecord(target, 0, { ...record, members });
  start();
  const [{ headers }] = (await once(stranger, 'request')) as [IncomingMessage];
  const callWith = async (authorization: string): Promise<number> =>
    (await fetch(`http://${first.address}/rpc`, { method: 'POST', headers: { authorization }, body: '{}' }))
      .status;
  t.is(await callWith(headers.authorization!), 401);
  t.not(await callWith(`Bearer ${WITH_SECRET.auth.peerSecret}`), 401);
});

test.serial('a close that its owner has outlived does not count, but the next one does', async (t) => {
  const { target, create } = setUp(t);
  const { first, start } = await create(1);
  const runOwner = async (): Promise<void> => {
    start();
    await write(first, 'a');
    await first.stop();
  };
  await runOwner();
  let nowMs = 0;
  let seenOwner: string | undefined;
  const startSurvey = async (): Promise<ArchiveSurvey> => {
    const survey = new ArchiveSurvey(
      {
        ...{ target, seenOwner, timing: TIMING, keys: () => undefined },
        replay: () => Promise.reject(new Error('nothing is to be replayed')),
        noteOwner: (seen) => Promise.resolve(void (seenOwner = seen)),
      },
      {
        config: loadConfig(`${first.dataDir}.json`, {}),
        clock: { ...systemClock, nowMs: () => nowMs },
        signal: new AbortController().signal,
        incarnation: 'standby',
      },
    );
    await survey.refresh();
    return survey;
  };
  const survey = await startSurvey();
  await survey.noteAnswer(true);
  t.like(survey.evidence.owner, { wasSeenAlive: true, isClosed: true });
  nowMs += 5000;
  await survey.noteAnswer(true);
  for (const { evidence } of [survey, await startSurvey()])
    t.like(evidence.owner, { wasSeenAlive: true, isClosed: false });
  await runOwner();
  await survey.refresh();
  t.like(survey.evidence.owner, { wasSeenAlive: true, isClosed: true });
  await survey.noteAnswer(false);
  await survey.noteAnswer(true);
  t.like(survey.evidence.owner, { isClosed: false }, 'an owner that answers again has restarted');
});

for (const gap of ['was down', 'had no target'])
  test.serial(`a standby that ${gap} does not trust a close of that time`, async (t) => {
    const { folder, target, create } = setUp(t);
    const [oldLink, nextLink] = [path.join(folder, 'old'), path.join(folder, 'next')];
    for (const link of [oldLink, nextLink]) symlinkSync(target.location, link);
    const [old, next] = [await create(1, { to: oldLink }, WITH_SECRET), await create(1, { to: nextLink })];
    old.start();
    await write(old.first, 'a');
    Object.assign(TIMING, { probeMs: DEADLINE_MS });
    next.start();
    await whenHeld(next.first, /still using the archive/);
    rmSync(nextLink);
    await (gap === 'was down' ? next.first.stop() : whenHeld(next.first, /can't be used/));
    await old.first.stop();
    rmSync(oldLink);
    old.start();
    await set(old.first, 'b');
    await old.first.stop();
    Object.assign(TIMING, { probeMs: 150 });
    symlinkSync(target.location, nextLink);
    if (gap === 'was down') next.start();
    t.regex(await whenHeld(next.first, /stopped responding/), /backups.takeOver/);
  });

for (const restore of ['if-exists', 'never'])
  test.serial(`a node reopens its archive before it votes, with restore: ${restore}`, async (t) => {
    const { target, create } = setUp(t);
    const { nodes, first, start } = await create(2, { restore });
    start();
    await write(first, 'a');
    for (const node of nodes) await node.stop();
    t.not((await readOwnerRecord(target, 0))!.closedAt, undefined);
    first.log.length = 0;
    start([first]);
    await first.waitForLog(/n2 can't be reached/);
    t.is((await readOwnerRecord(target, 0))!.closedAt, undefined);
  });

test.serial('disks that have all moved take their archive only on the word of an operator', async (t) => {
  const { create } = setUp(t);
  const [old, moved] = [await create(2), await create(2)];
  old.start();
  await write(old.first, 'a');
  for (const node of old.nodes) await node.stop();
  for (const [at, { dataDir }] of old.nodes.entries()) renameSync(dataDir, moved.nodes[at]!.dataDir);
  moved.start();
  const reasons = await Promise.all(
    moved.nodes.map((node) => whenHeld(node, /would take over the original cluster's archive/)),
  );
  const acceptCopy = reasons.map((reason) => /acceptCopy: ([\w@]+)/.exec(reason)![1]).join();
  for (const node of moved.nodes) await node.restart({ ...peersOf(moved.nodes), acceptCopy });
  await write(moved.first, 'b');
  t.deepEqual(await listKeys(moved.first), ['a', 'b']);
});

test.serial('a single node does not serve a disk that is older than its archive', async (t) => {
  const { folder, create } = setUp(t);
  const { nodes, first, start } = await create(1);
  for (const key of ['a', 'b']) {
    start();
    await write(first, key);
    await first.stop();
    cpSync(first.dataDir, path.join(folder, key), { recursive: true });
  }
  await wipe(nodes);
  cpSync(path.join(folder, 'a'), first.dataDir, { recursive: true });
  first.log.length = 0;
  start();
  t.regex(await first.waitForLog(/this node is stopping|"ready"|backup-conflict/), /has later writes/);
  await wipe(nodes);
  start();
  t.deepEqual(await listKeys(first), ['a', 'b']);
});

test.serial('a renamed cluster goes on in its archive, which other names leave alone', async (t) => {
  const { target, create } = setUp(t);
  const [{ nodes, first, start }, other] = [await create(2), await create(1)];
  start();
  await write(first, 'a');
  await makeArchiveOf('0.4.0', target);
  const renamed = { ...peersOf(nodes), name: 'production', formerName: 'quorumkv' };
  for (const node of nodes) {
    await node.restart(renamed);
    await write(node, node.id);
  }
  await wipe(nodes);
  other.first.start({ name: 'staging', formerName: 'quorumkv' });
  await whenHeld(other.first, /belongs to a cluster with a different cluster\.name/);
  for (const node of nodes) node.start(renamed);
  t.deepEqual(await listKeys(first), ['a', 'n1', 'n2']);
});

test.serial('an archive that ends before its clean close is refused', async (t) => {
  const { target, create } = setUp(t);
  const { nodes, first, start } = await create(1);
  start();
  await write(first, 'a');
  await wipe(nodes);
  rmSync(await lastSegment(target));
  first.log.length = 0;
  start();
  t.regex(await first.waitForLog(OUTCOME), /closed it at revision/);
});

for (const release of RELEASES) {
  test.serial(
    `a pod of another namespace leaves the archive of ${release} to a pod that restarts`,
    async (t) => {
      const { folder, target, create } = setUp(t);
      const kubernetes = { statefulSet: 'kv', serviceAccountDir: folder };
      const createPod = async (): Promise<TestNode> => {
        const { address, dataDir, settings } = (await create(1, {}, { kubernetes })).first;
        const pod = Object.assign(new TestNode('kv-0', address, dataDir), { settings });
        t.teardown(() => pod.stop());
        return pod;
      };
      const [production, staging] = [await createPod(), await createPod()];
      production.start(peersOf([production]));
      await write(production, 'a');
      await production.stop();
      await makeArchiveOf(release, target);
      staging.start(peersOf([staging]));
      await whenHeld(staging, /may still have their data: kv-0/);
      production.start(peersOf([production]));
      await write(production, 'b');
      t.deepEqual((await readCatalog(target)).generations, []);
    },
  );

  test.serial(`a node that started alone waits for the members in an archive of ${release}`, async (t) => {
    const { target, create, unmount, mount } = setUp(t);
    const { nodes, first } = await create(3);
    const startOthers = (): void => nodes.slice(1).forEach((node) => node.start({ join: [first.address] }));
    first.start();
    await first.waitUntilReady();
    startOthers();
    await first.waitForVoters(3);
    await write(first, 'a');
    unmount();
    await set(first, 'not archived');
    await Promise.all(nodes.map((node) => node.stop()));
    await wipe([first]);
    mount();
    await makeArchiveOf(release, target);
    first.start();
    await whenHeld(first, /may still have their data: n2 .* n3 /);
    startOthers();
    t.deepEqual(await listKeys(first), ['a', 'not archived']);
  });

  test.serial(`a generation of ${release} that has lost its full backup is not passed over`, async (t) => {
    const { target, create } = setUp(t);
    const { nodes, first, start } = await create(1);
    let lost = 0;
    for (const key of ['a', 'b']) {
      start();
      lost = await write(first, key);
      await wipe(nodes);
    }
    await makeArchiveOf(release, target);
    await target.delete([(await readCatalog(target)).fullBackups.at(-1)!.name]);
    first.log.length = 0;
    start();
    const loss = /has lost its full backups/;
    t.regex(await first.waitForLog(OUTCOME), loss);
    t.regex((await verifyArchive(openAccess(t, target))).problems.join(), loss);
    await wipe(nodes);
    const restore = ['restore', '--from', target.location, '--data-dir', first.dataDir];
    const { code, stderr } = await runKv(t, restore);
    t.is(code, 1);
    t.regex(stderr, loss);
    t.is((await runKv(t, [...restore, '--revision', /--revision (\d+)/.exec(stderr)![1]!])).code, 0);
    start();
    t.true((await write(first, 'c')) > lost);
    t.deepEqual(await listKeys(first), ['a', 'c']);
  });

  test.serial(`a damaged generation of ${release} is restored, and repaired by its cluster`, async (t) => {
    const { target, create } = setUp(t);
    const { nodes, first, start } = await create(1);
    const damageNewest = async (): Promise<string> => {
      const name = generationName((await readCatalog(target)).generations.at(-1)!);
      await makeArchiveOf(release, target);
      await target.put(name, Buffer.from('damaged'));
      return name;
    };
    for (const key of ['a', 'b']) {
      start();
      await write(first, key);
      await wipe(nodes);
    }
    await damageNewest();
    first.log.length = 0;
    start();
    t.notRegex(await first.waitForLog(/is damaged|starting a new cluster/), /is damaged/);
    t.deepEqual(await listKeys(first), ['a', 'b']);
    await first.stop();
    const name = await damageNewest();
    for (const key of ['after the damage', 'after the deletion']) {
      start();
      await write(first, key);
      t.true(String(await readObject(target, name)).includes(await first.clusterId()), key);
      await first.stop();
      await target.delete([name]);
    }
  });
}
