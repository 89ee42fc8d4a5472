/** The conditional put of Kubernetes shares log entries, and answers as any other transaction. */

import test from 'ava';
import { decode, encode } from '../../../api/etcd/codec.js';
import { ENUMS, type Message, type Received } from '../../../api/etcd/messages.js';
import { ServiceError } from '../../../api/service-error.js';
import { indexOfRevision } from '../../../state-machine/kv/layout/etcd-revision.js';
import { GuardedService, fixedRights } from '../../../server/access/guarded-service.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { revisionOfEvent } from '../../../server/etcd/kv/entries.js';
import { kvHandlers } from '../../../server/etcd/kv/handlers.js';
import { EtcdCall } from '../../../server/etcd/protocol/etcd-call.js';
import type { ClientService } from '../../../server/service/service.js';
import { restrictTo } from '../access/restrict.js';
import { startCluster, type Cluster, type ClusterOptions, type TestNode } from '../cluster.js';
import { caughtUp, ended, read, setOf, write } from '../requests.js';
import { longTest } from '../../support/size.js';

type Txn = Message<'TxnRequest'>;
type Response = Received<'TxnResponse'>;

function putIf(name: string, revision: number, options: Message<'PutRequest'> = {}): Txn {
  const key = Buffer.from(name);
  return {
    compare: [{ key, target: ENUMS.CompareTarget.MOD, mod_revision: revision }],
    success: [{ request_put: { key, value: Buffer.from(`after ${revision}`), ...options } }],
    failure: [{ request_range: { key } }],
  };
}

async function send({ service }: TestNode, txn: Txn, client: ClientService = service): Promise<Response> {
  const request = decode('TxnRequest', encode('TxnRequest', txn)) as Received<'TxnRequest'>;
  const answer = await kvHandlers(service)['etcdserverpb.KV/Txn']!(request, new EtcdCall(client));
  return decode('TxnResponse', encode('TxnResponse', answer)) as Response;
}

const revisionOf = ({ header }: Response): number => header!.revision;
const foundRevisions = ({ responses }: Response): number[] =>
  responses[0]!.response_range!.kvs.map((entry) => entry.mod_revision);

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster(options);
  const leader = await cluster.leader();
  await write(cluster, leader, 'first', '');
  await caughtUp(cluster);
  const run = <T>(work: Promise<T>): Promise<T> => cluster.clock.until(work, 'an answer');
  return { cluster, leader, run };
}

/** The virtual clock ends one read at a time, whereas a cache answers them in the same turn. */
function endReadsTogether({ clock }: Cluster, { store: { metadata } }: TestNode): void {
  const readRevision = metadata.etcdRevisionOfKey.bind(metadata);
  let last = Promise.resolve(0);
  metadata.etcdRevisionOfKey = async (key) => {
    const revision = readRevision(key);
    last = revision;
    await new Promise<void>((resolve) => clock.soon(resolve));
    await last;
    return revision;
  };
}

test('conditional puts share an entry, and each has its own revision in reads and watches', async (t) => {
  const { cluster, run } = await start();
  const node = cluster.followers()[0]!;
  endReadsTogether(cluster, node);
  const keys = ['p/a', 'p/b', 'p/c', 'p/d'];
  const watch = await run(node.service.openWatch({ prefix: 'p/' }, undefined));
  t.teardown(() => watch.close());
  const putAll = async (known: readonly number[]): Promise<number[]> =>
    (await run(Promise.all(keys.map((key, at) => send(node, putIf(key, known[at] ?? 0)))))).map(revisionOf);
  const created = await putAll([]);
  const updated = await putAll(created);
  t.is(indexOfRevision(updated[2]!), indexOfRevision(updated[3]!));
  t.is(new Set([...created, ...updated]).size, 8);

  const events = await run(watch.read());
  t.deepEqual('type' in events ? events : events.map(revisionOfEvent), [...created, ...updated]);
  const range = { key: Buffer.from('p/'), range_end: Buffer.from('p0'), revision: updated[2]! };
  await run(node.service.compact(range.revision));
  const listed = await run(send(node, { success: [{ request_range: range }] }));
  t.deepEqual(foundRevisions(listed), [...updated.slice(0, 3), created[3]]);
  const refused = await run(send(node, putIf('p/d', updated[2]!)));
  t.false(refused.succeeded, 'another revision of the same entry does not match');
});

