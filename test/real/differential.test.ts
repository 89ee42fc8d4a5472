/**
 * Random sequences of calls get the same answers from a follower of quorumkv as from etcd, but for
 * the differences that `docs/applications/etcd.md` lists. `DIFFERENTIAL_ANSWERS` sets how many are
 * compared, and `DIFFERENTIAL_SEED` the seed of the first sequence.
 */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { type Product, ROOT, startProduct } from '../../scripts/launcher/cluster.js';
import { waitFor } from '../support/wait-for.js';
import { Comparison, type KnownDifference, classify, tellStory } from './differential/comparison.js';
import { KNOWN_DIFFERENCES } from './differential/known-differences.js';
import { Player } from './differential/player.js';
import { createSequence } from './differential/sequence.js';
import { etcd, quorumkvAsEtcd } from './etcd-products.js';
import { run, temporaryFolder } from './programs.js';

const ANSWERS = Number(process.env['DIFFERENTIAL_ANSWERS'] ?? 100_000);
const FIRST_SEED = Number(process.env['DIFFERENTIAL_SEED'] ?? 1);
/** Pairs of servers that play side by side, since each waits for its disk most of the time. */
const PAIRS_MAX = 4;
const ANSWERS_PER_PAIR_MIN = 5000;
/** More answers are compared in several tests, since the runner ends one that takes minutes. */
const ANSWERS_PER_TEST_MAX = 20_000;
const STORIES_MAX = 8;
/** A few sequences end etcd 3.5.16 ("range failed to find revision pair"); a new pair goes on. */
const ETCD_CRASHES_MAX = 8;
const EXIT_MS = 10_000;

const quickEtcd: Product = {
  ...etcd,
  command: (...args) => [...etcd.command(...args), '--unsafe-no-fsync', '--bcrypt-cost=4'],
};

async function startPlayer(
  t: ExecutionContext,
  product: Product,
): Promise<{ player: Player; hasEnded: () => boolean }> {
  // etcd answers alike on every node. A follower of quorumkv shows what one node alone can't.
  const cluster = await startProduct(product, product === quickEtcd ? 1 : 3, temporaryFolder(t));
  const leader = await cluster.leader();
  const { id, http, process: server } = cluster.nodes.find((node) => node !== leader) ?? leader;
  const others = cluster.nodes.filter((node) => node.id !== id).map((node) => node.http);
  const player = new Player(http, others);
  const hasEnded = (): boolean => server.child.exitCode !== null;
  t.teardown(async () => {
    player.close();
    if (hasEnded())
      t.log(
        `${product.name} has ended:`,
        readFileSync(path.join(cluster.directory, `${id}.log`), 'utf8').slice(-4000),
      );
    await cluster.stop();
  });
  return { player, hasEnded };
}

/** Fails with one story for each kind of difference that is not allowed. Returns the next seed. */
async function compareWithEtcd(
  t: ExecutionContext,
  product: Product,
  answersMin: number,
  allowed: readonly KnownDifference[],
  firstSeed: number,
): Promise<number> {
  t.timeout(30 * 60_000);
  t.regex(await run(ROOT, ['etcd', '--version']), /etcd Version: 3\.5\./);
  const stories = new Map<string, string>();
  const counts = new Map<string, number>();
  let [seed, answers, crashes] = [firstSeed, 0, 0];
  const playSequence = async (comparison: Comparison, own: number): Promise<void> => {
    const outcome = await comparison.play(createSequence(own));
    const kind = classify(outcome);
    if (kind !== undefined && !stories.has(kind))
      stories.set(kind, `DIFFERENTIAL_SEED=${own}\n${tellStory(await comparison.shrink(outcome))}`);
    answers += outcome.exchanges.length;
    for (const { row } of outcome.known) counts.set(row, (counts.get(row) ?? 0) + 1);
  };
  const playOnPair = async (): Promise<void> => {
    const [peer, tested] = await Promise.all([startPlayer(t, quickEtcd), startPlayer(t, product)]);
    const comparison = new Comparison([peer.player, tested.player], allowed);
    const hasEtcdEnded = (): boolean => peer.hasEnded() || (product === quickEtcd && tested.hasEnded());
    while (answers < answersMin && stories.size < STORIES_MAX) {
      const own = seed++;
      try {
        await playSequence(comparison, own);
      } catch (error) {
        await waitFor('etcd has ended', hasEtcdEnded, EXIT_MS).catch(() => undefined);
        crashes += 1;
        if (!hasEtcdEnded() || crashes > ETCD_CRASHES_MAX) throw error;
        t.log(`etcd has ended in the sequence ${own}, which does not count`);
        return playOnPair();
      }
    }
  };
  const pairs = Math.min(PAIRS_MAX, Math.ceil(answersMin / ANSWERS_PER_PAIR_MIN));
  await Promise.all(Array.from({ length: pairs }, playOnPair));
  t.log(`${answers} answers in ${seed - firstSeed} sequences`);
  for (const [row, count] of counts) t.log(`${count} differ by the row: ${row}`);
  for (const story of stories.values()) t.log(story);
  t.is(stories.size, 0, 'kinds of differences that are not allowed');
  return seed;
}

test.serial('two etcds give the same answers to random calls', async (t) => {
  await compareWithEtcd(t, quickEtcd, ANSWERS / 10, [], FIRST_SEED);
});

const parts = Math.ceil(ANSWERS / ANSWERS_PER_TEST_MAX);
let nextSeed = FIRST_SEED;
for (let part = 1; part <= parts; part += 1) {
  const title = 'quorumkv answers random calls as etcd does, but for the documented differences';
  test.serial(`${title} (${part} of ${parts})`, async (t) => {
    nextSeed = await compareWithEtcd(t, quorumkvAsEtcd, ANSWERS / parts, KNOWN_DIFFERENCES, nextSeed);
  });
}

test('each allowed difference from etcd is a row of the manual, with a reason', (t) => {
  const lines = readFileSync(path.join(ROOT, 'docs/applications/etcd.md'), 'utf8').split('\n');
  const rows = lines.map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
  const explained = rows.filter((cells) => cells.length === 3 && !cells.includes('')).map(([first]) => first);
  t.deepEqual(
    KNOWN_DIFFERENCES.map(({ row }) => row).filter((row) => !explained.includes(row)),
    [],
  );
});
