/** Disk faults on real processes, while clients write. */

import { existsSync, readFileSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { type Cluster, startCluster } from '../../../support/cluster.js';
import { ServerProcess } from '../../../support/server-process.js';
import { shared } from '../../../support/shared-fixture.js';

function newestLog(dataDir: string): string {
  const files = readdirSync(path.join(dataDir, 'log'));
  return path.join(dataDir, 'log', files.sort().at(-1)!);
}

/** The rest of a log file is filled with zeros. */
function usedBytes(file: string): number {
  return readFileSync(file).findLastIndex((byte) => byte !== 0) + 1;
}

function flipByte(file: string): void {
  const bytes = readFileSync(file);
  const at = Math.floor(usedBytes(file) / 2);
  writeFileSync(file, bytes.fill(bytes.readUInt8(at) ^ 1, at, at + 1));
}

const threeNodes = shared((scope) => startCluster(scope));

test.serial('a truncated log is restored by the leader, and the node keeps its votes', async (t) => {
  const cluster = await threeNodes();
  const damages: Readonly<Record<string, (file: string) => void>> = {
    'its end is torn': (file) => truncateSync(file, usedBytes(file) - 20),
    'half of it is missing': (file) => truncateSync(file, Math.floor(usedBytes(file) / 2)),
  };
  for (const [what, damage] of Object.entries(damages)) {
    for (let at = 0; at < 20; at += 1) {
      await cluster.http.store(cluster.url('n1'), `key${at}`, `${what} ${at}`);
    }
    await cluster.caughtUp();
    t.is(await cluster.stop('n3'), 0);
    damage(newestLog(cluster.dataDir('n3')));
    await cluster.restart('n3');
    const lines = cluster.logs('n3');
    t.true(
      lines.some((line) => /had already been synced to it.*will send it again/.test(line)),
      `${what}\n${lines.join('\n')}`,
    );
    t.false(readdirSync(cluster.dataDir('n3')).some((name) => name.startsWith('set-aside')));
    for (let at = 0; at < 20; at += 1) {
      const { body } = await cluster.http.get(cluster.url('n3'), `key${at}`, 'stale');
      t.is(body['value'], `${what} ${at}`);
    }
  }
});

test.serial('a node with a missing or damaged log has lost its votes: it rejoins', async (t) => {
  const cluster = await threeNodes();
  const damages: Readonly<Record<string, (dataDir: string) => void>> = {
    'the log is deleted': (dataDir) => rmSync(path.join(dataDir, 'log'), { recursive: true }),
    'a byte in the middle of it is damaged': (dataDir) => flipByte(newestLog(dataDir)),
    'the watermark is deleted': (dataDir) => {
      for (const slot of [0, 1]) rmSync(path.join(dataDir, `watermark.${slot}`));
    },
  };
  for (const [at, [what, damage]] of Object.entries(damages).entries()) {
    await cluster.http.store(cluster.url('n1'), `key${at}`, what);
    await cluster.kill9('n3');
    damage(cluster.dataDir('n3'));
    await cluster.restart('n3');
    t.true(existsSync(path.join(cluster.dataDir('n3'), `set-aside-${at + 1}`, 'identity.json')), what);
    const url = cluster.url(await cluster.leader());
    await cluster.waitFor('n3 is a voter again', () => isVoter(cluster, url, 'n3'));
    t.is((await cluster.http.get(cluster.url('n3'), `key${at}`, 'stale')).body['value'], what);
  }
});

async function isVoter(cluster: Cluster, url: string, id: string): Promise<boolean> {
  const { body } = await cluster.http.call(url, 'GET', '/cluster/status');
  const members = body['members'] as readonly { readonly id: string; readonly voter: boolean }[];
  return members.some((member) => member.id === id && member.voter);
}

test.serial('damaged data is not moved while another process uses it', async (t) => {
  const cluster = await threeNodes();
  // Another process, with the same data.
  flipByte(newestLog(cluster.dataDir('n3')));
  const second = new ServerProcess(path.join(cluster.folder, 'n3.yaml'));
  t.is(await second.ended(), 2);
  t.true(second.lines.some((line) => /^kv-server: .* is in use by a running process/.test(line)));
  t.true(cluster.isRunning('n3'));
  t.true(existsSync(path.join(cluster.dataDir('n3'), 'identity.json')));
});
