/** What an application's runtime, bundler or process manager means for its node. */

import type { Cluster } from 'node:cluster';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { PNP_REMEDY } from '../../configs/problem.js';
import { NodeError } from './node-error.js';

const GUIDE = 'docs/applications/runtimes.md in the quorumkv package';

/** In earlier releases, node:http can't use the streams that connect `node.kv` with its node. */
const BUN_MIN = '1.5';

export function checkRuntime(): void {
  const { bun, pnp } = process.versions;
  if (pnp !== undefined) throw new NodeError('config', PNP_REMEDY);
  if (bun === undefined || bun.localeCompare(BUN_MIN, 'en', { numeric: true }) >= 0) return;
  throw new NodeError('config', `a node needs Bun ${BUN_MIN} or later, but this is ${bun}; run bun upgrade`);
}

/** The file that the node's thread runs. Next.js keeps its path when it bundles this module. */
export function findWorkerFile(): string {
  // A bundle in the format CommonJS has none.
  const url = import.meta.url as string | undefined;
  const folder = url?.startsWith('file:') === true ? path.dirname(fileURLToPath(url)) : undefined;
  const file = folder && path.join(folder, '../../bin/node-thread.js');
  if (file !== undefined && existsSync(file)) return file;
  throw new NodeError(
    'config',
    "the node's thread needs files from the quorumkv package that a bundle doesn't include: install the package next to the bundle, " +
      "and mark it as external (esbuild: --external:quorumkv; Next.js: serverExternalPackages: ['quorumkv']); " +
      `with output: 'standalone', also copy node_modules into that folder (${GUIDE})`,
  );
}

/** Adds the remedy if the failure comes from several workers that all start the same node. */
export function explainFailure(failure: NodeError): NodeError {
  if (!failure.message.includes('in use')) return failure;
  const cluster = process.getBuiltinModule('node:cluster') as unknown as Cluster;
  if (!cluster.isWorker) return failure;
  const remedy = `this process is a node:cluster or PM2 worker; start only one node, and give each worker a KVClient (${GUIDE})`;
  return new NodeError(failure.code, `${failure.message}; ${remedy}`, { cause: failure.cause });
}
