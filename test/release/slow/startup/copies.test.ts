/** Nodes whose disks are copied or lost, beside members that still have theirs. */

import { cpSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { whenHeld } from '../../../server/backups/restoring-nodes.js';
import { listKeys, set, wipe } from '../../../server/backups/steps.js';
import { peersOf, testNodes, type TestNode } from '../../../server/startup/nodes.js';

function start(nodes: readonly TestNode[], cluster: object = {}): void {
  for (const node of nodes) node.start({ ...peersOf(nodes), ...cluster });
}

function stop(nodes: readonly TestNode[]): Promise<unknown> {
  return Promise.all(nodes.map((node) => node.stop()));
}

/** A node can't tell a snapshot of its disk from the original, and neither a missing birthmark. */
function copy(from: readonly TestNode[], to: readonly TestNode[], kind: 'files' | 'disks'): void {
  for (const [at, { dataDir }] of to.entries()) {
    cpSync(from[at]!.dataDir, dataDir, { recursive: true });
    if (kind === 'disks') rmSync(path.join(dataDir, 'birthmark.json'));
  }
}

async function createCopies(t: ExecutionContext, kind: 'files' | 'disks', count = 2) {
  const [originals, copies] = [await testNodes(t, count), await testNodes(t, count)];
  start(originals);
  await set(originals[0]!, 'a');
  await Promise.all(originals.map(listKeys));
  await stop(originals);
  copy(originals, copies, kind);
  return { originals, copies };
}

/** Starts the copies, and stops them once they wait. Resolves with the setting that they name. */
async function startInVain(copies: readonly TestNode[], cluster: object = {}): Promise<object> {
  for (const node of copies) node.log.length = 0;
  start(copies, cluster);
  const values = [];
  for (const node of copies) {
    const line = await node.waitForLog(/cluster.acceptCopy|were set aside|"ready"/);
    const value = /cluster.acceptCopy: ([\w@]+)/.exec(line)?.[1];
    if (value === undefined) throw new Error(`${node.id} does not wait: ${line}`);
    await whenHeld(node, /has not joined|a cluster to rejoin/);
    values.push(value);
  }
  await stop(copies);
  return { acceptCopy: values.join() };
}

for (const kind of ['files', 'disks'] as const)
  test.serial(
    `copied ${kind} under other addresses take no seat, even while their original restarts`,
    async (t) => {
      const { originals, copies } = await createCopies(t, kind);
      start(originals);
      await Promise.all(originals.map(listKeys));
      const premature = await startInVain(copies);
      await startInVain(copies, premature);
      await originals[0]!.stop();
      const accepted = await startInVain(copies, premature);
      originals[0]!.start(peersOf(originals));
      await set(originals[0]!, 'b');

      await stop(originals);
      start(copies, accepted);
      await set(copies[0]!, 'c');
      for (const node of copies) t.deepEqual(await listKeys(node), ['a', 'c']);
      await wipe(copies);
      copy(originals, copies, 'files');
      t.notDeepEqual(await startInVain(copies, accepted), accepted);
    },
  );

test.serial(
  'a member whose files have moved to another address rejoins the cluster of its settings',
  async (t) => {
    const { originals, copies } = await createCopies(t, 'files', 3);
    start([copies[0]!, ...originals.slice(1)]);
    t.deepEqual(await listKeys(copies[0]!), ['a']);
  },
);

test.serial('a copied disk takes no seat if it first starts while only its original is down', async (t) => {
  const { originals, copies } = await createCopies(t, 'disks');
  originals[1]!.start(peersOf(originals));
  await originals[1]!.waitForResponse('/status', ({ text }) => text.includes('"clusterId":"'));
  copies[0]!.start(peersOf(copies));
  t.regex(await whenHeld(copies[0]!, /has not joined/), /cluster.acceptCopy/);
});

for (const kind of ['files', 'disks'] as const)
  test.serial(`copied ${kind} never join the original majority that only their data names`, async (t) => {
    const { originals, copies } = await createCopies(t, kind, 3);
    start(originals.slice(1), peersOf(originals));
    await set(originals[1]!, 'b');
    copies[0]!.start(peersOf(copies));
    t.notRegex(
      await whenHeld(copies[0]!, /n2 \(.*n3 \(.*update the list.*--force-new-cluster/),
      /acceptCopy/,
    );
    originals[0]!.start(peersOf(originals));
    t.deepEqual(await listKeys(originals[0]!), ['a', 'b']);
    t.false((await originals[1]!.request('/cluster/members')).text.includes(copies[0]!.address));
  });

for (const count of [1, 2])
  test.serial(`${count} of 2 disks move to other addresses unasked`, async (t) => {
    const { originals, copies } = await createCopies(t, 'disks');
    const nodes = [...copies.slice(0, count), ...originals.slice(count)];
    nodes[1]!.start(peersOf(nodes));
    await nodes[1]!.waitForResponse('/livez', ({ status }) => status === 200);
    nodes[0]!.start(peersOf(nodes));
    t.deepEqual(await listKeys(nodes[0]!), ['a']);
  });

/** The disks were copied before the write of `b`, which only the first two originals have. */
async function createOutdatedDisks(t: ExecutionContext, count: number) {
  const { originals, copies } = await createCopies(t, 'disks', count);
  start(originals.slice(0, 2), peersOf(originals));
  await set(originals[0]!, 'b');
  await stop(originals);
  return { originals, copies };
}

/** Resolves with the keys that the node serves, or with `waits` once it has given that reason. */
async function listUnlessHeld(node: TestNode, reason: RegExp): Promise<unknown> {
  return whenHeld(node, reason).then(
    () => 'waits',
    () => listKeys(node),
  );
}

test.serial('an outdated disk elects nobody, and rejoins once the others have a leader', async (t) => {
  const { originals, copies } = await createOutdatedDisks(t, 3);
  const [moved, peers] = [copies[0]!, peersOf([copies[0]!, ...originals.slice(1)])];
  start([moved, originals[2]!], peers);
  t.is(await listUnlessHeld(moved, /n2 is not responding.*cluster.acceptCopy/), 'waits');
  originals[1]!.start(peers);
  t.deepEqual(await listKeys(moved), ['a', 'b']);
  await moved.waitForVoters(3);

  await moved.stop();
  await wipe([originals[0]!]);
  copy([moved], [originals[0]!], 'disks');
  originals[0]!.start(peersOf(originals));
  t.deepEqual(await listKeys(originals[0]!), ['a', 'b']);
  const folders = readdirSync(originals[0]!.dataDir).filter((name) => name.startsWith('set-aside'));
  t.deepEqual(folders, ['set-aside-moved'], 'further moves do not fill the disk');
});

test.serial('a majority of outdated disks outvotes no member, whether that stays or moves', async (t) => {
  const { originals, copies } = await createOutdatedDisks(t, 3);
  const nodes = [originals[0]!, ...copies.slice(1)];
  start(copies.slice(1), peersOf(nodes));
  t.is(await listUnlessHeld(copies[1]!, /n1 is not responding/), 'waits');
  originals[0]!.start(peersOf(nodes));
  t.is(await listUnlessHeld(copies[1]!, /only some members have moved/), 'waits');
  await stop(nodes);

  await wipe([copies[0]!]);
  copy(originals, [copies[0]!], 'disks');
  start(copies);
  for (const node of copies) t.is(await listUnlessHeld(node, /are missing committed writes/), 'waits');
});

test.serial('one of two voters moves with an outdated disk, and shuts its original out', async (t) => {
  const { originals, copies } = await createOutdatedDisks(t, 2);
  const [moved, other] = [copies[0]!, originals[1]!];
  other.start(peersOf(originals));
  moved.start(peersOf([moved, other]));
  t.deepEqual(await listKeys(moved), ['a', 'b']);
  await other.waitForResponse('/cluster/members', ({ text }) => text.includes(moved.address));
  await set(other, 'c');
  await moved.stop();
  originals[0]!.log.length = 0;
  originals[0]!.start(peersOf(originals));
  t.regex(await originals[0]!.waitForLog(/has moved|"ready"/), /n1 has moved to .* --rejoin/);
});

test.serial('disks that have all moved never call the originals that come back', async (t) => {
  const { originals, copies } = await createOutdatedDisks(t, 2);
  // They agree on the move, but the refusal of each other's timeouts keeps them from a leader.
  const raft = { nodeID: 'n2', bindAddr: copies[1]!.address, dataDir: copies[1]!.dataDir };
  copies[1]!.settings = { raft: { ...raft, electionTimeout: ['160ms', '310ms'] } };
  start(copies);
  for (const node of copies) await node.waitForLog(/set the same raft\.electionTimeout/);
  await stop(copies);
  copies[1]!.settings = {};
  originals[1]!.start(peersOf(originals));
  await originals[1]!.waitForResponse('/status', ({ text }) => text.includes('"clusterId":"'));
  start(copies);
  await set(copies[0]!, 'c');
  originals[0]!.start(peersOf(originals));
  for (const node of copies) t.deepEqual(await listKeys(node), ['a', 'c']);
  for (const node of originals) t.deepEqual(await listKeys(node), ['a', 'b']);
});

test.serial('disks from before the cluster had grown take no seat in it', async (t) => {
  const [originals, copies] = [await testNodes(t, 2), await testNodes(t, 2)];
  const [first, second] = [originals[0]!, originals[1]!];
  const join = { join: [first.address] };
  second.start(join);
  await second.waitForLog(/waiting to be added/);
  await second.stop();
  first.start();
  await set(first, 'a');
  await first.stop();
  copy(originals, copies, 'disks');
  first.start();
  second.start(join);
  await second.waitForVoters(2);
  await set(first, 'b');
  copies[1]!.start(join);
  t.regex(await copies[1]!.waitForLog(/can't join|joined the cluster/), /is a voter at .* outdated copy/);
  await first.stop();
  copies[0]!.start(peersOf([copies[0]!, second]));
  t.is(await listUnlessHeld(copies[0]!, /has gained members/), 'waits');
});

test.serial('the first voters serve no empty cluster once a later member calls them', async (t) => {
  const nodes = await testNodes(t, 3);
  const [first, later] = [nodes.slice(0, 2), nodes[2]!];
  const join = { join: [first[0]!.address] };
  start(first);
  later.start(join);
  await later.waitForVoters(3);
  await set(later, 'a');
  await stop(nodes);
  await wipe(first);
  start(first);
  await Promise.all(first.map(listKeys));
  later.start(join);
  for (const node of first) {
    await node.waitForLog(/serving neither|members of another cluster/);
    t.like(await node.request('/set', { key: 'b', value: 'v' }), { status: 503 });
  }
});
