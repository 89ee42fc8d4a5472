/** The arguments with which `npm run dev` starts its node. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { internalClusterName } from '../../configs/config.js';
import { loadNodeConfig } from '../../configs/load.js';
import { configuresNode, findNodeEnv, withEnvFile } from '../../configs/sources/env-file.js';
import { findVariable } from '../../configs/sources/environment.js';

export function chooseDevSettings(env: NodeJS.ProcessEnv, root: string): readonly string[] {
  if (!configuresNode(env, root)) return ['--config', 'configs/dev.yaml'];
  const taken = findTakenDirectory(env, root);
  if (taken === undefined) return [];
  const dataDir = `${taken}-dev`;
  console.log(
    `${taken} belongs to another cluster, such as the one from npm start, so this node uses ` + `${dataDir}.`,
  );
  return ['--data-dir', dataDir];
}

/**
 * The node's default data directory, if another cluster has it. With `NODE_ID=node1`, the default
 * is `data/node1`, which `npm start` also uses. A directory that the user has chosen is kept.
 */
function findTakenDirectory(env: NodeJS.ProcessEnv, root: string): string | undefined {
  try {
    const { variables } = withEnvFile(env, findNodeEnv(root));
    if (findVariable(variables, 'KV_RAFT_DATA_DIR') !== undefined) return undefined;
    const config = loadNodeConfig({}, env, root);
    const identity = readFileSync(path.resolve(root, config.raft.dataDir, 'identity.json'), 'utf8');
    const { clusterName } = JSON.parse(identity) as { readonly clusterName: string };
    return clusterName === internalClusterName(config) ? undefined : config.raft.dataDir;
  } catch {
    // The directory is new, or the node itself will report the fault.
    return undefined;
  }
}
