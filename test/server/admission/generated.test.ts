/** What the guide to sharing a cluster promises, under generated loads, limits and timings. */

import test from 'ava';
import fc from 'fast-check';
import { FairQueue, type Work } from '../../../server/admission/fair-queue.js';
import { Throttle } from '../../../server/admission/throttle.js';
import { cutIntoPieces, orderKeysOf } from '../../../server/service/pipeline-order.js';
import type { PipelineOp } from '../../../server/service/service.js';
import { bySize, longTest } from '../../support/size.js';
import { codeOf, renewal, set, sets, startSharedCluster } from './shared-cluster.js';

const scenario = fc.record({
  pendingMax: fc.constantFrom(150, 300),
  operationsPerSecond: fc.constantFrom(0, 0, 1, 40, 300),
  stateDelayMs: fc.constantFrom(0, 2, 30),
  isOnFollower: fc.record({ bulk: fc.boolean(), quiet: fc.boolean() }),
  /** The pipelines of the bulk user, on one connection. */
  requests: fc.array(
    fc.record({
      size: fc.constantFrom(0, 1, 15, 16, 40),
      pauseMs: fc.constantFrom(0, 0, 0, 1, 400),
      isRepeated: fc.boolean(),
    }),
    { minLength: 12, maxLength: 24 },
  ),
  isDeleted: fc.boolean(),
});
type Scenario = typeof scenario extends fc.Arbitrary<infer Value> ? Value : never;

/** Resolves with the promises that were broken. */
async function findViolations(given: Scenario): Promise<string[]> {
  const { pendingMax, operationsPerSecond, stateDelayMs, isOnFollower, requests, isDeleted } = given;
  const stateDelaysMs = new Map<string, number>();
  const shared = await startSharedCluster(['bulk', 'quiet'], {
    pendingMax,
    stateDelaysMs,
    limits: { operationsPerSecond },
  });
  const { leader, follower, clock, connect, run } = shared;
  const bulk = connect('bulk', isOnFollower.bulk ? follower : leader);
  const quiet = connect('quiet', isOnFollower.quiet ? follower : leader);
  const clientId = await run(leader.service.openSession());
  const taken = await run(leader.service.update(renewal('lock', 0)));
  const revision = 'revision' in taken ? taken.revision : 0;
  stateDelaysMs.set(leader.id, stateDelayMs);
  const violations: string[] = [];
  const startMs = clock.nowMs();

  // The first operation of each pipeline tells its place in the order, or that it was refused.
  const counts = requests.map((): (number | 'refused' | 'unknown')[] => []);
  const pending: Promise<unknown>[] = [];
  for (const [seq, { size, pauseMs, isRepeated }] of requests.entries()) {
    if (pauseMs > 0) await clock.run(pauseMs);
    const session = { clientId, seq, lowestPending: 0 };
    const ops: PipelineOp[] = [{ op: 'increment', key: 'n', by: 1, session }, ...sets(`k${seq}/`, size)];
    const send = async (): Promise<void> => {
      const result = await bulk
        .request()
        .pipeline(ops, 'linearizable')
        .catch(() => undefined);
      const [first] = result?.outcomes ?? [];
      if (first !== undefined && 'result' in first && first.result.status === 'incremented')
        counts[seq]!.push(first.result.value);
      else
        counts[seq]!.push(
          first?.op === 'failed' && first.error.outcome === 'unknown' ? 'unknown' : 'refused',
        );
    };
    pending.push(send(), ...(isRepeated ? [send()] : []));
  }

  const urgentMs = clock.nowMs();
  const small = [quiet.request().update(set('quiet')), bulk.request().update(renewal('lock', revision))];
  const codes = await run(Promise.all(small.map(codeOf)));
  if (codes.some((code) => code !== 'done'))
    violations.push(`a small write or a renewal got ${codes.join()}`);
  if (clock.nowMs() - urgentMs > 50 + 25 * stateDelayMs) violations.push('a small write or a renewal waited');
  const read = async () =>
    Number((await run(leader.service.read(['n'], 'linearizable'))).entries[0]?.value ?? 0);
  if (isDeleted) await run(shared.admin.deleteUser(shared.root, 'bulk'));
  const countAtDeletion = isDeleted ? await read() : undefined;
  await run(Promise.all(pending));
  const seconds = (clock.nowMs() - startMs) / 1000;
  await clock.run(1500);

  const count = await read();
  const applied = counts.flatMap((all) => [...new Set(all.filter((one) => typeof one === 'number'))]);
  const unknown = counts.filter((all) => all.includes('unknown')).length;
  if (count < applied.length || count > applied.length + unknown)
    violations.push('a refused or repeated write was applied');
  if (applied.some((value, at) => value <= (applied[at - 1] ?? 0)))
    violations.push(`the order was ${applied.join()}`);
  if (count !== (countAtDeletion ?? count)) violations.push('a deleted user has written');
  const query = { prefix: 'k', limit: 0, bytesMax: 0, reverse: false, keysOnly: true, count: true };
  const { count: keys = 0 } = await run(leader.service.list(query, 'linearizable'));
  if (operationsPerSecond > 0 && keys + count > operationsPerSecond * (seconds + 1) + 1)
    violations.push('the limit was exceeded');
  return violations;
}

