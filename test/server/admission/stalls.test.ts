/** Turns decide who goes first, and never whether a call succeeds. */

import test from 'ava';
import { FairQueue } from '../../../server/admission/fair-queue.js';
import { longTest } from '../../support/size.js';
import { codeOf, set, sets, startSharedCluster } from './shared-cluster.js';

/** Resolves with the outcomes of 600 puts from these addresses, during a stall of the state. */
async function putDuringStall(stallMs: number, addresses: readonly string[]): Promise<Set<string>> {
  const stateDelaysMs = new Map<string, number>();
  const options = { size: 1, pendingMax: 10_000, stateDelaysMs };
  const { leader, clock, connect, run } = await startSharedCluster([], options);
  await run(connect(undefined, leader, '10.0.0.9').request().read(['k'], 'linearizable'));
  const connections = addresses.map((address) => connect(undefined, leader, address));
  stateDelaysMs.set(leader.id, stallMs);
  const puts = Array.from({ length: 600 }, (_, at) =>
    codeOf(connections[at % connections.length]!.request().update(set(`k${at}`))),
  );
  await clock.run(100);
  stateDelaysMs.clear();
  return new Set(await run(Promise.all(puts)));
}

longTest('no put fails in a stall of three seconds, whether one tenant writes or two', async (t) => {
  t.deepEqual(await putDuringStall(3000, ['10.0.0.1']), new Set(['done']));
  t.deepEqual(await putDuringStall(3000, ['10.0.0.1', '10.0.0.2']), new Set(['done']));
});

longTest('in a stall beyond their time limit, the puts of two tenants time out like any other', async (t) => {
  t.deepEqual(await putDuringStall(8000, ['10.0.0.1', '10.0.0.2']), new Set(['timeout']));
});

longTest('a get from a second address does not cut pipelines into pieces', async (t) => {
  const { leader, connect, run } = await startSharedCluster([], { size: 1 });
  const countEntries = async (): Promise<number> => {
    const before = leader.service.revision();
    await run(connect(undefined).request().pipeline(sets('k', 1000), 'linearizable'));
    return leader.service.revision() - before;
  };
  const alone = await countEntries();
  const probe = () => connect(undefined, leader, '10.0.0.9').request().read(['k'], 'linearizable');
  await run(probe());
  t.is((await Promise.all([countEntries(), probe()]))[0], alone);
});

test.serial('the next of 2,000 waiting flows is found without looking at each', async (t) => {
  const queue = new FairQueue({ window: () => 1, smallCost: 0, waitingMax: Infinity });
  const done = () => Promise.resolve();
  // A flow looks at its connections to find its next work.
  const { values } = Map.prototype as { values: (this: unknown) => unknown };
  let looks = 0;
  Reflect.set(Map.prototype, 'values', function (this: unknown) {
    looks += 1;
    return values.call(this);
  });
  try {
    await Promise.all(
      Array.from({ length: 2000 }, () =>
        queue.run({ flow: {}, connection: {}, cost: 1, start: done, refuse: done }),
      ),
    );
  } finally {
    Reflect.set(Map.prototype, 'values', values);
  }
  t.true(looks <= 5 * 2000, `${looks} looks`);
});
