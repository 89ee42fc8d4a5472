/** The `Watch` service on a cluster in one process. */

import { PassThrough } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { ServiceError } from '../../../api/service-error.js';
import { restrictTo } from '../access/restrict.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { revisionOfWrite } from '../../../server/etcd/kv/entries.js';
import { EtcdCall } from '../../../server/etcd/protocol/etcd-call.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { ENUMS, type Message } from '../../../api/etcd/messages.js';
import { PENDING_MAX, watchHandlers } from '../../../server/etcd/watch/handlers.js';
import { waitFor } from '../../support/wait-for.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';
import { RARE_SNAPSHOTS } from '../../../apps/testing/memory/snapshots.js';
import { setOf } from '../requests.js';
import { longTest } from '../../support/size.js';

type Response = Message<'WatchResponse'>;

const key = Buffer.from('k');
const EVERY_KEY = { key: Buffer.of(0), range_end: Buffer.of(0) };
const PROGRESS = { progress_request: {} };
const NEVER_MS = 3_600_000;
const { NOPUT } = ENUMS.FilterType;

function openStream(
  t: ExecutionContext,
  { clock }: Cluster,
  { service }: TestNode,
  intervalMs = NEVER_MS,
  call = new EtcdCall(service),
) {
  const requests = new PassThrough({ objectMode: true });
  const sent: Response[] = [];
  const stream = {
    sent,
    /** The client reads nothing until this resolves. */
    stall: Promise.resolve(),
    request: (request: Message<'WatchRequest'>) =>
      void requests.write(decode('WatchRequest', encode('WatchRequest', request))),
    /** Resolves with all responses once one meets the condition. */
    async until(holds: (response: Response) => boolean): Promise<Response[]> {
      await clock.when(() => sent.some(holds), 'a response');
      return sent.splice(0);
    },
    create(request: Message<'WatchCreateRequest'>): Promise<Response[]> {
      stream.request({ create_request: request });
      return stream.until(({ created }) => created === true);
    },
  };
  const send = (response: Response): Promise<void> => {
    sent.push(decode('WatchResponse', encode('WatchResponse', response)));
    return stream.stall;
  };
  const ended = watchHandlers(service, intervalMs)['etcdserverpb.Watch/Watch']!(requests, send, call);
  t.teardown(async () => {
    call.abort();
    await ended;
  });
  return stream;
}

/** Resolves with the etcd revision. */
async function put({ clock }: Cluster, { service }: TestNode, name = 'k', value = 'v'): Promise<number> {
  return revisionOfWrite(await clock.until(service.update(setOf(name, value)), 'a write'));
}

const isProgress = ({ watch_id: id, created }: Response): boolean => id === -1 && created !== true;
const hasEvents = ({ events = [] }: Response): boolean => events.length > 0;
const revisionsOf = (responses: readonly Response[]) =>
  responses.flatMap(({ events = [] }) => events.map(({ kv }) => kv?.mod_revision));

test('a put that replaces an expired key follows its deletion, and has version 1', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const stream = openStream(t, cluster, leader);
  await stream.create({ key });
  const writes = [{ ...setOf('k', 'old'), expiresAt: 1 }, setOf('k', 'new')];
  await cluster.clock.until(leader.service.pipeline(writes, 'linearizable'), 'two writes');
  const responses = await stream.until(({ events = [] }) =>
    events.some(({ kv }) => String(kv?.value) === 'new'),
  );
  const [, deletion, written] = responses.flatMap(({ events = [] }) => events);
  t.is(deletion?.type, ENUMS.EventType.DELETE);
  t.like(written?.kv, { version: 1, mod_revision: deletion?.kv?.mod_revision });
});

test('a duplicate watch id is refused, and the watch with that id continues', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const stream = openStream(t, cluster, leader);
  t.like(await stream.create({ key, watch_id: 7 }), [{ watch_id: 7, created: true }]);
  t.like(await stream.create({ key, watch_id: 7 }), [{ watch_id: -1, created: true, canceled: true }]);
  await put(cluster, leader);
  t.like(await stream.until(hasEvents), [{ watch_id: 7, events: [{ kv: { value: Buffer.from('v') } }] }]);
});

