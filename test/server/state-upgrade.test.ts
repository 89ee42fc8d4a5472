/** Nodes replay every format of the state, raise it, and serve from format 12 on. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { OLDEST_SERVED_FORMAT } from '../../api/served-format.js';
import { encodeCommand } from '../../state-machine/codec/commands.js';
import type { Update } from '../../state-machine/command.js';
import { restoreFilter } from '../../state-machine/kv/restore.js';
import { FIRST_FORMAT, FORMAT_ROW, STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { encodeCount } from '../../state-machine/kv/rows.js';
import type { NodeId } from '../../membership/configuration.js';
import { appliedAt, written } from '../support/contracts/state-store.js';
import { longTest } from '../support/size.js';
import { temporaryDirectory } from '../persistence/directories.js';
import { closed, openOn } from '../persistence/test-data.js';
import type { Cluster, TestNode } from './cluster.js';
import { startCluster } from './cluster.js';
import { RARE_SNAPSHOTS } from '../../apps/testing/memory/snapshots.js';
import { ended, read, setOf, write } from './requests.js';

const SETTLE_MS = 500;

const formatsOf = ({ nodes }: Cluster): number[] => nodes.map(({ node }) => node.stateFormat);

/** As long as a leader would need to upgrade the state. */
async function settled(cluster: Cluster): Promise<void> {
  const untilMs = cluster.clock.nowMs() + SETTLE_MS;
  await cluster.clock.when(() => cluster.clock.nowMs() >= untilMs, 'some time passes');
}

function upgraded(cluster: Cluster): Promise<unknown> {
  return cluster.clock.when(
    () => formatsOf(cluster).every((format) => format === STATE_FORMAT),
    'the newest format on every node',
  );
}

function older(...ids: readonly NodeId[]): Map<NodeId, number> {
  return new Map(ids.map((id) => [id, 1]));
}

/** As a release does whose newest format is this one. */
async function raiseTo(format: number, cluster: Cluster): Promise<void> {
  const { node } = await cluster.leader();
  void node.propose(encodeCommand({ op: 'upgrade', format }));
  await cluster.clock.when(() => formatsOf(cluster).every((one) => one === format), `format ${format}`);
}

async function restart(cluster: Cluster, id: NodeId): Promise<TestNode> {
  await cluster.stop(id);
  const node = await cluster.start(id);
  await cluster.leader();
  return node;
}

test('a new cluster has the newest format before anything is written; so has a node that is alone', async (t) => {
  for (const size of [1, 3]) {
    const cluster = await startCluster({ size });
    const leader = await cluster.leader();
    await write(cluster, leader, 'a', '1');
    t.is(leader.node.stateFormat, STATE_FORMAT);
    await upgraded(cluster);
    await cluster.clock.until(leader.service.requireFormat(STATE_FORMAT), 'it is there');
  }
});

/** Three nodes of the previous release, whose state has stayed in this format. `a` is 1. */
async function startOnOldData(format: number, oldestServedFormat = OLDEST_SERVED_FORMAT) {
  const formats = older('n1', 'n2', 'n3');
  const cluster = await startCluster({ formats, oldestServedFormat });
  if (format > 1) await raiseTo(format, cluster);
  await write(cluster, await cluster.leader(), 'a', '1');
  await settled(cluster);
  return { cluster, formats };
}

/** How one request of each way into the service ends. */
async function requestAll(cluster: Cluster, { service }: TestNode): Promise<string[]> {
  const page = { limit: 1, bytesMax: 1, reverse: false, keysOnly: true };
  const requests = [
    () => service.read(['a'], 'linearizable'),
    () => service.read(['a'], 'stale'),
    () => service.list(page, 'lease'),
    () => service.update(setOf('a', 'refused')),
    () => service.pipeline([{ op: 'get', key: 'a' }, setOf('a', 'refused')], 'stale'),
    () => service.openSession(),
    () => service.grantLease(1000),
    () => service.queueStats('queues/q/', 'stale'),
    () => service.openWatch({ key: 'a' }, { after: 1, n: 0 }),
  ];
  const answers: string[] = [];
  for (const request of requests) answers.push((await ended(cluster, request())).as);
  return answers;
}

