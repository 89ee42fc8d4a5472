/** The automatic backups of real nodes. */

import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readCatalog } from '../../../backup/catalog.js';
import { DirectoryTarget } from '../../../backup/targets/directory-target.js';
import { wrappingKey } from '../../../persistence/encryption/key-ring.js';
import { assertAnswer } from '../../support/assert-answer.js';
import { keyIdOf, FILE_HEADER_BYTES } from '../../../snapshot/encryption/encrypted-file.js';
import { listNames, readEntries, temporaryTarget } from '../../backup/archive.js';
import { waitFor } from '../../support/wait-for.js';
import { peersOf, testNodes, type TestNode } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';
import { get, set, whenAlarm, whenArchived, whenBackups } from './steps.js';

async function takeSnapshot({ address }: TestNode): Promise<number> {
  const response = await fetch(`http://${address}/snapshot`, { method: 'POST' });
  await response.text();
  return response.status;
}

async function readMetric(node: TestNode, name: string): Promise<number> {
  return Number(new RegExp(`^${name} (.+)$`, 'm').exec((await node.request('/metrics')).text)?.[1]);
}

/** Nodes that keep no log beyond their last snapshot, unless the archive needs it. */
async function startCluster(t: ExecutionContext, count: number, backups: object = {}, more: object = {}) {
  const folder = temporaryTarget(t).location;
  const target = new DirectoryTarget(path.join(folder, 'archive'));
  const nodes = await testNodes(t, count);
  for (const node of nodes) {
    const raft = { nodeID: node.id, bindAddr: node.address, dataDir: node.dataDir, trailingLog: 0 };
    node.settings = { raft, backups: { to: target.location, ...backups }, ...more };
    node.start(peersOf(nodes));
  }
  await whenArchived(nodes[0]!, await set(nodes[0]!, 'first'));
  const away = path.join(folder, 'away');
  return {
    ...{ nodes, target },
    unmount: () => renameSync(target.location, away),
    mount: () => renameSync(away, target.location),
  };
}

longTest('backups outlast an outage of the target, with snapshots and a change of the leader', async (t) => {
  const { nodes, target, unmount, mount } = await startCluster(t, 3);
  for (const node of nodes)
    await waitFor('the report', async () => (await readMetric(node, 'kv_backup_archived_revision')) > 0);
  unmount();
  const written = [await set(nodes[0]!, 'during/1'), await set(nodes[1]!, 'during/2')];
  for (const node of nodes) {
    t.regex((await whenAlarm(node, 'backup-failing')).message, /does not exist/);
    t.is(await takeSnapshot(node), 200);
    t.true((await readMetric(node, 'kv_backup_lag_seconds')) > 0);
    t.true((await readMetric(node, 'kv_backup_backlog_bytes')) > 0);
  }
  const { leader } = await get<{ leader: string }>(nodes[0]!, '/health');
  await nodes.find(({ id }) => id === leader)!.stop();
  const [one, other] = nodes.filter(({ id }) => id !== leader) as [TestNode, TestNode];
  const last = await set(one, 'after the election');
  await whenBackups(one, ({ node, state }) => node !== leader && state === 'failing');
  mount();

  const status = await whenArchived(other, last);
  assertAnswer('BackupsAnswer', status);
  t.deepEqual(status.archive?.gaps, []);
  t.is(status.archive?.fullBackups.length, 1);
  const entries = await readEntries(target, 0);
  for (const revision of [...written, last]) t.true(entries.some(({ index }) => index === revision));
  for (const node of [one, other]) {
    const isReleased = async (): Promise<boolean> =>
      (await readMetric(node, 'kv_raft_first_index')) > written[0]!;
    await waitFor(`${node.id} to release its log`, isReleased);
  }
});

longTest('an outage beyond backups.backlog gives up the log, and the gap is named', async (t) => {
  const { nodes, unmount, mount } = await startCluster(t, 1, { backlog: '1KiB' });
  const node = nodes[0]!;
  unmount();
  const lost = await set(node, 'large', 'x'.repeat(4096));
  await set(node, 'more');
  t.is(await takeSnapshot(node), 200);
  await waitFor('the log to go', async () => (await readMetric(node, 'kv_raft_first_index')) > lost);
  mount();
  const { archive } = await whenArchived(node, await set(node, 'later'));
  t.is(archive?.spans.length, 2);
  const { after, before } = archive!.gaps[0]!;
  t.true(after.revision < lost && before!.revision > lost);
  t.true((await whenAlarm(node, 'backup-gap')).message.includes(after.time));
});

