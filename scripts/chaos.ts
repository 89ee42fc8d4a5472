/**
 * `npm run chaos`: kills the leader of a cluster of three (`kill -9`). No acknowledged write may be
 * lost, writes must continue, and the killed node must catch up.
 */

import { setTimeout as delay } from 'node:timers/promises';
import type { GetResponse, StatusResponse } from '../api/types.js';
import type { ClusterNode } from './launcher/cluster.js';
import { expect, readFrom, runScenario, step } from './scenario.js';

const KEYS = 100;
const CAUGHT_UP_MS_MAX = 30_000;
const POLL_MS = 50;

const keysOf = (round: string): readonly string[] =>
  Array.from({ length: KEYS }, (_, at) => `${round}/${String(at).padStart(3, '0')}`);
const valueOf = (key: string): string => `value of ${key}`;

/**
 * Waits until the node has applied everything that the leader had committed, and reads its copy of
 * every key.
 */
async function catchUp(node: ClusterNode, leader: ClusterNode, keys: readonly string[]): Promise<number> {
  const statusOf = (target: ClusterNode) => readFrom<StatusResponse>(target, '/status');
  const { commitIndex } = await statusOf(leader);
  const deadlineMs = performance.now() + CAUGHT_UP_MS_MAX;
  for (let applied = 0; applied < commitIndex; applied = (await statusOf(node)).lastApplied) {
    if (performance.now() > deadlineMs)
      throw new Error(`${node.id} has applied ${applied} of ${commitIndex} entries`);
    await delay(POLL_MS);
  }
  for (const key of keys) {
    const query = new URLSearchParams({ key, consistency: 'stale' });
    const { value } = await readFrom<GetResponse>(node, `/get?${query.toString()}`);
    expect(`${key} on ${node.id}`, value, valueOf(key));
  }
  return commitIndex;
}

await runScenario('Killing the leader of a three-node cluster:', async ({ cluster, kv }) => {
  const write = (keys: readonly string[]) => Promise.all(keys.map((key) => kv.set(key, valueOf(key))));
  const [before, after] = [keysOf('before'), keysOf('after')];
  await step(`write ${KEYS} keys`, () => write(before));
  const old = await step(
    'find the leader',
    () => cluster.leader(),
    ({ id }) => id,
  );
  await step(`kill -9 ${old.id}`, () => cluster.kill(old));
  const leader = await step(
    'election',
    () => cluster.leader(),
    ({ id }) => `${id} is the new leader`,
  );
  await step(`read the ${KEYS} keys`, async () => {
    const values = await kv.getMany(before);
    before.forEach((key, at) => expect(key, values[at], valueOf(key)));
  });
  await step(`write ${KEYS} more keys with two nodes`, () => write(after));
  await step(`start ${old.id} again`, () => cluster.restart(old));
  await step(
    `${old.id} has every key`,
    () => catchUp(old, leader, [...before, ...after]),
    (index) => `caught up to index ${index}`,
  );
});
