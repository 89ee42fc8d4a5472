/** `kv-server` as a child process, on ports of the kernel's choice, gone after the test. */

import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { SHORT_LIVED_NODE_FLAGS } from '../support/server-process.js';
import type { Scope } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';

const MAIN = path.resolve('bin/kv-server.js');

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  /** One a line. */
  readonly complaints: readonly string[];
}

export interface Child {
  readonly exit: Promise<Exit>;
  kill(signal: NodeJS.Signals): void;
  /** Resolves once its log holds `text`. */
  logs(text: string): Promise<void>;
}

/** @param outputFile takes its standard output; absent: it is read */
export function kvServer(
  t: Scope,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  outputFile?: string,
): Child {
  const command = [process.execPath, ...SHORT_LIVED_NODE_FLAGS, MAIN, ...args];
  let stdout = '';
  const complaints: string[] = [];
  const server = new Subprocess(
    outputFile === undefined ? command : ['sh', '-c', 'exec "$@" >"$0"', outputFile, ...command],
    {
      env: { PATH: process.env['PATH'], NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'], ...env },
      onLine(line, stream) {
        if (stream === 'stdout') stdout += `${line}\n`;
        else if (line !== '') complaints.push(line);
      },
    },
  );
  t.teardown(async () => {
    await server.kill();
  });
  return {
    exit: server.ended.then((exit) => ({ ...exit, stdout, complaints })),
    kill: (signal) => server.signal(signal),
    async logs(text) {
      const ended = server.ended.then(() => true);
      while (!stdout.includes(text)) {
        const isOver = await Promise.race([ended, once(server.child.stdout!, 'data').then(() => false)]);
        if (isOver && !stdout.includes(text))
          throw new Error(`ended without "${text}":\n${server.lastLines()}`);
      }
    },
  };
}

export function temporaryDirectory(t: Scope): string {
  const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-server-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export function fileWith(directory: string, text: string, name = 'node.yaml'): string {
  const file = path.join(directory, name);
  writeFileSync(file, text);
  return file;
}

export async function listening(): Promise<Server> {
  const server = createServer();
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

/** The seed form of the file: a cluster of one. */
export interface Seed {
  readonly file: string;
  readonly url: string;
  /** Of httpAddr, rpcAddr and raft.bindAddr. */
  readonly addresses: readonly string[];
  readonly dataDir: string;
}

export async function seedFile(directory: string, extra = ''): Promise<Seed> {
  const addresses = await freeAddresses(3);
  const [http, rpc, raft] = addresses;
  const dataDir = path.join(directory, 'data');
  const file = fileWith(
    directory,
    `rpcAddr: '${rpc}'
httpAddr: '${http}'
raft:
  nodeID: node1
  bindAddr: '${raft}'
  advertisedAddr: '${raft}'
  dataDir: ${JSON.stringify(dataDir)}
  logLevel: info
  snapshotInterval: 30
  snapshotThreshold: 1024
  maxSnapshots: 5
${extra}`,
  );
  return { file, addresses, dataDir, url: `http://${http}` };
}

/** Waits until the node serves; fails with why it does not. */
export async function ready(url: string): Promise<void> {
  await waitFor(`${url} is ready`, async () => {
    const response = await fetch(`${url}/readyz`);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return true;
  });
}
