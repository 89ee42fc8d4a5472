/** The commands of `kv` that read and write files, with their options and help. */

import { Option } from 'commander';
import type { KVCommand } from '../command.js';
import { FILE_FORMATS, parseConcurrency, parseEncoding, parseRevisionBump } from '../options.js';
import type { RestoreFlags } from './backup.js';
import type { ExportFlags } from './export.js';
import type { ImportFlags } from './import.js';

/** The default time limit for one entry: longer than any failover. */
const IMPORT_TIMEOUT_MS = 60_000;

export function addFileCommands(program: KVCommand): void {
  program
    .add(
      'import',
      'Load JSON lines such as {"key": "...", "value": "..."} or {"key": "...", "valueBase64": "..."}, with an ' +
        'optional "ttlMs"; an array of such objects; or CSV with these columns, as saved by spreadsheets. ' +
        'All entries are checked before the first one is written. Other clients must not write these keys meanwhile.',
      async (context, file: string | undefined, flags: ImportFlags) =>
        (await import('./import.js')).importFile(context, file, flags),
      IMPORT_TIMEOUT_MS,
    )
    .examples(`
  kv import backup.jsonl
  kv import people.csv
  zcat backup.jsonl.gz | kv import -
  kv import big.jsonl --concurrency 64 --timeout 5m
  kv import --from-etcd http://etcd1:2379`)
    .summary('Load entries from JSON lines, an array of JSON objects, or CSV.')
    .argument('[file]', 'the file; - reads standard input, which is the default in a pipe')
    .option('--concurrency <n>', 'the number of concurrent writes', parseConcurrency, 16)
    .option('--no-check', 'write while reading; an invalid entry then stops the import halfway')
    .addOption(formatOption('detected from the content'))
    .option('--from-etcd <url>', 'instead of a file, copy all keys without a lease from an etcd cluster')
    .option('--encoding <name>', 'default: UTF-8, or UTF-16 if detected', parseEncoding);
  program
    .add(
      'export',
      'Write the entries as JSON lines or CSV, in the order of the keys, for kv import. Keys on a lease, such as ' +
        'locks, are left out: they belong to the client that keeps the lease alive.',
      async (context, file: string, flags: ExportFlags) =>
        (await import('./export.js')).exportFile(context, file, flags),
    )
    .examples(`
  kv export backup.jsonl
  kv export people.csv --prefix people/
  kv export users.jsonl.gz --prefix users/
  kv export --stale --endpoints n2:8080    the state of node n2`)
    .argument('[file]', 'the file; - writes to standard output', '-')
    .option('--prefix <text>', 'only keys with this prefix')
    .option('--no-leased', 'leave out keys on a lease; otherwise they get its remaining time as ttlMs')
    .option('--stale', 'the current state of one node: the same as --consistency stale')
    .addOption(formatOption('csv or tsv if the file name ends with it, else jsonl'));
  addBackupCommands(program);
}

function addBackupCommands(program: KVCommand): void {
  program
    .add(
      'backup',
      'Write the current state of the whole store to a file, without interrupting service.',
      async (context, file: string) => (await import('./backup.js')).backup(context, file),
    )
    .examples(`
  kv backup monday.snap
  kv backup - | ssh vault 'cat > monday.snap'
  kv backup left.snap --consistency stale --endpoints n2:8080   the state of node n2, even without a leader`)
    .argument('<file>', 'the file; - writes to standard output');
  program
    .add(
      'restore',
      'Start a new cluster from a backup: verifies it and copies it into the empty data directory of every ' +
        'node, before their first start. Run it on each machine that has a node. New revisions start above ' +
        'those of the backup, by 30,000 for each second of its age; sessions and the history of changes are not restored.',
      async (context, file: string, { dataDir, bumpRevision }: RestoreFlags) =>
        (await import('./backup.js')).restore(context, file, dataDir, bumpRevision),
    )
    .examples('\n  kv restore monday.snap --data-dir data/node1 data/node2 data/node3')
    .summary('Start a new cluster from a backup.')
    .argument('<file>', 'the file; - reads standard input')
    .requiredOption('--data-dir <directories...>', 'the raft.dataDir of one or more nodes')
    .option(
      '--bump-revision <n>',
      'start this many revisions above the backup, whatever its age; the same for every node',
      parseRevisionBump,
    );
}

function formatOption(fallback: string): Option {
  return new Option('--format <format>', `default: ${fallback}`).choices(FILE_FORMATS);
}
