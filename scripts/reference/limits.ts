/**
 * The limits that a user can meet. Each takes its value from the code that enforces it, and names
 * the calls of the SDK and the routes in whose reference it is repeated.
 */

import { PREFIX_KEYS_MAX } from '../../state-machine/kv/operations/range-budget.js';
import { TXN_READ_BYTES_MAX } from '../../state-machine/command.js';
import { TXN_WRITE_BYTES_MAX } from '../../state-machine/kv/operations/operation.js';
import { LOCK_WAITERS_MAX, LOCKS_LIMIT_MAX } from '../../api/inspection/locks.js';
import { CONTENDERS_MAX, QUOTAS_MAX } from '../../api/limits.js';
import { HOLDER_LENGTH_MAX, PERMITS_MAX, PLACE_MS_MAX, WAITERS_MAX } from '../../api/types/locks.js';
import { HISTORY_RULES_MAX, HISTORY_RULE_DEFAULTS, KEPT_CHANGES_MAX } from '../../api/types/history.js';
import * as api from '../../api/limits.js';
import * as queues from '../../api/queues.js';
import { STREAM_WATCHES_MAX } from '../../api/watch-stream.js';
import { CALLS_MAX as CLIENT_CALLS_MAX, PRIORITY_CALLS_MAX } from '../../client/calls/call.js';
import { TTL_MS_MIN } from '../../client/operations/renewer.js';
import { DEFAULTS } from '../../configs/config.js';
import { ETCD_REQUEST_BYTES_MAX } from '../../configs/resolve.js';
import * as gateway from '../../apps/gateway/listener.js';
import * as compareTxn from '../../state-machine/compare-txn.js';
import { AUTH_RECORD_BYTES_MAX } from '../../state-machine/kv/commands/auth.js';
import { ENTRIES_MAX } from '../../server/access/records.js';
import { RECORDS_MAX } from '../../server/access/user-admin.js';
import * as memory from '../../server/common/memory-budget.js';
import { LIMITS as RANGE_LIMITS } from '../../server/etcd/kv/range/reserve.js';
import { BUSY_FACTOR } from '../../server/http/arrival.js';
import * as grpc from '../../server/etcd/protocol/grpc/server.js';
import { HEADER_LIST_BYTES_MAX } from '../../server/etcd/protocol/http2/http2.js';
import { FIELDS_MAX, SHORT_REQUEST_BYTES_MAX } from '../../server/etcd/protocol/request-size.js';
import { REVISION_BYTES_MAX } from '../../server/etcd/watch/sender.js';
import * as body from '../../server/http/body.js';
import { HEADERS_MAX, HEADER_BYTES_MAX } from '../../server/http/protocol-errors.js';
import { PAGE_BYTES_MAX } from '../../server/http/routes/kv/list.js';
import { QUEUE_SERIES_MAX, QUEUES_CHECKED_MAX } from '../../server/metrics/queue-metrics.js';
import { AUTO_BYTES_MAX, AUTO_BYTES_MIN } from '../../server/node/history/bound.js';
import * as admission from '../../server/admission/admission.js';
import { SHARED_WRITES_MIN } from '../../server/admission/contention.js';
import { READS_MAX, READS_WAITING_MAX } from '../../server/admission/tenant.js';
import { JOB_WAITERS_MAX } from '../../server/service/queues/polls/polls.js';
import { LISTED_WORKERS_MAX } from '../../server/service/queues/seen-workers.js';
import { PAGE_BYTES as HISTORY_PAGE_BYTES } from '../../store/history/key-history.js';
import { SEARCH_LIMITS } from '../../store/leases/lock-search.js';
import { BACKUPS_MAX } from '../../server/service/snapshots-on-demand.js';
import { REVISIONS_AHEAD_MAX } from '../../store/watches/dispatcher.js';
import { blocks, code, link, page, type Block } from './markdown.js';

interface Limit {
  /** What is limited to which value, and what happens beyond it. */
  readonly text: string;
  readonly calls?: readonly string[];
  readonly routes?: readonly string[];
}

type Target = 'calls' | 'routes';

const count = (value: number): string => value.toLocaleString('en-US');
const seconds = (ms: number): string => `${count(ms / 1000)} s`;
const minutes = (ms: number): string => `${count(ms / 60_000)} minutes`;

