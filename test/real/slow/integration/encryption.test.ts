/** No key or value is readable on a node's disk, whatever happens to the node. */

import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import test from 'ava';
import { Cluster } from '../../../support/cluster.js';
import { filesBelow, filesWith } from '../../../support/plain-text.js';

const run = promisify(execFile);
const kv = (...args: string[]): Promise<{ stdout: string; stderr: string }> =>
  run(process.execPath, ['bin/kv.js', ...args]);

/** In every key and value; alphanumeric, so that JSON and URLs don't escape it. */
const SECRETS = ['key', 'value'].map((what) => `${what}${randomBytes(24).toString('hex')}`);
const [KEY = '', VALUE = ''] = SECRETS;

/** The secrets, parts of them, and what they are in base64 and UTF-16. */
const NEEDLES = SECRETS.flatMap((secret) => {
  const parts = Array.from({ length: 5 }, (_, at) => secret.slice(at * 10, at * 10 + 10));
  // Three bytes are four characters: which ones depends on what is before.
  const base64 = [0, 1, 2].map((skipped) =>
    Buffer.from(secret.slice(skipped)).toString('base64').slice(0, 40),
  );
  return [...parts, ...base64, Buffer.from(secret, 'utf16le').subarray(0, 40)];
});

const withPlaintext = (files: readonly string[]): readonly string[] => filesWith(NEEDLES, files);

/** Aborts a node with core dumps allowed, and returns the core files. */
async function crash(cluster: Cluster, id: string): Promise<readonly string[]> {
  const pid = Number(/"pid":(\d+)/.exec(cluster.logs(id).join('\n'))?.[1]);
  // Systems without this program need no limit to be raised, or write them elsewhere.
  await run('prlimit', ['--pid', String(pid), '--core=unlimited']).catch(() => undefined);
  process.kill(pid, 'SIGABRT');
  await cluster.exitCode(id);
  return readdirSync('.').filter((name) => /^core(\.\d+)?$/.test(name));
}