for (let format = 1; format < OLDEST_SERVED_FORMAT; format += 1)
  longTest(`two of three nodes serve data of format ${format}, and the third follows later`, async (t) => {
    const { cluster, formats } = await startOnOldData(format);
    for (const id of ['n1', 'n2', 'n3']) await cluster.stop(id);
    for (const id of ['n1', 'n2']) formats.delete(id);
    const first = await cluster.start('n1');
    await cluster.start('n2');
    // It is sent before there is a leader, and waits for the upgrade.
    t.is(await read(cluster, first, 'a', 'stale'), '1');
    t.is(first.node.stateFormat, OLDEST_SERVED_FORMAT);
    await write(cluster, first, 'a', '2');
    formats.clear();
    const third = await cluster.start('n3');
    t.is(await read(cluster, third, 'a'), '2');
    await upgraded(cluster);
  });

longTest('a node without a leader refuses old data to clients, but makes a backup of it', async (t) => {
  const { cluster, formats } = await startOnOldData(7);
  for (const id of ['n1', 'n2', 'n3']) await cluster.stop(id);
  formats.clear();
  const alone = await cluster.start('n1');
  const answers = await requestAll(cluster, alone);
  t.deepEqual(answers, Array(answers.length).fill('no-leader not-applied'));
  await t.notThrowsAsync(cluster.clock.until(alone.service.backup('stale'), 'a backup'));
  t.is(alone.node.stateFormat, 7);
});

longTest('under a leader that keeps an older format, a node only follows, until it leads', async (t) => {
  const { cluster, formats } = await startOnOldData(11);
  const leader = await cluster.leader();
  const { id } = cluster.followers()[0]!;
  formats.delete(id);
  const newer = await restart(cluster, id);
  await write(cluster, leader, 'a', '2');
  for (const answer of await requestAll(cluster, newer)) t.is(answer, 'no-quorum not-applied');
  t.regex(
    newer.service.notReady() ?? '',
    /has format 11, but serving requests requires format 12 or later.*waiting for the leader/,
  );
  t.is(newer.service.stateFormat(), undefined);
  t.is(newer.node.appliedIndex, leader.node.appliedIndex);

  leader.node.transfer(id);
  await cluster.clock.when(() => newer.node.isLeader(), 'the upgraded node leads');
  // The former leader forwards this while the state is being upgraded.
  await write(cluster, leader, 'b', '3');
  t.is(leader.node.stateFormat, OLDEST_SERVED_FORMAT);
  t.deepEqual([await read(cluster, newer, 'a'), await read(cluster, newer, 'b')], ['2', '3']);
});

test('a later format waits for every member, and a request for it names the one that is missing', async (t) => {
  const { cluster, formats } = await startOnOldData(STATE_FORMAT - 1, STATE_FORMAT - 1);
  const requireNewest = async (): Promise<void> =>
    cluster.clock.until((await cluster.leader()).service.requireFormat(STATE_FORMAT), 'an answer');
  await cluster.stop('n3');
  for (const id of ['n1', 'n2']) {
    formats.delete(id);
    await restart(cluster, id);
  }
  await settled(cluster);
  await t.throwsAsync(requireNewest(), { code: 'upgrade-pending', message: /n3: upgrade to this release/ });
  // It could come back with the release that it had.
  formats.delete('n3');
  await settled(cluster);
  await t.throwsAsync(requireNewest(), { code: 'upgrade-pending', message: /n3: not responding/ });
  t.deepEqual(formatsOf(cluster), [STATE_FORMAT - 1, STATE_FORMAT - 1]);
  await cluster.start('n3');
  await upgraded(cluster);
  await t.notThrowsAsync(requireNewest());
});

