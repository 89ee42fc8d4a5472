/** Past reads, pages, compaction and watches on real nodes under faults, against a plain model. */

import test, { type ExecutionContext } from 'ava';
import { AbortedError, CompactedError, KVClient, type KVEntry, type WatchEvent } from 'quorumkv-client';
import { Random } from '../../../apps/testing/random.js';
import { startCluster, type Cluster } from '../../support/cluster.js';
import { rest } from '../../support/wait-for.js';

const CALL_MS = 60_000;
const KEYS = Array.from({ length: 12 }, (_, at) => `h/${at}`);
/** Their deletion takes over twenty purges. */
const BULK_KEYS = 12_000;
const TXN_KEYS = 1000;
/** Snapshots are only taken on request, and then leave a stopped follower behind. */
const RAFT = { snapshotInterval: 3600, trailingLog: 1024 };

interface Change {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  readonly revision: number;
}

function describe(entry: Change | KVEntry | undefined): string {
  return entry === undefined ? 'missing' : `${entry.key}=${entry.value}@${entry.revision}`;
}

function describeEvent(event: WatchEvent): string {
  const value = event.type === 'put' ? event.value : undefined;
  return `${event.key}=${value}@${event.revision} after ${describe(event.previous)}`;
}

/** The only writer. The SDK applies each write exactly once, so its changes are the model. */
class Writer {
  readonly changes: Change[] = [];
  /** What a watch of all keys must report. */
  readonly events: string[] = [];
  readonly revisions: number[] = [];
  readonly #current = new Map<string, Change>();
  readonly #kv: KVClient;
  readonly #random = new Random(1);

  constructor(kv: KVClient) {
    this.#kv = kv;
  }

  async writeSome(count: number): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      const keys = this.#random.shuffled(KEYS).slice(0, 2);
      // Some values are blobs.
      const value = `v${this.revisions.length}`.padEnd(this.#random.pick([0, 0, 3000]), '.');
      await (this.#random.chance(0.2) ? this.deletePrefix('h/1') : this.set(keys, value));
    }
  }

  async set(keys: readonly string[], value: string): Promise<void> {
    const { revision } = await this.#kv.transaction({ then: keys.map((key) => ({ op: 'set', key, value })) });
    this.#record(keys, value, Number(revision));
  }

  async deletePrefix(prefix: string): Promise<void> {
    const keys = [...this.#current.keys()].filter((key) => key.startsWith(prefix)).sort();
    const { revision } = await this.#kv.transaction({ then: [{ op: 'delete', prefix, allowOverlap: true }] });
    this.#record(keys, undefined, Number(revision));
  }

  /** In the order of the keys. */
  list(prefix: string, at: number): Change[] {
    const changes = this.changes.filter(({ key, revision }) => revision <= at && key.startsWith(prefix));
    return [...new Map(changes.map((change) => [change.key, change])).values()]
      .filter(({ value }) => value !== undefined)
      .sort((one, other) => (one.key < other.key ? -1 : 1));
  }

  #record(keys: readonly string[], value: string | undefined, revision: number): void {
    if (keys.length > 0) this.revisions.push(revision);
    for (const key of keys) {
      const change = { key, value, revision };
      this.changes.push(change);
      this.events.push(`${describe(change)} after ${describe(this.#current.get(key))}`);
      if (value === undefined) this.#current.delete(key);
      else this.#current.set(key, change);
    }
  }
}

/** Reads a key, the pages of a prefix and their count at a revision. */
async function checkPast(
  t: ExecutionContext,
  kv: KVClient,
  writer: Writer,
  prefix: string,
  at: number,
): Promise<void> {
  const revision = String(at);
  const expected = writer.list(prefix, at);
  const found: string[] = [];
  const pageSize = expected.length > KEYS.length ? 1000 : 4;
  for await (const page of kv.listPages({ prefix, revision, pageSize }))
    found.push(...page.entries.map(describe));
  t.deepEqual(found, expected.map(describe), `${prefix} at ${at}`);
  t.is(await kv.count({ prefix, revision }), expected.length);
  const key = expected[at % expected.length]?.key ?? `${prefix}0`;
  t.is(describe(await kv.getEntry(key, { revision })), describe(expected.find((one) => one.key === key)));
}

async function restart(cluster: Cluster, id: string): Promise<void> {
  cluster.start(id);
  await cluster.ready([id]);
}

/** Resolves with the node that took over. */
function waitForSuccessor(cluster: Cluster, former: string): Promise<string> {
  const findSuccessor = async (): Promise<string | false> => {
    const leader = await cluster.leader();
    return leader !== former && leader;
  };
  return cluster.waitFor('another node leads', findSuccessor);
}

