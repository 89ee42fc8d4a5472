/** The story of the guide to configuration, from the installed package, with TLS and users. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { certificates } from '../support/certificates.js';
import { Cluster } from '../support/cluster.js';
import { waitFor } from '../support/wait-for.js';
import { installPackages, pack, programIn, run } from '../real/programs.js';

const STORY_MS_MAX = 900_000;
const CALL_MS_MAX = 120_000;
const ADMIN_TOKEN = 'admin-0123456789';

const FILES = {
  'api.env': 'BANNER=off\nPOOL=10\nTIMEOUT=5s\n',
  'bad.yaml': 'BANNER: "off"\nPOOL: 1\nTIMEOTU: 5s\n',
  'start.sh': 'echo "$BANNER $POOL $TIMEOUT"\n',
  'service.js': `
    import { readFileSync, writeFileSync } from 'node:fs';
    import { KVClient } from 'quorumkv';
    const kv = new KVClient({
      endpoints: process.env.KV_ENDPOINTS.split(','),
      auth: { token: process.env.KV_TOKEN },
      tls: { ca: readFileSync(process.env.KV_CA) },
      timeoutMs: Number(process.argv[2]),
    });
    const settings = await kv.namespace('config/prod/').mirror('', {
      cache: {
        load: () => readFileSync('service.cache', 'utf8'),
        save: (text) => writeFileSync('service.cache', text),
      },
    });
    console.log([...settings.values()].join(' '));
    await settings.close();
    await kv.close();`,
};

async function startScene(t: ExecutionContext) {
  const folder = await installPackages(t, [await pack(t, 'server')]);
  for (const [name, text] of Object.entries(FILES)) writeFileSync(path.join(folder, name), text);
  const { ca, caFile, certFile, keyFile } = await certificates(t);
  const cluster = await Cluster.create({
    raft: { electionTimeout: ['1s', '2s'], diskStallTimeout: '20s', loopStallTimeout: '20s' },
    settings: {
      auth: {
        clients: [{ name: 'admin', token: ADMIN_TOKEN, rights: 'admin' }],
        peerSecret: 'peers-0123456789',
      },
      tls: { caFile, certFile, keyFile },
    },
  });
  t.teardown(() => cluster.close());
  const server = [process.execPath, programIn(folder, 'kv-server'), '--config'];
  const nodes = new Map(
    cluster.ids.map((id) => [id, new Subprocess([...server, path.join(cluster.folder, `${id}.yaml`)])]),
  );
  const killAll = async (): Promise<void> => {
    await Promise.all([...nodes.values()].map((node) => node.kill()));
  };
  t.teardown(killAll);
  const endpoints = cluster.ids.map((id) => cluster.addresses(id).http);
  const connect = (token: string): KVClient => {
    const client = new KVClient({ endpoints, auth: { token }, tls: { ca }, timeoutMs: CALL_MS_MAX });
    t.teardown(() => client.close());
    return client;
  };
  const admin = connect(ADMIN_TOKEN);
  await admin.set('other', '');
  // The SDK does not repeat these calls after an election.
  const addUser = (name: string, right: 'read' | 'write') =>
    waitFor(`the user ${name}`, async () => {
      await admin.auth.setRole(name, { rules: [{ prefix: 'config/', right }] });
      await admin.auth.setUser(name, { roles: [name] });
      return (await admin.auth.createToken(name)).token;
    });
  await waitFor('the rule', () => admin.keepHistory('config/').then(() => true));
  const runNode = (token: string, ...args: string[]) =>
    run(folder, [process.execPath, ...args], {
      KV_ENDPOINTS: endpoints.join(),
      KV_CA: caFile,
      KV_TOKEN: token,
    });
  const kv = (token: string, line: string, timeoutMs = CALL_MS_MAX) =>
    runNode(token, programIn(folder, 'kv'), '--timeout', `${timeoutMs}ms`, ...line.split(' '));
  return { nodes, killAll, admin, connect, addUser, runNode, kv };
}

test.serial('a bad deploy is undone after a failover, and programs start without the cluster', async (t) => {
  t.timeout(STORY_MS_MAX);
  const { nodes, killAll, admin, connect, addUser, runNode, kv } = await startScene(t);
  const [ci, bob, app] = [
    await addUser('ci', 'write'),
    await addUser('bob', 'write'),
    await addUser('app', 'read'),
  ];
  const commit = async (line: string) => (await kv(ci, `${line} --yes`)).split('\n').at(-1)!;

  const first = await commit('apply config/staging/ api.env');
  t.is(await commit('apply config/staging/ api.env'), 'nothing differs');
  t.like(await admin.getEntry('config/staging/POOL'), { revision: first });
  await commit('apply config/prod/ --from config/staging/ --prune');

  const mirror = await connect(app).namespace('config/prod/').mirror('');
  const seen: object[] = [];
  mirror.onChange(() => void seen.push(Object.fromEntries(mirror)));
  const deploy = await commit('apply config/prod/ bad.yaml --prune');
  await mirror.sync();
  t.deepEqual(seen, [{ BANNER: 'off', POOL: '1', TIMEOTU: '5s' }]);
  await connect(bob).set('config/prod/BANNER', 'on');

  await admin.compact((await admin.set('other', '')).revision);
  await t.throwsAsync(admin.get('config/prod/POOL', { revision: deploy }), { code: 'revision-compacted' });
  const leader = await waitFor('a leader', async () =>
    nodes.get((await admin.cluster.status()).leaderId ?? ''),
  );
  await leader.kill();
  await commit(`revert --prefix config/prod/ --revision ${deploy}`);
  await mirror.sync();
  t.deepEqual(Object.fromEntries(mirror), { BANNER: 'on', POOL: '10', TIMEOUT: '5s' });
  await mirror.close();

  const startPrograms = async (timeoutMs: number): Promise<void> => {
    t.is(await runNode(app, 'service.js', String(timeoutMs)), 'on 10 5s');
    t.is(await kv(app, 'exec config/prod/ --cache script.cache -- sh start.sh', timeoutMs), 'on 10 5s');
  };
  await startPrograms(CALL_MS_MAX);
  await killAll();
  await startPrograms(500);
});
