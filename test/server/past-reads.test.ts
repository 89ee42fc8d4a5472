/**
 * Reads at revisions that were written in state format 4, and their previous values in events,
 * after the upgrade. For later revisions, see `test/store/history/`.
 */

import test from 'ava';
import fc from 'fast-check';
import { encodeCommand } from '../../state-machine/codec/commands.js';
import type { Write } from '../../state-machine/kv/commands/command.js';
import { historyBytesOf, historyRow } from '../../state-machine/kv/layout/change-rows.js';
import { blobsOf } from '../../state-machine/kv/older-formats/history.js';
import { kvHandlers } from '../../server/etcd/kv/handlers.js';
import { EtcdCall } from '../../server/etcd/protocol/etcd-call.js';
import { decode, encode } from '../../api/etcd/codec.js';
import type { Message, Received } from '../../api/etcd/messages.js';
import { watchHandlers } from '../../server/etcd/watch/handlers.js';
import { positionOfRevision } from '../../state-machine/kv/layout/etcd-revision.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import type { ListQuery, ListResult, Moment, StoredEntry } from '../../store/queries.js';
import { longTest } from '../support/size.js';
import { startCluster, type Cluster, type TestNode } from './cluster.js';
import { setOf, write } from './requests.js';

let cluster: Cluster;
let clock: Cluster['clock'];
let service: TestNode['service'];
let node: TestNode['node'];
let stateDisk: TestNode['stateDisk'];
let call: EtcdCall;

async function startInFormat4({ keepsPrevious = true } = {}): Promise<void> {
  cluster = await startCluster({ size: 1, formats: new Map([['n1', 4]]) });
  ({ clock } = cluster);
  ({ service, node, stateDisk } = await cluster.leader());
  await clock.until(node.propose(encodeCommand({ op: 'upgrade', format: 4 })), 'format 4');
  if (keepsPrevious) await clock.until(service.maintain({ op: 'keep-previous' }), 'previous values');
  call = new EtcdCall(service);
}

function upgrade(): Promise<unknown> {
  return clock.until(node.propose(encodeCommand({ op: 'upgrade', format: STATE_FORMAT })), 'the upgrade');
}

const LONG = 3000;
const query: ListQuery = { limit: 1000, bytesMax: 1024 * 1024, reverse: false, keysOnly: false };
const list = (more: Partial<ListQuery> = {}): Promise<ListResult> =>
  clock.until(service.list({ ...query, ...more }, 'linearizable'), 'a listing');
const textOf = ({ key, value, revision, version }: StoredEntry): string =>
  `${key}=${value.subarray(0, 4).toString()}:${value.length} ${revision} ${JSON.stringify(version)}`;

test.serial('without previous values, only the revision of the upgrade can be read', async (t) => {
  await startInFormat4({ keepsPrevious: false });
  await write(cluster, cluster.node('n1'), 'old', 'x'.repeat(LONG));
  const { revision } = await list();
  await write(cluster, cluster.node('n1'), 'new', '1');
  await upgrade();
  t.is((await list({ at: { revision: node.appliedIndex } })).entries.length, 2);
  await t.throwsAsync(list({ at: { revision } }), { code: 'revision-compacted' });
});

test.serial('a revision can be read if the changes since then have previous values', async (t) => {
  await startInFormat4({ keepsPrevious: false });
  await write(cluster, cluster.node('n1'), 'old', 'x'.repeat(LONG));
  const { revision } = await list();
  await write(cluster, cluster.node('n1'), 'new', '1');
  await clock.until(service.maintain({ op: 'keep-previous' }), 'previous values');
  const since = node.appliedIndex;
  // It was written before, and its change is still in the history.
  await write(cluster, cluster.node('n1'), 'old', 'y');
  await upgrade();
  await t.throwsAsync(list({ at: { revision } }), {
    message: `values are only kept from revision ${since + 1} onward`,
  });
  t.is((await list({ at: { revision: since }, end: 'old' })).entries.length, 1);
  await t.throwsAsync(list({ at: { revision: since } }), { code: 'revision-compacted' });
  await t.throwsAsync(list({ at: { revision: 1e6 } }), {
    code: 'bad-request',
    message: /revision 1000000 does not exist/,
  });
});