function size(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(bytes) / 10));
  return `${count(bytes / 1024 ** power)} ${['bytes', 'KiB', 'MiB', 'GiB'][power] ?? ''}`;
}

const { http, limits, raft, sessions, watch } = DEFAULTS;
const YEAR_MS = 365 * 24 * 3_600_000;
const SETS = { calls: ['kv.set'], routes: ['POST /set', 'PUT /kv/{key}'] };
const TRANSACTIONS = { calls: ['kv.atomic', 'kv.transact', 'kv.transaction'], routes: ['POST /txn'] };
const COMPARE_TRANSACTIONS = { calls: ['kv.transaction'], routes: ['POST /txn'] };
const WATCHES = { calls: ['kv.watch'], routes: ['GET /watch', 'POST /watch/stream'] };

const KEYS: readonly Limit[] = [
  { ...SETS, text: `A key has 1 to ${count(api.KEY_BYTES_MAX)} bytes in UTF-8. Any other key is invalid.` },
  {
    ...SETS,
    text: `A value has at most \`limits.valueBytes\`: by default ${size(limits.valueBytes)}, or ${size(ETCD_REQUEST_BYTES_MAX)} on a node with \`etcd.addr\`. A larger one fails with \`too-large\`.`,
  },
  {
    calls: ['kv.set', 'kv.leases.grant'],
    routes: [...SETS.routes, 'POST /leases'],
    text: `A time to live is between 1 ms and ${api.TTL_MS_MAX / YEAR_MS} years.`,
  },
  {
    ...SETS,
    text:
      "A write that adds data fails with `disk-full` when the leader's disk has less than " +
      `\`limits.freeBytes\` free (${size(limits.freeBytes)} by default). It also fails if it would ` +
      'exceed `limits.dataBytes` or a quota, if you have set one. Deletes still work.',
  },
  {
    calls: ['kv.increment'],
    routes: ['POST /increment'],
    text: `A counter stays within ±${count(Number.MAX_SAFE_INTEGER)}. An increment beyond that fails with \`out-of-bounds\`.`,
  },
  {
    calls: ['kv.listPages', 'kv.listPage'],
    routes: ['GET /kv'],
    text:
      `A page of a listing has at most ${count(api.LIST_LIMIT_MAX)} entries, and ends early once it ` +
      `has ${size(PAGE_BYTES_MAX)}. Use its cursor to fetch the rest.`,
  },
  {
    calls: ['kv.deletePrefix'],
    routes: ['DELETE /kv'],
    text: 'A delete by prefix removes any number of keys.',
  },
];

const BATCHES: readonly Limit[] = [
  {
    ...TRANSACTIONS,
    text: `A transaction has at most ${count(api.TXN_CHECKS_MAX)} checks or compares, and ${count(api.TXN_OPS_MAX)} operations in each branch. A longer one is invalid.`,
  },
  {
    ...TRANSACTIONS,
    routes: ['POST /txn', 'POST /pipeline'],
    text: `The request of a transaction or a pipeline has at most ${size(api.batchBodyBytesMax(limits.valueBytes))}. If \`limits.valueBytes\` is raised, the limit is at least six times that setting. A larger request fails with \`too-large\`.`,
  },
  {
    ...TRANSACTIONS,
    text: `A transaction writes at most ${size(TXN_WRITE_BYTES_MAX)} of values, whatever the settings. Beyond that it fails with \`too-large\`.`,
  },
  {
    routes: ['POST /txn'],
    text: `A transaction with \`checks\` and \`ops\` reads at most ${size(TXN_READ_BYTES_MAX)} of values. Beyond that it fails with \`too-large\`, and changes nothing.`,
  },
  {
    ...COMPARE_TRANSACTIONS,
    text: `A transaction with compares returns at most ${size(compareTxn.LARGE_TXN_READ_BYTES_MAX)} of entries. Within a session, which the SDK uses for every transaction that writes, the limit is ${size(compareTxn.COMPARE_TXN_READ_BYTES_MAX)}. Beyond that it fails with \`too-large\`, and changes nothing.`,
  },
  {
    ...COMPARE_TRANSACTIONS,
    text: `A delete of a range that returns the previous entries removes at most ${count(PREFIX_KEYS_MAX)} keys. Beyond that it fails with \`too-large\`, and deletes nothing.`,
  },
  {
    routes: ['POST /pipeline'],
    text: `A pipeline has at most ${count(api.PIPELINE_OPS_MAX)} operations. Once its reads have returned ${size(api.PIPELINE_READ_BYTES_MAX)} of values, each further read fails with \`too-large\`.`,
  },
  {
    routes: ['POST /txn', 'POST /pipeline'],
    text:
      `A write waits for its turn while a busy node has ${count(SHARED_WRITES_MIN)} writes in ` +
      'progress. A node that is not busy, or on which only one tenant has work, allows more. A write ' +
      `fails with \`overloaded\` if ${size(admission.WAITING_BYTES_MAX)} are waiting, and its tenant has ` +
      'more than an equal share of them. The same applies after half of its timeout if more than ' +
      '`limits.pendingRequests` writes are waiting.',
  },
];

