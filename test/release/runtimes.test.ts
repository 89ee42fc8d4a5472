/**
 * The SDK and the embedded node outside a plain Node.js program, from the packed package. The files
 * for Next.js, node:cluster and PM2 are those of `docs/applications/runtimes.md`.
 */

import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { build } from 'esbuild';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { raw, scripted } from '../client/scripted-server.js';
import { gatewayFor } from '../apps/gateway/fake-node.js';
import { type Scope, shared } from '../support/shared-fixture.js';
import { WAIT_MS } from '../support/wait-for.js';
import { blocksOf, readPage } from '../docs/blocks.js';
import { needs, program } from '../support/needs.js';
import { peersOf, testNodes } from '../server/startup/nodes.js';
import { BROWSER, launch, pageOf } from '../real/console/browser.js';
import {
  BUN_PACKAGE,
  type Command,
  installPackages,
  pack,
  programIn,
  run,
  temporaryFolder,
} from '../real/programs.js';
import { EXERCISED, PROGRAMS, TRACED } from './runtimes/programs.js';

/** An embedded node needs a newer Bun than conda-forge has, so this one comes from its makers. */
const PACKAGES = [
  'next@16.5.3',
  'react@19.3.1',
  'react-dom@19.3.1',
  'pm2@7.0.4',
  `${BUN_PACKAGE}@1.5.0`,
  'workerd@1.20261211.1',
];

const OFFLINE = {
  DO_NOT_TRACK: '1',
  DENO_NO_UPDATE_CHECK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  PM2_DISCRETE_MODE: 'true',
  PM2_DISABLE_VERSION_CHECK: 'true',
};
const TOKEN = 'a-token-of-the-application';
const STOP_MS_MAX = 15_000;

const installed = shared(async (scope) => {
  const folder = await installPackages(scope, [await pack(scope, 'server'), ...PACKAGES]);
  const [store = '', web = ''] = await freeAddresses(2);
  const [host = '', port = ''] = web.split(':');
  const ofGuide = blocksOf(readPage('docs/applications/runtimes.md')).flatMap(({ attributes, text }) => {
    const local = text.replace('127.0.0.1:8080', store).replace("3000, '127.0.0.1'", `${port}, '${host}'`);
    return attributes.has('file') ? [[attributes.get('file')!, local] as const] : [];
  });
  for (const [name, text] of [...Object.entries(PROGRAMS), ...ofGuide]) {
    mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
    writeFileSync(path.join(folder, name), text);
  }
  return { folder, host, port, home: temporaryFolder(scope) };
});

/** Three nodes that need a token, redirect to their leader, and allow the page of `origin`. */
async function startCluster(scope: Scope, origin = 'http://page.localhost') {
  const nodes = await testNodes(scope, 3);
  const clients = [{ name: 'app', token: TOKEN, rights: 'write' }];
  const http = { cors: [origin], onFollower: 'redirect' };
  for (const node of nodes) {
    node.settings = { http, auth: { peerSecret: 'a-secret-of-the-nodes', clients } };
    node.start(peersOf(nodes));
  }
  for (const node of nodes) await node.waitUntilReady();
  return nodes.map(({ address }) => address);
}

const optionsFor = (endpoints: string) => ({ endpoints, auth: { token: TOKEN }, timeoutMs: 60_000 });

async function runProgram(runtime: Command, name: string, argument: unknown): Promise<unknown> {
  const { folder, home } = await installed();
  return JSON.parse(
    await run(folder, [...runtime, name, JSON.stringify(argument)], { ...OFFLINE, HOME: home }),
  );
}

needs(BROWSER).serial('the SDK works in Chromium, on the pages that http.cors names', async (t) => {
  const { outputFiles } = await build({
    entryPoints: [path.join((await installed()).folder, 'exercise.mjs')],
    ...{ bundle: true, write: false, platform: 'browser', globalName: 'application' },
  });
  const html = `<!doctype html><meta charset="utf-8"><script>${outputFiles[0]!.text}</script>`;
  const [allowed, other] = [await scripted(t, raw(200, html)), await scripted(t, raw(200, html))];
  const addresses = await startCluster(t, allowed.origin);
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await pageOf(t, browser);
  const exercise = (...args: unknown[]) => page.evaluate(`application.exercise(...${JSON.stringify(args)})`);

  await page.goto(allowed.origin);
  // Two of the nodes redirect, and a browser does not say where to.
  for (const endpoint of [...addresses, await gatewayFor(t, addresses, { timeout: WAIT_MS })])
    t.deepEqual(await exercise(optionsFor(endpoint), `${endpoint}/`), EXERCISED, endpoint);
  // What OpenTelemetry and Sentry add to each `fetch` of a page.
  const headers = { tracestate: 'a=1', baggage: 'b=2', 'sentry-trace': '1' };
  const traced = `fetch('http://${addresses[0]!}/livez', ${JSON.stringify({ headers })})`;
  t.is(await page.evaluate(`${traced}.then(({ status }) => status)`), 200);
  await page.goto(other.origin);
  await t.throwsAsync(exercise({ ...optionsFor(addresses[0]!), retry: { attemptsMax: 1 } }, 'other/'), {
    message: new RegExp(`is ${other.origin} listed in its http.cors`),
  });
});

