/** Committed data of earlier releases, which spares CI the builds of those releases. */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';
import { run, temporaryFolder } from '../programs.js';
import { RELEASES, buildRelease } from '../releases.js';
import { startFilled, type Contents, type Origin } from './origins.js';

/** Enough for keys whose order as bytes is not their order as text. */
const KEY_COUNT = 300;
/** The engines write the paths of the machine into these files, and never read them. */
const ENGINE_LOGS = ['--exclude=LOG', '--exclude=LOG.old*'];

function locateSample({ format, isEncrypted }: Origin): string {
  return path.join(
    ROOT,
    `test/real/old-data/format-${format}${isEncrypted === true ? '-encrypted' : ''}.tgz`,
  );
}

/** Builds the release, lets it write, and returns the path of the sample. */
export async function writeSample(scope: Scope, origin: Origin): Promise<string> {
  const release = await buildRelease(scope, RELEASES[origin.version]);
  const { dataDir, backup, contents } = await startFilled(scope, origin, release, KEY_COUNT);
  const [folder, file] = [temporaryFolder(scope), locateSample(origin)];
  cpSync(dataDir, path.join(folder, 'data'), { recursive: true });
  cpSync(backup, path.join(folder, 'backup.snap'));
  writeFileSync(path.join(folder, 'contents.json'), JSON.stringify(contents));
  await run(folder, ['tar', '-czf', file, ...ENGINE_LOGS, 'data', 'backup.snap', 'contents.json']);
  return file;
}

export async function unpackSample(origin: Origin, folder: string) {
  await run(folder, ['tar', '-xzf', locateSample(origin)]);
  return {
    dataDir: path.join(folder, 'data'),
    backup: path.join(folder, 'backup.snap'),
    contents: JSON.parse(readFileSync(path.join(folder, 'contents.json'), 'utf8')) as Contents,
  };
}
