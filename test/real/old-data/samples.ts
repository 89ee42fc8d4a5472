/** Data that earlier releases have written. `../README.md` describes it. It never changes. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT, quorumkv, startProduct } from '../../../scripts/launcher/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';
import { run, temporaryFolder } from '../programs.js';

export interface Sample {
  readonly name: string;
  readonly engine: 'auto' | 'classic-level';
}

export const locateSample = (name: string): string => path.join(ROOT, `test/real/old-data/${name}.tgz`);
export const isEncrypted = (name: string): boolean => name.endsWith('-encrypted');

/** Writes the key of the encryption into `folder`, and returns the settings of the storage. */
export function prepareStorage({ name, engine }: Sample, folder: string): object {
  const keyFile = path.join(folder, 'storage.key');
  writeFileSync(keyFile, '0123456789abcdef'.repeat(4), { mode: 0o600 });
  return { engine, ...(isEncrypted(name) && { encryption: { keyFile } }) };
}

/** `start` runs a node of this build on `dataDir`, and resolves once the node is ready. */
export async function unpackSample(t: Scope, sample: Sample) {
  const folder = temporaryFolder(t);
  await run(folder, ['tar', '-xzf', locateSample(sample.name)]);
  const dataDir = path.join(folder, 'data');
  const product = quorumkv(undefined, {
    auth: { peerSecret: 'only-for-this-test' },
    storage: prepareStorage(sample, folder),
    raft: { dataDir },
  });
  return {
    folder,
    dataDir,
    product,
    readContents: (): unknown => JSON.parse(readFileSync(path.join(folder, 'contents.json'), 'utf8')),
    async start() {
      const cluster = await startProduct(product, 1, folder);
      t.teardown(() => cluster.stop());
      return cluster.nodes[0]!;
    },
  };
}
