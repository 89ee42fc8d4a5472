/** Opens an archive for a command, with a temporary directory and a progress bar. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { isatty } from 'node:tty';
import { ArchiveError } from '../../../backup/errors.js';
import { openTarget } from '../../../backup/targets/open-target.js';
import type { Target } from '../../../backup/targets/target.js';
import { readTarget } from '../../../configs/checks/paths.js';
import { readKeyFile, type ArchiveAccess } from '../../../backup/restore/archive-access.js';
import type { Context } from '../context.js';
import { startBar } from '../files/progress.js';

export interface ArchiveFlags {
  readonly from: string;
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
  readonly s3PathStyle?: boolean;
  readonly s3CredentialChain?: boolean;
  readonly encryptionKeyFile?: string;
}

export interface OpenArchive extends ArchiveAccess {
  /** Removes the bar, so that text can be printed. `progress` brings it back. */
  readonly hideProgress: () => void;
}

export async function withTarget<T>(flags: ArchiveFlags, use: (target: Target) => Promise<T>): Promise<T> {
  const { from, s3Endpoint: endpoint = '', s3Region: region = '', s3PathStyle } = flags;
  if (from === '') throw new Error('--from must be a directory or s3://bucket/prefix');
  const to = readTarget(from, '--s3-endpoint');
  if (!to.ok) throw new Error(`--from ${to.problem}`);
  const pathStyle = s3PathStyle ?? 'auto';
  const credentialChain = flags.s3CredentialChain === true;
  const s3 = { endpoint, region, accessKeyId: '', secretAccessKey: '', pathStyle, credentialChain } as const;
  const target = await openTarget({ to: to.value, s3: { ...s3, isInteractive: isatty(0) } });
  try {
    return await use(target);
  } finally {
    target.close();
  }
}

/** @param scratchPrefix the start of the temporary directory's path */
export async function withArchive<T>(
  { signal }: Pick<Context, 'signal'>,
  flags: ArchiveFlags,
  use: (archive: OpenArchive) => Promise<T>,
  scratchPrefix = path.join(tmpdir(), 'kv-restore-'),
): Promise<T> {
  const keys = flags.encryptionKeyFile === undefined ? undefined : await readKeyFile(flags.encryptionKeyFile);
  const directory = mkdtempSync(scratchPrefix);
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  // A second Ctrl-C ends the process at once.
  process.once('exit', remove);
  let bar: ReturnType<typeof startBar> | undefined;
  const hideProgress = (): void => {
    bar?.stop();
    bar = undefined;
  };
  const progress = (step: string, share: number): void => {
    bar ??= startBar('{bar} {percentage}% | {step}', 1, { step });
    bar.update(Math.min(share, 1), { step });
  };
  try {
    return await withTarget(flags, (target) =>
      use({ target, keys, directory, signal, progress, hideProgress }),
    );
  } catch (error) {
    if (!(error instanceof ArchiveError) || error.fault !== 'unsupported') throw error;
    throw new Error(error.message.replace('storage.encryption', '--encryption-key-file'), { cause: error });
  } finally {
    hideProgress();
    process.off('exit', remove);
    remove();
  }
}
