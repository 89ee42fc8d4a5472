/**
 * Socket.IO gets the same random calls on its adapter for Redis and on that of quorumkv. Every
 * browser and server must get the same events in the same order, although the leader of quorumkv is
 * killed once. `SEED=7` draws other calls.
 */

import { symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { transformSync } from 'esbuild';
import { Redis } from 'ioredis';
import { KVClient } from 'quorumkv-client';
import { createAdapter } from 'quorumkv-client/socket.io';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { ROOT, startCluster } from '../../../scripts/launcher/cluster.js';
import { LOOPBACK_HOST, freePort } from '../../../scripts/launcher/loopback.js';
import { shared } from '../../support/shared-fixture.js';
import { waitFor } from '../../support/wait-for.js';
import { needs, program } from '../../support/needs.js';
import { Daemon, STEP_MS_MAX } from '../../real/daemon.js';
import { installPackages } from '../../real/programs.js';
import { buildPreviousRelease } from '../../real/releases.js';
import { scaled } from '../../real/store.js';
import { byLabel, findDifference } from './calls.js';
import { Instances, TIMEOUT_MS, type Setup } from './instances.js';

const SEED = Number(process.env['SEED'] ?? 1);
const BURSTS = Math.max(100, scaled(1000));
/** A busy machine must not make a server look gone. */
const OPTIONS = { heartbeatMs: TIMEOUT_MS };

const NEST = ['common', 'core', 'platform-express', 'platform-socket.io', 'websockets'];
const PACKAGES = [
  ...NEST.map((name) => `@nestjs/${name}@11.1.9`),
  ...['reflect-metadata@0.2', 'rxjs@7', '@socket.io/redis-adapter@8.3.0'],
  ...['oldest@npm:socket.io@4.6.0', 'too-old@npm:socket.io@4.5.4'],
];

const GATEWAY = `
  import { Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  import { IoAdapter } from '@nestjs/platform-socket.io';
  import { SubscribeMessage, WebSocketGateway, WebSocketServer } from '@nestjs/websockets';
  import { KVClient } from 'quorumkv';
  import { createAdapter } from 'quorumkv/socket.io';

  const [endpoint, port] = process.argv.slice(2);
  const adapter = createAdapter(new KVClient(endpoint), { heartbeatMs: 60_000 });
  class QuorumIoAdapter extends IoAdapter {
    createIOServer(port, options) {
      return super.createIOServer(port, options).adapter(adapter);
    }
  }
  @WebSocketGateway({ namespace: 'chat' })
  class Chat {
    @WebSocketServer() server;
    @SubscribeMessage('say') say(socket, text) { socket.broadcast.emit('said', text); }
    @SubscribeMessage('count') async count() { return (await this.server.fetchSockets()).length; }
  }
  @Module({ providers: [Chat] })
  class Application {}
  const app = await NestFactory.create(Application, { logger: ['error'] });
  app.useWebSocketAdapter(new QuorumIoAdapter(app));
  await app.listen(Number(port), '${LOOPBACK_HOST}');`;

const setUp = shared(async (scope) => {
  const folder = await installPackages(scope, PACKAGES);
  const cluster = await startCluster(3, folder);
  scope.teardown(() => cluster.stop());
  const endpoints = cluster.nodes.map(({ http }) => http);
  return { folder, cluster, endpoints, require: createRequire(path.join(folder, 'package.json')) };
});

/** Returns the same servers, but on Valkey. */
async function onValkey(t: ExecutionContext, setups: readonly Setup[]): Promise<Setup[]> {
  const [valkey, port] = [new Daemon(t), await freePort()];
  valkey.start(['valkey-server', '--bind', LOOPBACK_HOST, '--port', String(port), '--save', '']);
  await valkey.waitFor('Valkey listens', () => valkey.readLog().includes('Ready to accept'));
  const { require } = await setUp();
  const redis = require('@socket.io/redis-adapter') as { createAdapter(...args: unknown[]): Setup[1] };
  return setups.map(([SocketServer]) => {
    // Each namespace adds its listeners.
    const clients = [0, 1].map(() => new Redis(port, LOOPBACK_HOST).setMaxListeners(0));
    t.teardown(() => Promise.all(clients.map((client) => client.quit())));
    return [
      SocketServer,
      redis.createAdapter(...clients, { requestsTimeout: TIMEOUT_MS }),
      () => clients[1]!.ping(),
    ];
  });
}

async function onQuorum(t: ExecutionContext, SocketServer: typeof Server, sdk = { KVClient, createAdapter }) {
  const kv = new sdk.KVClient({ endpoints: (await setUp()).endpoints, timeoutMs: TIMEOUT_MS });
  t.teardown(() => kv.close());
  return [SocketServer, sdk.createAdapter(kv, { prefix: `${t.title}/`, ...OPTIONS })] as const;
}

async function compare(t: ExecutionContext, setups: readonly Setup[], largeBytes: number): Promise<void> {
  t.timeout(STEP_MS_MAX);
  const expected = await Instances.start(t, await onValkey(t, setups));
  const actual = await Instances.start(t, setups);
  const { cluster } = await setUp();
  const leader = await cluster.leader();
  const failOver = () => cluster.kill(leader).then(() => cluster.restart(leader));
  t.is(
    await findDifference([expected, actual], { seed: SEED, bursts: BURSTS, largeBytes, failOver }),
    undefined,
  );
}

const withValkey = needs(program('valkey-server'));

/** The package `socket.io` beside NestJS is the 4.8.1 that it pins. */
for (const [release, name] of [['4.6.0', 'oldest'], ['4.8.1', 'socket.io'], ['of this repository']] as const)
  withValkey.serial(`Socket.IO ${release} does the same as on Valkey`, async (t) => {
    const { require } = await setUp();
    const SocketServer = name === undefined ? Server : (require(name) as { Server: typeof Server }).Server;
    if (name !== undefined) t.like(require(`./node_modules/${name}/package.json`), { version: release });
    await compare(t, await Promise.all([0, 1, 2].map(() => onQuorum(t, SocketServer))), 1_500_000);
  });

test.serial('servers with the previous SDK and with this one work together', async (t) => {
  t.timeout(STEP_MS_MAX);
  const earlier = await buildPreviousRelease(t);
  const file = pathToFileURL(path.join(earlier.clone, 'client/dist/socket.io.mjs')).href;
  const sdk = { ...((await import(file)) as { createAdapter: typeof createAdapter }), ...earlier };
  const setups = [await onQuorum(t, Server), await onQuorum(t, Server, sdk), await onQuorum(t, Server)];
  const { servers, sockets } = await Instances.start(t, setups);
  const labels = [...sockets.keys()].filter((label) => label.includes(' /chat '));
  for (const io of servers) {
    const chat = io.of('/chat').timeout(TIMEOUT_MS);
    const echoes = (await chat.emitWithAck('echo', Buffer.of(1))) as { label: string }[];
    t.deepEqual(
      byLabel(echoes),
      labels.map((label) => ({ label, value: Buffer.of(1) })),
    );
    t.is((await chat.fetchSockets()).length, labels.length);
  }
  const [first, second] = servers.map((io) => io.of('/chat').adapter);
  await servers[2]!.close();
  await waitFor('the earlier server misses the closed one', async () => (await second!.serverCount()) === 2);
  await servers[1]!.close();
  await waitFor('the first server is alone', async () => (await first!.serverCount()) === 1);
});

test.serial('Socket.IO before 4.6 is refused', async (t) => {
  const { Server: OldServer } = (await setUp()).require('too-old') as { Server: typeof Server };
  const [, adapter] = await onQuorum(t, OldServer);
  t.throws(() => new OldServer({ adapter }), { message: /needs Socket.IO 4.6 or later; upgrade/ });
});

test.serial('a gateway of NestJS 11 reaches a second instance', async (t) => {
  const { folder, endpoints } = await setUp();
  symlinkSync(ROOT, path.join(folder, 'node_modules/quorumkv'));
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true, useDefineForClassFields: false } };
  const file = path.join(folder, 'gateway.js');
  writeFileSync(file, transformSync(GATEWAY, { loader: 'ts', tsconfigRaw }).code);
  const [first, second] = await Promise.all(
    endpoints.slice(0, 2).map(async (endpoint) => {
      const [daemon, port] = [new Daemon(t), await freePort()];
      daemon.start([process.execPath, file, endpoint, String(port)]);
      const browser = connect(`http://${LOOPBACK_HOST}:${port}/chat`, { transports: ['websocket'] });
      t.teardown(() => void browser.close());
      await daemon.waitFor('the browser is connected', () => browser.connected);
      return browser;
    }),
  );
  for (const browser of [first!, second!]) t.is(await browser.emitWithAck('count'), 2);
  first!.emit('say', 'hello');
  t.is(await new Promise((resolve) => second!.once('said', resolve)), 'hello');
});
