/**
 * Callers lose interest at any point of a call: they abort it, or close its namespace. The call
 * must end at once. `checks/leftovers.ts` then finds whatever it has left behind.
 */

import type { Random } from '../../../../../apps/testing/random.js';
import type { KVClient } from '../../../../../client/client.js';
import { KVError, type KVErrorCode } from '../../../../../client/errors.js';
import { invariant } from '../../../../../raft/invariant.js';
import { type Actor, type ActorContext, LATE_MS_MAX } from '../actor.js';
import type { ClientProcess } from '../client-process.js';
import { scheduleAbort } from '../draws/aborts.js';
import { OPTIONS, RANGES, drawOptions } from '../draws/options.js';
import { drawNumber } from '../draws/ranges.js';
import { CLOSE_WRITES_MS } from '../../../../../client/namespace.js';

/** Resolves with what the caller has to give back, if anything. */
type Call = (kv: KVClient, limits: { readonly signal: AbortSignal }, random: Random) => Promise<unknown>;

const LOCKS: Readonly<Record<string, Call>> = {
  lock: (kv, limits, random) =>
    kv.lock(random.pick(['a', 'b', 'c']), { ...drawOptions(OPTIONS.LockOptions, random), ...limits }),
  acquire: (kv, limits, random) =>
    kv
      .semaphore('pool', drawNumber(random, RANGES.permits))
      .acquire({ ...drawOptions(OPTIONS.LockOptions, random), ...limits }),
};

const LEASES: Readonly<Record<string, Call>> = {
  campaign: (kv, limits, random) =>
    kv.election('leader').campaign('me', { ...drawOptions(OPTIONS.CampaignOptions, random), ...limits }),
  lease: (kv, limits, random) => kv.lease({ ...drawOptions(OPTIONS.LeaseOptions, random), ...limits }),
};

/** The calls that open a stream, or make several requests. Other actors abort the rest. */
const OTHER_CALLS: Readonly<Record<string, Call>> = {
  watch: (kv, limits, random) => read(kv.watch({ prefix: '' }, { initial: random.chance(0.5), ...limits })),
  subscribe: async (kv, limits) => read(await kv.subscribe('news', limits)),
  observe: (kv, limits) => read(kv.election('leader').observe(limits)),
  events: (kv, limits) => read(kv.queue('idle').events(limits)),
  async mirror(kv, limits) {
    const mirror = await kv.mirror('', limits);
    await mirror.sync(limits).finally(() => mirror.close());
  },
  list: (kv, limits) => read(kv.listPages({ pageSize: 1, limit: 3, ...limits })),
  history: (kv, limits, random) =>
    read(kv.history('earlier', { ...drawOptions(OPTIONS.HistoryOptions, random), ...limits })),
  update: (kv, limits, random) =>
    kv.update('count', (count) => String(Number(count ?? 0) + 1), {
      ...drawOptions(OPTIONS.UpdateOptions, random),
      ...limits,
    }),
  transact: (kv, limits) =>
    kv.transact(async (tx) => void tx.set('copy', (await tx.get('count')) ?? ''), limits),
  async result(kv, limits) {
    const queue = kv.queue('idle');
    await queue.result((await queue.enqueue('', { keepResultMs: 1000, ...limits })).id, limits);
  },
  drain: (kv, limits, random) =>
    kv.queue('idle').drain({ ...drawOptions(OPTIONS.DrainOptions, random), ...limits }),
  retryDead: (kv, limits) => kv.queue('idle').retryDead(limits),
};

/** Besides these, a call may run out of its own time, since each one has a limit. */
const ANSWERS: readonly KVErrorCode[] = [
  'revision-mismatch',
  'revision-compacted',
  'check-failed',
  'lease-not-found',
  'job-not-found',
  'session-expired',
];

export const quitters: Actor = {
  name: 'quitters',
  weight: 3.5,
  cases: ['a call was aborted', 'a call was ended by a close', 'a quitter gave back what it held'],
  async run(context) {
    const { tenant } = context;
    const processes = [context.process, context.process, tenant.process(2)];

    await Promise.all(processes.map((process) => context.repeat(8, () => quit(context, process))));
  },
};

async function read(items: AsyncIterable<unknown>): Promise<void> {
  const iterator = items[Symbol.asyncIterator]();
  while ((await iterator.next()).done !== true);
}

/** May use up the tenant's limit, and may leave a write pending, which the call then joins. */
async function writeEarlier(context: ActorContext, process: ClientProcess) {
  const { random, swarm } = context;
  const kv = process.kv.namespace(context.prefix);
  const large = kv.atomic();
  const count = random.pick([0, 0.5, 1.5]) * swarm.tenants.limits.operationsPerSecond;
  for (let at = 0; at < count; at += 1) large.delete(`absent/${at}`);
  if (count > 0) await context.call('commit', (limits) => large.commit(limits));
  return {
    pending: random.chance(0.75) ? context.call('set', (limits) => kv.set('earlier', '', limits)) : undefined,
  };
}

async function quit(context: ActorContext, process: ClientProcess): Promise<void> {
  const { random, swarm } = context;
  const [name, call] = random.pick(Object.entries(random.pick([LOCKS, LOCKS, LEASES, OTHER_CALLS])));
  const earlier = await writeEarlier(context, process);
  const [kv, abort, isClosing] = [
    process.kv.namespace(context.prefix),
    new AbortController(),
    random.chance(0.2),
  ];
  let quitMs = Infinity;
  const hasQuit = new Promise<void>((resolve) =>
    scheduleAbort(swarm.cluster.world, random, process.limitsMs, () => {
      quitMs = context.nowMs;
      if (isClosing) void kv.close({ release: true });
      else abort.abort();
      resolve();
    }),
  );
  const startMs = context.nowMs;
  const held = await context
    .waitFor(name, call(kv, { signal: abort.signal }, random))
    .catch((error: unknown) => {
      if (!(error instanceof KVError)) throw error;
      const isStop = error.code === (isClosing ? 'closed' : 'aborted') && quitMs <= context.nowMs;
      if (isStop) context.reached(isClosing ? 'a call was ended by a close' : 'a call was aborted');
      invariant(
        isStop || error.retryable || ANSWERS.includes(error.code),
        `a call fails with ${error.code}: ${name} of quitters: ${error.message}`,
      );
    });
  invariant(
    context.nowMs <= quitMs + LATE_MS_MAX + (isClosing ? CLOSE_WRITES_MS : 0),
    `a call outlasts its caller: ${name} from ${startMs.toFixed(1)}, given up at ${quitMs.toFixed(1)}`,
  );
  if (typeof held === 'object' && held !== null && Symbol.asyncDispose in held) {
    await Promise.race([hasQuit, context.sleep(random.pick([0, 30, 700]))]);
    await context.waitFor(`the end of a ${name}`, (held as AsyncDisposable)[Symbol.asyncDispose]());
    context.reached('a quitter gave back what it held');
  }
  await earlier.pending;
}
