/** Earlier releases of quorumkv, built from the git history. */

import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT, ask, type ClusterNode } from '../../scripts/launcher/cluster.js';
import type { KVClient } from '../../client/index.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import type { Scope } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { cachedFolder, NPM_INSTALL, run, type Command } from './programs.js';

/** The commit of each earlier version. */
export const RELEASES = {
  '0.1.0': '039239f',
  '0.2.0': '59b61c7',
  '0.3.0': '614c5b1',
  '0.4.0': '58756db',
  '0.5.0': '3d948e4',
  '0.6.0': '4f2a7f2',
  '0.7.0': 'a6c98a9',
  '0.8.0': '9f0ead6',
  '0.9.0': '64d3a79',
  '0.10.0': 'a0dcf8c',
  '0.11.0': '0e5aea8',
  '0.12.0': '8fe232d',
  '0.13.0': '2288f65',
  '0.14.0': 'd0ed5c1',
  '0.15.0': 'c4cba38a',
} as const;
/** The one that must be able to share a cluster with this release. */
export const PREVIOUS_VERSION = '0.15.0';
export const PREVIOUS_RELEASE = RELEASES[PREVIOUS_VERSION];

const UPGRADE_MS_MAX = 120_000;

export interface Release {
  /** The folder in which it was built. */
  readonly clone: string;
  /** The paths of `kv-server` and of `kv`. */
  readonly server: string;
  readonly cli: string;
  readonly KVClient: typeof KVClient;
}

/**
 * Hard links spare the disk 600 MB for each release, but can't cross file systems. They are safe,
 * since npm replaces the folder of a package, and never writes into its files.
 */
const LINK_OR_COPY_PACKAGES =
  'mkdir "$0" && { cp -al node_modules/* "$0" 2>/dev/null || cp -af node_modules/* "$0"; }';

const COMPILE = [path.join(ROOT, 'node_modules/typescript-7/bin/tsc'), '--noCheck', '--project'];

/** The programs and the SDK. Most of `npm run build` would go into type checks and the console. */
function listBuildCommands(commit: string): Command[] {
  // 0.1.0 has no bundles, and its own compiler is much slower.
  if (commit === RELEASES['0.1.0']) return ['client', '.'].map((project) => [...COMPILE, project]);
  const commits: readonly string[] = Object.values(RELEASES);
  const isFrom = (version: keyof typeof RELEASES): boolean =>
    commits.indexOf(commit) >= commits.indexOf(RELEASES[version]);
  // From 0.6.0 on, the bundles come with copies of compiled declarations.
  const declarations = isFrom('0.6.0') ? [[...COMPILE, '.']] : [];
  // Until 0.7.0, the script for the bundles also copied the native packages.
  const native = isFrom('0.8.0') ? [['node', 'scripts/vendor.mjs']] : [];
  return [['node', 'client/build.mjs'], ...declarations, ...native, ['node', 'scripts/bundle.mjs']];
}

export async function buildRelease(scope: Scope, commit: string): Promise<Release> {
  const built = await cachedFolder(scope, commit, async (folder) => {
    await run(folder, ['git', 'clone', '--quiet', '--shared', '--no-checkout', ROOT, '.']);
    await run(folder, ['git', 'checkout', '--quiet', commit]);
    // So npm only has to change the few packages that differ from the release's lock file.
    await run(ROOT, ['sh', '-c', LINK_OR_COPY_PACKAGES, path.join(folder, 'node_modules')]);
    await run(folder, [...NPM_INSTALL, '--no-save', '--ignore-scripts']);
    for (const command of listBuildCommands(commit)) await run(folder, command);
  });
  return releaseIn(built);
}

async function releaseIn(folder: string): Promise<Release> {
  const require = createRequire(path.join(folder, 'package.json'));
  const { bin } = require('./package.json') as { readonly bin: Record<'kv' | 'kv-server', string> };
  const sdk = (await import(pathToFileURL(require.resolve('quorumkv-client')).href)) as Pick<
    Release,
    'KVClient'
  >;
  return {
    clone: folder,
    server: path.join(folder, bin['kv-server']),
    cli: path.join(folder, bin.kv),
    KVClient: sdk.KVClient,
  };
}

/** The format of the node's state; 1 for a release that does not tell. */
export async function stateFormatOf(node: ClusterNode): Promise<number> {
  const { text } = await ask(node, '/status');
  return (JSON.parse(text) as { readonly stateFormat?: number }).stateFormat ?? 1;
}

export async function waitForFormat(node: ClusterNode, format = STATE_FORMAT): Promise<void> {
  await waitFor(
    `format ${format} on ${node.id}`,
    async () => (await stateFormatOf(node)) === format,
    UPGRADE_MS_MAX,
  );
}
