import test from 'ava';
import { simulateCluster } from '../../../apps/testing/index.js';
import { bySize, longTest, thinOut } from '../../support/size.js';

const now = '2027-03-01T00:00:00Z';

for (const nodes of thinOut([1, 3], 2))
  test(`skip runs what falls due on the way, each at its time: ${nodes} nodes`, async (t) => {
    const cluster = simulateCluster({ seed: 1, nodes, now });
    const kv = cluster.client();
    const mail = kv.queue('mail');
    const seen: string[] = [];
    const note = (what: string) => void seen.push(`${cluster.now.toISOString().slice(5, 16)} ${what}`);
    const { revision } = await cluster.until(async () => {
      await mail.schedule('digest', '0 7 15 * *', 'digest');
      await mail.enqueue('slow', { delayMs: '3d' });
      await kv.set('lasting', '', { ttlMs: '31d' });
      return kv.set('brief', '', { ttlMs: '1h' });
    });
    const fromRevision = String(BigInt(revision) + 1n);
    void kv
      .watch({ key: 'brief' }, { fromRevision })
      .next()
      .then(() => note('expired'));
    mail.work(
      async ({ value }) => {
        note(value);
        if (value !== 'slow') return;
        await cluster.sleep('5m');
        await mail.enqueue('successor', { delayMs: '20d' });
      },
      { onError: (error) => note(String(error)) },
    );
    const { leader, nowMs } = cluster;

    await cluster.skip('30d');
    t.deepEqual(seen, [
      '03-01T01:00 expired',
      '03-04T00:00 slow',
      '03-15T07:00 digest',
      '03-24T00:05 successor',
    ]);
    t.is(Math.round(cluster.nowMs - nowMs), 30 * 86_400_000);
    t.is(cluster.leader, leader);
    const entry = await cluster.until(() => kv.getEntry('lasting'));
    t.is(Math.round(entry!.ttlMs! / 60_000), 24 * 60);
  });

longTest('a lock stays held through a skip', async (t) => {
  const cluster = simulateCluster({ seed: 2 });
  const lock = await cluster.until(() => cluster.client().lock('leader', { ttlMs: '1h' }));
  await cluster.skip('2d');
  t.true(lock.isHeld());
  t.true(await cluster.until(() => lock.release()));
});

longTest(
  'a skip while all nodes are down is an outage: delays and TTLs count it, and leases do not',
  async (t) => {
    const cluster = simulateCluster({ seed: 3 });
    const kv = cluster.client();
    await cluster.until(() =>
      Promise.all([kv.set('k', 'v', { ttlMs: '1h' }), kv.queue('q').enqueue('', { delayMs: '1d' })]),
    );
    await cluster.until(async () => kv.set('leased', 'v', { lease: await kv.leases.grant('1h') }));
    for (const node of cluster.nodes) cluster.crash(node);
    await cluster.skip('2d');
    cluster.heal();
    await cluster.skip('1m');
    t.deepEqual(await cluster.until(() => kv.getMany(['k', 'leased'])), [undefined, 'v']);
    t.like(await cluster.until(() => kv.queue('q').stats()), { waiting: 1, delayed: 0 });
  },
);

longTest('times may have units, and what is no time is refused', async (t) => {
  const cluster = simulateCluster({ seed: 4, now: new Date(now) });
  await cluster.run('2s');
  t.is(cluster.now.toISOString(), '2027-03-01T00:00:02.000Z');
  await t.throwsAsync(cluster.run('soon'), { message: /^run: soon is not a duration/ });
  await t.throwsAsync(cluster.skip(Infinity), { message: /finite/ });
  t.throws(() => simulateCluster({ seed: 4, now: 'tomorrow' }), { message: /now must be a date/ });
});

longTest('skip leaps over no job that a worker is about to claim', async (t) => {
  for (let seed = 1; seed <= Number(process.env['SKIP_SEEDS'] ?? bySize({ short: 4, long: 20 })); seed += 1) {
    const hasFailover = seed % 4 === 0;
    const cluster = simulateCluster({ seed, nodes: hasFailover ? 3 : 1, now });
    const kv = cluster.client();
    const [orders, mail] = [kv.queue('orders'), kv.queue('mail')];
    const minutes: number[] = [];
    orders.work(async (job) => {
      await job.sleep('pause', '1h');
      await job.atomic().enqueue(mail, '').commit();
    });
    mail.work(() => void minutes.push(Math.floor(cluster.nowMs / 60_000)));
    const delay = seed % 3;
    await cluster.until(() => orders.enqueue('', { delayMs: delay * 60_000 }));
    if (hasFailover) cluster.crash(cluster.leader!);
    await cluster.skip('1d');
    t.deepEqual(minutes, [60 + delay], `seed ${seed}`);
  }
});

longTest('skip stops whenever a rate admits a job, and passes a queue without workers', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1, now });
  const kv = cluster.client();
  const mail = kv.queue('mail');
  await cluster.until(async () => {
    await mail.configure({ rate: { max: 1, perMs: '1h' } });
    for (const queue of [mail, mail, mail, kv.queue('unattended')]) await queue.enqueue('');
  });
  const minutes: number[] = [];
  mail.work(() => void minutes.push(Math.floor(cluster.nowMs / 60_000)));
  await cluster.skip('300d');
  t.deepEqual(minutes, [0, 60, 120]);
});
