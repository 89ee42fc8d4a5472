/** A read is charged for the rows that it reads, and a long one takes turns. */

import type { ClientService } from '../../../server/service/service.js';
import { longTest, thinOut } from '../../support/size.js';
import { sets, startSharedCluster } from './shared-cluster.js';

const PAGE = { prefix: 'k', limit: 10, bytesMax: Infinity, reverse: false, keysOnly: false };
const LEASE = 7;

/** One node with ten keys at `revision`. Later, 5,000 keys on a lease were put before them. */
async function startWithKeys() {
  const stateDelaysMs = new Map<string, number>();
  const shared = await startSharedCluster(['ann', 'bob'], { size: 1, stateDelaysMs });
  const { leader, run } = shared;
  await run(leader.service.update({ op: 'txn', checks: [], ops: sets('kz', 10) }));
  const revision = leader.service.revision();
  await run(leader.service.grantLease(600_000, LEASE));
  for (const part of 'abcde') {
    const ops = sets(`k${part}`, 1000).map((op) => ({ lease: LEASE, ...op }));
    await run(leader.service.update({ op: 'txn', checks: [], ops }));
  }
  stateDelaysMs.set(leader.id, 1);
  const read = { rows: 0 };
  const scan = leader.stateStore.scan.bind(leader.stateStore);
  const countRows: typeof scan = (range, done) =>
    scan(range, (found) => {
      read.rows += found.entries.length;
      done(found);
    });
  Object.assign(leader.stateStore, { scan: countRows });
  return { ...shared, revision, read };
}

const LONG_READS: Readonly<Record<string, (service: ClientService, revision: number) => Promise<unknown>>> = {
  'a lease with its keys': (service) => service.lease(LEASE),
  'a short page at an earlier revision': (service, revision) =>
    service.list({ ...PAGE, at: { revision } }, 'stale'),
  'a search for locks': (service) => service.lockPage({ prefix: 'k', limit: 10 }),
};

for (const [name, read] of thinOut(Object.entries(LONG_READS), 3)) {
  longTest(`${name} counts as one operation for each 100 rows`, async (t) => {
    const { connect, leader, revision, run } = await startWithKeys();
    await run(read(connect('ann').request(), revision));
    const { operations = 0 } = leader.service.admission().report(1).tenants[0]?.total ?? {};
    t.true(operations >= 51 && operations <= 53, `${operations} operations`);
  });

  longTest(`beside 24 times ${name}, the listing of another user waits for a few pages`, async (t) => {
    const { connect, clock, revision, run, read: counted } = await startWithKeys();
    let doneCount = 0;
    const long = Array.from({ length: 24 }, () =>
      read(connect('ann').request(), revision).then(() => (doneCount += 1)),
    );
    await clock.run(3);
    const before = counted.rows;
    await run(
      connect('bob')
        .request()
        .list({ ...PAGE, limit: 1000 }, 'stale'),
    );
    t.true(counted.rows - before <= 6000, `${counted.rows - before} rows were read meanwhile`);
    t.is(doneCount, 0);
    await run(Promise.all(long));
  });
}

longTest('a tenant has a bounded number of long reads in memory', async (t) => {
  const { connect, read, run } = await startWithKeys();
  const all = Array.from({ length: 64 }, () => connect('ann').request().lease(LEASE));
  await run(Promise.race(all));
  t.true(read.rows <= 32 * 5000, `${read.rows} rows were read before the first answer`);
  t.true((await run(Promise.all(all))).every(({ keys }) => keys.length === 5000));
});
