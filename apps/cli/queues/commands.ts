/** The commands of `kv queue`, with their options and help. */

import { Argument, InvalidArgumentError, Option } from 'commander';
import { JOB_STATUSES } from '../../../api/queues.js';
import type { KVCommand } from '../command.js';
import { parseCount, parseDate, parseDuration, parseInteger, parseTtl } from '../options.js';
import * as job from './job.js';
import * as jobs from './jobs.js';
import * as queues from './queues.js';
import * as schedules from './schedules.js';

const VALUE_HELP = 'the value of the job; - reads standard input';

export function addQueueCommands(program: KVCommand): void {
  const group = program
    .command('queue')
    .description(
      'Add, inspect and cancel jobs, set queue limits, and manage schedules. Workers use the SDK.',
    );
  addStatsCommands(group);
  addJobCommands(group);
  addChangeCommands(group);
  addControlCommands(group);
  addScheduleCommands(group);
  for (const command of group.commands)
    command.option('--namespace <prefix>', "the application's namespace prefix");
}

function parseRate(text: string): { readonly max: number; readonly perMs: number } {
  const [, max, span] = /^(\d+)\/(.*[a-z])$/.exec(text) ?? [];
  if (max === undefined || span === undefined)
    throw new InvalidArgumentError('Expected jobs per interval, such as 5/s or 100/10m.');
  return { max: parseCount(max), perMs: parseTtl(/^\d/.test(span) ? span : `1${span}`) };
}

function addRunOptions(command: KVCommand): void {
  command
    .option('--max-attempts <n>', 'a job is dead after this many failures; default: 10', parseCount)
    .option(
      '--backoff <duration>',
      'the delay after the first failure, doubled for each retry; default: 1s',
      parseTtl,
    )
    .option('--group <name>', 'jobs in the same group run one at a time, in order')
    .option('--priority <n>', 'jobs with a higher number run first; default: 0', parseInteger)
    .option('--run-timeout <duration>', 'fail an attempt after this time', parseTtl)
    .option('--keep-result <duration>', 'keep a finished job and its result for this long', parseTtl)
    .option('--keep-dead <duration>', 'delete a dead job after this time; default: never', parseTtl);
}

function addStatsCommands(group: KVCommand): void {
  group
    .add('list', 'Print queues and their job counts. A table lists queues with problems first.', queues.list)
    .examples(`
  kv queue list
  kv queue list --namespace shop/ --output json`)
    .alias('ls');
  group.add('stats <queue>', "Print a queue's job counts and limits.", queues.stats);
  group.add(
    'workers <queue>',
    "Print a queue's workers, and how many jobs each is running.",
    queues.listWorkers,
  );
  group.add(
    'history <queue>',
    'Print completed jobs and failed attempts per minute for the last hour.',
    queues.history,
  );
}

function addJobCommands(group: KVCommand): void {
  const add = group
    .add('add <queue>', 'Add a job, and print its id.', jobs.add)
    .examples(`
  kv queue add mail '{"to": "ada@example.com"}'
  kv queue add mail - --id receipt-7 --delay 10m < receipt.json
  kv queue add mail '{}' --group customer-7 --keep-result 1d`)
    .alias('enqueue')
    .argument('<value>', VALUE_HELP)
    .option('--id <id>', 'skip the job if this id is in use, or was used in the last day')
    .option('--delay <duration>', 'delay the job by this long, such as 90s or 2h', parseTtl)
    .option('--run-at <date>', 'delay the job until this date, such as 2030-03-01T14:00Z', parseDate)
    .option('--dedupe <key>', 'skip the job if another with this key is waiting, delayed or active')
    .option(
      '--keep-last',
      "with --dedupe: update the existing job's value, or add one more job if it has started",
    )
    .option('--replace', 'replace the job with this id; if it is running, run after it');
  addRunOptions(add);
  group
    .add('jobs <queue>', 'Print the jobs in one state.', jobs.jobs)
    .examples(`
  kv queue jobs mail --limit 10        the next ten waiting jobs
  kv queue jobs mail dead              dead jobs, with their errors`)
    .addArgument(new Argument('[state]').choices(JOB_STATUSES).default('waiting'))
    .option('--limit <n>', 'the maximum number of jobs', parseCount);
  group.add(
    'get <queue> <id>',
    'Print a job with its steps and its failed attempts. Exits with 2 if it does not exist.',
    job.get,
  );
  group
    .add(
      'result <queue> <id>',
      'Wait for a job, and print its result. Exits with 1 if it is dead or cancelled.',
      job.result,
    )
    .examples(`
  kv queue result reports "$(kv queue add reports 2030-01 --keep-result 1h)" --wait 5m`)
    .option('--wait <duration>', 'give up after this time; default: never', parseDuration);
  group
    .add('events <queue>', 'Print an event when a job finishes.', jobs.events)
    .option('--after <cursor>', 'resume after the event with this cursor')
    .option('--limit <n>', 'exit after this many events', parseCount);
}

