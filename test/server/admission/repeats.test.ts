/** What a refusal by a limit says about a write that a proxy has sent twice. */

import test from 'ava';
import { ServiceError } from '../../../api/service-error.js';
import type { PipelineOp } from '../../../server/service/service.js';
import { longTest, tableTest } from '../../support/size.js';
import { start } from './sdk-cluster.js';
import { set, sets, startSharedCluster } from './shared-cluster.js';

const describe = (error: unknown): string =>
  error instanceof ServiceError ? `${error.code} ${error.outcome}` : String(error);

async function startWithSession(limit: string) {
  const stateDelaysMs = new Map<string, number>();
  const shared = await startSharedCluster(['ann'], { limits: { [limit]: 0.01 }, stateDelaysMs });
  const { leader, connect, run } = shared;
  const clientId = await run(leader.service.openSession());
  const send = (seq: number, node = leader): Promise<string> =>
    connect('ann', node)
      .request()
      .update({ op: 'increment', key: 'n', by: 1, session: { clientId, seq, lowestPending: 0 } })
      .then(() => 'done', describe);
  return { ...shared, stateDelaysMs, send };
}

for (const limit of ['requestsPerSecond', 'operationsPerSecond', 'bytesPerSecond']) {
  tableTest(`${limit} does not call a repeat of an applied write not-applied, on any node`, async (t) => {
    const { follower, connect, run, send } = await startWithSession(limit);
    await run(connect('ann', follower).request().update(set('other')));
    t.is(await run(send(0)), 'done');
    const repeated = limit === 'requestsPerSecond' ? 'done' : 'rate-limited unknown';
    t.is(await run(send(0, follower)), repeated);
    t.is(await run(send(0)), repeated);
    t.is(await run(send(1)), 'rate-limited not-applied');
    t.is(await run(send(1)), 'rate-limited not-applied');
  });

  test(`${limit} does not call a repeat of a write in progress not-applied`, async (t) => {
    const { run, send } = await startWithSession(limit);
    t.deepEqual(await run(Promise.all([send(0), send(0)])), ['done', 'rate-limited unknown']);
  });
}

longTest('repeats pass a limit of requests only within the budget of the lane', async (t) => {
  const { run, send } = await startWithSession('requestsPerSecond');
  await run(send(0));
  const results = await run(Promise.all(Array.from({ length: 2000 }, () => send(0))));
  t.true(results.includes('done'));
  t.is(results.at(-1), 'rate-limited unknown');
});

test('a repeat takes no other call past a limit of requests', async (t) => {
  const { leader, connect, run } = await startSharedCluster(['ann'], {
    size: 1,
    limits: { requestsPerSecond: 0.01 },
  });
  const clientId = await run(leader.service.openSession());
  const write = (seq: number): PipelineOp => ({ session: { clientId, seq, lowestPending: 0 }, ...set('k') });
  const send = (...ops: PipelineOp[]) =>
    run(
      connect('ann')
        .request()
        .pipeline(ops, 'linearizable')
        .then(() => 'done', describe),
    );
  t.is(await send(write(0), write(1)), 'done');
  t.is(await send(write(0), write(1)), 'done');
  t.is(await send(write(0), write(2)), 'rate-limited unknown');
  t.is(await send(write(0), set('other')), 'rate-limited unknown');
});

test('the refused end of a repeated pipeline is not called not-applied', async (t) => {
  const { leader, connect, run } = await startSharedCluster(['ann'], {
    size: 1,
    limits: { operationsPerSecond: 10 },
  });
  const clientId = await run(leader.service.openSession());
  const ops = sets('k', 15).map((op, seq): PipelineOp => ({
    session: { clientId, seq, lowestPending: 0 },
    ...op,
  }));
  const send = async () =>
    (await run(connect('ann').request().pipeline(ops, 'linearizable'))).outcomes.at(-1);
  t.like(await send(), { result: { status: 'set' } });
  t.like(await send(), { error: { code: 'rate-limited', outcome: 'unknown' } });
});

test('a client far beyond its limit is told to ask again within seconds', async (t) => {
  const { connect, run } = await start(t, { limits: { operationsPerSecond: 1 } });
  await run(
    connect('ann')
      .request()
      .update({ op: 'txn', checks: [], ops: sets('k', 500) }),
  );
  const error = await t.throwsAsync(run(connect('ann').request().update(set('k'))), {
    instanceOf: ServiceError,
  });
  t.is(error.details.retryAfterSeconds, 5);
});