const key = fc.constantFrom('a', 'a/1', 'a/2', 'b', 'c');
const value = fc.oneof(fc.string({ maxLength: 3 }), fc.constant('long'.repeat(LONG / 4)));
const op = fc.oneof(
  fc.record({ op: fc.constant('set' as const), key, value: value.map((text) => Buffer.from(text)) }),
  fc.record({ op: fc.constant('delete' as const), key }),
);
const act = fc.oneof(
  { weight: 3, arbitrary: op.map((one): readonly Write[] => [one]) },
  fc.array(op, { minLength: 1, maxLength: 4 }),
  fc.constant('delete-prefix' as const),
);

longTest.serial('each revision can be read as it was, in any part, unless it was trimmed', async (t) => {
  await startInFormat4();
  const seen: ListResult[] = [];
  for (const each of fc.sample(act, { seed: 27, numRuns: 120 })) {
    if (each === 'delete-prefix')
      await clock.until(service.update({ op: 'delete-prefix', prefix: 'a/' }), 'a delete');
    // A batch of writes, or a transaction.
    else if (new Set(each.map((one) => one.key)).size === each.length)
      await clock.until(Promise.all(each.map((one) => service.update(one as never))), 'writes');
    else await clock.until(service.update({ op: 'txn', checks: [], ops: each }), 'a transaction');
    seen.push(await list());
  }
  const check = async ({ entries, revision, etcdRevision }: ListResult): Promise<void> => {
    const expected = entries.map(textOf);
    for (const at of [{ revision }, positionOfRevision(etcdRevision)]) {
      t.deepEqual((await list({ at })).entries.map(textOf), expected);
      const read = await clock.until(service.read(['a/1', 'b'], 'stale', at), 'a read');
      const found = ['a/1', 'b'].map((name) => entries.find((one) => one.key === name));
      t.deepEqual(
        read.entries.map((one) => one && textOf(one)),
        found.map((one) => one && textOf(one)),
      );
    }
    t.deepEqual(await pages({ revision }, false), expected);
    t.deepEqual(await pages({ revision }, true), expected.toReversed());
  };
  const lost = seen[60]!.revision;
  const rows = stateDisk.rows.filter(([row]) => row >= historyRow(0) && row <= historyRow(lost));
  const revisions = Array.from({ length: lost }, (_, at) => at + 1).filter((revision) =>
    rows.some(([row]) => row === historyRow(revision)),
  );
  const trim = {
    ...{ op: 'trim-history' as const, revisions },
    bytes: rows.reduce((sum, [, record]) => sum + historyBytesOf(record), 0),
    values: rows.flatMap(([, record], at) => blobsOf(revisions[at]!, record)),
  };
  await clock.until(node.propose(encodeCommand(trim)), 'the trim');
  await upgrade();
  for (const { revision } of [seen[0]!, seen[59]!])
    t.like(await t.throwsAsync(list({ at: { revision } })), {
      code: 'revision-compacted',
      details: { oldestRevision: lost },
    });
  const kept = seen.filter(({ etcdRevision }) => positionOfRevision(etcdRevision).revision > lost);
  t.true(kept.length > 40);
  for (const one of kept) await check(one);
  t.deepEqual((await list({ at: { revision: lost } })).entries.map(textOf), seen[60]!.entries.map(textOf));
});

