/** The manual's steps for rotating the encryption key and for moving nodes, under writes. */

import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { readKeyFile } from '../../../../backup/restore/archive-access.js';
import { replay } from '../../../../backup/restore/replay.js';
import { DirectoryTarget } from '../../../../backup/targets/directory-target.js';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { LOOPBACK_HOST, freeAddresses, freeAddressPair } from '../../../../scripts/launcher/loopback.js';
import { openAccess } from '../../../server/backups/steps.js';
import { ServerProcess } from '../../../support/server-process.js';
import { rest, waitFor, WAIT_MS } from '../../../support/wait-for.js';
import { run, temporaryFolder } from '../../programs.js';

const IDS = ['node1', 'node2', 'node3'];
/** On Linux, this is a second loopback address of this process, which no certificate names yet. */
const NEW_HOST = LOOPBACK_HOST.replace(/(?<=^127\.)[1-9]\d*/, (part) => String(Number(part) + 64));

/** Starts a cluster from `kv init`, and a client that writes new keys until `stopWrites`. */
async function startCluster(t: ExecutionContext) {
  t.timeout(5 * WAIT_MS);
  const folder = temporaryFolder(t);
  const archive = temporaryFolder(t);
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), `${text}\n`);
  const kv = (...args: string[]) => run(folder, [process.execPath, join(ROOT, 'bin/kv.js'), ...args]);
  const addresses = await Promise.all(IDS.map(() => freeAddressPair()));
  const hosts = addresses.map(([http]) => http);
  await kv('init', '.', '--nodes', hosts.join(), '--local', '--encrypt', '--backups', archive);
  const nodes = new Map<string, ServerProcess>();
  const start = (id: string): void => void nodes.set(id, new ServerProcess(join(folder, id, 'node.yaml')));
  t.teardown(async () => {
    await Promise.all([...nodes.values()].map((node) => node.end()));
  });
  for (const id of IDS) start(id);
  const stop = async (id: string): Promise<void> => {
    nodes.get(id)!.signal('SIGTERM');
    await nodes.get(id)!.ended();
  };
  const waitForLog = (ids: readonly string[], pattern: RegExp): Promise<string> =>
    waitFor(`${ids.join(' or ')} logs ${pattern}`, () => {
      const lines = ids.flatMap((id) => nodes.get(id)!.lines);
      const found = lines.findLast((line) => pattern.test(line));
      if (found === undefined) throw new Error(lines.slice(-5).join('\n'));
      return found;
    });
  const newAddresses = await Promise.all(IDS.map(() => freeAddresses(2, NEW_HOST)));
  const client = new KVClient({
    endpoints: [...addresses, ...newAddresses].map(([http]) => `https://${http}`),
    auth: { token: read('admin.token') },
    tls: { ca: read('ca.pem') },
    timeoutMs: WAIT_MS,
  });
  t.teardown(() => client.close());
  const admin = (...args: string[]) =>
    kv('--endpoints', hosts.join(), '--ca', 'ca.pem', `--token=${read('admin.token')}`, ...args);
  const writer = startWriter(client);
  await writer.waitForWrites();
  return {
    folder,
    archive,
    addresses,
    newAddresses,
    nodes,
    client,
    read,
    write,
    kv,
    admin,
    start,
    stop,
    waitForLog,
    writer,
  };
}

function startWriter(client: KVClient) {
  const keys: string[] = [];
  const stopped = new AbortController();
  const writing = (async () => {
    while (!stopped.signal.aborted) {
      const key = String(keys.length).padStart(6, '0');
      await client.set(key, 'v');
      keys.push(key);
      await rest();
    }
  })();
  // `stopWrites` reports a failed write.
  writing.catch(() => undefined);
  return {
    async waitForWrites(): Promise<void> {
      const count = keys.length + 10;
      await waitFor('ten more writes', () => keys.length >= count);
    },
    async stopWrites(): Promise<string[]> {
      stopped.abort();
      await writing;
      return keys;
    },
  };
}

async function collectKeys(entries: AsyncIterable<{ readonly key: string }>): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of entries) keys.push(key);
  return keys;
}

