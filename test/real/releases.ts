/** Earlier releases of quorumkv, built from the git history. */

import { existsSync, mkdtempSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT, ask, type ClusterNode } from '../../scripts/launcher/cluster.js';
import type { KVClient } from '../../client/index.js';
import { STATE_FORMAT } from '../../kv/state-format.js';
import type { Scope } from '../integration/shared-fixture.js';
import { waitFor } from '../integration/wait-for.js';
import { run, temporaryFolder } from './programs.js';

/** The commit of each earlier version. */
export const RELEASES = {
  '0.1.0': '039239f',
  '0.2.0': '59b61c7',
  '0.3.0': '614c5b1',
  '0.4.0': '58756db',
  '0.5.0': '3d948e4',
} as const;
/** The one that may share a cluster with this release. */
export const PREVIOUS_RELEASE = RELEASES['0.5.0'];

const UPGRADE_MS_MAX = 120_000;

export interface Release {
  /** The folder in which it was built. */
  readonly clone: string;
  /** The paths of `kv-server` and of `kv`. */
  readonly server: string;
  readonly cli: string;
  readonly KVClient: typeof KVClient;
}

/** `npm run test:real` names a folder in RELEASE_BUILDS, by which its files share their builds. */
export async function buildRelease(scope: Scope, commit: string): Promise<Release> {
  const built = path.join(process.env['RELEASE_BUILDS'] ?? temporaryFolder(scope), commit);
  if (existsSync(built)) return releaseIn(built);
  const folder = mkdtempSync(`${built}-`);
  await run(folder, ['git', 'clone', '--quiet', '--no-checkout', ROOT, '.']);
  await run(folder, ['git', 'checkout', '--quiet', commit]);
  await run(folder, ['npm', 'ci', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund']);
  await run(folder, ['npm', 'run', 'build']);
  await rename(folder, built).catch((error: unknown) => {
    // Another file may have finished first.
    if (!existsSync(built)) throw error;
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
