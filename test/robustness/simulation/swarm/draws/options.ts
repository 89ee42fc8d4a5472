/**
 * How the swarm draws each option of the SDK, or why it does not. The compiler demands a row for
 * every option, and `options.test.ts` a table for every type of options.
 */

import { LIST_LIMIT_MAX, LIST_OFFSET_MAX, TIMER_MS_MAX, TTL_MS_MAX } from '../../../../../api/limits.js';
import {
  JOB_LABEL_LENGTH_MAX,
  JOB_PRIORITY_MAX,
  JOB_RESULT_BYTES_MAX,
  QUEUE_LIMIT_MAX,
} from '../../../../../api/queues.js';
import { HOLDER_LENGTH_MAX, PERMITS_MAX } from '../../../../../api/types/locks.js';
import type { Random } from '../../../../../apps/testing/random.js';
import type * as Sdk from '../../../../../client/index.js';
import { TTL_MS_MIN } from '../../../../../client/operations/renewer.js';
import { DEFAULTS as CONFIG } from '../../../../../configs/config.js';
import { type Range, drawNumber, drawText } from './ranges.js';

/** A function draws the option. A text says who else sets it, or why nobody does. */
type Row<T> = ((random: Random) => T) | string;
type Table<Options> = { readonly [Name in keyof Options]-?: Row<Options[Name]> };
/** The options of a table that have a function. */
type Drawn<Rows> = {
  -readonly [Name in keyof Rows as Rows[Name] extends string ? never : Name]?: Rows[Name] extends (
    random: Random,
  ) => infer T
    ? T
    : never;
};

const COUNT_MAX = Number.MAX_SAFE_INTEGER;

/** Ranges and sizes that actors draw by themselves. */
export const RANGES = {
  /** Of a lock, a lease or a claim. */
  ttlMs: { min: TTL_MS_MIN, max: TIMER_MS_MAX, usual: [300, 1000, 3000, 6000] },
  timeoutMs: { min: 1, max: TIMER_MS_MAX, usual: [3, 50, 500, 1000, 2500] },
  prefetch: { min: 0, max: COUNT_MAX, usual: [1, 4, 64] },
  permits: { min: 1, max: PERMITS_MAX, usual: [1, 2] },
  valueBytes: { min: 0, max: CONFIG.limits.valueBytes, usual: [0, 10, 1024, 1025] },
  resultBytes: { min: 0, max: JOB_RESULT_BYTES_MAX, usual: [0, 10, 1024, 1025] },
} as const satisfies Record<string, Range>;

const within =
  (min: number, max: number, ...usual: number[]) =>
  (random: Random): number =>
    drawNumber(random, { min, max, usual });
const from =
  (range: Range) =>
  (random: Random): number =>
    drawNumber(random, range);
const oneOf =
  <const T>(...values: T[]) =>
  (random: Random): T =>
    random.pick(values);
/** Otherwise the option is left out, so that it has its default. */
const sometimes =
  <T>(share: number, draw: (random: Random) => T) =>
  (random: Random): T | undefined =>
    random.chance(share) ? draw(random) : undefined;
const flag = sometimes(0.6, oneOf(true, false));
/** Up to the limit of 100 years, but without the decades that the SDK rejects as timestamps. */
const duration =
  (min: number, ...usual: number[]) =>
  (random: Random): number => {
    const ms = drawNumber(random, { min, max: TTL_MS_MAX, usual });
    return ms >= 1e12 && ms < 3e12 ? Math.floor(ms / 3) : ms;
  };
const delay = duration(0, 1, 20, 300);

const UNDECODABLE = 'The codecs of the swarm decode every value. `test/client/` has those that fail.';
const NO_SOCKETS = 'The simulated transport has no sockets.';
const NO_TIMING = 'Its effect is local, and depends on no timing.';
const COMMANDS = 'The generator of commands draws it; the SDK only passes it on.';

const CallOptions = {
  signal: '`ActorContext.call` and the actor `quitters` abort calls at any point.',
  timeoutMs: '`ActorContext.call` draws it from `RANGES.timeoutMs`, or near a limit of the seed.',
} satisfies Table<Sdk.CallOptions>;

const QueueReadOptions = {
  ...CallOptions,
  consistency: 'The actor `lister` reads with each.',
} satisfies Table<Sdk.QueueReadOptions>;

const ReadOptions = {
  ...QueueReadOptions,
  revision: 'The actors `lister` and `keys` read at any revision since their start.',
} satisfies Table<Sdk.ReadOptions>;

const EntryOptions = { ...ReadOptions, verbose: flag } satisfies Table<Sdk.EntryOptions>;