test.serial('after a key rotation by the manual, the new key alone restores every write', async (t) => {
  const cluster = await startCluster(t);
  const { folder, archive, nodes, client, read, write, waitForLog, writer } = cluster;
  await waitForLog(IDS, /backup-made/);
  const older = Number((await client.set('000000', 'v')).revision);
  await writer.waitForWrites();
  const newKey = randomBytes(32).toString('hex');
  write('both.key', `${newKey}\n${read('node1/storage.key')}`);
  for (const id of IDS) {
    await waitForLog([id], /"ready"/);
    write(`${id}/storage.key`, read('both.key'));
    nodes.get(id)!.signal('SIGHUP');
    t.notRegex(await waitForLog([id], /now uses the key/), /no longer needed/);
  }
  const announcement = /alone restores the backups from revision (\d+)/;
  await waitForLog(IDS, announcement);
  await waitFor('the backups are ok', async () => (await client.cluster.backups()).state === 'ok');
  const events = await cluster.admin('events', 'filter', 'encryption-key');
  const revision = Math.max(
    ...[...events.matchAll(new RegExp(announcement, 'g'))].map(([, at]) => Number(at)),
  );
  t.true(revision > older, events);

  for (const id of IDS) {
    write(`${id}/storage.key`, newKey);
    await cluster.stop(id);
    cluster.start(id);
    await waitForLog([id], /"ready"/);
    await writer.waitForWrites();
  }
  const written = await writer.stopWrites();
  t.deepEqual(await collectKeys(client.list()), written);
  await waitFor('every write is archived', async () => (await client.cluster.backups()).lagMs === 0);
  t.deepEqual(await restore('node1/storage.key'), written);
  await t.notThrowsAsync(restore('node1/storage.key', revision));
  await t.throwsAsync(restore('node1/storage.key', older), { message: /encrypted with the key/ });
  await t.notThrowsAsync(restore('both.key', older));

  async function restore(keyFile: string, index?: number): Promise<string[]> {
    const keys = await readKeyFile(join(folder, keyFile));
    const access = { ...openAccess(t, new DirectoryTarget(archive)), keys };
    return replay(access, { index }, ({ state }) => collectKeys(state.listKeys('')));
  }
});

test.serial('three nodes move one by one by the manual, and an outdated list is explained', async (t) => {
  const cluster = await startCluster(t);
  const { folder, addresses, newAddresses, client, read, write, waitForLog, writer } = cluster;
  const updateAddresses = (id: string, member: number): void => {
    const file = `${id}/node.yaml`;
    for (const [at, old] of addresses[member]!.entries())
      write(file, read(file).replaceAll(old, newAddresses[member]![at]!));
  };
  await cluster.kv('certs', 'renew', '.', '--extra-names', NEW_HOST);
  for (const [at, id] of IDS.entries()) {
    await cluster.stop(id);
    updateAddresses(id, at);
    if (id === 'node3') {
      // The node explains its wait both on its own disk and on copied files.
      const data = join(folder, id, 'data');
      for (const isCopy of [false, true]) {
        if (isCopy) {
          renameSync(data, `${data}-old`);
          cpSync(`${data}-old`, data, { recursive: true });
          rmSync(`${data}-old`, { recursive: true });
        }
        cluster.start(id);
        const advice = await waitForLog([id], /node1 \(.*node2 \(.*update the list/);
        for (const address of newAddresses.slice(0, 2).flat()) t.true(advice.includes(address), advice);
        t.notRegex(advice, /acceptCopy/);
        await cluster.stop(id);
      }
    }
    for (let member = 0; member < at; member += 1) updateAddresses(id, member);
    cluster.start(id);
    await waitForLog([id], /"ready"/);
    await waitFor(`${id} is a voter at its new address`, async () => {
      const { members, waitingFor } = await client.cluster.status();
      return waitingFor === null && members.some(({ http, voter }) => voter && http === newAddresses[at]![0]);
    });
    await writer.waitForWrites();
  }
  const written = await writer.stopWrites();
  t.deepEqual(await collectKeys(client.list()), written);
});
