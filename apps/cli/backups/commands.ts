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

const FROM = ['--from <target>', 'the backups.to of the cluster: a directory or s3://bucket/prefix'] as const;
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
  const backups = program
    .command('backups')
    .description('Look into the archive of automatic backups, or prune it.');
  const list = backups
    .add(
      'list',
      'List the full backups in a target, and the moments that can be restored. Needs no running node.',
      async (context, flags: ArchiveFlags) => (await import('./inspect.js')).listBackups(context, flags),
    )
    .examples('\n  kv backups list --from /mnt/backups\n  kv backups list --from s3://backups/production')
    .requiredOption(...FROM);
  addS3Options(list);
  const verify = backups
    .add(
      'verify',
      'Read every object in a target, and name the gaps and damaged objects. Exits with 1 if there are any.',
      async (context, flags: VerifyFlags) => (await import('./inspect.js')).verifyBackups(context, flags),
    )
    .examples('\n  kv backups verify --from s3://backups/production --restore')
    .requiredOption(...FROM)
    .option('--restore', "also restore the newest moment in TMPDIR, and compare its hash with the cluster's");
  addKeyOption(addS3Options(verify));
  const prune = backups
    .add(
      'prune',
      'Delete the full backups that --keep does not cover, and the changes before them. Needs no running node.',
      async (context, flags: PruneFlags) => (await import('./prune.js')).pruneBackups(context, flags),
    )
    .examples('\n  kv backups prune --from /mnt/backups --keep 2d --dry-run')
    .requiredOption(...FROM)
    .requiredOption('--keep <amount>', 'as backups.keep: a duration such as 7d, or a number of full backups')
    .option('--dry-run', 'only show the full backups that would be deleted')
    .option('--force', 'also delete what a restore holds, as one does that was killed');
  addS3Options(prune);
}

function addRestoreCommand(program: KVCommand): void {
  const command = program
    .add(
      'restore',
      'Start a new cluster from a backup file, or from any moment of the automatic backups: verifies the data ' +
        'and puts it into the empty data directory of every node, before their first start. Run it on each ' +
        'machine that has a node. New revisions start above those of the backup, by 30,000 for each second of ' +
        'its age. Kept changes (kv keep) are restored, but sessions and all other history are not. ' +
        'With --prefix, it restores some keys ' +
        'in a running cluster instead, and shows the changes first.',
      runRestore,
    )
    .examples(`
  kv restore monday.snap --data-dir data/node1 data/node2 data/node3
  kv restore --from s3://backups/production --data-dir /var/lib/quorumkv
  kv restore --from /mnt/backups --at "2026-03-01 14:05:30" --data-dir /var/lib/quorumkv
  kv restore --from /mnt/backups --at "10m ago" --prefix users/
  kv restore --from /mnt/backups --at "1d ago" --only-key config/db`)
    .summary('Start a new cluster from a backup, or bring back keys.')
    .argument('[file]', 'a file of kv backup; - reads standard input', parsePath)
    .option(
      '--data-dir <directories...>',
      'the raft.dataDir of one or more nodes',
      (text, earlier: readonly string[] | undefined) => [...(earlier ?? []), parsePath(text)],
    )
    .option(
      '--bump-revision <n>',
      'start this many revisions above the backup, whatever its age; the same for every node',
      parseRevisionBump,
    )
    .option(...FROM)
    .option(
      '--at <time>',
      'the moment, such as "2026-03-01 14:05:30", 2026-03-01T13:05:30Z, 14:05 or "10m ago"; default: the newest',
    )
    .addOption(
      new Option('--revision <n>', 'the last revision to include').argParser(parseCount).conflicts('at'),
    )
    .option(
      '--skip-entry <n>',
      "leave out the write of this revision that can't be applied; may be repeated",
      (text: string, earlier: readonly number[] | undefined) => [...(earlier ?? []), parseCount(text)],
    );
  addKeyOption(addS3Options(addPrefixOptions(command)));
}

/** The option for one key can't be `--key`, which every command has for its client certificate. */
function addPrefixOptions(command: KVCommand): KVCommand {
  return command
    .addOption(
      new Option('--prefix <text>', 'restore the keys with this prefix in the running cluster').conflicts([
        'dataDir',
        'bumpRevision',
      ]),
    )
    .addOption(
      new Option(
        '--only-key <key>',
        'like --prefix, and with its options, but for exactly this key',
      ).conflicts(['prefix', 'dataDir', 'bumpRevision']),
    )
    .addOption(
      new Option(
        '--overwrite-expiring',
        'with --prefix: also overwrite keys that expire, except locks and keys on a lease',
      ).conflicts('onlyMissing'),
    )
    .option('--only-missing', 'with --prefix: create missing keys, but overwrite and delete none')
    .addOption(
      new Option(
        '--queues <action>',
        'with --prefix: restore the queues in it, whose jobs may then run again, or skip them',
      ).choices(['restore', 'skip']),
    )
    .option('--dry-run', 'with --prefix: only show the changes')
    .option('-y, --yes', 'with --prefix: make the changes without asking');
}

function addS3Options(command: KVCommand): KVCommand {
  return command
    .option('--s3-endpoint <url>', 'a server other than AWS; default: AWS_ENDPOINT_URL')
    .option('--s3-region <name>', 'the region of the bucket; default: AWS_REGION, otherwise us-east-1')
    .option('--s3-path-style', 'name the bucket in the path of a URL, which is the default with an endpoint')
    .option('--no-s3-path-style', 'name the bucket in the host of a URL')
    .option(
      '--s3-credential-chain',
      'find the credentials as the tools of AWS do, also in profiles and roles',
    );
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
    if (file === undefined) throw new Error('give a backup file, or --from with the target of the backups');
    if (dataDir === undefined) throw new Error('give --data-dir with the data directories of the new nodes');
    return (await import('../files/backup.js')).restore(context, file, dataDir, flags.bumpRevision);
  }
  if (file !== undefined) throw new Error('give a file or --from, not both');
  if (prefix !== undefined)
    return (await import('./prefix/restore-prefix.js')).restorePrefix(context, { ...flags, from }, prefix);
  if (dataDir === undefined)
    throw new Error('give --data-dir for a new cluster, or --prefix for keys of the running one');
  return (await import('./restore-cluster.js')).restoreCluster(context, { ...flags, from }, dataDir);
}
