/** Shared by `npm run demo` and `npm run chaos`: starts a cluster, and reports each step. */

import { tmpdir } from 'node:os';
import { styleText } from 'node:util';
import { KVClient } from 'quorumkv-client';
import { ask, startCluster, type Cluster, type ClusterNode } from './launcher/cluster.js';

const NODES = 3;

interface Context {
  readonly cluster: Cluster;
  readonly kv: KVClient;
}

/** Runs one step and prints its result; an exception ends the run. */
export async function step<T>(
  name: string,
  action: () => Promise<T>,
  result?: (value: T) => string,
): Promise<T> {
  const startMs = performance.now();
  try {
    const value = await action();
    const tookMs = Math.round(performance.now() - startMs);
    const outcome = result === undefined ? '' : `: ${result(value)}`;
    console.log(`${styleText('green', 'ok')} ${name}${outcome} ${styleText('gray', `(${tookMs} ms)`)}`);
    return value;
  } catch (error) {
    console.log(`${styleText('red', 'FAILED')} ${name}`);
    throw error;
  }
}

/** @throws Error with the expected and the actual value */
export function expect(what: string, actual: unknown, expected: unknown): void {
  if (actual !== expected)
    throw new Error(`${what}: expected ${String(expected)}, but got ${String(actual)}`);
}

/** Fetches JSON from this node. */
export async function readFrom<T>(node: ClusterNode, path: string): Promise<T> {
  const { ok, text } = await ask(node, path);
  if (!ok) throw new Error(`${node.id} rejected ${path}: ${text}`);
  return JSON.parse(text) as T;
}

/** Starts three nodes, runs the steps, and always stops the nodes. Sets the exit code. */
export async function runScenario(title: string, steps: (context: Context) => Promise<void>): Promise<void> {
  console.log(title);
  // On exit, the cluster kills any remaining nodes and removes their data.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
  try {
    const cluster = await step(
      `start ${NODES} nodes`,
      () => startCluster(NODES, tmpdir()),
      ({ nodes }) => nodes.map(({ id, http }) => `${id} http://${http}`).join(', '),
    );
    const kv = new KVClient(cluster.nodes.map(({ http }) => `http://${http}`));
    await steps({ cluster, kv });
    await kv.close();
    await step('stop the nodes and remove their data', () => cluster.stop());
    console.log(styleText('green', 'Everything worked as expected.'));
  } catch (error) {
    console.log(error instanceof Error ? error.message : String(error));
    process.exit(1);
  }
}
