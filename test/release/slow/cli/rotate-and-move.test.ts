/** Follows the manual's steps for rotating the encryption key and moving nodes, under writes. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { readKeyFile } from '../../../../backup/restore/archive-access.js';
import { replay } from '../../../../backup/restore/replay.js';
import { DirectoryTarget } from '../../../../backup/targets/directory-target.js';
import { LOOPBACK_HOST, freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { COMPUTER, SERVERS } from '../../../docs/machines.js';
import { type Part, Reader } from '../../../docs/reader.js';
import { openAccess } from '../../../server/backups/steps.js';
import { needs, program, TERMINAL } from '../../../support/needs.js';
import { rest, waitFor, WAIT_MS } from '../../../support/wait-for.js';

const PAGE_MS_MAX = 600_000;
/** On Linux, this is a second loopback address of this process, which no certificate names yet. */
const NEW_HOST = LOOPBACK_HOST.replace(/(?<=^127\.)[1-9]\d*/, (part) => String(Number(part) + 64));

const test = needs(TERMINAL, program('curl'), program('openssl'));

/** Starts the production guide's cluster, and a client that writes new keys until `stopWrites`. */
async function startCluster(t: ExecutionContext) {
  t.timeout(PAGE_MS_MAX);
  const reader = new Reader(t);
  await reader.follow('docs/operations/production.md', { until: '6. Give an application its own user' });
  const read = (machine: string, file: string): string =>
    readFileSync(reader.machines.resolve(machine, file), 'utf8').trim();
  const waitForLog = (ids: readonly string[], pattern: RegExp): Promise<string> =>
    waitFor(`${ids.join(' or ')} logs ${pattern}`, () => {
      const lines = ids.flatMap((id) => read(id, 'journal').split('\n'));
      const found = lines.findLast((line) => pattern.test(line));
      if (found === undefined) throw new Error(lines.slice(-5).join('\n'));
      return reader.addresses.restore(found);
    });
  const endpoints: string[] = [];
  for (const number of [1, 2, 3]) {
    const [http, rpc] = await freeAddresses(2, NEW_HOST);
    reader.addresses.assign(`10.0.1.${number}:8080`, http!);
    reader.addresses.assign(`10.0.1.${number}:8081`, rpc!);
    endpoints.push(await reader.addresses.localize(`https://10.0.0.${number}:8080`), `https://${http}`);
  }
  const client = new KVClient({
    endpoints,
    auth: { token: read(COMPUTER, 'home/cluster/admin.token') },
    tls: { ca: read(COMPUTER, 'home/cluster/ca.pem') },
    timeoutMs: WAIT_MS,
  });
  t.teardown(() => client.close());
  const writer = startWriter(client);
  await writer.waitForWrites();
  return { reader, client, waitForLog, writer };
}

/** Clears the log first, so that `waitForLog` sees only this start. */
const RESTART = 'systemctl stop quorumkv && rm $MACHINE/journal && systemctl start quorumkv';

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
  const { reader, client, waitForLog, writer } = await startCluster(t);
  await waitForLog(SERVERS, /backup-made/);
  const older = Number((await client.set('000000', 'v')).revision);
  await waitFor('the old key has archived that write', async () => {
    const { archivedRevision } = await client.cluster.backups();
    return Number(archivedRevision) >= older;
  });
  // As if an earlier rotation had changed only the machines, which have the only copies of the key.
  await reader.run('for n in 1 2 3; do openssl rand -hex 32 > node$n/storage.key; done');
  t.deepEqual(await reader.follow('docs/operations/security.md', { from: 'Rotate the encryption key' }), []);
  const events = await reader.run('kv events filter encryption-key --output plain');
  const revision = Math.max(
    ...events.match(/(?<=alone restores the backups from revision )\d+/g)!.map(Number),
  );
  t.true(revision > older, events);

  for (const id of SERVERS) {
    t.notRegex(await waitForLog([id], /now uses the key/), /only needed to restore earlier backups/);
    t.is(await reader.run('cat /etc/quorumkv/storage.key', id), await reader.run(`sed 1q ${id}/storage.key`));
    await reader.run(RESTART, id);
    await waitForLog([id], /"ready"/);
    await writer.waitForWrites();
  }
  const written = await writer.stopWrites();
  t.deepEqual(await collectKeys(client.list()), written);
  await waitFor('every write is archived', async () => (await client.cluster.backups()).lagMs === 0);
  const newKey = reader.machines.resolve('node1', 'etc/quorumkv/storage.key');
  const bothKeys = reader.machines.resolve(COMPUTER, 'home/cluster/node1/storage.key');
  t.deepEqual(await restore(newKey), written);
  await t.notThrowsAsync(restore(newKey, revision));
  await t.throwsAsync(restore(newKey, older), { message: /encrypted with key/ });
  await t.notThrowsAsync(restore(bothKeys, older));

  async function restore(keyFile: string, index?: number): Promise<string[]> {
    const archive = new DirectoryTarget(join(reader.machines.folder, 'mnt/quorumkv/backups/production'));
    const access = { ...openAccess(t, archive), keys: await readKeyFile(keyFile) };
    return replay(access, { index }, ({ state }) => collectKeys(state.listKeys('')));
  }
});

/** The manual moves node3. A list of all nodes, as in `on=node1,node2,node3`, stays unchanged. */
const adaptMove = (number: number) => (markdown: string) =>
  markdown
    .replace(/10\.0\.1\.3\b(?!:)/g, NEW_HOST)
    .replace(/(?<=(?<!,)node|10\.0\.[01]\.)3\b/g, String(number));

test.serial('three nodes move one by one by the manual, and an outdated list is explained', async (t) => {
  const { reader, client, waitForLog, writer } = await startCluster(t);
  for (const number of [1, 2, 3]) {
    const follow = (part: Part) =>
      reader.follow('docs/operations/maintenance.md', { adapt: adaptMove(number), ...part });
    t.deepEqual(await follow({ from: 'Move a node', until: '3. Start the node' }), []);
    if (number === 3) await startWithOutdatedList();
    t.deepEqual(await follow({ from: '3. Start the node' }), []);
    await waitFor('the change is complete', async () => (await client.cluster.status()).waitingFor === null);
    await writer.waitForWrites();
  }
  const written = await writer.stopWrites();
  t.deepEqual(await collectKeys(client.list()), written);
  t.notRegex(await reader.run('cat admin.env node*/node.yaml'), /10\.0\.0\./);
  for (const id of SERVERS) t.notRegex(await reader.run('cat /etc/quorumkv/node.yaml', id), /10\.0\.0\./);

  /** The node explains its wait both on its own disk and on copied files. */
  async function startWithOutdatedList(): Promise<void> {
    const run = (command: string) => reader.run(command, 'node3');
    const moved = ['10.0.1.1:8080', '10.0.1.1:8081', '10.0.1.2:8080', '10.0.1.2:8081'];
    const undo = moved.map((address) => `s/${address}/${address.replace('10.0.1', '10.0.0')}/`);
    await run(`sed -i.current '${undo.join(';')}' /etc/quorumkv/node.yaml`);
    for (const isCopy of [false, true]) {
      if (isCopy) await run('(cd /var/lib/quorumkv && mv data old && cp -r old data && rm -r old)');
      await run(RESTART);
      const advice = await waitForLog(['node3'], /node1 \(.*node2 \(.*update the list/);
      for (const address of moved) t.true(advice.includes(address), advice);
      t.notRegex(advice, /acceptCopy/);
      await run('systemctl stop quorumkv');
    }
    await run('mv /etc/quorumkv/node.yaml.current /etc/quorumkv/node.yaml');
  }
});