async function installSnapshot(cluster: Cluster, writer: Writer): Promise<void> {
  const leader = await cluster.leader();
  const [follower = ''] = cluster.ids.filter((id) => id !== leader);
  await cluster.kill9(follower);
  await writer.writeSome(40);
  for (const id of cluster.ids.filter((other) => other !== follower))
    await cluster.http.call(cluster.url(id), 'POST', '/snapshot');
  await restart(cluster, follower);
  const hasInstalled = (): boolean =>
    cluster.logs(follower).some((line) => line.includes('snapshot-restored'));
  await cluster.waitFor(`${follower} installs a snapshot`, hasInstalled);
}

/** Kills the leader while a large delete is pending; false if its purges were too quick. */
async function killDuringDelete(cluster: Cluster, writer: Writer): Promise<boolean> {
  for (let from = 0; from < BULK_KEYS; from += TXN_KEYS) {
    const keys = Array.from({ length: TXN_KEYS }, (_, at) => `m/${from + at}`);
    await writer.set(keys, 'x');
  }
  await cluster.caughtUp();
  const leader = await cluster.leader();
  await writer.deletePrefix('m/');
  const metrics = await (await fetch(`${cluster.url(leader)}/metrics`)).text();
  if (!/^kv_unpurged_keys\S* [1-9]/m.test(metrics)) return false;
  await cluster.kill9(leader);
  await restart(cluster, leader);
  return true;
}

test('past reads, pages and watches agree with a model through kills, a pause, a snapshot and a compaction', async (t) => {
  const cluster = await startCluster(t, { raft: RAFT });
  const connect = (endpoints: readonly string[]): KVClient => {
    const client = new KVClient({ endpoints, timeoutMs: CALL_MS });
    t.teardown(() => client.close());
    return client;
  };
  const kv = connect(cluster.urls);
  const writer = new Writer(kv);
  await writer.set(KEYS, 'first');
  const [first = 0] = writer.revisions;

  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const events: string[] = [];
  const watch = async (): Promise<void> => {
    const options = { fromRevision: String(first), previous: true, signal: stop.signal };
    for await (const event of kv.watch({ prefix: '' }, options)) events.push(describeEvent(event));
  };
  const watched = t.throwsAsync(watch, { instanceOf: AbortedError });
  let pastReads = 0;
  const readAllTheTime = async (random: Random): Promise<void> => {
    for (; !stop.signal.aborted; pastReads += 1) {
      await checkPast(t, kv, writer, 'h/', random.pick(writer.revisions));
      await rest();
    }
  };
  const read = t.notThrowsAsync(readAllTheTime(new Random(2)));

  await installSnapshot(cluster, writer);

  // A listing begins before the leader is killed, and ends after further writes.
  await writer.set(KEYS, 'listed');
  const listed = writer.list('h/', Infinity).map(describe);
  const found: string[] = [];
  for await (const page of kv.listPages({ prefix: 'h/', pageSize: 4 })) {
    const killed = found.length === 0 ? await cluster.leader() : undefined;
    found.push(...page.entries.map(describe));
    await Promise.all([writer.writeSome(10), killed && cluster.kill9(killed)]);
    if (killed !== undefined) await restart(cluster, killed);
  }
  t.deepEqual(found, listed);

  const paused = await cluster.leader();
  cluster.pause(paused);
  const written = writer.writeSome(10);
  await waitForSuccessor(cluster, paused);
  cluster.resume(paused);
  await written;

  while (!(await killDuringDelete(cluster, writer))) t.log('the delete ended before the kill');
  const [filled = 0, emptied = 0] = writer.revisions.slice(-2);
  await writer.writeSome(5);

  await cluster.waitFor('the watch has caught up', () => events.length >= writer.events.length);
  stop.abort();
  await Promise.all([watched, read]);
  t.deepEqual(events, writer.events);
  t.true(pastReads >= 5, `${pastReads} past reads ran beside the faults`);

  // Every node has the whole history, whether from its log or from the snapshot.
  const nodes = cluster.urls.map((url) => connect([url]));
  for (const node of nodes) await checkPast(t, node, writer, 'h/', first);
  await kv.compact(String(filled));
  for (const node of nodes) {
    await t.throwsAsync(node.get('h/0', { revision: String(first) }), { instanceOf: CompactedError });
    await t.throwsAsync(node.watch({ prefix: 'h/' }, { fromRevision: String(first) }).next(), {
      instanceOf: CompactedError,
    });
    for (const prefix of ['h/', 'm/'])
      for (const at of [filled, emptied]) await checkPast(t, node, writer, prefix, at);
  }
});