const HISTORY: readonly Limit[] = [
  {
    calls: ['kv.watch', 'kv.history'],
    routes: ['GET /watch', 'GET /history'],
    text: `A node keeps a revision while it is younger than \`watch.historyTime\` (${minutes(watch.historyTimeMs)} by default), or among the newest \`watch.historyRevisions\` (${count(watch.historyRevisions)}). It drops revisions earlier if they take more than \`watch.historyBytes\` (a tenth of the disk, from ${size(AUTO_BYTES_MIN)} to ${size(AUTO_BYTES_MAX)}). A read or a watch at a dropped revision fails with \`revision-compacted\`.`,
  },
  {
    calls: ['kv.keepHistory'],
    routes: ['PUT /history/rules'],
    text: `A cluster has at most ${HISTORY_RULES_MAX} rules that keep changes. A rule keeps up to ${KEPT_CHANGES_MAX} changes for each key (${HISTORY_RULE_DEFAULTS.changesMax} by default), and \`bytesMax\` in all (${size(HISTORY_RULE_DEFAULTS.bytesMax)} by default). It drops the oldest changes first.`,
  },
  {
    routes: ['GET /history'],
    text:
      `A page has at most ${count(api.LIST_LIMIT_MAX)} versions, and ends early once it has ` +
      `${size(HISTORY_PAGE_BYTES)}. Use its cursor to fetch the rest.`,
  },
  {
    ...WATCHES,
    text: `A node serves \`watch.max\` watches (${count(watch.max)} by default), and \`watch.maxPerClient\` (${count(watch.maxPerClient)}) for one user or token. It refuses further watches with \`overloaded\`. While other users have watches on the node, a user is also refused once it holds ${api.HELD_PER_FREE} watches for each one that the node still has free. Over HTTP, up to ${count(STREAM_WATCHES_MAX)} watches share one of the \`http.connectionsMax\` connections (${count(http.connectionsMax)}).`,
  },
  {
    ...WATCHES,
    text: `\`fromRevision\` may be at most ${count(REVISIONS_AHEAD_MAX)} after the newest revision. A later one fails with \`bad-request\`.`,
  },
];

