/** Embedded nodes, as an application imports them. */

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { build } from 'esbuild';
import { ClosedError, codecs, ConflictError, KVClient, UnauthorizedError } from 'quorumkv';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import type * as Embedded from '../../../../server/embedded/index.js';
import { onLinux } from '../../../support/needs.js';

/** By a variable, since the types of the package are made by the build that compiles this file. */
const ENTRY = 'quorumkv/node';
const { startNode, NodeError } = (await import(ENTRY)) as typeof Embedded;

const AUTH = {
  peerSecret: 'a-secret-of-the-nodes',
  clients: [{ name: 'reader', token: 'a-token-of-a-reader', rights: 'read' }],
} as const;

const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-embedded-'));
test.after.always(() => rmSync(folder, { recursive: true, force: true }));

const raftOf = (nodeID: string) => ({ nodeID, dataDir: path.join(folder, nodeID) });

async function start<V = string>(t: ExecutionContext, ...args: Parameters<typeof startNode<V>>) {
  const node = await startNode(...args);
  t.teardown(() => node.stop());
  return node;
}

function failureOf(node: Embedded.EmbeddedNode): Promise<Embedded.NodeError> {
  return new Promise((resolve) => node.once('failure', resolve));
}

function countSockets(): number {
  return readdirSync('/proc/self/fd').filter((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`).startsWith('socket:');
    } catch {
      // The descriptor of the listing itself.
      return false;
    }
  }).length;
}

onLinux.serial(
  'an embedded node serves a whole client without a socket, and leaves the process alone',
  async (t) => {
    // These would configure kv-server.
    Object.assign(process.env, { KV_NODE_ID: 'other', KV_HTTP_ADDR: 'nonsense' });
    t.teardown(() => ['KV_NODE_ID', 'KV_HTTP_ADDR'].map((name) => Reflect.deleteProperty(process.env, name)));
    const listeners = () => process.eventNames().map((name) => [name, process.listenerCount(name as 'exit')]);
    const before = { sockets: countSockets(), listeners: listeners() };
    const lines: string[] = [];
    const log = (fields: Record<string, unknown>, message: string): void => {
      lines.push(`${String(fields['node'])}: ${message}`);
      throw new Error('a logger that fails');
    };
    const logger = { debug: log, info: log, warn: log, error: log };
    const node = await start(t, { raft: raftOf('alone'), auth: AUTH, httpAddr: undefined }, { logger });
    const { kv } = node;

    const { revision } = await kv.set('colour', 'blue');
    const events = kv.watch({ prefix: 'colo' }, { fromRevision: revision });
    t.like((await events.next()).value, { key: 'colour', value: 'blue' });
    const large = 'x'.repeat(1_000_000);
    await kv.set('colour', large);
    t.like((await events.next()).value, { value: large });
    await events.return?.();
    const lock = await kv.lock('lock');
    await t.throwsAsync(kv.lock('lock', { waitMs: 0 }), { instanceOf: ConflictError });
    t.true(await lock.release());
    await Promise.all(Array.from({ length: 300 }, () => kv.increment('count')));
    t.is(await kv.get('count'), '300');
    await kv.auth.setRole('guests', { rules: [] });
    t.deepEqual({ sockets: countSockets(), listeners: listeners() }, before);

    await node.stop();
    t.true(lines.includes('alone: ready') && lines.at(-1) === 'alone: stopped', lines.join('\n'));
    await t.throwsAsync(kv.get('count'), { instanceOf: ClosedError });
    await t.throwsAsync(node.ready(), { instanceOf: NodeError, code: 'stopped' });
  },
);

test.serial('a directory serves one embedded node at a time, however it is spelt', async (t) => {
  const raft = raftOf('shared');
  const client = { codec: codecs.json<{ n: number }>() };
  const first = await start(t, { raft }, { client });
  await first.kv.set('key', { n: 1 });
  const link = path.join(folder, 'link');
  symlinkSync(raft.dataDir, link);
  await t.throwsAsync(startNode({ raft: { ...raft, dataDir: link } }), {
    code: 'data-directory',
    message: /shared is in use by another node in this process/,
  });
  // The refusal must not have released the lock against other processes.
  const [address = ''] = await freeAddresses(1);
  const args = ['bin/kv-server.js', '--id', 'shared', '--data-dir', raft.dataDir, '--listen', address];
  t.regex(
    spawnSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8', timeout: 60_000 }).stderr,
    /is in use by a running process/,
  );
  await first.stop();
  t.deepEqual(await (await start(t, { raft }, { client })).kv.get('key'), { n: 1 });
});

test.serial('a client whose connect throws rejects its call, which was not applied', async (t) => {
  const connect = (): never => {
    throw new Error('no stream');
  };
  const kv = new KVClient({ endpoints: 'http://unused', connect, retry: { attemptsMax: 1 } });
  t.teardown(() => kv.close());
  t.like(await t.throwsAsync(kv.set('key', 'value'), { message: /no stream/ }), { outcome: 'not-applied' });
  t.throws(() => new KVClient({ endpoints: 'unused', connect, tls: {} }), { message: /combined with tls/ });
});

test.serial('without a codec, the client of a node has strings, whatever the type argument', async (t) => {
  await using node = await startNode<{ n: number }>({ raft: raftOf('typed') });
  await t.throwsAsync(node.kv.set('k', { n: 1 }), { message: /codecs\.json/ });
});

test.serial('a node with a type argument may get its codec from untyped options', async (t) => {
  const shared: object = { codec: codecs.json() };
  await using node = await startNode<{ n: number }>({ raft: raftOf('spread') }, { client: { ...shared } });
  await node.kv.set('k', { n: 1 });
  const typed: Embedded.EmbeddedNode<{ n: number }> = node;
  t.is((await typed.kv.get('k'))?.n, 1);
});

test.serial('startNode names what is wrong with its arguments', async (t) => {
  const raft = raftOf('wrong');
  // @ts-expect-error -- the compiler finds it as well
  const misspelt = startNode({ raft, limits: { valueByte: 1 } });
  await t.throwsAsync(misspelt, { code: 'config', message: /^startNode: limits.valueByte: .*valueBytes/ });
  await t.throwsAsync(startNode(undefined as never), { code: 'config', message: /settings are missing/ });
  await t.throwsAsync(startNode({ raft }, { loger: console } as never), { message: /no option loger/ });
  await t.throwsAsync(startNode({ raft }, { logger: {} } as never), { message: /logger must have/ });
  await t.throwsAsync(startNode({ raft }, { client: { timeoutMs: 0 } }), { message: /timeoutMs/ });
  t.false(readdirSync(folder).includes('wrong'));
});

test.serial('embedded members start one after another, and a removed one ends with an event', async (t) => {
  const addresses = await freeAddresses(3);
  const nodes = ['a', 'b', 'c'].map((id, at) => ({ id, rpcAddr: addresses[at] ?? '' }));
  const settingsOf = (id: string) =>
    ({ raft: raftOf(id), nodes, auth: AUTH, http: { onFollower: 'redirect' } }) as const;
  const a = await start(t, settingsOf('a'));
  await t.throwsAsync(a.ready({ signal: AbortSignal.abort(new Error('impatient')) }), {
    message: 'impatient',
  });
  const file = path.join(folder, 'b.json');
  writeFileSync(file, JSON.stringify(settingsOf('b')));
  const [b, c] = [await start(t, file), await start(t, settingsOf('c'))];
  await Promise.all([a, b, c].map((node) => node.ready()));
  for (const { kv } of [a, b, c]) await kv.increment('count');
  t.is(await a.kv.get('count'), '3');

  const outsider = new KVClient(addresses);
  t.teardown(() => outsider.close());
  await t.throwsAsync(outsider.get('count'), { instanceOf: UnauthorizedError });

  const failure = failureOf(c);
  await a.kv.cluster.removeMember('c');
  t.is((await failure).code, 'removed');
  await t.throwsAsync(c.kv.get('count'), { instanceOf: ClosedError });
  t.is(await b.kv.increment('count'), 4);

  await b.stop();
  await t.throwsAsync(startNode({ raft: raftOf('b') }), {
    code: 'config',
    message: /multi-node cluster/,
  });
});

test.serial('with reuse, a module that is loaded again gets the running node back', async (t) => {
  const reloaded = (await import(`${import.meta.resolve(ENTRY)}?again`)) as typeof Embedded;
  const settings = { raft: raftOf('reused') };
  const [first, second] = await Promise.all([
    start(t, settings, { reuse: true }),
    reloaded.startNode(settings, { reuse: true }),
  ]);
  t.is(first, second);
  await second.kv.set('k', 'v');
  const refusal = await t.throwsAsync(startNode(settings), { instanceOf: NodeError });
  t.regex(refusal.message, /in use by another node in this process.*use startNode's reuse/);
  void first.stop();
  const next = await start(t, settings, { reuse: true });
  t.not(next, first);
  t.is(await next.kv.get('k'), 'v');
});

test.serial('a reused node gives each caller its own codec', async (t) => {
  const settings = { raft: raftOf('codecs') };
  const json = await start(t, settings, { reuse: true, client: { codec: codecs.json<number[]>() } });
  const bytes = await startNode(settings, { reuse: true, client: { codec: codecs.bytes } });
  const text = await startNode(settings, { reuse: true });
  await json.kv.set('k', [1]);
  const values = await Promise.all([json, bytes, text].map(async ({ kv }) => kv.get('k')));
  t.deepEqual(values, [[1], new TextEncoder().encode('[1]'), '[1]']);
  await text.on('failure', () => t.fail()).ready();
  t.is(typeof text.handler('/store'), 'function');
  await text[Symbol.asyncDispose]();
  for (const { kv } of [json, bytes]) await t.throwsAsync(kv.get('k'), { instanceOf: ClosedError });
});

test.serial('a temporary node leaves nothing behind, when it is stopped or its process exits', (t) => {
  const home = mkdtempSync(path.join(folder, 'temporary-'));
  const program = `
    const { startNode } = await import(${JSON.stringify(import.meta.resolve(ENTRY))});
    const { readdirSync } = await import('node:fs');
    const start = () => startNode({ raft: { nodeID: 'a' } }, { temporary: true });
    const nodes = await Promise.all([start(), start()]);
    for (const { kv } of nodes) console.log(await kv.increment('n'), readdirSync('.').length);
    await nodes[0].stop();
    console.log(readdirSync('.').length);
    process.exit();`;
  const options = { cwd: home, env: { ...process.env, TMPDIR: home, HOME: home }, encoding: 'utf8' } as const;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], options);
  t.deepEqual([stdout, stderr, readdirSync(home)], ['1 2\n1 2\n1\n', '', []]);
});

test.serial("under Yarn's Plug'n'Play, startNode names the remedy", async (t) => {
  process.versions['pnp'] = '3';
  t.teardown(() => void Reflect.deleteProperty(process.versions, 'pnp'));
  await t.throwsAsync(start(t, { raft: raftOf('pnp') }), {
    code: 'config',
    message: /nodeLinker node-modules/,
  });
});

test('in a bundle, startNode names the remedy', async (t) => {
  const contents = `import { startNode } from 'quorumkv/node';
    startNode({ raft: { nodeID: 'a' } }).catch(({ code, message }) => console.log(code, message));`;
  for (const [format, name] of [
    ['esm', 'bundle.mjs'],
    ['cjs', 'bundle.cjs'],
  ] as const) {
    const outfile = path.join(folder, name);
    const stdin = { contents, resolveDir: ROOT };
    await build({ stdin, outfile, format, bundle: true, platform: 'node', logLevel: 'error' });
    const { stdout } = spawnSync(process.execPath, [outfile], { cwd: folder, encoding: 'utf8' });
    t.regex(stdout, /^config .*--external:quorumkv/, format);
  }
});

test.serial('a worker of node:cluster that finds the directory in use is told the recipe', async (t) => {
  const settings = { raft: raftOf('of-primary') };
  await start(t, settings);
  const file = path.join(folder, 'workers.mjs');
  writeFileSync(
    file,
    `import cluster from 'node:cluster';
     if (cluster.isPrimary) cluster.fork();
     else {
       const { startNode } = await import(${JSON.stringify(import.meta.resolve(ENTRY))});
       await startNode(${JSON.stringify(settings)}).catch(({ message }) => console.log(message));
       process.disconnect();
     }`,
  );
  const { stdout } = spawnSync(process.execPath, [file], { encoding: 'utf8' });
  t.regex(stdout, /in use.*node:cluster or PM2 worker/);
});

test('a node does not put its data where the next build of Next.js deletes it', async (t) => {
  const raft = { nodeID: 'a', dataDir: path.join(folder, '.next/standalone/data') };
  await t.throwsAsync(start(t, { raft }), { code: 'config', message: /absolute path outside \.next/ });
});

test('a mounted watch forbids the application to compress it', async (t) => {
  const server = createServer((await start(t, { raft: raftOf('mounted') })).handler('/'));
  t.teardown(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const watch = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/watch?key=a`);
  t.is(watch.headers.get('cache-control'), 'no-store, no-transform');
  await watch.body?.cancel();
});
