/** The differences from etcd that are allowed. Each is a row of `docs/applications/etcd.md`. */

import { isDeepStrictEqual } from 'node:util';
import type { Exchange, KnownDifference } from './comparison.js';
import { EVENTS, type Fields, Revision, type Step, contains } from './step.js';

/** The errors of a request that no state would accept. */
const MALFORMED = /is (not )?provided|duplicate key|key not found|range is empty/;
/** The errors of an operation that this state does not accept. */
const UNMET = /(key|lease) not found|required revision/;
const TTL_MAX = 100 * 365 * 86_400;

/** The error of a call, or the reason why a watch was refused; empty if there is none. */
function errorOf({ error, cancel_reason: reason }: Fields): string {
  return [error, reason].find((text) => typeof text === 'string') ?? '';
}

const isRefused = (answer: Fields): boolean =>
  /permission denied|user name is empty|invalid auth token/.test(errorOf(answer));

const isByUser = ({ user }: Step): boolean => user !== undefined && user !== 'root';

/** Only one of the servers has done what was asked. */
const oneFailed = ({ expected, actual }: Exchange): boolean =>
  (errorOf(expected) === '') !== (errorOf(actual) === '');

/** Whether both calls have succeeded, and their answers are equal apart from these fields. */
function differOnlyIn({ expected, actual }: Exchange, ...fields: readonly string[]): boolean {
  const rest = (answer: Fields) => Object.entries(answer).filter(([field]) => !fields.includes(field));
  return errorOf(expected) + errorOf(actual) === '' && isDeepStrictEqual(rest(expected), rest(actual));
}

const isEmptyRange = ({ key, range_end: end }: Fields): boolean =>
  typeof key === 'string' && typeof end === 'string' && end !== '' && end !== '\x00' && end <= key;

type Events = readonly {
  readonly kv?: Fields;
  readonly prev_kv?: Fields;
  readonly compact_revision?: string;
}[];

/** Whether all that the watches have received is equal, or passes the test. */
function differInWatches(
  { step, expected, actual }: Exchange,
  test: (theirs: Events, ours: Events) => boolean,
): boolean {
  if (step.method !== EVENTS) return false;
  return Object.keys({ ...expected, ...actual }).every((watch) => {
    const [theirs = [], ours = []] = [expected[watch], actual[watch]] as (Events | undefined)[];
    return isDeepStrictEqual(theirs, ours) || test(theirs, ours);
  });
}

/** etcd lacks it at a compacted revision, and skips a put of the same transaction. */
function differInPrevious(theirs: Events, ours: Events): boolean {
  const strip = (events: Events) =>
    events.map((event, at) => {
      const revision = ours[at]?.kv?.['mod_revision'];
      const isFirst = revision === ours[0]?.kv?.['mod_revision'] && theirs[at]?.prev_kv === undefined;
      const isRewritten = revision === ours[at]?.prev_kv?.['mod_revision'];
      return isFirst || isRewritten ? { ...event, prev_kv: undefined } : event;
    });
  return isDeepStrictEqual(strip(theirs), strip(ours));
}

const KEYS: readonly KnownDifference[] = [
  {
    row: 'Long keys',
    explains: ({ step, actual }) =>
      String(step.request['key']).length > 4096 && errorOf(actual).includes('quorumkv: the key'),
    diverges: oneFailed,
  },
  {
    row: 'Long transactions',
    explains: ({ step, expected, actual }) =>
      step.method === 'KV/Txn' && errorOf(expected).includes('too many operations') && errorOf(actual) === '',
  },
  {
    row: 'An empty range',
    explains: ({ step, expected, actual }) =>
      contains(step.request, isEmptyRange) &&
      (isRefused(expected) || errorOf(expected).endsWith('compacted')) &&
      !isRefused(actual),
    diverges: (exchange) => exchange.step.method === 'KV/Txn' && oneFailed(exchange),
  },
  {
    row: 'A negative revision in a `Txn`',
    explains: ({ step, expected }) =>
      step.method === 'KV/Txn' &&
      contains(step.request, ({ revision }) => revision === -1) &&
      errorOf(expected).endsWith('compacted'),
    diverges: oneFailed,
  },
  {
    row: 'A request with several faults',
    explains({ step, expected, actual }) {
      const [theirs, ours] = [errorOf(expected), errorOf(actual)];
      if (isRefused(actual)) return isByUser(step) && MALFORMED.test(theirs);
      if (isRefused(expected)) return isByUser(step) && ours.endsWith('future revision');
      const areBoth = (kind: RegExp): boolean => kind.test(theirs) && kind.test(ours);
      return /^KV\/(Put|Txn)/.test(step.method) && (areBoth(UNMET) || areBoth(MALFORMED));
    },
  },
];

const WATCHES: readonly KnownDifference[] = [
  { row: '`prev_kv` of events', explains: (exchange) => differInWatches(exchange, differInPrevious) },
  {
    row: 'Revisions',
    explains: (exchange, story) =>
      story.some(({ step }) =>
        contains(
          step.request,
          ({ start_revision: start }) => start instanceof Revision && start.offset === 1,
        ),
      ) &&
      differInWatches(
        exchange,
        (theirs, ours) =>
          differInPrevious(theirs, ours) ||
          (ours.length === 1 &&
            ours[0]?.compact_revision !== undefined &&
            theirs[0]?.compact_revision === undefined),
      ),
    diverges: () => true,
  },
  {
    row: '`Watch` without valid credentials',
    explains: ({ step, expected, actual }) =>
      step.method === 'Watch/Watch' && isRefused(expected) && isRefused(actual) && 'error' in actual,
  },
];