const QUEUES: readonly Limit[] = [
  {
    calls: ['Queue.enqueue', 'Queue.schedule'],
    routes: ['POST /queue/enqueue', 'POST /queue/schedules'],
    text:
      `The key of a queue has at most ${count(queues.QUEUE_KEY_BYTES_MAX)} bytes. The id of a job has ` +
      `at most ${queues.JOB_ID_LENGTH_MAX} characters, and the name of a schedule ` +
      `${queues.SCHEDULE_NAME_LENGTH_MAX}. The value of a job has the same size limit as any other ` +
      'value.',
  },
  {
    routes: ['POST /queue/enqueue', 'POST /queue/claim', 'POST /queue/settle'],
    text: `One request enqueues, claims or settles at most ${count(queues.JOBS_MAX)} jobs, and is at most as large as a transaction. A claim takes fewer if their values exceed ${size(queues.CLAIM_BYTES_MAX)}, but at least one.`,
  },
  {
    routes: ['POST /queue/settle'],
    text: `A job keeps ${queues.JOB_ERROR_LENGTH_MAX} characters of its error, ${count(queues.JOB_STACK_LENGTH_MAX)} of a stack, and its last ${queues.JOB_FAILURES_MAX} failed attempts. Its progress has at most ${count(queues.JOB_PROGRESS_LENGTH_MAX)} characters.`,
  },
  {
    routes: ['POST /queue/settle', 'POST /queue/send'],
    text: `The result of a job or a step, and the value of a message, have at most ${size(queues.JOB_RESULT_BYTES_MAX)}. A job has at most ${count(queues.JOB_STEPS_MAX)} steps and messages of ${size(queues.JOB_STEPS_BYTES_MAX)} in all. The name of a group, a worker, a step or a message has at most ${queues.JOB_LABEL_LENGTH_MAX} characters.`,
  },
  {
    routes: ['POST /queue/poll', 'GET /queue/wait', 'GET /queue/result'],
    text:
      `A request waits for jobs for at most ${seconds(queues.WAIT_MS_MAX)}. A poll names at most ` +
      `${count(queues.POLL_ITEMS_MAX)} queues, claims and results. The total across all requests on a ` +
      `node is limited to ${count(JOB_WAITERS_MAX)}, and one user can use only as many as remain free. ` +
      'A further request fails with `overloaded`.',
  },
  {
    routes: ['GET /queue/activity'],
    text:
      `A node remembers ${count(LISTED_WORKERS_MAX)} workers, and lists ${count(queues.JOBS_MAX)} per ` +
      'queue. Additional workers still receive jobs.',
  },
  {
    routes: ['GET /metrics'],
    text:
      `The metrics have series for ${QUEUE_SERIES_MAX} queues. They are chosen among the first ` +
      `${count(QUEUES_CHECKED_MAX)} in key order, with priority for queues that have problems.`,
  },
];

const LEASES: readonly Limit[] = [
  {
    calls: ['kv.lease', 'kv.leases.grant'],
    routes: ['POST /leases'],
    text: `A cluster has at most ${count(api.LEASES_MAX)} leases; a further one fails with \`overloaded\`. While tenants share a node, no tenant gets more than nine tenths of the leases. A lease may have any number of keys.`,
  },
  {
    calls: ['kv.lease', 'kv.lock', 'Election.campaign'],
    text: `A lease, lock or leadership that the SDK renews has a \`ttlMs\` of at least ${TTL_MS_MIN}.`,
  },
  {
    routes: ['POST /lock'],
    calls: ['kv.lock'],
    text: `The name of a lock's holder has at most ${HOLDER_LENGTH_MAX} characters.`,
  },
  {
    routes: ['POST /lock'],
    calls: ['kv.semaphore'],
    text: `A semaphore has at most ${PERMITS_MAX} permits.`,
  },
  {
    routes: ['POST /lock'],
    calls: ['kv.lock', 'kv.semaphore'],
    text:
      `The queue of a lock has ${count(WAITERS_MAX)} places. Additional clients wait, unordered, for a ` +
      `free place. A waiter keeps its place for ${PLACE_MS_MAX / 1000} s, or for \`ttlMs\` if that is ` +
      'shorter, and the SDK renews it automatically.',
  },
  {
    routes: ['GET /locks'],
    text: `A page of locks has at most ${LOCKS_LIMIT_MAX} of them, and lists the first ${LOCK_WAITERS_MAX} waiters of each.`,
  },
  {
    routes: ['GET /locks'],
    text: `A search for locks reads at most ${count(SEARCH_LIMITS.scannedMax)} keys on leases or with the prefix, and ${count(SEARCH_LIMITS.expiringMax)} keys with a time to live. If there are more, the answer has \`complete: false\`.`,
  },
  {
    routes: ['POST /sessions'],
    text: `A cluster has at most \`sessions.max\` client sessions (${count(sessions.max)} by default); a further one fails with \`overloaded\`. A tenant is also refused once it holds ${api.HELD_PER_FREE} sessions for each one that is still free. A session expires after \`sessions.ttl\` without a write (${minutes(sessions.ttlMs)}).`,
  },
  {
    routes: ['POST /sessions'],
    text:
      `A write's sequence number must be less than ${count(api.SESSION_WINDOW)} above the lowest ` +
      'pending number of its session. The SDK delays additional writes.',
  },
];