const DENO = ['deno', 'run', '--allow-all'];
const newBun = async (): Promise<Command> => [
  path.join((await installed()).folder, 'node_modules', BUN_PACKAGE, 'bin/bun'),
];

for (const [name, declare, findRuntime] of [
  ['Bun', needs(), newBun],
  ['Deno', needs(program('deno')), () => Promise.resolve(DENO)],
] as const) {
  declare.serial(`the SDK works in ${name}`, async (t) => {
    const options = optionsFor((await startCluster(t))[0]!);
    t.deepEqual(await runProgram(await findRuntime(), 'sdk.mjs', [options, `${name}/`]), EXERCISED);
    t.deepEqual(await runProgram(await findRuntime(), 'traced.mjs', options), TRACED);
  });

  declare.serial(`three embedded nodes work in ${name}, and outlive their leader`, async (t) => {
    const nodes = (await freeAddresses(3)).map((rpcAddr, at) => ({ id: `n${at}`, rpcAddr }));
    const result = await runProgram(await findRuntime(), 'three.mjs', nodes);
    t.deepEqual(result, { exercised: EXERCISED, afterwards: '3' });
  });

  declare.serial(`${name} refuses the settings that need Node.js`, async (t) => {
    const raft = { nodeID: 'a', dataDir: temporaryFolder(t) };
    const sections = {
      tls: { certFile: 'cert.pem', keyFile: 'key.pem' },
      ...(name === 'Bun' && { etcd: { addr: '127.0.0.1:0' } }),
    };
    for (const [key, section] of Object.entries(sections)) {
      const refusal = await runProgram(await findRuntime(), 'single.mjs', { raft, [key]: section });
      t.regex(JSON.stringify(refusal), new RegExp(`"config".*${key}.* needs Node.js`));
    }
  });

  declare.serial(`${name} opens an encrypted directory again`, async (t) => {
    const keyFile = path.join(temporaryFolder(t), 'key');
    writeFileSync(keyFile, 'ab'.repeat(32), { mode: 0o600 });
    const config = {
      raft: { nodeID: 'a', dataDir: temporaryFolder(t) },
      storage: { encryption: { keyFile } },
    };
    for (const starts of [1, 2])
      t.deepEqual(await runProgram(await findRuntime(), 'single.mjs', config), { starts });
  });

  declare.serial(`${name} converts a directory of RocksDB only when asked to`, async (t) => {
    const [runtime, node] = [await findRuntime(), [process.execPath]];
    const raft = { nodeID: 'a', dataDir: temporaryFolder(t) };
    t.deepEqual(await runProgram(node, 'single.mjs', { raft }), { starts: 1 });
    const refusal = JSON.stringify(await runProgram(runtime, 'single.mjs', { raft }));
    t.regex(refusal, new RegExp(`"data-directory".*needs RocksDB, which ${name} .*classic-level`));
    const storage = { engine: 'classic-level' };
    t.deepEqual(await runProgram(runtime, 'single.mjs', { raft, storage }), { starts: 2 });
    t.deepEqual(await runProgram(runtime, 'single.mjs', { raft }), { starts: 3 });
    t.deepEqual(await runProgram(node, 'single.mjs', { raft }), { starts: 4 });
  });
}

needs(program('deno')).serial('Deno does not send an aborted request again', async (t) => {
  for (const fastPath of [false, true])
    t.deepEqual(await runProgram(DENO, 'aborted.mjs', fastPath), ['before', 'aborted', 'after']);
});

needs(program('bun')).serial('in Bun 1.3 the SDK works, and startNode asks for a newer Bun', async (t) => {
  const options = optionsFor((await startCluster(t))[0]!);
  t.deepEqual(await runProgram(['bun'], 'sdk.mjs', [options, 'old Bun/']), EXERCISED);
  t.deepEqual(await runProgram(['bun'], 'traced.mjs', options), TRACED);
  const refusal = await runProgram(['bun'], 'single.mjs', { raft: { nodeID: 'a' } });
  t.regex(JSON.stringify(refusal), /"config".*needs Bun 1\.5 or later/);
});

interface Visit {
  readonly visits: number;
  readonly worker?: number;
  readonly edition?: number;
}

