/** A `Range` of more than one page: its options, its revision, and the bound on its memory. */

import { PassThrough } from 'node:stream';
import test from 'ava';
import fc from 'fast-check';
import { Charge, MemoryBudget } from '../../../server/common/memory-budget.js';
import { kvHandlers } from '../../../server/etcd/kv/handlers.js';
import { createReserve } from '../../../server/etcd/kv/range/reserve.js';
import { EtcdCall } from '../../../server/etcd/protocol/etcd-call.js';
import { decode, encode } from '../../../api/etcd/codec.js';
import type { Message, Received } from '../../../api/etcd/messages.js';
import type { ListQuery } from '../../../store/queries.js';
import { ServiceError } from '../../../api/service-error.js';
import type { ClientService } from '../../../server/service/service.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';
import { setOf } from '../requests.js';
import { bySize, longTest } from '../../support/size.js';

type KeyValue = Received<'KeyValue'>;

const KEYS = 2300;
const PREFIX = { key: Buffer.from('r/'), range_end: Buffer.from('r0') };
const keyAt = (at: number): string => `r/${1000 + at}`;

let clock: Cluster['clock'];
let service: TestNode['service'];

test.before(async () => {
  const cluster = await startCluster({ size: 1 });
  ({ clock } = cluster);
  ({ service } = await cluster.leader());
  await clock.until(service.maintain({ op: 'keep-previous' }), 'previous values');
  // Scattered, and some keys twice, so that every sort target gives another order.
  for (let first = 0; first < KEYS + 500; first += 100) {
    const ops = Array.from({ length: 100 }, (_, at) =>
      setOf(keyAt(((first + at) * 7) % KEYS), String((first + at * 31) % 997)),
    );
    await clock.until(service.update({ op: 'txn', checks: [], ops }), 'a transaction');
  }
});

/** @param beforePage called before each page but the first */
async function range(request: Message<'RangeRequest'>, beforePage?: (query: ListQuery) => Promise<unknown>) {
  const list: ClientService['list'] = async (query, consistency) => {
    if (query.after !== undefined) await beforePage?.(query);
    return service.list(query, consistency);
  };
  const call = new EtcdCall(
    new Proxy(service, { get: (_, name): unknown => (name === 'list' ? list : Reflect.get(service, name)) }),
  );
  const received = decode('RangeRequest', encode('RangeRequest', request)) as Received<'RangeRequest'>;
  const answer = Promise.resolve(kvHandlers(service)['etcdserverpb.KV/Range']!(received, call));
  const bytes = encode('RangeResponse', await clock.until(answer, 'a range', Infinity));
  call.abort();
  return decode('RangeResponse', bytes) as Received<'RangeResponse'>;
}

const textOf = ({ key, value, mod_revision: revision }: KeyValue): string =>
  `${String(key)}=${String(value)}@${revision}`;

const ASCENDING: readonly ((one: KeyValue, other: KeyValue) => number)[] = [
  (one, other) => Buffer.compare(one.key, other.key),
  (one, other) => one.version - other.version,
  (one, other) => one.create_revision - other.create_revision,
  (one, other) => one.mod_revision - other.mod_revision,
  (one, other) => Buffer.compare(one.value, other.value),
];

