/** `Txn` on a cluster in one process. */

import test from 'ava';
import { kvHandlers } from '../../../server/etcd/kv/handlers.js';
import { EtcdCall } from '../../../server/etcd/protocol/etcd-call.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { ENUMS, type Message, type Received } from '../../../api/etcd/messages.js';
import { etcdErrorOf } from '../../../server/etcd/protocol/status.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';
import { longTest } from '../../support/size.js';

type Op = Message<'RequestOp'>;
type Txn = Message<'TxnRequest'>;

const bytes = (text: string): Buffer => Buffer.from(text);
const put = (key: string, value = 'v'): Op => ({ request_put: { key: bytes(key), value: bytes(value) } });
const remove = (key: string): Op => ({ request_delete_range: { key: bytes(key) } });
const nested = (txn: Txn): Op => ({ request_txn: txn });
const get = (key: string, options: Message<'RangeRequest'> = {}): Op => ({
  request_range: { key: bytes(key), ...options },
});
const hasValue = (key: string, value: string): Message<'Compare'> => ({
  key: bytes(key),
  target: ENUMS.CompareTarget.VALUE,
  value: bytes(value),
});
const TO_END = { range_end: Buffer.of(0) };

function clientOf({ clock }: Cluster, { service }: TestNode) {
  const handler = kvHandlers(service)['etcdserverpb.KV/Txn']!;
  const send = async (txn: Txn): Promise<Received<'TxnResponse'>> => {
    try {
      const answer = await handler(
        decode('TxnRequest', encode('TxnRequest', txn)) as Received<'TxnRequest'>,
        new EtcdCall(service),
      );
      return decode('TxnResponse', encode('TxnResponse', answer)) as Received<'TxnResponse'>;
    } catch (error) {
      throw etcdErrorOf(error) ?? error;
    }
  };
  return Object.assign((txn: Txn) => clock.until(send(txn), 'an answer'), { send });
}

/** The values that each range found, and the outcome of each nested transaction. */
function summarize({ succeeded, responses }: Received<'TxnResponse'>): unknown[] {
  const found = responses.map(({ response_range: range, response_txn: txn }) =>
    txn === null ? (range?.kvs.map(({ value }) => String(value)).join() ?? 'written') : summarize(txn),
  );
  return [succeeded, ...found];
}

async function start() {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const follower = cluster.followers()[0]!;
  return { cluster, leader, follower, txn: clientOf(cluster, follower) };
}

longTest('the compares of a nested transaction see the state before the outer one', async (t) => {
  const { txn } = await start();
  await txn({ success: [put('a', '1')] });
  const inner = { compare: [hasValue('a', '2')], success: [put('b', 'new')], failure: [put('b', 'old')] };
  const outer = { compare: [hasValue('a', '1')], success: [get('a'), nested(inner)] };
  const answer = await txn({ success: [put('a', '2'), nested(outer), get('a', TO_END)] });
  t.is(answer.responses[0]?.response_put?.header?.revision, answer.header?.revision);
  t.deepEqual(summarize(answer), [true, 'written', [true, '2', [false, 'written']], '2,old']);
});

test('a key that nested transactions could write twice is refused', async (t) => {
  const { txn } = await start();
  const [puts, deletes] = [nested({ failure: [put('a')] }), nested({ success: [remove('a')] })];
  for (const success of [
    [put('a'), puts],
    [puts, puts],
    [remove('a'), puts],
    [put('a'), deletes],
  ])
    await t.throwsAsync(txn({ success }), { message: /duplicate key/ });
  const deep = Array.from({ length: 129 }).reduce<Txn>((inner) => ({ success: [nested(inner)] }), {});
  await t.throwsAsync(txn({ success: [put('a'), nested(deep)] }));
  t.deepEqual(summarize(await txn({ success: [get('a')] })), [true, '']);
});

test('a transaction reads earlier revisions, and changes nothing if its branch lacks one', async (t) => {
  const { txn } = await start();
  const { revision } = (await txn({ success: [put('a', '1'), put('b', '1')] })).header!;
  await txn({ success: [put('a', '2'), remove('b')] });
  const reads = [get('a', { revision, ...TO_END }), get('a', { revision }), get('a')];
  t.deepEqual(summarize(await txn({ success: reads })), [true, '1,1', '1', '2']);
  const future = get('a', { revision: revision * 1000 });
  const answer = await txn({ success: [get('a'), put('a', '3'), ...reads], failure: [future] });
  t.true(answer.responses[0]!.response_range!.header!.revision < answer.header!.revision);
  t.deepEqual(summarize(answer), [true, '2', 'written', '1,1', '1', '3']);
  for (const success of [[put('a', '4'), future], [future]])
    await t.throwsAsync(txn({ success }), { message: /future revision/ });
  t.deepEqual(summarize(await txn({ success: [get('a')] })), [true, '3']);
});

longTest('a transaction that only reads takes no entry, and sees one revision beside writes', async (t) => {
  const { cluster, leader, txn } = await start();
  const long = (at: number): string => String(at).repeat(3000);
  const writer = clientOf(cluster, leader);
  const write = (at: number): Txn => ({ success: ['a', 'b', 'c'].map((key) => put(key, long(at))) });
  await writer(write(0));
  const before = leader.node.appliedIndex;
  const compare = [{ key: bytes('a'), ...TO_END, result: ENUMS.CompareResult.GREATER, version: 0 }];
  const read = { compare, success: [get('a'), get('b', TO_END)] };
  t.deepEqual(summarize(await txn(read)), [true, long(0), `${long(0)},${long(0)}`]);
  t.is(leader.node.appliedIndex, before);
  const writeAll = async (): Promise<void> => {
    for (let at = 1; at < 30; at += 1) await writer.send(write(at));
  };
  const readAll = async (): Promise<void> => {
    for (let value = ''; value !== long(29);) {
      const [, first, others] = summarize(await txn.send(read));
      value = String(first);
      t.true(others === `${value},${value}`);
    }
  };
  await cluster.clock.until(Promise.all([writeAll(), readAll()]), 'all are done');
});

test('a serializable transaction is answered without a leader', async (t) => {
  const { cluster, follower, txn } = await start();
  await txn({ success: [put('a', '1')] });
  await txn({ success: [get('a')] });
  for (const other of cluster.nodes.filter((one) => one !== follower))
    await cluster.stop(other.node.state.id);
  const success = [get('a', { serializable: true }), get('a', { serializable: true, ...TO_END })];
  t.deepEqual(summarize(await txn({ compare: [hasValue('a', '1')], success })), [true, '1', '1']);
  await t.throwsAsync(txn({ success: [...success, get('a')] }));
});
