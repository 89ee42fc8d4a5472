/** The commands of `kv` for the cluster, with their options and help. */

import { type CommandOptions, Option } from 'commander';
import { PREFIX_DEPTH_MAX } from '../../../api/inspection/prefixes.js';
import { SLOW_CALLS_LIMIT } from '../../../api/inspection/slow-calls.js';
import { TENANTS_LIMIT } from '../../../api/inspection/tenants.js';
import { parsePath } from '../../../configs/sources/path-option.js';
import type { KVCommand, Handler } from '../command.js';
import { countUpTo, parseCount } from '../options.js';
import type { debugBundle } from './debug-bundle.js';
import { checkHealth } from './health.js';
import { listSlowCalls, top } from './load.js';
import * as observability from './observability.js';
import * as members from './members.js';
import { reclaim } from './reclaim.js';
import * as status from './status.js';

export function addClusterCommands(program: KVCommand): void {
  program
    .add(
      'status',
      "Print the cluster's members with their snapshots and logs, or one node in detail.",
      (context, id?: string) => (id === undefined ? status.status(context) : status.nodeStatus(context, id)),
    )
    .argument('[id]', 'the node to print in detail')
    .addHelpText('after', "\nExits with 1 if no leader responds, or if the given node doesn't.")
    .examples('\n  kv status\n  kv status node2\n  kv status --output json');
  const health =
    'Check whether every node is ready. Exits with 1 if one is not, an alarm is critical or unknown, or the endpoints are in different clusters.';
  addNested(program, 'health check', health, checkHealth);
  addLoadReports(program);
  addMembers(program);
  addEvents(program);
  program
    .command('debug')
    .description('Collect information for troubleshooting.')
    .add(
      'bundle',
      'Write the status, events, metrics and settings of all nodes to one gzipped JSON file.',
      async (...args: Parameters<typeof debugBundle>) =>
        (await import('./debug-bundle.js')).debugBundle(...args),
    )
    .argument('<file>', 'the file; - writes to standard output', parsePath)
    .option('--profile <list>', "the nodes' pprofAddr addresses; adds a 5 s CPU profile of each")
    .addHelpText('after', '\nSettings are included only for administrators, with secrets masked.')
    .examples('\n  kv debug bundle fault.json.gz\n  kv debug bundle fault.json.gz --profile 10.0.0.1:6061');
  program
    .add('snapshot', 'Take a snapshot now, on the node that handles the request.', members.snapshot)
    .addHelpText(
      'after',
      '\n' +
        'That node then compacts its log, except for the last raft.trailingLog.\n' +
        '`kv status` shows the last snapshot and the log of each node.',
    )
    .examples('\n  kv snapshot\n  kv snapshot --endpoints 127.0.0.1:8090');
  addReclaim(program);
  program
    .add(
      'log',
      'Print the latest log entries, newest first. For a kv-manager, print its own log.',
      members.log,
    )
    .argument('[limit]', 'the maximum number to print', parseCount)
    .examples('\n  kv log 20');
  addSynonyms(program);
}

/** Adds a command such as `cluster status`, which is also the default of its group. */
function addNested(
  program: KVCommand,
  names: string,
  description: string,
  handler: Handler<[]>,
  options?: CommandOptions,
): void {
  const [group = '', name = ''] = names.split(' ');
  program.addGroup(group, description, handler, options).add(name, description, handler);
}

function addLoadReports(program: KVCommand): void {
  const parseDepth = countUpTo(PREFIX_DEPTH_MAX, `a number from 1 to ${PREFIX_DEPTH_MAX}`);
  program
    .add(
      'top',
      'Show the busiest users and addresses in the last few seconds, or estimates for the busiest key prefixes.',
      top,
    )
    .addOption(new Option('--by <what>', 'what to list (default: tenant)').choices(['tenant', 'prefix']))
    .option('--depth <number>', 'with --by prefix, the number of key segments (default: 1)', parseDepth)
    .option('--limit <number>', `the maximum number to print (default: ${TENANTS_LIMIT})`, parseCount)
    .examples('\n  kv top\n  kv top --by prefix --depth 2\n  kv top --limit 5 --output json');
  program
    .add('slow', 'Show stalled nodes, the latest slow calls, and where their time went.', listSlowCalls)
    .option('--limit <number>', `the maximum number of calls (default: ${SLOW_CALLS_LIMIT})`, parseCount)
    .addHelpText('after', '\nIn plain output, each line begins with finding, call, measurement or node.')
    .examples('\n  kv slow\n  kv slow --limit 100 --output json');
}

