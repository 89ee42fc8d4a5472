/**
 * The keys of a queue. BullMQ's `bull:mail` is our queue `bull/queues/mail/`, and what only BullMQ
 * needs lies below that, in `adapter/`. Everywhere here, `queue` is a name such as `bull:mail`.
 */

import { createHash } from 'node:crypto';
import type { JobState } from 'bullmq';
import { keyError } from '../../../api/limits.js';
import { jobIdError, queueKey, queueKeyError } from '../../../api/queues.js';

export interface JobRef {
  readonly queue: string;
  readonly id: string;
}

export const CHILD_STATES = ['processed', 'ignored', 'failed', 'unprocessed'] as const;
export type ChildState = (typeof CHILD_STATES)[number];

/** All keys in this file are relative to this prefix. */
export const NAMESPACE = 'bullmq/';

const DIGITS = 16;

/** The key of a queue with up to this many characters is never too long, and needs no check. */
const SHORT_KEY_LENGTH = 300;

/** Pads the number with zeros, so that keys sort numerically. */
export const encodeNumber = (value: number): string => String(Math.floor(value)).padStart(DIGITS, '0');
export const decodeNumber = (text: string): number => Number(text.slice(0, DIGITS));

const escapeName = (name: string): string =>
  /[%/]/.test(name) ? name.replaceAll('%', '%25').replaceAll('/', '%2F') : name;

/**
 * No real name looks like a hash: BullMQ refuses a job id of this form, and a queue's name with a
 * colon.
 */
const hashName = (name: string): string =>
  `sha256:${createHash('sha256').update(name, 'utf16le').digest('hex')}`;

/**
 * A job's id in the engine and in keys: its BullMQ id, or a hash if the engine would refuse that
 * id. The document has the real id. A hash maps to itself, so a claimed job's keys can be found.
 */
export const toEngineId = (id: string): string =>
  id === '' || jobIdError(id) === undefined ? id : hashName(id);

const escapeId = (id: string): string => escapeName(toEngineId(id));

/** A prefix may contain colons, but the name of a queue may not. */
export function splitQueue(queue: string): { prefix: string; queueName: string } {
  const at = queue.lastIndexOf(':');
  return { prefix: queue.slice(0, at), queueName: queue.slice(at + 1) };
}

/** BullMQ's name for a job among all queues. */
export const qualify = ({ queue, id }: JobRef): string => `${queue}:${id}`;

/** A name that is too long for the key of a queue is replaced by its hash. */
function shortenQueue(queue: string): { prefix: string; queueName: string; key: string } {
  const { prefix, queueName } = splitQueue(queue);
  const key = `${prefix}/${queueKey(escapeName(queueName))}`;
  if (key.length <= SHORT_KEY_LENGTH || queueKeyError(NAMESPACE + key) === undefined)
    return { prefix, queueName, key };
  const hash = hashName(queueName);
  return { prefix, queueName: hash, key: `${prefix}/${queueKey(hash)}` };
}

/** Like `qualify`, but short enough for a part of a key. */
export function qualifyInKey({ queue, id }: JobRef): string {
  const { prefix, queueName } = shortenQueue(queue);
  return `${prefix}:${queueName}:${toEngineId(id)}`;
}

const root = (queue: string): string => shortenQueue(queue).key;

const own = (queue: string, rest: string): string => `${root(queue)}adapter/${rest}`;

export const keys = {
  root,
  /** The engine's record of the job, and its failed attempts. */
  record: ({ queue, id }: JobRef) => `${root(queue)}records/${escapeId(id)}`,
  failures: ({ queue, id }: JobRef) => `${root(queue)}failures/${escapeId(id)}`,
  jobs: (queue: string) => own(queue, 'job/'),
  job: ({ queue, id }: JobRef) => own(queue, `job/${escapeId(id)}`),
  data: ({ queue, id }: JobRef) => own(queue, `data/${escapeId(id)}`),
  logs: ({ queue, id }: JobRef) => own(queue, `log/${escapeId(id)}/`),
  parts: ({ queue, id }: JobRef, name?: string) =>
    own(queue, `part/${escapeId(id)}/${name === undefined ? '' : `${escapeName(name)}/`}`),
  children: ({ queue, id }: JobRef, state?: ChildState) =>
    own(queue, `child/${escapeId(id)}/${state === undefined ? '' : `${state}/`}`),
  child: (parent: JobRef, state: ChildState, child: JobRef): string =>
    keys.children(parent, state) + escapeName(qualifyInKey(child)),
  index: (queue: string, state: JobState) => own(queue, `state/${state}/`),
  indexEntry: ({ queue, id }: JobRef, state: JobState, place: string): string =>
    `${keys.index(queue, state)}${place}-${escapeId(id)}`,
  /**
   * Hashes an id only if the key would be invalid, so that existing keys stay the same. No escaped
   * id starts with `%#`, so a hash can't collide with one.
   */
  deduplication(queue: string, id: string, namespacePrefix: string): string {
    const key = own(queue, `deduplication/${escapeName(id)}`);
    return keyError(namespacePrefix + key) === undefined
      ? key
      : own(queue, `deduplication/%#${hashName(id)}`);
  },
  scheduler: (queue: string, id = '') => own(queue, `scheduler/${escapeId(id)}`),
  metrics: (queue: string, state: string) => own(queue, `metrics/${state}`),
  meta: (queue: string) => own(queue, 'meta'),
  limiter: (queue: string) => own(queue, 'limiter'),
  lastId: (queue: string) => own(queue, 'id'),
  events: (queue: string) => own(queue, 'events'),
  /** Outside the queue, since its workers outlast `obliterate`. */
  clients(queue: string): string {
    const { prefix, queueName } = shortenQueue(queue);
    return `${prefix}/clients/${escapeName(`${prefix}:${queueName}`)}/`;
  },
};
