import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import type { RaftState } from '../../../raft/state.js';
import type { HistoryPage } from '../../../server/service/reads/history-reader.js';
import { Watches } from '../../../server/service/reads/watches.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Of a follower that heard of its leader at that tick. */
function heardAt(leaderTick: number | undefined, now = 1000): RaftState {
  const current = { role: 'follower', leader: 'n2' };
  return { current, now, leaderTick, options: { electionTicks: [15, 30] } } as unknown as RaftState;
}

/** A node on which something changes whenever it is waited for. */
function busy(): { watches: Watches; wait: { forEver: boolean } } {
  const wait = { forEver: false };
  const node = {
    state: heardAt(1000),
    appliedIndex: 1,
    isStopped: false,
    whenApplied(index: number): Promise<boolean> {
      if (wait.forEver) return new Promise(() => undefined);
      node.appliedIndex = index;
      return Promise.resolve(true);
    },
  };
  const page = (after: number): Promise<HistoryPage> => {
    const change = { kind: 'put', key: 'a', value: Buffer.alloc(1) } as const;
    const revisions = after < node.appliedIndex ? [{ revision: node.appliedIndex, changes: [change] }] : [];
    return Promise.resolve({ status: 'complete', revisions, through: node.appliedIndex });
  };
  return { watches: new Watches({ node, clock: { nowMs: () => 0 }, page }), wait };
}

test('a watch leaves no waiters behind', async (t) => {
  const { watches } = busy();
  const watch = await watches.open({ prefix: '' }, 1, 0);
  const heapBytesAfter = async (events: number): Promise<number> => {
    for (let seen = 0; seen < events; seen += 1) await watch.next();
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const before = await heapBytesAfter(10_000);
  const grownBytes = (await heapBytesAfter(50_000)) - before;
  t.true(grownBytes < 2 * 1024 ** 2, `${grownBytes} bytes for 50,000 waits`);
  await watch.return();
});

test('clients that all come back at once get no more watches than others', async (t) => {
  const { watches } = busy();
  const opened = await Promise.allSettled(
    Array.from({ length: 1500 }, () => watches.open({ prefix: '' }, 1, 0)),
  );
  const refused = opened.filter(({ status }) => status === 'rejected');
  t.is(refused.length, 500);
  t.like(refused[0], { reason: { code: 'overloaded' } });
});

test('resuming in the middle of a revision does not repeat its beginning', async (t) => {
  const { watches } = busy();
  const watch = await watches.open({ prefix: '' }, 1, 3);
  t.deepEqual((await watch.next()).value, { type: 'progress', seen: 1, n: 3 });
  await watch.return();
});

test('a waiting watch ends when all are closed', async (t) => {
  const { watches, wait } = busy();
  const watch = await watches.open({ prefix: '' }, 1, 0);
  await watch.next();
  wait.forEver = true;
  const last = watch.next();
  watches.close();
  t.like((await last).value, { type: 'cut-off', why: 'shutting-down' });
});

test('a watch ends when no leader is known for long: another node may have one', async (t) => {
  let nowMs = 0;
  const node = {
    appliedIndex: 1,
    isStopped: false,
    state: heardAt(1000),
    whenApplied(_: number, timeoutMs: number): Promise<boolean> {
      nowMs += timeoutMs;
      return Promise.resolve(false);
    },
  };
  const page = (after: number): Promise<HistoryPage> =>
    Promise.resolve({ status: 'complete', revisions: [], through: after });
  const watch = await new Watches({ node, clock: { nowMs: () => nowMs }, page }).open({ prefix: '' }, 1, 0);
  const next = async (): Promise<unknown> => (await watch.next()).value;
  t.like(await next(), { type: 'progress' });
  t.like(await next(), { type: 'progress' });
  node.state = heardAt(undefined);
  t.like(await next(), { type: 'progress' }, 'there may be an election');
  node.state = heardAt(999);
  t.like(await next(), { type: 'progress' });
  // Who can't campaign, as a learner, keeps the leader that it had.
  node.state = heardAt(0);
  t.like(await next(), { type: 'progress' });
  t.like(await next(), { type: 'cut-off', why: 'no-leader', seen: 1 });
  t.is(await next(), undefined);
});
