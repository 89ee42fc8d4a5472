/** Entries that are applied with continuations, on the nodes of a cluster. */

import test from 'ava';
import { keyFromBytes } from '../../api/byte-keys.js';
import { encodeCommand } from '../../state-machine/codec/commands.js';
import { PREFIX_KEYS_MAX } from '../../state-machine/kv/operations/range-budget.js';
import { CHAIN_ROW } from '../../state-machine/kv/hash-chain.js';
import { isKeyRow } from '../../state-machine/kv/rows.js';
import { REMAINDER_ROW } from '../../state-machine/kv/layout/remainder.js';
import type { StateRow, StateView } from '../../persistence/state-store.js';
import { ServiceError } from '../../api/service-error.js';
import { bySize, longTest, thinOut } from '../support/size.js';
import { restrictTo } from './access/restrict.js';
import { KeyRights } from '../../server/access/key-rights.js';
import {
  REQUEST_TIMEOUT_MS,
  startCluster,
  type Cluster,
  type ClusterOptions,
  type TestNode,
} from './cluster.js';
import { caughtUp, ended, fill, numbered, read, write } from './requests.js';

const KEY_COUNT = 2600;
const DELETE = { op: 'delete-prefix', prefix: 'p/' } as const;
/** From the next format on, large deletes are pending (`pending-deletes.test.ts`). */
const CONTINUATIONS_FORMAT = 5;

async function startWithContinuations(options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster({
    ...options,
    formats: new Map(['n1', 'n2', 'n3'].map((id) => [id, CONTINUATIONS_FORMAT])),
  });
  const { node } = await cluster.leader();
  await cluster.clock.until(
    node.propose(encodeCommand({ op: 'upgrade', format: CONTINUATIONS_FORMAT })),
    'the upgrade',
  );
  return cluster;
}

const rowOf = ({ stateDisk }: TestNode, row: string): Buffer | undefined =>
  stateDisk.rows.find(([name]) => name === row)?.[1];

function halfApplied(cluster: Cluster, on: TestNode): Promise<unknown> {
  return cluster.clock.when(() => rowOf(on, REMAINDER_ROW) !== undefined, 'the entry is half applied');
}

longTest('before state format 5, a prefix with too many keys is refused, and none is deleted', async (t) => {
  const cluster = await startCluster({
    size: 2,
    formats: new Map([
      ['n1', 1],
      ['n2', 1],
    ]),
  });
  const keys = numbered(PREFIX_KEYS_MAX + 1);
  const leader = await fill(cluster, keys);
  const refused = await ended(cluster, leader.service.update(DELETE));
  t.is(refused.as, 'too-large not-applied');
  t.is(leader.node.keyCount, keys.length);
  await cluster.clock.until(leader.service.update({ op: 'delete', key: keys[0]! }), 'one goes');
  t.like(await cluster.clock.until(leader.service.update(DELETE), 'the rest goes'), {
    deleted: PREFIX_KEYS_MAX,
  });
  t.is(leader.node.keyCount, 0);
});

test('nobody sees a large delete half applied, and other keys are read meanwhile', async (t) => {
  const cluster = await startWithContinuations({ size: 1, stateDelaysMs: new Map([['n1', 10]]) });
  const keys = numbered(bySize({ short: KEY_COUNT, long: PREFIX_KEYS_MAX + 1 }));
  const leader = await fill(cluster, [...keys, 'other']);
  const { node, service, stateStore } = leader;
  const deleting = service.update(DELETE);
  await halfApplied(cluster, leader);
  const before = node.appliedIndex;
  t.is(await read(cluster, leader, 'other', 'stale'), 'v');
  const ends = service.read([keys[0]!, keys.at(-1)!], 'stale');
  const query = { prefix: 'p/', limit: 10, bytesMax: 1e6, reverse: false, keysOnly: false };
  const listing = service.list(query, 'stale');
  const opening = new Promise<StateView>((resolve) => stateStore.openView(resolve));
  t.deepEqual([node.appliedIndex, node.keyCount], [before, keys.length + 1]);

  const { deleted, revision } = await cluster.clock.until(deleting, 'the delete');
  t.deepEqual([deleted, node.appliedIndex, node.keyCount], [keys.length, revision, 1]);
  t.deepEqual((await cluster.clock.until(ends, 'the read')).entries, [undefined, undefined]);
  t.like(await cluster.clock.until(listing, 'the listing'), { entries: [], revision });
  const view = await cluster.clock.until(opening, 'the view');
  const all = new Promise<readonly StateRow[]>((resolve) => view.next(Infinity, resolve));
  const rows = (await cluster.clock.until(all, 'its rows')).map(([row]) => row);
  t.deepEqual(
    rows.filter((row) => isKeyRow(row) || row === REMAINDER_ROW),
    ['kother'],
  );
});

longTest(
  'a watch gets every key of an entry with continuations once, at one revision, and goes on',
  async (t) => {
    const cluster = await startWithContinuations({ size: 1 });
    const { clock } = cluster;
    const keys = numbered(KEY_COUNT);
    const leader = await cluster.leader();
    const { service } = leader;
    const lease = await clock.until(service.grantLease(1_000_000), 'a lease');
    const ends = [() => service.update(DELETE), () => service.revokeLease(lease.id)];
    for (const end of thinOut(ends, 2)) {
      await fill(cluster, keys, lease.id);
      const items = await clock.until(service.watch({ prefix: 'p/' }, undefined), 'a watch');
      const collect = async (): Promise<string[]> => {
        const seen: string[] = [];
        for await (const item of items) {
          if (item.type !== 'event') continue;
          if (item.change.kind === 'put') break;
          seen.push(`${item.revision} ${item.change.key}`);
        }
        return seen;
      };
      const collecting = collect();
      const { revision } = await clock.until<{ readonly revision: number }>(end(), 'the keys go');
      await write(cluster, leader, keys[0]!, 'again');
      t.deepEqual(
        await clock.until(collecting, 'the events'),
        keys.map((key) => `${revision} ${key}`),
      );
    }
  },
);

