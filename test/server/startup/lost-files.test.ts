/** `test/real/mistakes/` has each kind of file, on nodes that notice the loss while they run. */

import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { isCopy } from '../../../persistence/directory/copy-detection.js';
import { findIdentity, writeIdentity } from '../../../persistence/directory/identity.js';
import { openLogFiles } from '../../../persistence/log/files/log-files.js';
import { waitFor } from '../../support/wait-for.js';
import { onLinux } from '../../support/needs.js';
import { unexpected } from '../../persistence/directories.js';
import { longTest } from '../../support/size.js';
import { peersOf, testNodes, type TestNode } from './nodes.js';

async function startWithKey(t: ExecutionContext, value = 'kept'): Promise<TestNode> {
  const node = (await testNodes(t, 1))[0]!;
  node.start();
  await node.waitUntilReady();
  t.is((await node.request('/set', { key: 'a', value })).status, 200);
  return node;
}

/** Resolves with the last words of the node. */
async function stopAfter(node: TestNode, mistake: () => unknown): Promise<string> {
  const errors: unknown[] = [];
  node.onFatal = (error) => void errors.push(error);
  await mistake();
  await node.stop();
  return String(errors[0]);
}

function deleteFiles({ dataDir }: TestNode, pattern: RegExp): void {
  for (const entry of fs.readdirSync(dataDir, { recursive: true, withFileTypes: true }))
    if (entry.isFile() && pattern.test(entry.name))
      fs.rmSync(path.join(entry.parentPath, entry.name), { force: true });
}

function findDatabase({ dataDir }: TestNode): string {
  const state = path.join(dataDir, 'state');
  return path.join(state, fs.readdirSync(state)[0]!);
}

async function readAfterStart(node: TestNode): Promise<string> {
  node.start();
  await node.waitUntilReady();
  return (await node.request('/get?key=a')).text;
}

onLinux('a moved directory is completed, and its note ends once it is put back', async (t) => {
  const node = await startWithKey(t);
  const [moved, note] = [`${node.dataDir}.moved`, `${node.dataDir}.saved-in.txt`];
  const words = await stopAfter(node, () => {
    fs.renameSync(node.dataDir, moved);
    fs.rmSync(path.join(moved, 'log'), { recursive: true });
  });
  t.regex(words, /was deleted or moved.*all its data is in the moved directory \S+\.moved/);
  t.deepEqual([fs.existsSync(node.dataDir), await isCopy(moved), fs.existsSync(note)], [false, false, true]);
  fs.renameSync(moved, node.dataDir);
  t.regex(await readAfterStart(node), /kept/);
  t.false(fs.existsSync(note));
});

test('a node whose saved data is gone from its place starts empty only on request', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  const note = `${node.dataDir}.saved-in.txt`;
  fs.writeFileSync(note, `${node.dataDir}.moved\n`);
  node.start();
  t.regex(await node.waitForLog('left its data in'), /\(since moved or deleted\)/);
  t.false(fs.existsSync(node.dataDir));
  node.settings = { recovery: { rejoin: [node.id], requestedAt: new Date().toISOString() } };
  await readAfterStart(node);
  t.false(fs.existsSync(note));
});

longTest('a directory is repaired in place after a job has deleted its old files, or all', async (t) => {
  for (const pattern of [/birthmark|identity/, /./]) {
    // After a restart, RocksDB rewrites its first table, which would be the case of the next test.
    const node = await startWithKey(t);
    const words = await stopAfter(node, () => {
      deleteFiles(node, pattern);
      // The node writes its checksums at any time, and so also just after the job.
      fs.appendFileSync(path.join(findDatabase(node), 'tables.sums'), '');
    });
    t.regex(words, /has saved all its data/);
    t.regex(await readAfterStart(node), /kept/);
  }
});

longTest('a node saves beside its emptied folders once they have a table, which may be a copy', async (t) => {
  const node = await startWithKey(t);
  const words = await stopAfter(node, () => {
    deleteFiles(node, /./);
    fs.writeFileSync(path.join(findDatabase(node), '000123.sst'), 'the first file of a copy');
  });
  t.regex(words, /all its data is in the copy/);
  t.is(await findIdentity(node.dataDir), undefined);
  fs.rmSync(node.dataDir, { recursive: true });
  fs.renameSync(/in the copy (\S+)\. To/.exec(words)![1]!, node.dataDir);
  t.regex(await readAfterStart(node), /kept/);
});

onLinux('a moved directory is saved even without a snapshot, as after a restore', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  const { dataDir } = node;
  node.settings = { raft: { nodeID: node.id, bindAddr: node.address, dataDir, trailingLog: 0 } };
  await readAfterStart(node);
  t.true((await fetch(`http://${node.address}/snapshot`, { method: 'POST' })).ok);
  await node.waitForLog('compacted the log');
  await node.request('/set', { key: 'a', value: 'kept'.repeat(2048) });
  const files = (): string[] => fs.readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  await waitFor('a blob file', () => files().some((name) => name.endsWith('.values')));
  // The engine gets the key once the blob file is durable.
  const isWritten = (name: string): boolean =>
    /^state.*\.log$/.test(name) && fs.readFileSync(path.join(dataDir, name)).includes('after-the-blob');
  await node.request('/set', { key: 'after-the-blob', value: '' });
  await waitFor('the state is written', () => files().some(isWritten));
  const words = await stopAfter(node, () => {
    fs.rmSync(path.join(dataDir, 'snapshots'), { recursive: true });
    fs.renameSync(dataDir, `${dataDir}.moved`);
  });
  t.regex(words, /all its data is in/);
  fs.renameSync(`${dataDir}.moved`, dataDir);
  t.regex(await readAfterStart(node), /kept/);
});