const ADMINISTRATION: readonly Limit[] = [
  {
    calls: ['kv.auth.setUser', 'kv.auth.setRole', 'kv.auth.createToken'],
    routes: ['PUT /auth/users/{name}', 'PUT /auth/roles/{name}', 'POST /auth/users/{name}/tokens'],
    text: `A cluster has at most ${count(RECORDS_MAX)} users and roles together. A user has at most ${ENTRIES_MAX} roles and ${ENTRIES_MAX} tokens. A role has at most ${ENTRIES_MAX} rules, of ${size(AUTH_RECORD_BYTES_MAX)} in all. A change beyond that fails with \`auth-conflict\`.`,
  },
  {
    calls: ['kv.auth.setQuota'],
    routes: ['PUT /auth/quotas'],
    text: `A cluster has at most ${count(QUOTAS_MAX)} quotas. A further one fails with \`auth-conflict\`.`,
  },
  {
    calls: ['kv.cluster.log'],
    routes: ['GET /cluster/log'],
    text: `One request returns at most ${count(api.LOG_LIMIT_MAX)} entries of the log, and ${api.LOG_LIMIT} by default.`,
  },
  {
    routes: ['GET /events', 'GET /cluster/events'],
    text: `One request returns at most ${count(api.EVENTS_LIMIT_MAX)} events, and ${api.EVENTS_LIMIT} by default.`,
  },
  {
    routes: ['GET /snapshot'],
    text: `A node streams at most ${BACKUPS_MAX} snapshots to clients at a time. A further request fails with \`overloaded\`.`,
  },
];

const REQUESTS: readonly Limit[] = [
  {
    text: `A node answers within \`http.requestTimeout\` (${seconds(http.requestTimeoutMs)} by default), if need be with \`timeout\`. Watches, \`GET /snapshot\` and deletes of very many keys may take longer. A request that has not arrived completely in that time, or in ${BUSY_FACTOR} times that while its connection is busy, fails with \`request-timeout\`.`,
  },
  {
    text: `A node keeps \`http.connectionsMax\` connections open (${count(http.connectionsMax)} by default) on each port, and on all ports together as many as its limit on open files allows. To make room for a further one, it closes a recent one of the user or address that has the most.`,
  },
  {
    text: `At most \`limits.pendingRequests\` writes (${count(limits.pendingRequests)} by default) wait for consensus, and as many reads. The writes may have \`raft.uncommittedBytesMax\` in all (${size(raft.uncommittedBytesMax)}). Further ones fail with \`overloaded\`.`,
  },
  {
    text: 'A client that exceeds `limits.requestsPerSecond` gets `rate-limited`. Beyond `limits.operationsPerSecond` or `limits.bytesPerSecond`, its calls are delayed by up to a second, and then get `rate-limited`. By default there are no such limits. Calls that keep or give back a lock, a lease or a claim have a budget of their own.',
  },
  {
    text: `A tenant has at most ${READS_MAX} long reads in progress on a node, such as listings. Up to ${count(READS_WAITING_MAX)} further ones wait, and the next fails with \`overloaded\`.`,
  },
  {
    text: `The headers of a request have at most ${size(HEADER_BYTES_MAX)}, the URL included, and are at most ${HEADERS_MAX}. Otherwise it fails with \`headers-too-large\`.`,
  },
  {
    text: `A JSON body has at most ${body.JSON_LEVELS_MAX} levels of nesting and ${count(body.JSON_PARTS_MAX)} values. Otherwise it fails with \`bad-json\`.`,
  },
  {
    text: `The connections of clients may make a node hold ${size(memory.POOL_BYTES_MAX)}, or half of its heap limit if that is less. That counts connections, open calls, requests and unread answers. Once three quarters are in use, the last quarter is divided equally among users, or addresses without one. A connection with more than its part of that share gets \`overloaded\` for further bodies and large reads. Once all is in use, the node closes the largest connection of the user or address that holds the most.`,
  },
  {
    text: `On a node that requires credentials, connections that have shown none share ${size(memory.POOL_BYTES_MAX / memory.ANONYMOUS_DIVISOR)} instead, or less with a smaller heap. One of them is closed when a new connection needs its memory, or its place among \`http.connectionsMax\`.`,
  },
  {
    calls: ['new KVClient'],
    text: `A client of the SDK has at most ${count(CLIENT_CALLS_MAX)} pending calls. Further ones reject with a \`RateLimitedError\`. It takes ${count(PRIORITY_CALLS_MAX)} more that keep or give back a lock, a lease or a claim.`,
  },
  {
    text: `\`kv-gateway\` has at most ${count(gateway.REQUESTS_MAX)} pending requests, with bodies of ${size(gateway.BUFFERED_BYTES_MAX)} in all. Further ones fail with \`overloaded\`. It takes as many again from users that have up to ${count(gateway.FEW_REQUESTS)} pending, with bodies of up to ${size(gateway.SMALL_BODY_BYTES)}.`,
  },
];