longTest(
  'progress on a follower that lags follows the events, and reaches the revision of the leader',
  async (t) => {
    const delays = new Map<string, number>();
    const cluster = await startCluster({ stateDelaysMs: delays });
    const leader = await cluster.leader();
    const [follower] = cluster.followers();
    const stream = openStream(t, cluster, follower!);
    await stream.create({ key });
    delays.set(follower!.id, 100);
    const watched = await put(cluster, leader);
    const other = await put(cluster, leader, 'other');
    await cluster.clock.until(leader.service.grantLease(60_000), 'an entry without changes');
    stream.request(PROGRESS);
    const responses = await stream.until(isProgress);
    t.deepEqual(revisionsOf(responses), [watched]);
    t.like(responses.at(-1), { watch_id: -1, header: { revision: other } });
  },
);

longTest('progress is neither ahead of the events of a slow client nor behind them', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const written: number[] = [];
  const write = async (): Promise<number> =>
    written.push(await put(cluster, leader, 'k', 'v'.repeat(100_000)));
  for (let count = 0; count < 20; count += 1) await write();
  const stream = openStream(t, cluster, leader);
  stream.request({ create_request: { key, start_revision: 1 } });
  stream.request(PROGRESS);
  while (!stream.sent.some(isProgress)) {
    const writing = write();
    stream.stall = writing.then(() => undefined);
    await writing;
  }
  await write();
  const responses = await stream.until(({ header }) => header?.revision === written.at(-1));
  const at = responses.findIndex(isProgress);
  const revision = responses[at]!.header!.revision!;
  t.true(revision >= written[19]!);
  t.deepEqual(
    revisionsOf(responses.slice(0, at)),
    written.filter((one) => one <= revision),
  );
  t.deepEqual(revisionsOf(responses), written);
});

test('no progress names a revision before the start of a watch', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const newest = await put(cluster, leader);
  const stream = openStream(t, cluster, leader, 1);
  await stream.create({ key, start_revision: newest + 2, progress_notify: true, watch_id: 1 });
  stream.request(PROGRESS);
  stream.request({ create_request: { key, progress_notify: true, watch_id: 2 } });
  await cluster.clock.when(() => stream.sent.length > 0, 'the second watch');
  await waitFor('two notifications', () => stream.sent.length >= 3);
  for (const response of stream.sent) t.like(response, { watch_id: 2, header: { revision: newest } });
  const next = await put(cluster, leader, 'other');
  const notification = await waitFor('progress', () => stream.sent.find(({ watch_id: id }) => id === 1));
  t.is(notification.header?.revision, next);
});

longTest('a watch from now gets exactly the events after the revision of its creation', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const stream = openStream(t, cluster, cluster.followers()[0]!);
  const written: number[] = [];
  for (let id = 1; id <= 20; id += 1) {
    stream.request({ create_request: { ...EVERY_KEY, watch_id: id } });
    written.push(...(await Promise.all(['a', 'b', 'c'].map((name) => put(cluster, leader, name)))));
  }
  stream.request(PROGRESS);
  const responses = await stream.until(isProgress);
  for (let id = 1; id <= 20; id += 1) {
    const [created, ...rest] = responses.filter(({ watch_id: watchId }) => watchId === id);
    t.deepEqual(
      revisionsOf(rest),
      written.filter((revision) => revision > created!.header!.revision!),
    );
  }
});

longTest(
  'the events of a revision are in one response, or in fragments with nothing between them',
  async (t) => {
    const cluster = await startCluster({ size: 1 });
    const leader = await cluster.leader();
    const stream = openStream(t, cluster, leader);
    for (const fragment of [true, false, true]) await stream.create({ ...EVERY_KEY, fragment });
    const ops = ['a', 'b', 'c', 'd', 'e'].map((name) => setOf(name, 'v'.repeat(800_000)));
    await cluster.clock.until(leader.service.update({ op: 'txn', checks: [], ops }), 'a transaction');
    stream.request(PROGRESS);
    const responses = (await stream.until(isProgress)).filter(hasEvents);
    t.deepEqual(
      responses.map(
        ({ watch_id: id, events, fragment }) => `${id}: ${events?.length}${fragment === true ? '+' : ''}`,
      ),
      ['0: 2+', '0: 2+', '0: 1', '1: 5', '2: 2+', '2: 2+', '2: 1'],
    );
  },
);