longTest.serial('sorting, filters and limits apply to the whole range, not to its pages', async (t) => {
  const all = (await range(PREFIX)).kvs;
  t.deepEqual(
    all.map(({ key }) => String(key)),
    Array.from({ length: KEYS }, (_, at) => keyAt(at)),
  );
  const revision = fc.constantFrom(0, 0, 0, all[300]!.mod_revision, all[1500]!.create_revision);
  const options = fc.record({
    limit: fc.constantFrom(0, -1, 1, 999, 1000, 1001, KEYS - 1, KEYS),
    sort_order: fc.nat(2),
    sort_target: fc.nat(4),
    keys_only: fc.boolean(),
    min_mod_revision: revision,
    max_create_revision: revision,
  });
  for (const request of fc.sample(options, { seed: 42, numRuns: bySize({ short: 8, long: 40 }) })) {
    const { sort_order: order, min_mod_revision: modMin, max_create_revision: createMax } = request;
    const limit = request.limit > 0 ? request.limit : Infinity;
    const expected = all
      .slice(0, order + modMin + createMax === 0 ? limit + 1 : Infinity)
      .filter((kv) => kv.mod_revision >= modMin && kv.create_revision <= (createMax || Infinity))
      .sort((one, other) => ASCENDING[request.sort_target]!(one, other) * (order === 2 ? -1 : 1))
      .map((kv) => textOf(request.keys_only ? { ...kv, key: kv.key, value: Buffer.alloc(0) } : kv));
    const { kvs, more, count } = await range({ ...PREFIX, ...request });
    t.deepEqual(
      [kvs.map(textOf).join(), more, count],
      [expected.slice(0, limit).join(), expected.length > limit, KEYS],
      JSON.stringify(request),
    );
  }
  t.like(await range({ ...PREFIX, count_only: true, limit: 1 }), { kvs: [], more: false, count: KEYS });
});

longTest.serial('a range shows none of the writes that happen between its pages', async (t) => {
  const before = await range(PREFIX);
  let pages = 0;
  const during = await range(PREFIX, () => {
    pages += 1;
    const ops = [setOf(keyAt(2100 + pages), 'new'), setOf(`r/z${pages}`, 'new')];
    return service.update({
      op: 'txn',
      checks: [],
      ops: [...ops, { op: 'delete', key: keyAt(2200 + pages) }],
    });
  });
  t.is(pages, 2);
  t.deepEqual(during.kvs.map(textOf), before.kvs.map(textOf));
  t.like(during, { count: KEYS, header: { revision: before.header!.revision } });
});

longTest.serial('a compaction between the pages fails only a range that named its revision', async (t) => {
  const compacted = (): Promise<never> => Promise.reject(new ServiceError('revision-compacted', 'gone'));
  const { kvs, header } = await range(PREFIX, compacted);
  t.is(kvs.length, KEYS);
  await t.throwsAsync(range({ ...PREFIX, revision: header!.revision }, compacted), {
    code: 'revision-compacted',
  });
});

test.serial('values that fill several pages all arrive', async (t) => {
  const values = ['a', 'b', 'c'].map((letter) => letter.repeat(600_000));
  for (const [at, value] of values.entries())
    await clock.until(service.update(setOf(`big/${at}`, value)), 'a write');
  const { kvs, count, more } = await range({
    key: Buffer.from('big/'),
    range_end: Buffer.from('big0'),
    limit: 3,
  });
  t.true(kvs.map(({ value }) => String(value)).join() === values.join());
  t.deepEqual([count, more], [3, false]);
});

const MIB = 1024 * 1024;

function openResponses(waitMs: number) {
  const account = new MemoryBudget({ poolBytes: 100 * MIB }).open(new PassThrough());
  return () => {
    const [ended, responseCharge] = [new AbortController(), new Charge(account)];
    const reserve = createReserve(
      { responseCharge, signal: ended.signal },
      { responseBytes: 1000 * MIB, waitMs },
    );
    const end = (): void => {
      ended.abort();
      responseCharge.release();
    };
    return { reserve: (mib: number) => reserve(mib * MIB), end };
  };
}

test('one response may exceed the budget; the next such one waits for it, smaller ones do not', async (t) => {
  const open = openResponses(60_000);
  const [large, waiting, leaving, small] = [open(), open(), open(), open()];
  await large.reserve(40);
  await large.reserve(900);
  await small.reserve(10);
  let isAdmitted = false;
  const admitted = waiting.reserve(51).then(() => (isAdmitted = true));
  const left = leaving.reserve(1);
  leaving.end();
  await t.throwsAsync(left, { message: 'context canceled' });
  t.false(isAdmitted);
  large.end();
  t.true(await admitted);
  await waiting.reserve(1000);
  await t.throwsAsync(waiting.reserve(1001), { message: /more than 1048576000 bytes; set a limit/ });
});

test('a response that finds no memory in time is refused', async (t) => {
  const open = openResponses(1);
  await open().reserve(900);
  await t.throwsAsync(open().reserve(51), { message: 'etcdserver: too many requests' });
});
