/**
 * `kv restore` and `kv backups`, with their options and help. The other files of this folder need
 * the storage of a node, so they are loaded only when a command runs.
 */

import { Option } from 'commander';
import { parsePath } from '../../../configs/sources/path-option.js';
import type { KVCommand } from '../command.js';
import type { Context } from '../context.js';
import { parseCount, parseRevisionBump, refuseFlags } from '../options.js';
import type { ArchiveFlags } from './archive.js';
import type { VerifyFlags } from './inspect.js';
import type { PrefixFlags } from './prefix/restore-prefix.js';
import type { PruneFlags } from './prune.js';

interface RestoreFlags extends Partial<PrefixFlags> {
  readonly dataDir?: readonly string[];
  readonly bumpRevision?: number;
  readonly prefix?: string;
}

const FROM = ['--from <target>', "the cluster's backups.to: a directory or s3://bucket/prefix"] as const;
const PREFIX_FLAGS = ['onlyMissing', 'overwriteExpiring', 'queues', 'dryRun', 'yes'];
const ARCHIVE_FLAGS = [
  'at',
  'revision',
  'skipEntry',
  'prefix',
  'onlyKey',
  's3Endpoint',
  's3Region',
  's3PathStyle',
  's3CredentialChain',
  'encryptionKeyFile',
];

export function addRestoreCommands(program: KVCommand): void {
  addRestoreCommand(program);
  const backups = program.command('backups').description('List, verify or prune automatic backups.');
  const list = backups
    .add(
      'list',
      "List an archive's full backups and restorable time ranges. Works without a running node.",
      async (context, flags: ArchiveFlags) => (await import('./inspect.js')).listBackups(context, flags),
    )
    .examples('\n  kv backups list --from /mnt/backups\n  kv backups list --from s3://backups/production')
    .requiredOption(...FROM);
  addS3Options(list);
  const verify = backups
    .add(
      'verify',
      'Read every object in an archive, and report gaps and damage. Exits with 1 if there are any.',
      async (context, flags: VerifyFlags) => (await import('./inspect.js')).verifyBackups(context, flags),
    )
    .examples('\n  kv backups verify --from s3://backups/production --restore')
    .requiredOption(...FROM)
    .option(
      '--restore',
      "also test a restore of the latest state in TMPDIR, and compare its hash with the cluster's",
    );
  addKeyOption(addS3Options(verify));
  const prune = backups
    .add(
      'prune',
      'Delete full backups outside --keep, along with their changes. Works without a running node.',
      async (context, flags: PruneFlags) => (await import('./prune.js')).pruneBackups(context, flags),
    )
    .examples('\n  kv backups prune --from /mnt/backups --keep 2d --dry-run')
    .requiredOption(...FROM)
    .requiredOption(
      '--keep <amount>',
      'like backups.keep: a duration such as 7d, or a number of full backups',
    )
    .option('--dry-run', 'only show the full backups that would be deleted')
    .option('--force', 'also delete backups that a restore still holds, such as after it was killed');
  addS3Options(prune);
}