longTest.serial('more keys and changes than one page of the state holds', async (t) => {
  await startInFormat4();
  const names = Array.from({ length: 1200 }, (_, at) => `many/${String(at).padStart(4, '0')}`);
  for (const part of [names.slice(0, 600), names.slice(600)]) {
    const ops = part.map((name) => setOf(name, '1'));
    await clock.until(service.update({ op: 'txn', checks: [], ops }), 'a transaction');
  }
  const at = { revision: node.appliedIndex };
  const changed = names.filter((_, at) => at % 7 === 0);
  for (const name of changed) await clock.until(service.update({ op: 'delete', key: name }), 'a delete');
  for (let count = 0; count < 1000; count += 1)
    await clock.until(service.update(setOf(names[1]!, String(count))), 'a write');
  await clock.until(service.update(setOf('many/new', '1')), 'a write');
  await upgrade();
  for (const reverse of [false, true]) {
    const { entries, more } = await list({ prefix: 'many/', limit: 2000, reverse, at });
    t.false(more);
    t.deepEqual(
      entries.map(({ key: name, value: found }) => `${name}=${String(found)}`),
      (reverse ? names.toReversed() : names).map((name) => `${name}=1`),
    );
  }
});

async function pages(at: Moment, reverse: boolean): Promise<string[]> {
  const entries: StoredEntry[] = [];
  for (;;) {
    const last = entries.at(-1);
    const page = await list({ at, reverse, limit: 2, ...(last !== undefined && { after: last.key }) });
    entries.push(...page.entries);
    if (!page.more) return entries.map(textOf);
  }
}

const newest = (): number => service.etcdRevision();
const bytes = (text: string): Buffer => Buffer.from(text);

test.serial('clients of etcd read earlier revisions, and get an error for compacted ones', async (t) => {
  await startInFormat4();
  const range = async (request: Message<'RangeRequest'>): Promise<readonly string[]> => {
    const whole = decode('RangeRequest', encode('RangeRequest', request)) as Received<'RangeRequest'>;
    const handler = kvHandlers(service)['etcdserverpb.KV/Range']!;
    const answer = await clock.until(Promise.resolve(handler(whole, call)), 'a range');
    const { kvs, header } = decode(
      'RangeResponse',
      encode('RangeResponse', answer),
    ) as Received<'RangeResponse'>;
    t.is(header!.revision, newest());
    return kvs.map(({ key: name, value: found }) => `${String(name)}=${String(found)}`);
  };
  await clock.until(service.update(setOf('e/1', '1')), 'a write');
  const revision = newest();
  await clock.until(service.update(setOf('e/1', '2')), 'a write');
  await clock.until(service.update(setOf('e/2', '3')), 'a write');
  await upgrade();
  t.deepEqual(await range({ key: bytes('e/1'), revision }), ['e/1=1']);
  t.deepEqual(await range({ key: bytes('e/'), range_end: bytes('e0'), revision }), ['e/1=1']);
  t.deepEqual(await range({ key: bytes('e/'), range_end: bytes('e0') }), ['e/1=2', 'e/2=3']);
  await t.throwsAsync(range({ key: bytes('e/1'), revision: newest() + 1 }), {
    message: /a future revision/,
  });
  await clock.until(service.compact(newest()), 'a compaction');
  await t.throwsAsync(range({ key: bytes('e/1'), revision }), { code: 'revision-compacted' });
});