const CountOptions = {
  ...ReadOptions,
  prefix: sometimes(0.3, oneOf('', 'a', 'b', 'z')),
  start: sometimes(0.3, oneOf('a', 'a1', 'b')),
  end: sometimes(0.3, oneOf('b', 'b1', 'z')),
} satisfies Table<Sdk.CountOptions>;

const ListOptions = {
  ...EntryOptions,
  ...CountOptions,
  limit: sometimes(0.4, within(1, COUNT_MAX, 1, 2, 3)),
  offset: sometimes(0.3, within(0, LIST_OFFSET_MAX, 1, 2)),
  reverse: flag,
  cursor: 'Each listing of several pages passes it.',
  latest: 'The actor `lister` fetches single pages with and without it.',
  onDecodeError: UNDECODABLE,
} satisfies Table<Sdk.ListOptions>;

const PageOptions = {
  ...ListOptions,
  delimiter: 'The workload `history` checks folders; the SDK only passes it on.',
  pageSize: sometimes(0.6, within(1, LIST_LIMIT_MAX, 1, 2)),
} satisfies Table<Sdk.PageOptions>;

const EXPIRY = {
  ttlMs: sometimes(0.5, duration(1, 20, 300)),
  expiresAt: 'The actor `keys` gives some of its times to live as dates.',
};

const CounterOptions = {
  ...EXPIRY,
  min: sometimes(0.3, within(-COUNT_MAX, 0, -1, 0)),
  max: sometimes(0.3, within(0, COUNT_MAX, 1, 2)),
} satisfies Table<Sdk.CounterOptions>;

const CONDITION = 'The actor `keys` draws one condition at most, which holds or fails.';

const SubscribeOptions = {
  ...CallOptions,
  after: 'The actor `watcher` resumes after its last event.',
  fromRevision: 'The actor `keys` watches from any revision since its start.',
  onDecodeError: UNDECODABLE,
} satisfies Table<Sdk.SubscribeOptions>;

const LeaseOptions = { ...CallOptions, ttlMs: from(RANGES.ttlMs) } satisfies Table<Sdk.LeaseOptions>;

const CampaignOptions = {
  ...LeaseOptions,
  waitMs: sometimes(0.6, within(0, TIMER_MS_MAX, 40, 500, 2000)),
} satisfies Table<Sdk.CampaignOptions>;

/** Only clients that need not get anything done have the whole range; see `KVClientOptions`. */
const RetryOptions = {
  attemptsMax: sometimes(0.3, within(1, COUNT_MAX, 2, 3)),
  backoffBaseMs: within(1, TIMER_MS_MAX, 5, 25),
  backoffMaxMs: within(1, TIMER_MS_MAX, 50, 1000),
  attemptTimeoutMs: within(1, TIMER_MS_MAX, 60, 400),
} satisfies Table<Sdk.RetryOptions>;

/** With these, a call succeeds unless there is an outage. */
const PATIENT_RETRIES = {
  backoffBaseMs: sometimes(0.3, within(5, 50, 25)),
  backoffMaxMs: sometimes(0.3, within(50, 1000, 200)),
  attemptTimeoutMs: sometimes(0.4, within(100, TIMER_MS_MAX, 300, 1000)),
};

const KVClientOptions = {
  endpoints: 'The settings `gateway` and `proxy` choose the way.',
  discovery: 'It is off behind the gateway and the proxy.',
  followReplacement: flag,
  literalPrefixes: NO_TIMING,
  // From a few round trips on. Calls and the actor `contenders` have shorter ones.
  timeoutMs: within(100, TIMER_MS_MAX, 300, 1000, 1000, 3000),
  failFast: sometimes(0.3, oneOf(true)),
  retry: (random) => drawOptions(PATIENT_RETRIES, random),
  auth: 'The setting `users` gives each tenant a token.',
  tls: NO_SOCKETS,
  codec: NO_TIMING,
  // With `stale`, the checks of most actors would not hold.
  consistency: oneOf('linearizable', 'lease'),
  autoPipeline: 'The setting `unbatched-calls` turns it off.',
  fastPath: NO_SOCKETS,
  connect: NO_SOCKETS,
} satisfies Table<Sdk.KVClientOptions>;

const AttemptOptions = {
  maxAttempts: within(1, COUNT_MAX, 2, 3, 10),
  backoffMs: delay,
  backoffMaxMs: sometimes(0.5, delay),
} satisfies Table<Sdk.AttemptOptions>;