test('backups are encrypted, have the last write before a stop, and refuse a second cluster', async (t) => {
  const key = Buffer.alloc(32, 7);
  const keyFile = path.join(temporaryTarget(t).location, 'key');
  writeFileSync(keyFile, key.toString('hex'), { mode: 0o600 });
  const { nodes, target } = await startCluster(t, 1, {}, { storage: { encryption: { keyFile } } });
  t.like(await get(nodes[0]!, '/backups'), { isEncrypted: true });
  const last = await set(nodes[0]!, 'last', 'before the stop');
  t.is(await readMetric(nodes[0]!, 'kv_backup_interval_seconds'), 24 * 3600);
  t.true((await readMetric(nodes[0]!, 'kv_backup_age_seconds')) < 3600);
  await nodes[0]!.stop();
  const current = wrappingKey(key);
  const names = await listNames(target);
  const ownerRecord = 'generations/0000000000000000.owner';
  const plain = JSON.parse(readFileSync(path.join(target.location, ownerRecord), 'utf8')) as object;
  t.deepEqual(Object.keys(plain), ['clusterId', 'clusterName', 'members', 'hasFullBackup', 'closedAt']);
  for (const name of names.filter((one) => !['archive.json', 'run-times.json', ownerRecord].includes(one)))
    t.is(
      keyIdOf(readFileSync(path.join(target.location, name)).subarray(0, FILE_HEADER_BYTES)),
      current.id,
      name,
    );
  t.true((await readCatalog(target)).newest!.index >= last);
  const entries = await readEntries(target, 0, { current, all: [current] });
  t.true(entries.some(({ data }) => Buffer.from(data).includes('before the stop')));

  const second = (await testNodes(t, 1))[0]!;
  second.settings = { backups: { to: target.location, restore: 'never' } };
  second.start();
  t.regex((await whenAlarm(second, 'backup-conflict')).remedy, /new, empty backups\.to/);
  await set(second, 'served');
  await second.stop();
  t.deepEqual(await listNames(target), names);
});

longTest('a leader without the key adds nothing to an encrypted archive, and raises an alarm', async (t) => {
  const { location: folder } = temporaryTarget(t);
  const [target, keyFile] = [new DirectoryTarget(path.join(folder, 'archive')), path.join(folder, 'key')];
  const key = Buffer.alloc(32, 7).toString('hex');
  writeFileSync(keyFile, key, { mode: 0o600 });
  const [keyed, keyless] = (await testNodes(t, 2)) as [TestNode, TestNode];
  const backups = { to: target.location };
  keyed.settings = { backups, storage: { encryption: { keyFile } } };
  keyless.settings = { backups };
  keyed.start();
  await whenArchived(keyed, await set(keyed, 'first'));
  keyless.start({ join: [keyed.address] });
  await keyed.waitForVoters(2);
  const lead = (node: TestNode) =>
    waitFor(`${node.id} leads`, async () => {
      await node.request('/cluster/transfer', { to: node.id });
      return (await get<{ leader: string }>(node, '/health')).leader === node.id;
    });
  await lead(keyless);
  const revision = await set(keyless, 'secret');
  const { state } = await whenBackups(
    keyless,
    (status) => status.state === 'failing' || (status.archivedRevision ?? 0) >= revision,
  );
  t.is(state, 'failing');
  t.regex((await whenAlarm(keyless, 'backup-failing')).message, /is encrypted, but the leader has no key/);
  for (const name of (await listNames(target)).filter((one) => /\.(seg|snap)$/.test(one)))
    t.truthy(keyIdOf(readFileSync(path.join(target.location, name)).subarray(0, FILE_HEADER_BYTES)), name);

  // `plain` is the way to stop encrypting.
  writeFileSync(keyFile, `plain\n${key}\n`);
  await keyed.restart();
  await keyed.waitUntilReady();
  await lead(keyed);
  t.deepEqual((await whenArchived(keyed, revision)).archive?.gaps, []);
});