longTest('pauseTtl waits for the upgrade, while other times to live are served', async (t) => {
  const { cluster, formats } = await startOnOldData(FIRST_FORMAT.pauseTtl - 1);
  formats.delete('n1');
  const { service } = await restart(cluster, 'n1');
  const set = { ...setOf('a', '2'), ttlMs: 60_000, pauseTtl: true };
  const updates: Update[] = [
    set,
    { op: 'expire', key: 'a', ttlMs: 60_000, pauseTtl: true },
    { op: 'txn', checks: [], ops: [set] },
    { op: 'compare-txn', compares: [], then: [], else: [set] },
  ];
  for (const update of updates)
    t.is((await ended(cluster, service.update(update))).as, 'upgrade-pending not-applied');
  t.regex((await ended(cluster, service.update({ ...set, pauseTtl: false }))).as, /"status":"set"/);
  for (const id of ['n2', 'n3']) {
    formats.delete(id);
    await restart(cluster, id);
  }
  await upgraded(cluster);
  t.regex((await ended(cluster, service.update(set))).as, /"status":"set"/);
});

longTest('a node that was away gets a snapshot of either format, and reaches the newest', async (t) => {
  const creator = { intervalMs: 50, thresholdBytes: 1500, filesMax: 2, trailingLogBytes: 0 };
  for (const formats of [older('n1', 'n2', 'n3'), older()]) {
    const cluster = await startCluster({ formats, snapshots: { ...RARE_SNAPSHOTS, creator } });
    await cluster.leader();
    const { stateDisk } = cluster.node('n3');
    await cluster.stop('n3');
    const leader = await cluster.leader();
    // The leader keeps its log for a member that may still answer.
    await settled(cluster);
    for (let at = 0; at < 20; at += 1) await write(cluster, leader, `k${at}`, 'v'.repeat(100));
    t.is(leader.node.stateFormat, formats.size === 0 ? STATE_FORMAT : 1);
    const { log } = leader.node.state;
    await cluster.clock.when(() => log.base.index > stateDisk.applied.index, 'the log is cut off');
    formats.clear();
    for (const { id } of cluster.nodes) await restart(cluster, id);
    const back = await cluster.start('n3');
    await upgraded(cluster);
    await cluster.clock.when(() => back.node.state.log.base.index > 0, 'a snapshot is installed');
    t.is(await read(cluster, back, 'k19'), 'v'.repeat(100));
  }
});

longTest(
  'a directory names the format of its state before the state has it, and a backup brings its own',
  async (t) => {
    const { path: dataDir, remove } = await temporaryDirectory();
    t.teardown(remove);
    const named = (): unknown =>
      (JSON.parse(readFileSync(path.join(dataDir, 'identity.json'), 'utf8')) as Record<string, unknown>)[
        'formatVersion'
      ];
    const first = await openOn(dataDir, 'classic-level');
    const plain = Buffer.from('v');
    await written(first.state, { applied: appliedAt(1), puts: [['ka', plain]], deletes: [] });
    t.is(named(), 3);
    const upgrade = [FORMAT_ROW, encodeCount(2)] as const;
    const done = written(first.state, { applied: appliedAt(2), puts: [['ka', plain], upgrade], deletes: [] });
    t.is(named(), 4);
    await done;
    await closed(first);
    const second = await openOn(dataDir, 'classic-level');
    t.is(named(), 4);
    const next = [FORMAT_ROW, encodeCount(3)] as const;
    await written(second.state, { applied: appliedAt(3), puts: [next], deletes: [] });
    t.is(named(), 5);
    await closed(second);
    const third = await openOn(dataDir, 'classic-level');
    t.is(named(), 5);
    const last = [FORMAT_ROW, encodeCount(4)] as const;
    await written(third.state, { applied: appliedAt(4), puts: [last], deletes: [] });
    await closed(third);
    await closed(await openOn(dataDir, 'classic-level'));
    t.is(named(), 6);
    t.true(restoreFilter()(upgrade));
  },
);
