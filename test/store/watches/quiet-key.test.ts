/** A watch of one key skips the parts of the history in which only other keys have changed. */

import { Random } from '../../../apps/testing/random.js';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import type { WatchedKeys } from '../../../store/changes.js';
import { startCluster, type ClusterOptions } from '../../server/cluster.js';
import { setOf } from '../../server/requests.js';
import { longTest, tableTest } from '../../support/size.js';

const KEY = 'a/key';
/** These changes fill a page of the history. The keys' versions sort on both sides of `KEY`'s. */
const OTHERS = Array.from({ length: 70 }, (_, at) => setOf(`${at % 2 ? 'a' : KEY}${at}`.padEnd(1000), ''));
const DELETE: KeyOp = { op: 'delete', key: KEY };

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster({ size: 1, sweeping: true, ...options });
  const { service, node, store } = await cluster.leader();
  const run = <T>(promise: Promise<T>): Promise<T> => cluster.clock.until(promise, 'an answer');
  const commit = (ops: readonly KeyOp[]) => run(service.update({ op: 'txn', checks: [], ops }));
  async function catchUp(keys: WatchedKeys, after: number) {
    const watch = await run(service.openWatch(keys, { after, n: 0 }));
    const events: string[] = [];
    let reads = 0;
    for (; watch.position.seen < node.appliedIndex; reads += 1) {
      await cluster.clock.when(() => watch.isReadable || store.pendingDeletes.length === 0, 'the purge');
      const read = await run(watch.read());
      if ('type' in read) throw new Error(read.why);
      for (const { change, revision, n, of } of read)
        if (change.key === KEY) events.push(`${change.kind} ${revision} ${n}/${of}`);
    }
    watch.close();
    return { events, reads };
  }
  return { service, node, run, commit, catchUp };
}

longTest("a watch of one key doesn't read the changes of other keys until its next event", async (t) => {
  const { node, commit, catchUp } = await start();
  const after = node.appliedIndex;
  for (const ops of [[setOf(KEY, 'v')], [DELETE], [setOf(KEY, 'v')], []]) {
    for (let page = 0; page < 6; page += 1) await commit(OTHERS);
    if (ops.length > 0) await commit(ops);
  }
  const { events, reads } = await catchUp({ key: KEY }, after);
  t.is(events.length, 3);
  t.true(reads <= 7, `${reads} reads`);
});

for (const format of [undefined, 4])
  tableTest(`it gets the same events as a watch of its prefix; format ${format ?? 'current'}`, async (t) => {
    const { service, node, run, commit, catchUp } = await start(
      format === undefined ? {} : { formats: new Map([['n1', format]]) },
    );
    if (format !== undefined) await run(node.propose(encodeCommand({ op: 'upgrade', format })));
    const set = setOf(KEY, 'v');
    const ops = [[set], [set], [DELETE], [set, DELETE], [set], [DELETE, set], [DELETE], [set, set]];
    const writes: (() => Promise<unknown>)[] = ops.map((some) => () => commit(some));
    writes.push(async () => {
      // So many keys are deleted in the background.
      for (const half of [0, 1])
        await commit(Array.from({ length: 600 }, (_, at) => setOf(`a/${half}/${at}`, '')));
      await commit([set]);
      for (const page of [OTHERS, OTHERS]) await commit(page);
      await run(service.update({ op: 'delete-prefix', prefix: 'a/' }));
    });
    const random = new Random(1);
    const starts: number[] = [];
    for (const write of writes) {
      starts.push(node.appliedIndex);
      for (let pages = random.integer(2, 3); pages > 0; pages -= 1) await commit(OTHERS);
      await write();
    }
    const all = (await catchUp({ prefix: KEY.slice(0, -1) }, starts[0]!)).events;
    t.is(all.length, 13);
    for (const after of starts)
      t.deepEqual(
        (await catchUp({ key: KEY }, after)).events,
        all.filter((event) => Number(event.split(' ')[1]) > after),
      );
  });