longTest('a conditional put answers exactly as a transaction that has its compare twice', async (t) => {
  const record = async (rewrite: (txn: Txn) => Txn): Promise<unknown[]> => {
    const { cluster, leader, run } = await start({ size: 1, dataBytesMax: 10_000 });
    const { service } = leader;
    const answers: unknown[] = [];
    const ann = new GuardedService(service, { ...fixedRights(undefined), author: { user: 'ann' } });
    const ask = async (txn: Txn, client = ann): Promise<number> => {
      const answer = await run(send(leader, rewrite(txn), client).catch(String));
      answers.push(answer, (await run(service.read(['p/a'], 'linearizable'))).entries);
      return typeof answer === 'string' ? 0 : revisionOf(answer);
    };
    await run(service.keepHistory({ prefix: 'p/' }));
    await run(service.grantLease(60_000, 7));
    let known = await ask({ ...putIf('p/a', 0), failure: [] });
    for (const wrong of [-1, 0, 1, known - 1, known + 1]) await ask(putIf('p/a', wrong));
    for (const revision of [0, known]) await ask(putIf('p/a', revision, { lease: 8 }));
    await ask(putIf('p/a', known, { value: Buffer.alloc(20_000) }));
    const reader = { name: 'bob', isAdmin: false, keys: new KeyRights([{ prefix: '', right: 'read' }]) };
    await ask(
      putIf('p/a', known),
      restrictTo(service, reader, (needs) => new ServiceError('forbidden', needs)),
    );
    await ask(putIf('p/a', known, { key: Buffer.from('other') }));
    for (const options of [{ lease: 7 }, { ignore_lease: true }, {}, { prev_kv: true }])
      known = await ask(putIf('p/a', known, options));
    const { changes } = await run(service.keptChanges({ prefix: 'p/', limit: 10 }, 'linearizable'));
    t.like(changes, Array(5).fill({ origin: { author: { user: 'ann' } } }));
    await run(service.update({ ttlMs: 20, ...setOf('brief', '') }));
    known = service.etcdRevision();
    await cluster.clock.run(50);
    await ask(putIf('brief', known));
    return answers;
  };
  t.deepEqual(
    await record((txn) => txn),
    await record((txn) => ({ ...txn, compare: [...txn.compare!, ...txn.compare!] })),
  );
});

longTest('of conditional puts on one key, one succeeds, and the others get its value', async (t) => {
  const { cluster, leader, run } = await start();
  let known = 0;
  // A race that is lost to another node takes a second entry.
  for (const [nodes, entries] of [
    [cluster.nodes, 5],
    [Array<TestNode>(16).fill(leader), 16],
  ] as const) {
    const [txn, before] = [putIf('a', known), leader.node.appliedIndex];
    const answers = await run(Promise.all(nodes.map((node) => send(node, txn))));
    const won = answers.filter(({ succeeded }) => succeeded).map(revisionOf);
    t.is(won.length, 1);
    for (const answer of answers) if (!answer.succeeded) t.deepEqual(foundRevisions(answer), won);
    await caughtUp(cluster);
    t.is(leader.node.appliedIndex - before, entries);
    known = won[0]!;
  }
});

longTest('a conditional put whose outcome is unknown is not proposed again', async (t) => {
  const { cluster, leader } = await start();
  const [lagging, other] = cluster.followers() as [TestNode, TestNode];
  const before = leader.node.appliedIndex;
  cluster.partitionConsensus([leader, other]);
  t.like(await ended(cluster, send(lagging, putIf('a', 0))), { as: 'timeout unknown' });
  t.is(await read(cluster, leader, 'a'), 'after 0');
  t.is(leader.node.state.log.lastIndex, before + 1);
});

longTest('a conditional put ends in time on a node whose state does not answer', async (t) => {
  const stateDelaysMs = new Map<string, number>();
  const { cluster } = await start({ stateDelaysMs });
  const node = cluster.followers()[0]!;
  stateDelaysMs.set(node.id, 3_600_000);
  t.regex((await ended(cluster, send(node, putIf('a', 0)))).as, /^timeout/);
});