function addReclaim(program: KVCommand): void {
  program
    .add(
      'reclaim',
      'Reclaim disk space from deleted keys. Lists what will be discarded, and asks first. Exits ' +
        'with 1 if some space could not be freed.',
      reclaim,
    )
    .argument('[id...]', 'the members; default: all, one at a time')
    .option('--keep-history', 'keep the change history, including deleted values')
    .option('-y, --yes', "don't ask; required in scripts")
    .examples('\n  kv reclaim\n  kv reclaim node2 --keep-history --yes');
}

function addMembers(program: KVCommand): void {
  const parent = program
    .addGroup('members', "List or change the cluster's members. Lists them by default.", members.listMembers)
    .examples('\n  kv members\n  kv members promote n4\n  kv members remove n2');
  parent.add('list', 'Print the members, as the leader sees them.', members.listMembers);
  parent
    .add(
      'add <id>',
      'Add a node as a learner, and promote it to voter once it has caught up.',
      members.addMember,
    )
    .requiredOption('--raft <address>', 'host:port for Raft messages')
    .requiredOption('--rpc <address>', 'host:port for forwarded requests')
    .requiredOption('--http <address>', 'host:port for clients')
    .option('--learner', 'keep it as a non-voting learner');
  parent.add('remove <id>', 'Remove a member, even the leader.', members.removeMember);
  parent.add('promote <id>', 'Promote a learner to voter.', members.promote);
  parent.add(
    'transfer [id]',
    'Transfer leadership to this voter; by default, to the most up-to-date one.',
    members.transfer,
  );
}

/** Other ways to do what `status` and `members` do. They work, but the help leaves them out. */
function addSynonyms(program: KVCommand): void {
  const hidden = { hidden: true };
  const cluster = "Print the leader, the term and each follower's progress. See also `kv status`.";
  addNested(program, 'cluster status', cluster, status.clusterStatus, hidden);
  const replication = "Print each follower's match index and lag. See also `kv status`.";
  addNested(program, 'replication status', replication, status.replicationStatus, hidden);
  addNested(program, 'nodes list', 'The same as `kv members list`.', members.listMembers, hidden);
  const description = 'Show, add or remove a node. See also `kv status` and `kv members`.';
  const node = program.addGroup('node', description, members.listMembers, hidden).examples(`
  kv node status n2
  kv node register n4 10.0.0.4:8081 10.0.0.4:8080
  kv node unregister n2`);
  node.add(
    'status <id>',
    "Print a node's status, and its progress as seen by the leader.",
    status.nodeStatus,
  );
  node
    .add('register <id>', 'Add a node, which becomes a voter once it has caught up.', members.registerNode)
    .argument('<rpcAddr>', 'host:port for forwarded requests')
    .argument('<httpAddr>', 'host:port for clients')
    .option(
      '--raft <address>',
      'host:port for Raft messages; default: as reported by the node, or else rpcAddr',
    )
    .option('--learner', 'keep it as a non-voting learner');
  node.add('unregister <id>', 'Remove a node, even the leader.', members.removeMember);
}

function addEvents(program: KVCommand): void {
  const { listEvents } = observability;
  const events = program
    .addGroup('events', 'Print cluster events, newest last.', (context) => listEvents(context, {}))
    .addHelpText(
      'after',
      '\n' +
        'Heartbeats are omitted. In a terminal, consecutive RPCs share one line;\n' +
        '`kv events filter AppendEntries` and `--output plain` list them separately.',
    )
    .examples('\n  kv events list 50\n  kv events filter RequestVote\n  kv events export events.csv');
  events
    .add('list', 'Print the latest events, newest last.', (context, limit?: number) =>
      listEvents(context, { limit }),
    )
    .argument('[limit]', 'the maximum number to print', parseCount);
  events
    .add('filter', 'Print the latest events of one type.', (context, type: string, limit?: number) =>
      listEvents(context, { type, limit }),
    )
    .argument('<type>', 'such as AppendEntries, RequestVote or election-won')
    .argument('[limit]', 'the maximum number to print', parseCount);
  events.add('stats', 'Print the number of events of each type.', observability.eventStats);
  events
    .add(
      'export',
      'Write the events to a file: CSV if its name ends in .csv, otherwise JSON lines.',
      observability.exportEvents,
    )
    .argument('<file>', 'the file; - writes to standard output', parsePath);
  const latency = 'Print RPC latency between nodes, by call type and node pair.';
  addNested(program, 'latency stats', latency, observability.latencyStats);
}