longTest('the moved directories of all members work again once they are put back', async (t) => {
  const nodes = await testNodes(t, 3);
  for (const node of nodes) node.start(peersOf(nodes));
  for (const node of nodes) await node.waitUntilReady();
  const write = { key: 'a', value: 'kept'.repeat(2048) };
  await waitFor('a write', async () => (await nodes[0]!.request('/set', write)).status === 200);
  const putBack = nodes.map(async (node) => {
    const { dataDir } = node;
    const words = await stopAfter(node, () => {
      fs.renameSync(dataDir, `${dataDir}.moved`);
      fs.mkdirSync(dataDir);
      fs.writeFileSync(path.join(dataDir, 'log'), 'no log can be written here');
    });
    t.regex(words, /all its data is in/);
    fs.rmSync(dataDir, { recursive: true });
    fs.renameSync(`${dataDir}.moved`, dataDir);
  });
  await Promise.all(putBack);
  for (const node of nodes) node.start(peersOf(nodes));
  for (const node of nodes)
    await node.waitForResponse('/get?key=a', ({ text }) => text.includes(write.value));
});

longTest('a stop saves nothing of a deleted directory, even if the node has noticed first', async (t) => {
  const node = await startWithKey(t);
  const errors: unknown[] = [];
  node.onFatal = (error) => void errors.push(error);
  fs.rmSync(node.dataDir, { recursive: true });
  await node.waitForLog('file-lost');
  t.is((await node.request('/set', { key: 'b', value: 'refused' })).status, 503);
  await node.stop();
  t.deepEqual(errors, []);
  t.regex(node.log.join(''), /is stopping without saving/);
  t.false(fs.existsSync(node.dataDir));
});

longTest('a saved log has the term, the vote and the entries that are not applied', async (t) => {
  const nodes = await testNodes(t, 2);
  for (const node of nodes) node.start(peersOf(nodes));
  for (const node of nodes) await node.waitUntilReady();
  const readStatus = async (node: TestNode) =>
    JSON.parse((await node.request('/status')).text) as { leaderId: string; term: number };
  const { leader, term } = await waitFor('the leader has an entry that is not committed', async () => {
    const { leaderId } = await readStatus(nodes[0]!);
    const [first, second] = leaderId === 'n1' ? nodes : nodes.toReversed();
    await second!.stop();
    const { text } = await first!.request('/set', { key: 'a', value: 'undecided' });
    if (text.includes('"outcome":"unknown"'))
      return { leader: first!, term: (await readStatus(first!)).term };
    // It had stepped down already.
    second!.start(peersOf(nodes));
    return second!.waitUntilReady().then(() => undefined);
  });
  const directory = path.join(leader.dataDir, 'log');
  t.regex(
    await stopAfter(leader, () => fs.truncateSync(path.join(directory, '00000001.log'))),
    /has saved all/,
  );
  const owner = (await findIdentity(leader.dataDir))!.incarnation;
  const { store, recovered } = await openLogFiles(directory, {
    owner,
    tailBytesMax: 2 ** 20,
    fatal: unexpected,
  });
  await store.close();
  t.like(recovered.hardState, { term, vote: leader.id });
  t.true(recovered.tail.some(({ data }) => Buffer.from(data).includes('undecided')));
});

longTest('a node saves its data beside those of another one', async (t) => {
  const node = await startWithKey(t);
  const other = { ...(await findIdentity(node.dataDir))!, incarnation: 'other' };
  const words = await stopAfter(node, () => writeIdentity(node.dataDir, other));
  t.deepEqual(await findIdentity(node.dataDir), other);
  const dataDir = /all its data is in the copy (.+)\. To keep using that data, .* point raft\.dataDir/.exec(
    words,
  )![1];
  node.settings = { raft: { nodeID: node.id, bindAddr: node.address, dataDir } };
  t.regex(await readAfterStart(node), /kept/);
});

longTest('a single node that could not save its data does not start without them', async (t) => {
  const node = await startWithKey(t, 'x'.repeat(8192));
  // Afterwards the value is in a blob file that is not open, and in no cache.
  await node.restart();
  await node.waitUntilReady();
  const words = await stopAfter(node, () => {
    fs.truncateSync(path.join(node.dataDir, 'log', '00000001.log'));
    fs.rmSync(path.join(node.dataDir, 'state'), { recursive: true });
  });
  t.regex(words, /could not save all its data/);
  node.start();
  t.regex(await node.waitForLog('is damaged'), /kv restore/);
});

longTest('a node whose key file is lost goes on, and takes a new key', async (t) => {
  const node = (await testNodes(t, 1))[0]!;
  const keyFile = `${node.dataDir}.key`;
  fs.writeFileSync(keyFile, 'a'.repeat(64));
  node.settings = { storage: { encryption: { keyFile } } };
  await readAfterStart(node);
  fs.rmSync(keyFile);
  await node.waitForLog('the key file .* was deleted');
  await node.request('/set', { key: 'a', value: 'kept' });
  fs.writeFileSync(keyFile, 'b'.repeat(64));
  await node.reload();
  await node.waitForLog('now uses the key');
  await node.stop();
  t.regex(await readAfterStart(node), /kept/);
});