/** Starts a web server on `host` and `port`, which is stopped when the test ends. */
async function serve(t: ExecutionContext, command: Command, variables = {}) {
  const { folder, host, port, home } = await installed();
  const env = { ...process.env, ...OFFLINE, HOME: home, PORT: port, ...variables };
  const server = new Subprocess(command, { cwd: folder, env });
  t.teardown(async () => {
    await server.stop(STOP_MS_MAX);
  });
  const post = (route: string, body?: unknown) =>
    fetch(`http://${host}:${port}${route}`, {
      method: 'POST',
      body: JSON.stringify(body ?? {}),
      headers: { connection: 'close' },
    });
  const visits: Visit[] = [];
  const visitUntil = async (description: string, isDone: (visit: Visit) => boolean): Promise<void> => {
    const visit = async (): Promise<boolean> => {
      visits.push((await (await post('/visits')).json()) as Visit);
      return isDone(visits.at(-1)!);
    };
    await server.waitUntil(description, visit, WAIT_MS);
    const counts = visits.map((one) => one.visits - visits[0]!.visits);
    t.deepEqual(counts, [...counts.keys()], 'every visit is counted once');
  };
  return { post, visits, visitUntil };
}

for (const [name, commandIn] of Object.entries({
  'node:cluster': () => [process.execPath, 'primary.mjs'],
  PM2: (folder: string) => [programIn(folder, 'pm2-runtime'), 'ecosystem.config.cjs'],
}))
  test.serial(`the workers of ${name} share one embedded node`, async (t) => {
    const { visits, visitUntil } = await serve(t, commandIn((await installed()).folder));
    await visitUntil('both workers have answered', ({ worker }) => worker !== visits[0]!.worker);
  });

test.serial('a built Next.js application embeds a node, and its edge route uses the SDK', async (t) => {
  const { folder, host, home } = await installed();
  const next = programIn(folder, 'next');
  await run(folder, [next, 'build'], { ...OFFLINE, HOME: home });
  const { post, visits, visitUntil } = await serve(t, [next, 'start', '--hostname', host]);
  await visitUntil('it has answered twice', () => visits.length === 2);
  const response = await post('/edge', [optionsFor((await startCluster(t))[0]!), 'edge/']);
  t.deepEqual(await response.json(), EXERCISED);
});

test.serial('the standalone output of Next.js embeds a node, away from its project', async (t) => {
  const { folder, host, home } = await installed();
  const config = path.join(folder, 'next.config.mjs');
  writeFileSync(config, readFileSync(config, 'utf8').replace('{', "{ output: 'standalone',"));
  await run(folder, [programIn(folder, 'next'), 'build'], { ...OFFLINE, HOME: home });
  await run(folder, ['sh', '-c', /^cp .*/m.exec(readPage('docs/applications/runtimes.md'))![0]]);
  const deployed = path.join(temporaryFolder(t), 'app');
  renameSync(path.join(folder, '.next/standalone'), deployed);
  const variables = { HOSTNAME: host, STORE_DIR: temporaryFolder(t) };
  const { visits, visitUntil } = await serve(
    t,
    [process.execPath, path.join(deployed, 'server.js')],
    variables,
  );
  await visitUntil('it has answered twice', () => visits.length === 2);
});

test.serial('the node of a Next.js application outlives a hot reload', async (t) => {
  const { folder, host } = await installed();
  const { visitUntil } = await serve(t, [programIn(folder, 'next'), 'dev', '--hostname', host]);
  await visitUntil('it has answered', () => true);
  const edit = (name: string, from: string, to: string): void => {
    const file = path.join(folder, name);
    writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));
  };
  edit('store.js', 'return node.kv', 'return Object.assign(node.kv, { edition: 2 })');
  edit('app/visits/route.js', '{ visits:', '{ edition: kv.edition, visits:');
  await visitUntil('both modules are loaded again', ({ edition }) => edition === 2);
});

for (const date of ['2024-09-23', '2026-12-01'])
  test.serial(`the SDK works in workerd, with the compatibility date ${date}`, async (t) => {
    const { folder } = await installed();
    const options = optionsFor((await startCluster(t))[0]!);
    const contents = `import { exercise } from './exercise.mjs';
      export default { test: async () => console.log(JSON.stringify(await exercise(${JSON.stringify(options)}, 'w/'))) };`;
    await build({
      stdin: { contents, resolveDir: folder },
      outfile: path.join(folder, 'worker.js'),
      ...{ bundle: true, format: 'esm', conditions: ['workerd'] },
    });
    writeFileSync(
      path.join(folder, 'workerd.capnp'),
      `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (services = [
        (name = "main", worker = (modules = [(name = "main", esModule = embed "worker.js")], compatibilityDate = "${date}")),
        (name = "internet", network = (allow = ["local"])),
      ]);`,
    );
    const output = await run(folder, [programIn(folder, 'workerd'), 'test', 'workerd.capnp']);
    t.deepEqual(JSON.parse(output), EXERCISED);
  });