const property = fc.asyncProperty(scenario, async (given) => {
  const violations = await findViolations(given);
  if (violations.length > 0) throw new Error(violations.join('; '));
});

longTest.serial(
  'waiting refuses no quiet write, delays no renewal, and keeps order, sessions, rights and limits',
  async (t) => {
    await t.notThrowsAsync(fc.assert(property, { numRuns: bySize({ short: 2, long: 12 }) }));
  },
);

type Method = (this: object, ...args: never[]) => unknown;

const FAULTS: readonly (readonly [
  name: string,
  found: RegExp,
  target: object,
  method: string,
  plant: (original: Method) => Method,
])[] = [
  [
    'writes that wait for no turn',
    /got overloaded|too many writes are waiting for consensus/,
    FairQueue.prototype,
    'run',
    () => (work: Work<unknown>) => work.start(),
  ],
  [
    'small writes that overtake on their connection',
    /the order was/,
    FairQueue.prototype,
    'run',
    (run) =>
      function (work: Work<unknown>) {
        return Reflect.apply(run, this, [{ ...work, flow: {} }]) as unknown;
      },
  ],
  [
    'a limit that delays nothing',
    /limit was exceeded/,
    Throttle.prototype,
    'delay',
    () => (_waitMs: number, _holdMs: number, work: () => unknown) => work(),
  ],
];

for (const [name, found, target, method, plant] of FAULTS)
  longTest.serial(`the generator finds ${name}`, async (t) => {
    const original = Reflect.get(target, method) as Method;
    t.teardown(() => void Reflect.set(target, method, original));
    Reflect.set(target, method, plant(original));
    const { errorInstance } = await fc.check(property, { numRuns: 100, endOnFailure: true, seed: 1 });
    t.regex(String(errorInstance), found);
  });

test('two flows that both wait get equal cost, within one piece of work of each', async (t) => {
  const costs = fc.array(fc.constantFrom(1, 7, 100, 1000), { minLength: 1, maxLength: 40 });
  const isFair = async (window: number, both: readonly number[][]): Promise<boolean> => {
    const queue = new FairQueue({ window: () => window, smallCost: 0, waitingMax: Infinity });
    const flows = both.map((own) => ({ left: own.length, served: 0 }));
    let lead = 0;
    const run = (flow: (typeof flows)[number], cost: number): Promise<void> => {
      const start = (): Promise<void> => {
        flow.served += cost;
        flow.left -= 1;
        if (flows.every(({ left }) => left > 0))
          lead = Math.max(lead, Math.abs(flows[0]!.served - flows[1]!.served));
        return Promise.resolve();
      };
      return queue.run({
        flow,
        connection: flow,
        cost,
        start,
        refuse: () => Promise.reject(new Error('refused')),
      });
    };
    // It fills the window, so that both flows wait from the start.
    const first = run({ left: 1, served: 0 }, window);
    await Promise.all([first, ...flows.flatMap((flow, at) => both[at]!.map((cost) => run(flow, cost)))]);
    return lead <= Math.max(...both.flat());
  };
  await t.notThrowsAsync(
    fc.assert(fc.asyncProperty(fc.constantFrom(1, 500), fc.tuple(costs, costs), isFair)),
  );
});

test('the pieces of a pipeline are all of it, in order, and share no key', (t) => {
  const keys = fc.array(fc.nat(60).map(String), { minLength: 1, maxLength: 3 });
  const op = keys.map((all): PipelineOp => ({ op: 'txn', checks: [], ops: all.map((key) => set(key)) }));
  const holds = fc.property(fc.array(op, { maxLength: 20 }), fc.integer({ min: 1, max: 8 }), (ops, size) => {
    const round = ops.map((one, at) => ({ op: one, at }));
    const pieces = cutIntoPieces(round, size);
    const keysOfPieces = pieces.flatMap((piece) => [...new Set(piece.flatMap((one) => orderKeysOf(one.op)))]);
    t.deepEqual(pieces.flat(), round);
    t.is(new Set(keysOfPieces).size, keysOfPieces.length);
  });
  fc.assert(holds);
});
