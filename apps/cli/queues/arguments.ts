/** Turns the arguments that the commands of `kv queue` share into those of the SDK. */

import type { RunOptions } from 'quorumkv-client';
import { queueKey } from '../../../api/queues.js';
import { EXIT, readStdin, type Context } from '../context.js';
import { warn } from '../output.js';
import { quoteWord } from '../prompt/words.js';
import { type Value, valueCodec } from '../value.js';

export interface Flags {
  readonly namespace?: string;
}

export interface RunFlags extends Flags, Pick<RunOptions, 'maxAttempts' | 'group' | 'priority'> {
  readonly backoff?: number;
  readonly runTimeout?: number;
  readonly keepResult?: number;
  readonly keepDead?: number;
}

export function toRunOptions({
  maxAttempts,
  group,
  priority,
  backoff,
  runTimeout,
  keepResult,
  keepDead,
}: RunFlags): RunOptions {
  return {
    maxAttempts,
    group,
    priority,
    backoffMs: backoff,
    runTimeoutMs: runTimeout,
    keepResultMs: keepResult,
    keepDeadMs: keepDead,
  };
}

export function openNamespace({ client }: Context, { namespace = '' }: Flags) {
  return namespace === '' ? client : client.namespace(namespace, { allowOverlap: true });
}

export function openQueue(context: Context, name: string, flags: Flags) {
  const [, prefix, rest] = /^(.*\/)([^/]+)$/s.exec(name) ?? [];
  if (name.includes('/')) {
    const namespace = quoteWord((flags.namespace ?? '') + (prefix ?? ''));
    const remedy =
      rest === undefined
        ? 'pass the prefix with --namespace'
        : `use ${quoteWord(rest)} --namespace ${namespace}`;
    throw new Error(`a queue name must not contain "/"; ${remedy}`);
  }
  return openNamespace(context, flags).queue(name, { resultCodec: valueCodec });
}

/** A queue exists while it has jobs, or keys for its schedules and settings. */
export async function queueExists(context: Context, name: string, flags: Flags): Promise<boolean> {
  const { consistency, signal } = context;
  const { waiting, delayed, active, dead } = await openQueue(context, name, flags).stats({
    consistency,
    signal,
  });
  if (waiting + delayed + active + dead > 0) return true;
  return (await openNamespace(context, flags).count({ prefix: queueKey(name), consistency, signal })) > 0;
}

/**
 * Tells a person of a name that may be mistyped. Scripts get no word of it, since a queue comes
 * into being only with its first job.
 */
export async function warnIfMissing(context: Context, name: string, flags: Flags): Promise<boolean> {
  const isMissing = context.format === 'table' && !(await queueExists(context, name, flags));
  if (isMissing) warn(`there is no queue ${name}; kv queue list shows the queues, with their namespaces`);
  return isMissing;
}

export async function readValue(context: Context, argument: string): Promise<Value> {
  return argument === '-' && !context.isPrompt ? readStdin(context) : argument;
}

export function notFound(message: string): number {
  warn(message);
  return EXIT.notFound;
}