test.serial(
  'no key or value is found on an encrypted disk; its key can be rotated and removed',
  async (t) => {
    const raft = {
      ...{ snapshotInterval: '300ms', snapshotThreshold: 1024, trailingLog: '16KiB', maxSnapshots: 2 },
      ...{ electionTimeout: ['1s', '2s'], diskStallTimeout: '20s', loopStallTimeout: '20s' },
    };
    const cluster = await Cluster.create({ raft, nodes: 1 });
    t.teardown(() => cluster.close());
    const { http } = cluster;
    const keyFile = path.join(cluster.folder, 'key');
    const [first, second] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')];
    const encrypt = (id: string, encryption: object): void =>
      cluster.reload(id, (file) => ({ ...file, storage: { encryption } }));
    const plaintextFiles = (id: string): readonly string[] => withPlaintext(filesBelow(cluster.dataDir(id)));
    const restart = async (id: string): Promise<void> => {
      cluster.start(id);
      await cluster.ready([id]);
    };
    writeFileSync(keyFile, `${first}\n`);
    encrypt('n1', { keyFile });
    await restart('n1');

    const values = new Map<string, string>();
    const write = async (round: number): Promise<void> => {
      const done = (method: string, route: string, body?: unknown): Promise<unknown> =>
        cluster.waitFor(
          `${method} ${route}`,
          async () => (await http.call(cluster.url('n1'), method, route, body)).status === 200,
        );
      for (let at = 0; at < 12; at += 1) {
        const [key, value] = [`${KEY}${at}`, `${round} ${VALUE}`.repeat([1, 4, 700, 6000][at % 4]!)];
        await done('POST', '/set', { key, value, ...(at % 5 === 0 && { ttlMs: 3_600_000 }) });
        values.set(key, value);
      }
      const set = (key: string) => ({ op: 'set', key: `${KEY}${key}`, value: `${round} ${VALUE}` });
      await done('POST', '/txn', { ops: [set('txn'), set('gone')] });
      await done('DELETE', `/delete?key=${KEY}gone`);
      await done('POST', '/snapshot');
    };
    const check = async (id: string): Promise<void> => {
      for (const [key, value] of values)
        t.is((await http.get(cluster.url(id), key, 'stale')).body['value'], value, id);
    };
    for (let round = 0; round < 4; round += 1) await write(round);
    const backup = path.join(cluster.folder, 'backup.snap');
    const output = await kv('--endpoints', cluster.url('n1'), 'backup', backup);
    t.regex(output.stdout, /it is encrypted: to restore it, nodes need the key [0-9a-f]{8}/);
    const bundle = path.join(cluster.folder, 'bundle.json.gz');
    await kv('--endpoints', cluster.url('n1'), 'debug', 'bundle', bundle);
    t.false(gunzipSync(readFileSync(bundle)).includes(VALUE.slice(0, 10)));
    t.deepEqual(await crash(cluster, 'n1'), [], 'its memory is in a file');
    t.deepEqual([...plaintextFiles('n1'), ...withPlaintext([backup])], []);
    await restart('n1');
    await check('n1');

    // A second key is added while the node runs; then the first one is removed.
    writeFileSync(keyFile, `# new first\r\n${second.toUpperCase()}\r\n${first}\r\n`);
    cluster.reload('n1', (file) => file);
    const hasRotated = (): boolean =>
      cluster.logs('n1').some((line) => line.includes('only needed to restore earlier backups'));
    await cluster.waitFor('the key is rotated', hasRotated);
    writeFileSync(keyFile, second);
    await cluster.stop('n1');
    await restart('n1');
    await check('n1');

    // A wrong key changes nothing.
    await cluster.stop('n1');
    // The directory is locked even so.
    const contents = (): (readonly [string, string])[] =>
      filesBelow(cluster.dataDir('n1'))
        .filter((file) => path.basename(path.dirname(file)) !== 'lock')
        .map((file) => [file, createHash('sha256').update(readFileSync(file)).digest('hex')]);
    const before = contents();
    for (const [content, exitCode, message] of [
      [first, 2, /is encrypted with key [0-9a-f]{8}, but storage\.encryption has [0-9a-f]{8}: /],
      ['secret', 1, /keyFile: line 1 is not a key of 64 hex digits/],
    ] as const) {
      writeFileSync(keyFile, content);
      cluster.start('n1');
      t.is(await cluster.exitCode('n1'), exitCode);
      const lines = cluster.logs('n1').filter((line) => line.startsWith('kv-server: '));
      t.is(lines.length, 1);
      t.regex(lines[0] ?? '', message);
    }
    t.deepEqual(contents(), before);

    // The data is decrypted, and then encrypted again.
    writeFileSync(keyFile, `plain\n${second}\n`);
    await restart('n1');
    await check('n1');
    t.true(plaintextFiles('n1').length > 1);
    await cluster.stop('n1');
    encrypt('n1', { keyCommand: `cat '${keyFile}'` });
    writeFileSync(keyFile, second);
    await restart('n1');
    await check('n1');
    t.deepEqual(plaintextFiles('n1'), []);

    // An unencrypted node joins, and gets a snapshot from the encrypted one.
    await cluster.addNode('n2', ['n1'], raft);
    await restart('n2');
    await write(4);
    await cluster.waitFor('n2 has everything', async () => {
      const { body } = await http.get(cluster.url('n2'), `${KEY}11`, 'stale');
      return body['value'] === values.get(`${KEY}11`);
    });
    await check('n2');
    t.true(plaintextFiles('n2').length > 1);
    t.deepEqual(plaintextFiles('n1'), []);

    const fresh = await Cluster.create({ nodes: 1, settings: { storage: { encryption: { keyFile } } } });
    t.teardown(() => fresh.close());
    await kv('restore', backup, '--data-dir', fresh.dataDir('n1'));
    fresh.start('n1');
    t.is(await fresh.exitCode('n1'), 2);
    t.regex(fresh.logs('n1').join('\n'), /it is encrypted with key [0-9a-f]{8}; storage.encryption must/);
    writeFileSync(keyFile, `${second}\n${first}`);
    fresh.start('n1');
    await fresh.ready(['n1']);
    t.is((await http.get(fresh.url('n1'), `${KEY}0`)).body['value'], `3 ${VALUE}`);
    t.deepEqual(withPlaintext(filesBelow(fresh.dataDir('n1'))), []);
  },
);
