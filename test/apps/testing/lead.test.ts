import { once } from 'node:events';
import test from 'ava';
import { type Election, type Leadership, type LeadOptions } from 'quorumkv-client';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  const errors: unknown[] = [];
  const stop = new AbortController();
  const lead = (work: (leadership: Leadership) => Promise<unknown>, options: LeadOptions = {}) =>
    kv
      .election('leader')
      .lead('me', work, { signal: stop.signal, onError: (error) => errors.push(error), ...options });
  const readLeader = () => cluster.until(() => other.get('leader'));
  return { cluster, kv, other, errors, stop, lead, readLeader };
}

const untilAborted = ({ signal }: Leadership) => once(signal, 'abort');

longTest('lead waits for a cluster that is down, and leads again after an outage of an hour', async (t) => {
  const { cluster, lead, errors } = setUp();
  const tokens: number[] = [];
  await cluster.run('1s');
  cluster.crash('n1');
  void lead((leadership) => (tokens.push(leadership.token), untilAborted(leadership)));
  for (const runs of [1, 2]) {
    await cluster.skip('1h');
    cluster.heal();
    await cluster.run('3s');
    t.is(tokens.length, runs);
    cluster.crash('n1');
  }
  t.true(tokens[1]! > tokens[0]!);
  t.regex(errors.join(), /is lost: it could not be renewed in time/);
});

test('the next run waits for a run that is slow to stop, whatever that run throws', async (t) => {
  const { cluster, other, lead, errors } = setUp();
  const log: string[] = [];
  void lead(async (leadership) => {
    log.push('start');
    await untilAborted(leadership);
    await cluster.sleep('5s');
    log.push('end');
    throw new Error('the database refuses the token');
  });
  await cluster.run('1s');
  await cluster.until(() => other.delete('leader'));
  await cluster.run('7s');
  t.deepEqual(log, ['start', 'end', 'start']);
  t.regex(errors.join(), /another client changed the key.*refuses the token$/);
});

longTest('after its signal aborts, lead keeps the leadership until the work has stopped', async (t) => {
  const { cluster, kv, lead, stop, errors, readLeader } = setUp();
  const leading = lead(async (leadership) => {
    await untilAborted(leadership);
    await cluster.sleep('12s');
    t.like(await kv.atomic().check(leadership).set('state', 'saved').commit(), { ok: true });
    leadership.signal.throwIfAborted();
  });
  await cluster.run('1s');
  stop.abort();
  await cluster.until(() => leading);
  t.is(await readLeader(), undefined);
  t.deepEqual(errors, []);
});

longTest(
  'lead ends promptly if its signal aborts while it waits for its turn or for the cluster',
  async (t) => {
    for (const isDown of [false, true]) {
      const { cluster, other, lead, stop } = setUp();
      await cluster.until(() => other.election('leader').campaign('other'));
      if (isDown) cluster.crash('n1');
      const leading = lead(() => Promise.resolve(t.fail()));
      await cluster.run('1s');
      stop.abort();
      await t.notThrowsAsync(cluster.until(() => leading, 1));
    }
  },
);

test('lead resigns and ends when the work returns or throws while still leading', async (t) => {
  const { cluster, lead, readLeader } = setUp();
  await cluster.until(() => lead(({ token, revision }) => Promise.resolve(t.is(token, Number(revision)))));
  t.is(await readLeader(), undefined);
  const bug = new TypeError('a bug');
  await t.throwsAsync(
    cluster.until(() => lead(() => Promise.reject(bug))),
    { is: bug },
  );
  t.is(await readLeader(), undefined);
});

longTest(
  'the work runs again if one of its calls fails in an outage that the leadership outlasts',
  async (t) => {
    const { cluster, kv, lead } = setUp();
    let runs = 0;
    const work = async () => {
      runs += 1;
      if (runs === 1) cluster.crash('n1');
      await kv.set('report', 'done');
    };
    const leading = lead(work, { ttlMs: '1h' });
    await cluster.run('30s');
    cluster.heal();
    await cluster.until(() => leading, '3s');
    t.is(runs, 2);
  },
);

longTest('lead rejects for invalid arguments, and when its client is closed', async (t) => {
  const { cluster, kv, lead, errors } = setUp();
  await t.throwsAsync(
    cluster.until(() => lead(untilAborted, { ttlMs: 1 })),
    { name: 'InvalidArgumentError' },
  );
  await t.throwsAsync(lead('work' as never), { message: 'work must be a function' });
  const rejected = t.throwsAsync(lead(untilAborted), { name: 'ClosedError' });
  await cluster.run('1s');
  await cluster.until(() => Promise.all([kv.close(), rejected]));
  t.deepEqual(errors, []);
});

longTest('lead resolves if a program aborts its signal and then closes the client at once', async (t) => {
  const { cluster, kv, lead, errors } = setUp();
  const stop = new AbortController();
  const leaderAndWaiter = [1, 2].map(() => lead(untilAborted, { signal: stop.signal }));
  const ended = t.notThrowsAsync(Promise.all(leaderAndWaiter));
  await cluster.run('1s');
  stop.abort();
  await cluster.until(() => Promise.all([kv.close(), ended]));
  t.deepEqual(errors, []);
});

longTest('lead rejects if its work uses another client that is closed, even while it stops', async (t) => {
  const { cluster, other, stop, lead } = setUp();
  await cluster.until(() => other.close());
  const flush = (leadership: Leadership) => untilAborted(leadership).then(() => other.set('k', 'v'));
  const rejected = t.throwsAsync(lead(flush), { name: 'ClosedError' });
  await cluster.run('1s');
  stop.abort();
  await cluster.until(() => rejected);
});

test('a typed wrapper of campaign may return a plain Leadership, which has a token', async (t) => {
  const { cluster, kv } = setUp();
  const election = kv.election('leader');
  const wrapped: Election<string> = {
    ...election,
    campaign: (value, options): Promise<Leadership> => election.campaign(value, options),
  };
  const { token, revision } = await cluster.until(() => wrapped.campaign('me'));
  t.is(token, Number(revision));
});

longTest('lead refuses a synchronous work, aborts its signal, and resigns', async (t) => {
  const { cluster, lead, readLeader } = setUp();
  const signals: AbortSignal[] = [];
  const refusal = { name: 'InvalidArgumentError', message: /^work must return a promise.*make it async/ };
  for (const work of [({ signal }: Leadership) => void signals.push(signal), () => undefined]) {
    // @ts-expect-error -- it returns no promise
    const leading = () => lead(work);
    await t.throwsAsync(cluster.until(leading), refusal);
    t.is(await readLeader(), undefined);
  }
  t.like(signals, [{ aborted: true }]);
});
