/** Counts and folders on real nodes under kills, against a plain model. */

import test from 'ava';
import { KVClient } from 'quorumkv-client';
import type { ListResponse } from '../../../api/types.js';
import { Random } from '../../../apps/testing/random.js';
import { startCluster, type Cluster } from '../../support/cluster.js';
import { rest } from '../../support/wait-for.js';

const FOLDERS = ['a/', 'b/', 'c/'];
/** Each folder has several stretches. */
const FOLDER_KEYS = 3000;
const TXN_KEYS = 200;
/** Snapshots are only taken on request, and then leave a stopped follower behind. */
const RAFT = { snapshotInterval: 3600, trailingLog: 1024 };

/** A write, with the size of each value; undefined for a deletion. */
interface Write {
  readonly revision: number;
  readonly sizes: readonly (readonly [key: string, valueBytes: number | undefined])[];
}

interface Answer {
  readonly id: string;
  readonly start: string;
  readonly body: ListResponse;
}

function pickKey(random: Random): string {
  return `${random.pick(FOLDERS)}${random.integer(1, FOLDER_KEYS)}`;
}

async function writeSome(kv: KVClient, random: Random, deleteShare: number): Promise<Write> {
  const keys = new Set(Array.from({ length: TXN_KEYS }, () => pickKey(random)));
  const sizes = [...keys].map(
    (key) => [key, random.chance(deleteShare) ? undefined : random.integer(0, 9)] as const,
  );
  const { revision } = await kv.transaction({
    then: sizes.map(([key, bytes]) =>
      bytes === undefined ? { op: 'delete', key } : { op: 'set', key, value: 'v'.repeat(bytes) },
    ),
  });
  return { revision: Number(revision), sizes };
}

/** Undefined if the node is down, or not ready. */
async function countOn(cluster: Cluster, id: string, random: Random): Promise<Answer | undefined> {
  const start = pickKey(random);
  const query = `start=${start}&consistency=stale&${random.pick(['countOnly=true', 'delimiter=/'])}`;
  const response = await cluster.http.call(cluster.url(id), 'GET', `/kv?${query}`).catch(() => undefined);
  return response?.status === 200 ? { id, start, body: response.body as unknown as ListResponse } : undefined;
}

function expectedOf({ start, body }: Answer, state: ReadonlyMap<string, number>): object {
  const keys = [...state].filter(([key]) => key >= start);
  if (body.folders === undefined) return { count: keys.length };
  const folders = FOLDERS.map((prefix) => {
    const sizes = keys.filter(([key]) => key.startsWith(prefix)).map(([key, bytes]) => key.length + bytes);
    return { prefix, count: sizes.length, bytes: sizes.reduce((sum, bytes) => sum + bytes, 0) };
  });
  return { folders: folders.filter(({ count }) => count > 0) };
}

test('every count is exact at its revision, through kills and an installed snapshot', async (t) => {
  const cluster = await startCluster(t, { raft: RAFT });
  const kv = new KVClient({ endpoints: cluster.urls, timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  const random = new Random(1);
  const writes: Write[] = [];
  const write = async (count: number, deleteShare: number): Promise<void> => {
    for (let left = count; left > 0; left -= 1) writes.push(await writeSome(kv, random, deleteShare));
  };
  const answers: Answer[] = [];
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const countAllTheTime = async (id: string, seed: number): Promise<void> => {
    const own = new Random(seed);
    while (!stop.signal.aborted) {
      const answer = await countOn(cluster, id, own);
      if (answer !== undefined) answers.push(answer);
      await rest();
    }
  };
  const counting = Promise.all(cluster.ids.map(countAllTheTime));

  for (const [round, id] of cluster.ids.entries()) {
    // The keys grow in the first two rounds, and shrink in the last one.
    const deleteShare = round < 2 ? 0.1 : 1;
    await Promise.all([
      write(30, deleteShare),
      cluster.waitFor('a part is written', () => writes.length % 60 >= 20).then(() => cluster.kill9(id)),
    ]);
    await write(15, deleteShare);
    if (round === 1)
      for (const other of cluster.ids)
        if (other !== id) await cluster.http.call(cluster.url(other), 'POST', '/snapshot');
    cluster.start(id);
    await cluster.ready([id]);
    await write(15, deleteShare);
    const newest = writes.at(-1)!.revision;
    const isRecent = (answer: Answer): boolean => answer.id === id && Number(answer.body.revision) >= newest;
    await cluster.waitFor(`${id} counts again`, () => answers.some(isRecent));
    if (round === 1) t.true(cluster.logs(id).some((line) => line.includes('snapshot-restored')));
  }
  stop.abort();
  await counting;

  const state = new Map<string, number>();
  for (const answer of answers.sort(
    (one, other) => Number(one.body.revision) - Number(other.body.revision),
  )) {
    const { id, start, body } = answer;
    while ((writes[0]?.revision ?? Infinity) <= Number(body.revision))
      for (const [key, bytes] of writes.shift()!.sizes)
        if (bytes === undefined) state.delete(key);
        else state.set(key, bytes);
    const found = body.folders === undefined ? { count: body.count } : { folders: body.folders };
    t.deepEqual(found, expectedOf(answer, state), `${id} from ${start} at ${body.revision}`);
  }
});
