/**
 * Starts clusters of real server processes on this machine, each with its own ports and directory,
 * and removes everything afterwards.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PATHS } from '../../api/paths.js';
import { freeAddresses } from './loopback.js';
import { Subprocess } from './subprocess.js';

/** The package's own folder; this file is compiled to dist/scripts/launcher/. */
export const ROOT = path.resolve(import.meta.dirname, '../../..');

/** Long enough for a restart with a million keys on a busy machine. */
const START_TIMEOUT_MS = 300_000;
const STOP_TIMEOUT_MS = 10_000;
const POLL_MS = 50;

export interface NodeAddresses {
  readonly id: string;
  readonly http: string;
  readonly rpc: string;
  readonly raft: string;
}

export interface ClusterNode extends NodeAddresses {
  /** The current process of the node. */
  process: Subprocess;
}

export interface Cluster {
  readonly nodes: readonly ClusterNode[];
  /** Contains configuration files, data and logs; removed by `stop`. */
  readonly directory: string;
  /** The current leader; waits until there is one. */
  leader(): Promise<ClusterNode>;
  /** `kill -9`; resolves when the process has ended. */
  kill(node: ClusterNode): Promise<void>;
  /** Restarts a killed node, and resolves when it is ready. */
  restart(node: ClusterNode): Promise<void>;
  /** Stops every process and removes the directory. */
  stop(): Promise<void>;
}

/** How to start and query the servers of a product. */
export interface Product {
  readonly name: string;
  /**
   * Writes the node's configuration into `directory`, and returns the command; called for each
   * start.
   */
  command(self: NodeAddresses, peers: readonly NodeAddresses[], directory: string): readonly string[];
  /** Undefined once the node is ready; otherwise the reason. */
  notReady(node: NodeAddresses): Promise<string | undefined>;
  leads(node: NodeAddresses): Promise<boolean>;
}

/**
 * Starts the nodes of a product with default settings, and resolves when all are ready.
 * @param members the nodes' addresses, or how many nodes to start on loopback
 * @param parent where the directory is created: on a real disk, otherwise fsync costs nothing
 * @param signal cancels the start with an error, and removes everything
 */
export async function startProduct(
  product: Product,
  members: number | readonly NodeAddresses[],
  parent: string,
  signal?: AbortSignal,
): Promise<Cluster> {
  mkdirSync(parent, { recursive: true });
  const directory = mkdtempSync(path.join(parent, 'bench-'));
  const peers = typeof members === 'number' ? await allocateAddresses(members) : members;
  const start = (peer: NodeAddresses): Subprocess =>
    startNode(directory, peer.id, product.command(peer, peers, directory));
  const nodes = peers.map((peer): ClusterNode => ({ ...peer, process: start(peer) }));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once('exit', remove);

  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.process.stop(STOP_TIMEOUT_MS)));
    process.off('exit', remove);
    remove();
  };
  try {
    await Promise.all(nodes.map((node) => waitUntilReady(product, node, signal)));
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    nodes,
    directory,
    leader: () => findLeader(product, nodes),
    stop,
    async kill(node) {
      await node.process.kill();
    },
    async restart(node) {
      node.process = start(node);
      await waitUntilReady(product, node, signal);
    },
  };
}

export function startCluster(size: number, parent: string): Promise<Cluster> {
  return startProduct(quorumkv(), size, parent);
}

/**
 * quorumkv as built here.
 * @param program the Node.js arguments that start a server
 * @param settings sections of the configuration that differ from the defaults
 */
export function quorumkv(
  program: readonly string[] = [path.join(ROOT, 'bin/kv-server.js')],
  settings: object = {},
): Product {
  return {
    name: 'quorumkv',
    command(self, peers, directory) {
      const config = writeConfig(directory, self, peers, settings);
      // Tests run with flags that suit short-lived processes.
      return [process.execPath, ...process.execArgv, ...program, '--config', config];
    },
    async notReady(node) {
      const answer = await ask(node, PATHS.readyz);
      return answer.ok ? undefined : answer.text;
    },
    async leads(node) {
      const { ok, text } = await ask(node, PATHS.status);
      return ok && (JSON.parse(text) as { isLeader: boolean }).isLeader;
    },
  };
}

async function allocateAddresses(size: number): Promise<readonly NodeAddresses[]> {
  const free = await freeAddresses(3 * size);
  return Array.from({ length: size }, (_, at) => {
    const [http = '', rpc = '', raft = ''] = free.slice(3 * at);
    return { id: `node${at + 1}`, http, rpc, raft };
  });
}

function writeConfig(
  directory: string,
  self: NodeAddresses,
  peers: readonly NodeAddresses[],
  settings: { readonly raft?: object },
): string {
  const file = path.join(directory, `${self.id}.json`);
  const config = {
    httpAddr: self.http,
    rpcAddr: self.rpc,
    cluster: { name: 'bench', peers },
    ...settings,
    raft: { nodeID: self.id, bindAddr: self.raft, dataDir: path.join(directory, self.id), ...settings.raft },
  };
  writeFileSync(file, JSON.stringify(config));
  return file;
}

function startNode(directory: string, id: string, command: readonly string[]): Subprocess {
  return new Subprocess(command, {
    logFile: path.join(directory, `${id}.log`),
    // Variables for a single node (KV_NODE_ID, …) must not reach all of them.
    env: { PATH: process.env['PATH'], HOME: process.env['HOME'] },
    cwd: directory,
    // A benchmark handles Ctrl-C and stops the nodes in order, so they must not get it. A test does
    // not, and its nodes end with its process group.
    detached: process.listenerCount('SIGINT') > 0,
  });
}

function waitUntilReady(product: Product, node: ClusterNode, signal?: AbortSignal): Promise<void> {
  const isReady = async (): Promise<boolean> => {
    const reason = await product.notReady(node);
    if (reason !== undefined) throw new Error(reason);
    return true;
  };
  return node.process.waitUntil(`${product.name} ${node.id} was ready`, isReady, START_TIMEOUT_MS, signal);
}

async function findLeader(product: Product, nodes: readonly ClusterNode[]): Promise<ClusterNode> {
  const deadlineMs = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < deadlineMs) {
    // Concurrently, since a suspended node does not answer.
    const checks = nodes.map(async (node) => {
      if (!node.process.isRunning || !(await product.leads(node)))
        throw new Error(`${node.id} is not the leader`);
      return node;
    });
    const leader = await Promise.any(checks).catch(() => undefined);
    if (leader !== undefined) return leader;
    await delay(POLL_MS);
  }
  throw new Error(`no leader was elected within ${START_TIMEOUT_MS} ms`);
}

/**
 * Sends a GET, or with a body a POST. Never rejects.
 */
export async function ask(
  node: Pick<NodeAddresses, 'http'>,
  where: string,
  body?: string,
): Promise<{ readonly ok: boolean; readonly text: string }> {
  try {
    const answer = await fetch(`http://${node.http}${where}`, {
      signal: AbortSignal.timeout(2000),
      ...(body !== undefined && { method: 'POST', body }),
    });
    return { ok: answer.ok, text: await answer.text() };
  } catch (error) {
    return { ok: false, text: error instanceof Error ? error.message : String(error) };
  }
}