longTest(
  'a revision that the cluster never had cancels the watch; one that a follower lacks does not',
  async (t) => {
    const delays = new Map<string, number>();
    const cluster = await startCluster({ stateDelaysMs: delays });
    const leader = await cluster.leader();
    const [follower] = cluster.followers();
    const stream = openStream(t, cluster, follower!);
    delays.set(follower!.id, 100);
    for (let count = 0; count < 3; count += 1) await put(cluster, leader);
    const newest = leader.service.etcdRevision();
    await stream.create({ key, start_revision: newest + 1 });
    await stream.create({ key, start_revision: 2 ** 62 });
    stream.request({ create_request: { key, start_revision: newest + 1_000_000 } });
    t.like(await stream.until(({ canceled }) => canceled === true), [
      { watch_id: 2, created: true },
      { watch_id: 2, canceled: true, compact_revision: newest },
    ]);
    const next = await put(cluster, leader);
    t.like(await stream.until(hasEvents), [{ watch_id: 0, events: [{ kv: { mod_revision: next } }] }]);
    t.is(follower!.service.watchStats().watches, 2);
  },
);

longTest(
  'a delete that is applied with continuations arrives in one response, and spares other watches',
  async (t) => {
    const cluster = await startCluster({ size: 1 });
    const { clock } = cluster;
    const leader = await cluster.leader();
    const { service } = leader;
    for (let first = 0; first < 3000; first += 1000) {
      const ops = Array.from({ length: 1000 }, (_, at) => setOf(`a/${first + at}`, 'v'));
      await clock.until(service.update({ op: 'txn', checks: [], ops }), 'a transaction');
    }
    const stream = openStream(t, cluster, leader);
    await stream.create({ key: Buffer.from('a/'), range_end: Buffer.from('a0') });
    const other = await clock.until(service.openWatch({ key: 'b' }, undefined), 'another watch');
    await clock.until(service.update({ op: 'delete-prefix', prefix: 'a/' }), 'a delete');
    t.false(other.isReadable);
    const [deletes] = await stream.until(hasEvents);
    t.is(new Set(deletes!.events!.map(({ kv }) => String(kv?.key))).size, 3000);
    const next = await put(cluster, leader, 'a/next');
    t.deepEqual(revisionsOf(await stream.until(hasEvents)), [next]);
  },
);

longTest('a watch continues across an installed snapshot without a gap or a repeat', async (t) => {
  const creator = { intervalMs: 50, thresholdBytes: 1500, filesMax: 2, trailingLogBytes: 0 };
  const cluster = await startCluster({ snapshots: { ...RARE_SNAPSHOTS, creator } });
  const leader = await cluster.leader();
  const [away, other] = cluster.followers();
  const stream = openStream(t, cluster, away!);
  await stream.create({ key });
  const written = [await put(cluster, leader)];
  const before = await stream.until(hasEvents);
  cluster.partition([leader, other!]);
  for (let at = 0; at < 20; at += 1) written.push(await put(cluster, leader, 'k', 'v'.repeat(100)));
  await cluster.clock.when(
    () => leader.node.state.log.base.index > away!.node.state.log.lastIndex,
    'a cut log',
  );
  cluster.heal();
  await cluster.clock.when(() => away!.node.appliedIndex >= leader.node.appliedIndex, 'the snapshot');
  written.push(await put(cluster, leader));
  stream.request(PROGRESS);
  t.deepEqual(revisionsOf([...before, ...(await stream.until(isProgress))]), written);
});

