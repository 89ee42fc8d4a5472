/** `kv-server` as a child process, on ports of the kernel's choice, gone after the test. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freeAddresses } from '../../bench/systems/loopback.js';
import { SHORT_LIVED_NODE_FLAGS } from '../integration/server-process.js';
import type { Scope } from '../integration/shared-fixture.js';

const MAIN = path.resolve('bin/kv-server.js');
const READY_MS = 60_000;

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
  const [program = '', ...rest] =
    outputFile === undefined ? command : ['sh', '-c', 'exec "$@" >"$0"', outputFile, ...command];
  const child = spawn(program, rest, {
    env: { PATH: process.env['PATH'], NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'], ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const exit = once(child, 'close').then(([code, signal]: unknown[]): Exit => ({
    code: typeof code === 'number' ? code : null,
    signal: typeof signal === 'string' ? (signal as NodeJS.Signals) : null,
    stdout,
    complaints: stderr.split('\n').filter((line) => line !== ''),
  }));
  t.teardown(async () => {
    child.kill('SIGKILL');
    await exit;
  });
  return {
    exit,
    kill: (signal) => void child.kill(signal),
    async logs(text) {
      const ended = exit.then(() => true);
      while (!stdout.includes(text)) {
        const over = await Promise.race([ended, once(child.stdout, 'data').then(() => false)]);
        if (over && !stdout.includes(text)) throw new Error(`ended without "${text}":\n${stdout}\n${stderr}`);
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
  let last = 'no answer';
  const endMs = performance.now() + READY_MS;
  while (performance.now() < endMs) {
    try {
      const response = await fetch(`${url}/readyz`);
      const text = await response.text();
      if (response.ok) return;
      last = text;
    } catch (error) {
      last = String(error);
    }
    await delay(50);
  }
  throw new Error(`${url} is not ready: ${last}`);
}
