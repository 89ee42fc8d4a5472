/** Writes that wait for the start of a stream, and the search for a node with the history. */

import test, { type ExecutionContext } from 'ava';
import { CompactedError } from 'quorumkv-client';
import { PATHS } from '../../api/paths.js';
import { waitFor } from '../support/wait-for.js';
import { longTest } from '../support/size.js';
import { clientOf, errorOf, held } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { broken, hung, ok, problem, refusing, type Step } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

const onPath =
  (path: string, special: Step, step: Step): Step =>
  (response, seen, socket) =>
    (seen.path === path ? special : step)(response, seen, socket);

test('the events of a queue show a job that their client cancels at once', async (t) => {
  const store = await startProxiedNode(t);
  // A later read shows that the client has sent all that it was going to.
  const waiting: (() => void)[] = [];
  const late: Step = (...request) => void waiting.push(() => store.step(...request));
  const node = await store.serve(onPath(PATHS.list, late, store.step));
  const kv = clientOf(t, node.address);
  const queue = kv.queue('q');
  const { id } = await queue.enqueue('v');
  const [event, cancelled] = [queue.events().next(), queue.cancel(id)];
  event.catch(() => undefined);
  await waitFor('the start is being read', () => waiting.length > 0);
  await kv.get('other');
  t.like(await clientOf(t, node.address).queue('q').stats(), { waiting: 1 });
  waiting[0]!();
  await cancelled;
  t.like((await event).value, { id });
});

test('a write that waits for a start keeps its time limit and its signal, and ends with the watch', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve(onPath(PATHS.list, hung, store.step));
  const { kv, advance } = clientWithStoppedClock(t, node.address);
  const watch = kv.watch({ key: 'k' });
  const stop = new AbortController();
  const late = errorOf(t, kv.set('a', 'v', { timeoutMs: 100 }));
  const aborted = errorOf(t, kv.set('b', 'v', { signal: stop.signal }));
  const patient = kv.set('c', 'v');
  stop.abort();
  advance(100);
  t.like(await late, { code: 'timeout', outcome: 'not-applied' });
  t.like(await aborted, { code: 'aborted', outcome: 'not-applied' });
  await watch.return?.();
  await patient;
  t.deepEqual([...(await store.entries()).keys()], ['c']);
});

const compacted = (oldestRevision: string): Step =>
  problem('revision-compacted', { body: { oldestRevision, askAnotherNode: true } });

/** A new member, whose history is too short for any watch, and a message that is older. */
async function startNewMember(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const member = await store.serve(onPath(PATHS.watch, compacted('90'), store.step));
  const { revision: fromRevision } = await clientOf(t, member.address).publish('c', 'old');
  return { store, member, fromRevision };
}

test('a subscriber gets a message that a new member lacks from a node that has it', async (t) => {
  const { store, member, fromRevision } = await startNewMember(t);
  const old = await store.serve();
  const kv = clientOf(t, [member.address, old.address]);
  // The nodes take turns, so one of the two subscribers begins at the new member.
  for (let turn = 0; turn < 2; turn += 1) {
    const messages = await kv.subscribe('c', { fromRevision });
    t.like((await messages.next()).value, { value: 'old' });
    await messages.close();
  }
  t.true(member.seen.some(({ path }) => path === PATHS.watch));
});

test('a client that knows only the new member learns of the others before its watch gives up', async (t) => {
  const { store, member, fromRevision } = await startNewMember(t);
  const old = await store.serve();
  const refuse = problem('revision-compacted', {
    headers: { 'kv-members': '5' },
    body: { askAnotherNode: true },
  });
  member.script(
    onPath(PATHS.watch, refuse, ok({ members: [{ http: member.address }, { http: old.address }] })),
  );
  const events = clientOf(t, member.address).watch({ key: 'pubsub/c' }, { fromRevision });
  t.like((await events.next()).value, { value: 'old' });
});

longTest('a watch waits for the node with the history, if that is down for a moment', async (t) => {
  const { store, member, fromRevision } = await startNewMember(t);
  const old = await store.serve(store.step, broken, broken, broken, store.step);
  const kv = clientOf(t, [member.address, old.address]);
  while (old.seen.length === 0) await kv.get('k', { consistency: 'stale' });
  t.like((await kv.watch({ key: 'pubsub/c' }, { fromRevision }).next()).value, { value: 'old' });
});

test('a watch that no node can serve fails at once, with the longest history', async (t) => {
  const store = await startProxiedNode(t);
  const body = { oldestRevision: '90', oldestRevisionElsewhere: '80' };
  const member = await store.serve(problem('revision-compacted', { body }));
  const kv = clientOf(t, [member.address, await refusing()]);
  const error = await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next());
  t.true(error instanceof CompactedError);
  t.like(error, { oldestRevision: '80' });
  t.is(member.seen.length, 1);
});

longTest(
  'if the node with the history stays out of reach, a read and a resumed watch end in time',
  async (t) => {
    const store = await startProxiedNode(t);
    const ended: Step = (response) =>
      void response.writeHead(200, { 'content-type': 'text/event-stream' }).end();
    const member = await store.serve(ended, compacted('90'));
    const { kv } = clientWithStoppedClock(t, member.address, { timeoutMs: 50 });
    const compaction = { code: 'revision-compacted', oldestRevision: '90', retryable: false };
    t.like(await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next()), compaction);
    t.like(await errorOf(t, kv.get('k', { revision: '1' })), compaction);
  },
);

test('a watch that a shared stream refuses asks on its own, which a gateway may send elsewhere', async (t) => {
  const store = await startProxiedNode(t);
  const error = {
    status: 410,
    code: 'revision-compacted',
    detail: 'gone',
    retryable: false,
    askAnotherNode: true,
    outcome: 'not-applied',
  };
  const refuse: Step = (response) =>
    void response.end(JSON.stringify({ accepted: true, refused: [{ id: 1, error }] }));
  const gateway = await store.serve(onPath(PATHS.changeStream, refuse, store.step));
  const kv = clientOf(t, gateway.address);
  const { revision: fromRevision } = await kv.publish('c', 'old');
  await kv.subscribe('other');
  t.like((await (await kv.subscribe('c', { fromRevision })).next()).value, { value: 'old' });
});

test('a release does not wait for the start of a watch, which shows it all the same', async (t) => {
  const store = await startProxiedNode(t);
  const late = held(store.step);
  const node = await store.serve(onPath(PATHS.list, late.step, store.step));
  const kv = clientOf(t, node.address);
  const [lock, lease] = [await kv.lock('a/lock', { ttlMs: '1h' }), await kv.lease({ ttlMs: '1h' })];
  await lease.set('a/leased', 'v');
  const watch = kv.watch({ prefix: 'a/' });
  await lock.release();
  await lease.revoke();
  late.release();
  for (const key of ['a/lock', 'a/leased']) t.like((await watch.next()).value, { type: 'delete', key });
});
