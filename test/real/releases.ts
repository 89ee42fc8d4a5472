/** The previous release of quorumkv, built from the git history. */

import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import {
  ROOT,
  ask,
  quorumkv,
  startProduct,
  type ClusterNode,
  type NodeAddresses,
  type Product,
} from '../../scripts/launcher/cluster.js';
import type { KVClient } from '../../client/index.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import type { Scope } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { cachedFolder, NPM_INSTALL, run, temporaryFolder, type Command } from './programs.js';

/** The release that must be able to share a cluster with this one, and its commit. */
export const PREVIOUS_VERSION = '0.18.0';
export const PREVIOUS_RELEASE = '65ed5673';

const UPGRADE_MS_MAX = 120_000;

export interface Release {
  readonly version: string;
  /** The folder in which it was built. */
  readonly clone: string;
  /** The paths of `kv-server` and of `kv`. */
  readonly server: string;
  readonly cli: string;
  readonly KVClient: typeof KVClient;
}

/**
 * Hard links spare the disk 600 MB, but can't cross file systems. They are safe,
 * since npm replaces the folder of a package, and never writes into its files.
 */
const LINK_OR_COPY_PACKAGES =
  'mkdir "$0" && { cp -al node_modules/* "$0" 2>/dev/null || cp -af node_modules/* "$0"; }';

/** The programs and the SDK. Most of `npm run build` would go into type checks and the console. */
const BUILD_COMMANDS: readonly Command[] = [
  ['node', 'client/build.mjs'],
  [path.join(ROOT, 'node_modules/typescript-7/bin/tsc'), '--noCheck', '--noResolve', '--project', '.'],
  ['node', 'scripts/vendor.mjs'],
  ['node', 'scripts/bundle.mjs'],
];

export async function buildPreviousRelease(scope: Scope): Promise<Release> {
  const built = await cachedFolder(scope, PREVIOUS_RELEASE, async (folder) => {
    await run(folder, ['git', 'clone', '--quiet', '--shared', '--no-checkout', ROOT, '.']);
    await run(folder, ['git', 'checkout', '--quiet', PREVIOUS_RELEASE]);
    // So npm only has to change the few packages that differ from the release's lock file.
    await run(ROOT, ['sh', '-c', LINK_OR_COPY_PACKAGES, path.join(folder, 'node_modules')]);
    await run(folder, [...NPM_INSTALL, '--no-save', '--ignore-scripts']);
    for (const command of BUILD_COMMANDS) await run(folder, command);
  });
  return releaseIn(built);
}

export async function releaseIn(folder: string): Promise<Release> {
  const require = createRequire(path.join(folder, 'package.json'));
  const { version, bin } = require('./package.json') as {
    readonly version: string;
    readonly bin: Record<'kv' | 'kv-server', string>;
  };
  const sdk = (await import(pathToFileURL(require.resolve('quorumkv-client')).href)) as Pick<
    Release,
    'KVClient'
  >;
  return {
    version,
    clone: folder,
    server: path.join(folder, bin['kv-server']),
    cli: path.join(folder, bin.kv),
    KVClient: sdk.KVClient,
  };
}

interface MixedOptions {
  /** Default: three nodes. */
  readonly members?: readonly NodeAddresses[];
  readonly getSettings?: (node: NodeAddresses) => object;
}

/** Nodes that can each change their release. Without one, `start` runs the current one. */
export async function startMixed(t: Scope, first: Release, { members, getSettings }: MixedOptions = {}) {
  const servers = new Map<string, readonly string[] | undefined>();
  const command: Product['command'] = (self, ...rest) => {
    const server = servers.has(self.id) ? servers.get(self.id) : [first.server];
    return quorumkv(server, getSettings?.(self)).command(self, ...rest);
  };
  const cluster = await startProduct({ ...quorumkv(), command }, members ?? 3, temporaryFolder(t));
  t.teardown(() => cluster.stop());
  async function stop({ id, process }: ClusterNode): Promise<void> {
    process.signal('SIGTERM');
    if ((await process.ended).code !== 0) throw new Error(`${id} has ended with ${process.state}`);
  }
  function start(node: ClusterNode, release?: Release) {
    servers.set(node.id, release && [release.server]);
    return cluster.restart(node);
  }
  return { cluster, stop, start };
}

export async function stateFormatOf(node: ClusterNode): Promise<number> {
  const { text } = await ask(node, '/status');
  return (JSON.parse(text) as { readonly stateFormat: number }).stateFormat;
}

export async function waitForFormat(node: ClusterNode, format = STATE_FORMAT): Promise<void> {
  await waitFor(
    `format ${format} on ${node.id}`,
    async () => (await stateFormatOf(node)) === format,
    UPGRADE_MS_MAX,
  );
}