const RunOptions = {
  ...AttemptOptions,
  group: sometimes(0.6, (random) => drawText(random, random.pick(['a', 'b']), JOB_LABEL_LENGTH_MAX)),
  priority: sometimes(0.7, within(-JOB_PRIORITY_MAX, JOB_PRIORITY_MAX, -1, 0, 1)),
  // The actor `workers` also draws it near the `ttlMs` of its workers.
  runTimeoutMs: sometimes(0.3, from(RANGES.timeoutMs)),
  keepResultMs: sometimes(0.8, duration(0, 300, 60_000)),
  keepDeadMs: sometimes(0.2, duration(1, 300)),
} satisfies Table<Sdk.RunOptions>;

const ChildOptions = {
  ...RunOptions,
  delayMs: sometimes(0.15, delay),
  runAt: 'The actor `workers` gives some of its delays as dates.',
} satisfies Table<Sdk.ChildOptions>;

const JobOptions = {
  ...ChildOptions,
  id: 'The actor `workers` gives some jobs an id of any length.',
  replace: COMMANDS,
  dedupe: COMMANDS,
  keepIdMs: sometimes(0.3, delay),
} satisfies Table<Sdk.JobOptions>;

export const OPTIONS = {
  CallOptions,
  ReadOptions,
  EntryOptions,
  CountOptions,
  ListOptions,
  TxListOptions: {
    prefix: CountOptions.prefix,
    start: CountOptions.start,
    end: CountOptions.end,
    limit: ListOptions.limit,
    reverse: flag,
  } satisfies Table<Sdk.TxListOptions>,
  KeysOnlyOptions: {
    ...ListOptions,
    keysOnly: 'The actor `keys` lists with and without values.',
  } satisfies Table<Sdk.KeysOnlyOptions>,
  PageOptions,
  ListPageOptions: PageOptions satisfies Table<Sdk.ListPageOptions>,
  KeepHistoryOptions: {
    ...CallOptions,
    changesMax: 'The actor `editors` draws it.',
    bytesMax: COMMANDS,
  } satisfies Table<Sdk.KeepHistoryOptions>,
  KeptChangesOptions: {
    ...QueueReadOptions,
    limit: 'The actor `editors` draws it.',
  } satisfies Table<Sdk.KeptChangesOptions>,
  RevertOptions: {
    ...CallOptions,
    to: 'The actor `editors` puts back any earlier version.',
    ttlMs: 'It becomes the option of a `set`, and the key of `editors` never expires.',
  } satisfies Table<Sdk.RevertOptions>,
  HistoryOptions: {
    ...QueueReadOptions,
    limit: sometimes(0.5, within(1, COUNT_MAX, 1, 2)),
    onDecodeError: UNDECODABLE,
  } satisfies Table<Sdk.HistoryOptions>,
  SetOptions: {
    ...CallOptions,
    ...EXPIRY,
    lease: 'The actors `holder` and `quitters` set keys of their leases.',
    pauseTtl: flag,
    keepTtl: flag,
    ifAbsent: CONDITION,
    ifExists: CONDITION,
    ifRevision: CONDITION,
  } satisfies Table<Sdk.SetOptions>,
  UpdateOptions: {
    ...CallOptions,
    ...EXPIRY,
    pauseTtl: COMMANDS,
    keepTtl: flag,
  } satisfies Table<Sdk.UpdateOptions>,
  ExpireOptions: { ...CallOptions, pauseTtl: COMMANDS } satisfies Table<Sdk.ExpireOptions>,
  CounterOptions,
  IncrementOptions: { ...CallOptions, ...CounterOptions } satisfies Table<Sdk.IncrementOptions>,
  DeleteOptions: { ...CallOptions, ifRevision: CONDITION } satisfies Table<Sdk.DeleteOptions>,
  SubscribeOptions,
  WatchOptions: {
    ...SubscribeOptions,
    initial: 'The actors `mirror` and `quitters` set it.',
    previous: flag,
  } satisfies Table<Sdk.WatchOptions>,
  ProgressOptions: { progress: 'The actor `watcher` draws it.' } satisfies Table<Sdk.ProgressOptions>,
  MirrorOptions: {
    ...CallOptions,
    onDecodeError: UNDECODABLE,
    consistency: sometimes(0.6, oneOf('stale', 'stale', 'lease', 'linearizable')),
    cache: 'The actor `mirror` starts one mirror after another with the same cache.',
  } satisfies Table<Sdk.MirrorOptions>,
  LeaseOptions,
  CampaignOptions,
  LeadOptions: {
    ttlMs: 'The actor `services` draws it.',
    signal: 'The actor `services` aborts it at the end.',
    onError: 'The actor `services` checks the errors.',
  } satisfies Table<Sdk.LeadOptions>,
  LockOptions: {
    ...CampaignOptions,
    holder: sometimes(0.3, (random) => drawText(random, '', HOLDER_LENGTH_MAX)),
  } satisfies Table<Sdk.LockOptions>,
  KVClientOptions,
  RetryOptions,
  AuthOptions: { token: 'The actor `operator` replaces it.' } satisfies Table<Sdk.AuthOptions>,
  TlsOptions: {
    ca: NO_SOCKETS,
    cert: NO_SOCKETS,
    key: NO_SOCKETS,
    passphrase: NO_SOCKETS,
    rejectUnauthorized: NO_SOCKETS,
  } satisfies Table<Sdk.TlsOptions>,
  DeletePrefixOptions: {
    ...CallOptions,
    allowOverlap: NO_TIMING,
  } satisfies Table<Sdk.DeletePrefixOptions>,
  SchemaOptions: { allowLoss: NO_TIMING } satisfies Table<Sdk.SchemaOptions>,
  NamespaceOptions: {
    codec: NO_TIMING,
    allowOverlap: NO_TIMING,
    failFast: 'The actor `partitioned` turns it off for its lock.',
  } satisfies Table<Sdk.NamespaceOptions<string>>,
  CloseOptions: {
    cause: NO_TIMING,
    release: 'The actor `quitters` closes with it, and the clients that die close without it.',
  } satisfies Table<Sdk.CloseOptions>,
  AttemptOptions,
  RunOptions,
  ChildOptions,
  JobOptions,
  EnqueueOptions: { ...CallOptions, ...JobOptions } satisfies Table<Sdk.EnqueueOptions>,
  QueueOptions: {
    ...RunOptions,
    codec: NO_TIMING,
    resultCodec: NO_TIMING,
    keepIdMs: JobOptions.keepIdMs,
  } satisfies Table<Sdk.QueueOptions<string>>,
  QueueLimits: {
    concurrency: sometimes(0.3, within(1, QUEUE_LIMIT_MAX, 1, 3)),
    rate: sometimes(0.2, (random) => ({
      max: within(1, QUEUE_LIMIT_MAX, 2, 5)(random),
      perMs: within(1, TIMER_MS_MAX, 100, 1000)(random),
    })),
  } satisfies Table<Sdk.QueueLimits>,
  WorkOptions: {
    name: 'The actor `workers` gives names of any length.',
    concurrency: within(1, COUNT_MAX, 1, 1, 1, 1, 1, 2, 8, 100),
    ttlMs: from(RANGES.ttlMs),
    prefetch: 'The actor `prefetch` draws it from `RANGES.prefetch`.',
    errors: NO_TIMING,
    // Each wait of a job takes that long, and a run must end.
    idleMs: sometimes(0.15, within(0, 1000, 20)),
    onError: 'Each actor checks the errors of its workers.',
  } satisfies Table<Sdk.WorkOptions>,
  WorkerCloseOptions: {
    timeoutMs: sometimes(0.7, within(0, TIMER_MS_MAX, 10, 300, 1000)),
  } satisfies Table<Sdk.WorkerCloseOptions>,
  StepOptions: AttemptOptions satisfies Table<Sdk.StepOptions>,
  QueueReadOptions,
  JobListOptions: { ...QueueReadOptions, onDecodeError: UNDECODABLE } satisfies Table<Sdk.JobListOptions>,
  JobEventOptions: {
    ...CallOptions,
    after: 'It becomes the `fromRevision` of a watch.',
  } satisfies Table<Sdk.JobEventOptions>,
  RetryJobOptions: { ...CallOptions, resetSteps: COMMANDS } satisfies Table<Sdk.RetryJobOptions>,
  DrainOptions: { ...CallOptions, delayed: flag } satisfies Table<Sdk.DrainOptions>,
  ScheduleOptions: {
    ...CallOptions,
    ...RunOptions,
    timeZone: 'No run is long enough for it to matter.',
    missed: 'No outage lasts the minute after which a time is missed. The workload `clocks` has those.',
    overlap: COMMANDS,
  } satisfies Table<Sdk.ScheduleOptions>,
};

/** Draws each option of the table that has a function. */
export function drawOptions<Rows extends Readonly<Record<string, Row<unknown>>>>(
  table: Rows,
  random: Random,
): Drawn<Rows> {
  const drawn = Object.entries(table).map(([name, row]) => [
    name,
    typeof row === 'string' ? undefined : row(random),
  ]);
  return Object.fromEntries(drawn.filter(([, value]) => value !== undefined)) as Drawn<Rows>;
}