const ETCD: readonly Limit[] = [
  'The limits of keys, transactions, leases and watches above hold for the etcd API too, with the errors of etcd.',
  `A request has at most ${count(FIELDS_MAX)} fields, nested ones included, and is at most as large as a transaction over HTTP. A message of a stream, such as \`Watch\`, has at most ${size(SHORT_REQUEST_BYTES_MAX)}, and so has a request that needs no credentials, such as \`Authenticate\`. A larger one fails with \`INVALID_ARGUMENT\`.`,
  `A \`Txn\` is nested at most ${compareTxn.TXN_DEPTH_MAX} deep, and has at most ${count(compareTxn.TXN_PARTS_MAX)} compares and operations on all levels together.`,
  `The metadata of a call has at most ${size(HEADER_LIST_BYTES_MAX)}. With more, its stream is reset.`,
  `The memory of connections bounds the calls too: a unary call counts ${size(grpc.CALL_BYTES)} and a streaming call ${size(grpc.STREAMING_CALL_BYTES)}, besides their metadata and messages. A call or a large read for which there is no room fails with \`RESOURCE_EXHAUSTED\`.`,
  `A request that has begun must arrive within \`http.requestTimeout\`, or within ${BUSY_FACTOR} times that while its connection is busy. Otherwise its call fails with \`DEADLINE_EXCEEDED\`. A stream may be silent between its requests for any time.`,
  `A \`Range\` response has at most ${count(RANGE_LIMITS.responseBytes / 1024 ** 2)} MiB. A larger one fails with \`RESOURCE_EXHAUSTED\`: read it in pages.`,
  `\`Range\` responses of several pages fill half of that memory at most, and one at a time may be of any size. The others wait for up to ${seconds(RANGE_LIMITS.waitMs)}.`,
  `A watch without \`fragment\` is cancelled if the events of one revision have more than ${size(REVISION_BYTES_MAX)}.`,
  `A lock or an election has at most ${count(CONTENDERS_MAX)} contenders. With more, its calls fail with \`RESOURCE_EXHAUSTED\`.`,
].map((text) => ({ text }));

const SECTIONS: Readonly<Record<string, readonly Limit[]>> = {
  'Keys and values': KEYS,
  'Transactions and pipelines': BATCHES,
  'History and watches': HISTORY,
  'Leases and client sessions': LEASES,
  Queues: QUEUES,
  Administration: ADMINISTRATION,
  'Any request': REQUESTS,
  'The etcd API': ETCD,
};
const LIMITS = Object.values(SECTIONS).flat();

const list = (some: readonly Limit[]): string => some.map(({ text }) => `- ${text}`).join('\n');

export function limitsPage(): string {
  return page(
    'Limits',
    'scripts/reference/limits.ts and the constants that it imports',
    'A limit with the name of a [setting](settings.md) can be changed; the others are fixed. ' +
      'The errors are given by their [code](http.md#error-codes), which the SDK has as `error.code`. ' +
      '[Bounds](../internals/bounds.md) lists the limits inside a node.',
    ...Object.entries(SECTIONS).map(([title, some]) => blocks(`## ${title}`, list(some))),
  );
}

/** The limits of one call or route, for its section. */
export function limitsOf(target: Target, name: string): Block {
  const select = (one: string) => LIMITS.filter((limit) => limit[target]?.includes(one));
  const own = select(name);
  const first = own[0]?.[target]?.find((other) => list(select(other)) === list(own));
  if (first === undefined) return undefined;
  return first === name ? blocks('Limits:', list(own)) : `It has the limits of ${link(code(first))}.`;
}

/** Throws if a limit names a call or a route that does not exist. */
export function checkLimitTargets(target: Target, known: readonly string[]): void {
  const unknown = LIMITS.flatMap((limit) => limit[target] ?? []).find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`scripts/reference/limits.ts names ${unknown}, which does not exist`);
}