function addRestoreCommand(program: KVCommand): void {
  const command = program
    .add(
      'restore',
      'Start a new cluster from a backup file, or from any point in time in the automatic ' +
        "backups. Verifies the data and writes it to each node's empty data directory. Run it on " +
        "every node's machine before the first start. New revisions start above the backup's, by " +
        '30,000 per second of its age. Kept changes (kv keep) are restored, but sessions and all ' +
        'other history are not. With --prefix, it instead restores keys into a running cluster, ' +
        'and shows the changes first.',
      runRestore,
    )
    .examples(`
  kv restore monday.snap --data-dir data/node1 data/node2 data/node3
  kv restore --from s3://backups/production --data-dir /var/lib/quorumkv
  kv restore --from /mnt/backups --at "2026-03-01 14:05:30" --data-dir /var/lib/quorumkv
  kv restore --from /mnt/backups --at "10m ago" --prefix users/
  kv restore --from /mnt/backups --at "1d ago" --only-key config/db`)
    .summary('Start a new cluster from a backup, or restore keys.')
    .argument('[file]', 'a file from kv backup; - reads standard input', parsePath)
    .option(
      '--data-dir <directories...>',
      'the raft.dataDir of one or more nodes',
      (text, earlier: readonly string[] | undefined) => [...(earlier ?? []), parsePath(text)],
    )
    .option(
      '--bump-revision <n>',
      'start this many revisions above the backup, regardless of its age; use the same value on ' +
        'every node',
      parseRevisionBump,
    )
    .option(...FROM)
    .option(
      '--at <time>',
      'the point in time, such as "2026-03-01 14:05:30", 2026-03-01T13:05:30Z, 14:05 or "10m ' +
        'ago"; default: the latest',
    )
    .addOption(
      new Option('--revision <n>', 'the last revision to include').argParser(parseCount).conflicts('at'),
    )
    .option(
      '--skip-entry <n>',
      "skip the write at this revision if it can't be applied; repeatable",
      (text: string, earlier: readonly number[] | undefined) => [...(earlier ?? []), parseCount(text)],
    );
  addKeyOption(addS3Options(addPrefixOptions(command)));
}

/** The option for one key can't be `--key`, which every command has for its client certificate. */
function addPrefixOptions(command: KVCommand): KVCommand {
  return command
    .addOption(
      new Option('--prefix <text>', 'restore keys with this prefix into the running cluster').conflicts([
        'dataDir',
        'bumpRevision',
      ]),
    )
    .addOption(
      new Option('--only-key <key>', 'like --prefix, with the same options, but for a single key').conflicts([
        'prefix',
        'dataDir',
        'bumpRevision',
      ]),
    )
    .addOption(
      new Option(
        '--overwrite-expiring',
        'with --prefix: also overwrite keys that expire, except locks and keys on a lease',
      ).conflicts('onlyMissing'),
    )
    .option('--only-missing', 'with --prefix: only create missing keys; never overwrite or delete')
    .addOption(
      new Option(
        '--queues <action>',
        'with --prefix: restore its queues (jobs may run again), or skip them',
      ).choices(['restore', 'skip']),
    )
    .option('--dry-run', 'with --prefix: only show the changes')
    .option('-y, --yes', 'with --prefix: make the changes without asking');
}

function addS3Options(command: KVCommand): KVCommand {
  return command
    .option('--s3-endpoint <url>', 'an S3 server other than AWS; default: AWS_ENDPOINT_URL')
    .option('--s3-region <name>', "the bucket's region; default: AWS_REGION, or else us-east-1")
    .option('--s3-path-style', 'use path-style URLs; the default with a custom endpoint')
    .option('--no-s3-path-style', 'use virtual-hosted-style URLs')
    .option('--s3-credential-chain', 'use the AWS credential provider chain, including profiles and roles');
}

function addKeyOption(command: KVCommand): void {
  command.option(
    '--encryption-key-file <file>',
    'for encrypted backups: the storage.encryption.keyFile',
    parsePath,
  );
}

async function runRestore(context: Context, file: string | undefined, flags: RestoreFlags): Promise<unknown> {
  const { from, prefix = flags.onlyKey, dataDir } = flags;
  if (prefix === undefined) refuseFlags(flags, PREFIX_FLAGS, 'needs --prefix');
  if (from === undefined) {
    refuseFlags(flags, ARCHIVE_FLAGS, 'needs --from');
    if (file === undefined) throw new Error('pass a backup file, or --from with the location of the backups');
    if (dataDir === undefined) throw new Error("pass --data-dir with the new nodes' data directories");
    return (await import('../files/backup.js')).restore(context, file, dataDir, flags.bumpRevision);
  }
  if (file !== undefined) throw new Error('pass either a file or --from, not both');
  if (prefix !== undefined)
    return (await import('./prefix/restore-prefix.js')).restorePrefix(context, { ...flags, from }, prefix);
  if (dataDir === undefined)
    throw new Error(
      'pass --data-dir to start a new cluster, or --prefix to restore keys into the running ' + 'cluster',
    );
  return (await import('./restore-cluster.js')).restoreCluster(context, { ...flags, from }, dataDir);
}