const LEASES: readonly KnownDifference[] = [
  {
    row: 'Time to live',
    explains: (exchange) =>
      differOnlyIn(exchange, 'TTL') &&
      exchange.actual['TTL'] === Math.min(Math.max(1, Number(exchange.step.request['TTL'])), TTL_MAX),
  },
  {
    row: 'Errors of `Lock` and `Election`',
    explains: ({ step, expected, actual }) =>
      /^(Lock|Election)\//.test(step.method) &&
      errorOf(expected) === errorOf(actual).replace(/^\w+/, 'UNKNOWN'),
  },
  {
    row: 'A repeated `Lock` or `Campaign`',
    explains(exchange, story) {
      const [first, second] = story.slice(-3).map(({ step }) => step);
      return first?.method === 'Lock/Lock' && first === second && differOnlyIn(exchange, 'header', 'kvs');
    },
    diverges: () => true,
  },
];

const MAINTENANCE: readonly KnownDifference[] = [
  {
    row: 'Headers',
    explains: (exchange) =>
      /^(Cluster|Maintenance)\//.test(exchange.step.method) &&
      (exchange.expected['header'] as Fields | undefined)?.['revision'] === undefined &&
      differOnlyIn(exchange, 'header'),
  },
  {
    row: '`MemberAdd`, `Downgrade`',
    explains: ({ step, actual }) =>
      /MemberAdd|Downgrade/.test(step.method) && errorOf(actual).startsWith('UNIMPLEMENTED'),
  },
  {
    row: '`Hash`, `HashKV`',
    explains: (exchange) =>
      exchange.step.method === 'Maintenance/HashKV' && differOnlyIn(exchange, 'compact_revision'),
  },
  {
    row: '`Hash`, `HashKV`',
    // etcd remembers the hashes at its last compactions.
    explains: ({ step, expected, actual }, story) =>
      step.method === 'Maintenance/HashKV' &&
      errorOf(expected) === '' &&
      errorOf(actual).endsWith('compacted') &&
      story.some((earlier) => earlier.step.method === 'KV/Compact' && errorOf(earlier.expected) === ''),
  },
];

const AUTH: readonly KnownDifference[] = [
  {
    row: 'Rights for leases',
    explains: ({ step, expected, actual }) =>
      step.method.startsWith('Lease/') && isByUser(step) && isRefused(actual) && !isRefused(expected),
    diverges: (exchange) => /Grant|Revoke/.test(exchange.step.method) && oneFailed(exchange),
  },
  {
    row: 'Rights for leases',
    explains: (exchange) =>
      isByUser(exchange.step) &&
      (exchange.step.method === 'Lease/LeaseLeases'
        ? differOnlyIn(exchange, 'leases')
        : exchange.step.method === 'Lease/LeaseTimeToLive' && isRefused(exchange.expected)),
  },
  {
    row: 'Rights for leases',
    // etcd checks the lease of a single put only.
    explains: ({ step, expected, actual }) =>
      step.method === 'KV/Txn' &&
      isByUser(step) &&
      contains(
        step.request,
        ({ request_put: put }) => (put as Fields | undefined)?.['lease'] !== undefined,
      ) &&
      isRefused(actual) &&
      !isRefused(expected),
    diverges: oneFailed,
  },
  {
    row: 'Rights in a nested `Txn`',
    explains: ({ step, expected, actual }) =>
      isByUser(step) &&
      contains(step.request, (op) => 'request_txn' in op) &&
      isRefused(actual) &&
      !isRefused(expected),
    diverges: oneFailed,
  },
  {
    row: 'An empty `Txn` without credentials',
    explains: ({ step, expected, actual }) =>
      step.method === 'KV/Txn' &&
      !contains(step.request, (part) => 'key' in part) &&
      errorOf(expected) === '' &&
      errorOf(actual).endsWith('user name is empty'),
  },
  {
    row: 'Rights for part of a range',
    explains: ({ step, expected, actual }) =>
      /^(KV\/Range|Watch\/Watch)$/.test(step.method) &&
      isByUser(step) &&
      contains(step.request, ({ range_end: end }) => typeof end === 'string' && end !== '') &&
      errorOf(expected).endsWith('permission denied') &&
      !isRefused(actual),
    diverges: ({ step }) => step.method === 'Watch/Watch',
  },
  {
    row: 'A permission with an empty key',
    explains: ({ step, expected }) =>
      contains(step.request['perm'], ({ key, range_end: end }) => key === '' && end === '\x00') &&
      errorOf(expected).endsWith('invalid auth management'),
    diverges: oneFailed,
  },
  {
    row: 'Rights for maintenance',
    explains: ({ step, actual }) =>
      /^(KV\/Compact|Maintenance\/|Cluster\/)/.test(step.method) && isByUser(step) && isRefused(actual),
    diverges: (exchange) => exchange.step.method === 'KV/Compact' && oneFailed(exchange),
  },
  {
    row: 'The permission `write`',
    explains: ({ step, actual }) =>
      contains(step.request, ({ permType }) => permType === 1) &&
      errorOf(actual).endsWith('grant readwrite instead'),
    diverges: oneFailed,
  },
  {
    row: 'Names of users and roles',
    explains: ({ step, actual }) =>
      step.request['name'] === 'a role' && errorOf(actual).includes("can't be named"),
    diverges: oneFailed,
  },
  {
    row: 'The role `root`',
    explains: ({ step, actual }) =>
      step.method === 'Auth/RoleGet' && step.request['role'] === 'root' && 'perm' in actual,
  },
  {
    row: 'A user without a password',
    explains: ({ step, expected }) =>
      step.method === 'Auth/Authenticate' && errorOf(expected).endsWith('no password user'),
    diverges: oneFailed,
  },
];

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  KEYS,
  WATCHES,
  LEASES,
  MAINTENANCE,
  AUTH,
].flat();