test('a user lists exactly the keys of a prefix', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const allowed = ['ÿ', 'ÿa', keyFromBytes(Buffer.of(0xc3, 0xbf, 0x81))];
  const { service } = await fill(cluster, [...allowed, 'Ā', keyFromBytes(Buffer.of(0xc3, 0xc0))]);
  const principal = { name: 'u', isAdmin: false, keys: new KeyRights([{ prefix: 'ÿ', right: 'read' }]) };
  const guarded = restrictTo(service, principal, () => new ServiceError('forbidden', 'no'));
  const listing = guarded.list({ limit: 10, bytesMax: 1e6, reverse: false, keysOnly: true }, 'stale');
  const { entries } = await cluster.clock.until(listing, 'the listing');
  t.deepEqual(
    entries.map(({ key }) => key),
    allowed,
  );
});

longTest(
  'a delete that outlasts the request timeout is answered, also through a follower, and the leader stays',
  async (t) => {
    for (const role of thinOut(['follower', 'leader'], 2)) {
      const stateDelaysMs = new Map<string, number>();
      const cluster = await startWithContinuations({ stateDelaysMs });
      const leader = await fill(cluster, numbered(KEY_COUNT));
      const { term } = leader.node.state;
      for (const { id } of cluster.nodes) stateDelaysMs.set(id, 400);
      const { service } = role === 'leader' ? leader : cluster.followers()[0]!;
      const { as, ms } = await ended(cluster, service.update(DELETE));
      t.regex(as, new RegExp(`"deleted":${KEY_COUNT}`));
      t.true(ms > REQUEST_TIMEOUT_MS, `${ms} ms`);
      t.deepEqual(
        cluster.nodes.map(({ node }) => node.state.term),
        [term, term, term],
      );
    }
  },
);

test('a range delete that makes no progress times out', async (t) => {
  const cluster = await startCluster();
  const leader = await fill(cluster, numbered(1));
  const [follower] = cluster.followers();
  cluster.partition([leader, cluster.followers()[1]!]);
  const { as, ms } = await ended(cluster, follower!.service.update(DELETE));
  t.regex(as, /unknown$/);
  t.true(ms <= REQUEST_TIMEOUT_MS + 10, `${ms} ms`);
});

longTest(
  'a node that stops between two batches of a delete finishes it at its start, with the chain of the others',
  async (t) => {
    const cluster = await startWithContinuations({
      stateDelaysMs: new Map(['n1', 'n2', 'n3'].map((id) => [id, 10])),
    });
    const leader = await fill(cluster, [...numbered(KEY_COUNT), 'other']);
    const deleting = leader.service.update(DELETE);
    const stopped = cluster.followers()[0]!;
    await halfApplied(cluster, stopped);
    await cluster.stop(stopped.id);
    t.not(rowOf(stopped, REMAINDER_ROW), undefined);
    await cluster.clock.until(deleting, 'the delete');
    await write(cluster, leader, 'p/new', 'v');
    const started = await cluster.start(stopped.id);
    t.is(started.node.keyCount, 1);
    await caughtUp(cluster);
    t.deepEqual(started.stateDisk.rows.map(([row]) => row).filter(isKeyRow), ['kother', 'kp/new']);
    t.deepEqual(rowOf(started, CHAIN_ROW), rowOf(leader, CHAIN_ROW));
  },
);

longTest('a node that stops while keys move to byte order finishes that at its start', async (t) => {
  const formats = new Map(['n1', 'n2', 'n3'].map((id) => [id, 4]));
  const cluster = await startCluster({
    formats,
    stateDelaysMs: new Map(['n1', 'n2', 'n3'].map((id) => [id, 10])),
  });
  await cluster.clock.until(
    (await cluster.leader()).node.propose(encodeCommand({ op: 'upgrade', format: 4 })),
    'format 4',
  );
  const numbers = Array.from({ length: 1500 }, (_, at) => Buffer.of(at >> 8, at & 0xff));
  const keys = numbers.map(keyFromBytes);
  const leader = await fill(cluster, keys);
  const stopped = cluster.followers()[0]!;
  void leader.node.propose(encodeCommand({ op: 'upgrade', format: 5 }));
  await halfApplied(cluster, leader);
  await cluster.clock.when(
    () => stopped.stateDisk.rows.some(([row]) => row.startsWith('t')),
    'keys are staged',
  );
  await cluster.stop(stopped.id);
  const started = await cluster.start(stopped.id);
  t.is(started.node.stateFormat, 5);
  await caughtUp(cluster);
  for (const one of [started, leader])
    t.deepEqual(
      one.stateDisk.rows.map(([row]) => row).filter(isKeyRow),
      numbers.map((bytes) => `k${bytes.toString('latin1')}`),
    );
  t.deepEqual(rowOf(started, CHAIN_ROW), rowOf(leader, CHAIN_ROW));
});