function addChangeCommands(group: KVCommand): void {
  group
    .add('send <queue> <id> <name>', 'Send a message to a job, which reads it with job.receive.', jobs.send)
    .examples(`
  kv queue send orders order-7 shipped '{"tracking": "1Z99"}'`)
    .argument('[json]', 'the value of the message; - reads standard input; default: null');
  group.add(
    'cancel <queue> <id>',
    'Cancel a job, and abort its handler if it is running. Exits with 2 if it does not exist.',
    jobs.cancel,
  );
  group
    .add('retry <queue> [id]', 'Move a dead or delayed job to the end of the queue.', jobs.retry)
    .examples(`
  kv queue retry mail receipt-7        exits with 2 if there is no such job
  kv queue retry mail --dead`)
    .option('--reset-steps <names...>', 'rerun these failed steps, even if their errors are final')
    .option('--dead', 'retry all dead jobs, and print how many');
  group
    .add('remove <queue> [id]', 'Delete a waiting, delayed or dead job.', jobs.remove)
    .examples(`
  kv queue remove mail receipt-7       exits with 2 if there is no such job
  kv queue remove mail --dead`)
    .option('--dead', 'delete all dead jobs, and print how many');
  group
    .add(
      'drain <queue>',
      'Delete all waiting jobs, and print how many. Keeps schedules and limits.',
      jobs.drain,
    )
    .option('--delayed', 'delete the delayed jobs too');
}

function addControlCommands(group: KVCommand): void {
  group
    .add(
      'configure <queue>',
      "Set and print a queue's limits, which all its workers share.",
      queues.configure,
    )
    .examples(`
  kv queue configure mail --concurrency 20 --rate 5/s
  kv queue configure mail --no-rate`)
    .option('--concurrency <n>', 'the maximum number of jobs running at once', parseCount)
    .option('--rate <n/duration>', 'the maximum job starts per interval, such as 100/10m', parseRate)
    .option('--no-concurrency', 'remove the concurrency limit')
    .option('--no-rate', 'remove the rate limit');
  group.add(
    'pause <queue>',
    'Stop starting jobs. Active jobs continue, and new jobs are still accepted.',
    queues.pause,
  );
  group.add('resume <queue>', 'Resume a paused queue.', queues.resume);
  group
    .add('delete <queue>', 'Delete a queue with all its jobs and schedules.', queues.deleteQueue)
    .asksFirst();
}

function addScheduleCommands(group: KVCommand): void {
  const schedule = group
    .add(
      'schedule <queue> <name>',
      'Create or replace a schedule, and print its next run time.',
      schedules.schedule,
    )
    .examples(`
  kv queue schedule mail digest '0 7 * * *' '{}' --time-zone Europe/Berlin
  kv queue schedule feeds refresh '@every 90s' '{}'`)
    .argument('<cron>', 'a quoted cron expression with five fields, or six with seconds first')
    .argument('<value>', VALUE_HELP)
    .option('--time-zone <name>', 'such as Europe/Berlin; default: UTC')
    .addOption(
      new Option('--missed <policy>', 'add one job for missed runs, or skip them; default: once').choices([
        'once',
        'skip',
      ]),
    )
    .addOption(
      new Option(
        '--overlap <policy>',
        'allow or skip a run while the previous job is unfinished; default: allow',
      ).choices(['allow', 'skip']),
    );
  addRunOptions(schedule);
  group.add('schedules <queue>', "Print a queue's schedules.", schedules.schedules);
  group.add(
    'unschedule <queue> <name>',
    'Delete a schedule. Exits with 2 if it does not exist.',
    schedules.unschedule,
  );
}