test.serial('watches have previous values if they ask for them', async (t) => {
  await startInFormat4();
  const events: Message<'Event'>[] = [];
  const create = { key: bytes('w'), prev_kv: true, start_revision: newest() + 1 };
  const request = { create_request: create };
  const requests = (async function* () {
    yield await Promise.resolve(decode('WatchRequest', encode('WatchRequest', request)) as never);
  })();
  const send = (response: Message<'WatchResponse'>): Promise<void> => {
    const received = decode('WatchResponse', encode('WatchResponse', response)) as Message<'WatchResponse'>;
    events.push(...(received.events ?? []));
    return Promise.resolve();
  };
  const from = { after: node.appliedIndex, n: 0 };
  const long = 'v'.repeat(LONG);
  for (const text of ['1', long, '2']) await clock.until(service.update(setOf('w', text)), 'a write');
  await clock.until(service.update({ op: 'delete', key: 'w' }), 'a delete');
  await upgrade();
  const watching = new EtcdCall(service);
  const ended = watchHandlers(service, 5000)['etcdserverpb.Watch/Watch']!(requests, send, watching);
  const plain = await clock.until(service.watch({ key: 'w' }, from), 'a watch');
  const full = await clock.until(service.watch({ key: 'w', previous: true }, from), 'a watch');
  await clock.when(() => events.length === 4, 'all events');
  const expected = [undefined, '1', long, '2'];
  t.deepEqual(
    events.map(({ prev_kv: previous }) => (previous ? String(previous.value) : undefined)),
    expected,
  );
  t.deepEqual(
    events.map(({ prev_kv: previous }) => previous?.version),
    [undefined, 1, 2, 3],
  );
  for (const [items, values] of [
    [plain, []],
    [full, expected],
  ] as const) {
    await clock.until(items.next(), 'the beginning');
    for (let at = 0; at < 4; at += 1) {
      const { value: item } = await clock.until(items.next(), 'an event');
      const replaced = item?.type === 'event' ? item.change.replaced : undefined;
      t.is(replaced && String(replaced.value), values[at]);
    }
    await items.return();
  }
  watching.abort();
  await clock.until(ended, 'the end');
});

test.serial('every way to change a key keeps its previous value', async (t) => {
  await startInFormat4();
  const from = { after: node.appliedIndex, n: 0 };
  const put = (name: string, more: object = {}): Promise<unknown> =>
    clock.until(service.update({ ...setOf(name, name.repeat(9)), ...more }), 'a write');
  const { id } = await clock.until(service.grantLease(600_000), 'a lease');
  await put('x/lease', { lease: id });
  await clock.until(service.revokeLease(id), 'its end');
  await put('x/ttl', { ttlMs: 1 });
  const { entries } = await list({ prefix: 'x/ttl' });
  const deadlineMs = node.logTimeMs() + 1;
  await clock.when(() => node.logTimeMs() >= deadlineMs, 'its deadline');
  await clock.until(service.maintain({ op: 'expire-keys', keys: entries }), 'an expiry');
  await put('x/1');
  await put('x/2');
  await put('x/3');
  const range = { start: 'x/2', end: 'x/3' };
  const compares = [{ ...range, target: 'version', operator: '=', operand: 1 }] as const;
  const kept = { op: 'set', key: 'x/1', lease: 'kept' } as const;
  const then = [kept, { op: 'delete', ...range }] as const;
  await clock.until(service.update({ op: 'compare-txn', compares, then, else: [] }), 'a transaction');
  await clock.until(service.update({ op: 'compare-txn', compares: [], then: [kept], else: [] }), 'another');
  await clock.until(service.update({ op: 'delete-prefix', prefix: 'x/' }), 'a delete');
  await upgrade();
  const items = await clock.until(service.watch({ prefix: 'x/', previous: true }, from), 'a watch');
  const seen: string[] = [];
  while (seen.length < 12) {
    const { value: item } = await clock.until(items.next(), 'an event');
    if (item?.type !== 'event') continue;
    const { kind, key: name, replaced } = item.change;
    seen.push(
      `${kind} ${name} ${replaced === undefined ? 'new' : String(replaced.value) === name.repeat(9)}`,
    );
  }
  await items.return();
  t.deepEqual(seen, [
    ...['put x/lease new', 'delete x/lease true', 'put x/ttl new', 'expired x/ttl true'],
    ...['put x/1 new', 'put x/2 new', 'put x/3 new', 'put x/1 true', 'delete x/2 true'],
    ...['put x/1 true', 'delete x/1 true', 'delete x/3 true'],
  ]);
});