test('a watch starts at the revision of a compaction, but not just before it in the same entry', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const written = await Promise.all(['a', 'b', 'c', 'd'].map((name) => put(cluster, leader, name)));
  const revision = written.at(-1)!;
  t.is(written.at(-2), revision - 1);
  await put(cluster, leader);
  await cluster.clock.until(
    leader.service.maintain({ op: 'compact', etcdRevision: revision }),
    'a compaction',
  );
  const stream = openStream(t, cluster, leader);
  stream.request({ create_request: { ...EVERY_KEY, start_revision: revision - 1 } });
  stream.request({ create_request: { ...EVERY_KEY, start_revision: revision } });
  const responses = await stream.until(hasEvents);
  t.like(responses, [{ created: true }, { canceled: true, compact_revision: revision }, { created: true }]);
  t.is(revisionsOf(responses)[0], revision);
});

test('a watch on a range that the user may read in part leaves out the other keys', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const principal = {
    name: 'alice',
    keys: new KeyRights([{ prefix: 'app/', right: 'read' }]),
    isAdmin: false,
  };
  const guarded = restrictTo(leader.service, principal, (needs) => new ServiceError('forbidden', needs));
  const stream = openStream(t, cluster, leader, NEVER_MS, new EtcdCall(guarded));
  t.like(await stream.create({ key: Buffer.from('o'), range_end: Buffer.from('p') }), [{ canceled: true }]);
  await stream.create(EVERY_KEY);
  await put(cluster, leader, 'other');
  const visible = await put(cluster, leader, 'app/1');
  t.deepEqual(revisionsOf(await stream.until(hasEvents)), [visible]);
});

longTest('watches that are requested together share their rounds, and are confirmed in order', async (t) => {
  const delays = new Map<string, number>();
  const cluster = await startCluster({ stateDelaysMs: delays });
  const leader = await cluster.leader();
  const [follower] = cluster.followers();
  delays.set(follower!.id, 100);
  const acknowledged = await put(cluster, leader);
  let rounds = 0;
  const readIndex = leader.node.readIndex.bind(leader.node);
  leader.node.readIndex = (...args) => ((rounds += 1), readIndex(...args));
  const stream = openStream(t, cluster, follower!);
  const ids = Array.from({ length: 2 * PENDING_MAX }, (_, id) => id);
  // Those with a start revision need no round, and must not overtake the others.
  for (const id of ids)
    stream.request({ create_request: { key, start_revision: id % 3 === 1 ? 1 : 0, filters: [NOPUT] } });
  const created = await stream.until(({ watch_id: id }) => id === ids.at(-1));
  t.deepEqual(
    created.map(({ watch_id: id }) => id),
    ids,
  );
  for (const id of ids) if (id % 3 !== 1) t.is(created[id]?.header?.revision, acknowledged);
  t.true(rounds > 0 && rounds <= 4, `${rounds} rounds`);
});

test('requests that arrive together take effect in their order, also at the limit of watches', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const stream = openStream(t, cluster, leader);
  for (let count = 0; count < 998; count += 1) stream.request({ create_request: { key } });
  await stream.until(({ watch_id: id }) => id === 997);
  const create = (id: number, start = 0) => ({
    create_request: { key, watch_id: id, start_revision: start },
  });
  const cancel = { cancel_request: { watch_id: 5000 } };
  for (const request of [create(5000), create(5000), cancel, create(5000, 1), create(5001, 1), PROGRESS])
    stream.request(request);
  t.like(await stream.until(isProgress), [
    { watch_id: 5000, created: true, canceled: false },
    { watch_id: -1, created: true, canceled: true },
    { watch_id: 5000, created: false, canceled: true },
    { watch_id: 5000, created: true, canceled: false },
    { watch_id: 5001, created: true, canceled: false },
    { watch_id: -1, created: false },
  ]);
  t.is(leader.service.watchStats().watches, 1000);
});

test('the end of a stream closes the watches that it has not confirmed yet', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  const call = new EtcdCall(leader.service);
  const stream = openStream(t, cluster, leader, NEVER_MS, call);
  stream.stall = new Promise(() => undefined);
  for (let count = 0; count < 10; count += 1) stream.request({ create_request: { key } });
  const open = (): number => leader.service.watchStats().watches;
  await cluster.clock.when(() => open() === 10, 'all are open');
  t.is(stream.sent.length, 1);
  call.abort();
  await cluster.clock.when(() => open() === 0, 'all are closed');
});
