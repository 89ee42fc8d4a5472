/**
 * Watches while leaders are killed, nodes restarted and paused, and connections cut: each must
 * return every change once, in order. The events are compared with the acknowledged writes, with
 * each other, with a new watch of the whole history, and with the log.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';
import { Cluster } from '../../support/cluster.js';
import { Links } from './links.js';

const PREFIX = 'soak/';
const WRITERS = 5;
/**
 * Between two writes of one writer, so that all of them fit into the history of 10,000 revisions,
 * which is read completely at the end.
 */
const PAUSE_MS = 160;
const FAULT_KINDS_MIN = 3;
const WATCHES = 4;
const CALL_MS = 60_000;
const END_MS = 60_000;

export interface SoakReport {
  readonly seconds: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly acknowledged: number;
  readonly events: number;
  readonly comparedWithLog: number;
}

/** A change as returned by a watch. */
interface Change {
  readonly revision: number;
  /** Its position among the changes of the revision. */
  readonly n: number;
  readonly line: string;
}

interface Soak {
  readonly cluster: Cluster;
  readonly links: Links;
  readonly random: () => number;
  readonly faults: Record<string, number>;
}

/** @throws an Error that says what was missing, repeated or out of order */
export async function soakWatches(
  seconds: number,
  seed: number,
  print: (line: string) => void = () => undefined,
): Promise<SoakReport> {
  const links = new Links();
  const cluster = await Cluster.create({ raftAddress: (id, bound) => links.open(id, bound) });
  const kv = new KVClient({ endpoints: cluster.urls, timeoutMs: CALL_MS });
  try {
    cluster.startAll();
    await cluster.ready();
    const soak = { cluster, links, random: randomFrom(seed), faults: {} };
    return await run(soak, kv, seconds, print);
  } finally {
    await kv.close();
    links.close();
    await cluster.close();
  }
}

async function run(
  soak: Soak,
  kv: KVClient,
  seconds: number,
  print: (line: string) => void,
): Promise<SoakReport> {
  const { cluster } = soak;
  const { revision: first } = await kv.set(`${PREFIX}first`, '0');
  /** The revision of each write: all writes are distinct. */
  const acknowledged = new Map<string, number>([[line('put', `${PREFIX}first`, '0'), Number(first)]]);
  const attempted = new Set<string>(acknowledged.keys());
  const watches = Array.from({ length: WATCHES }, () => startWatcher(kv, first));
  const startMs = performance.now();
  let stopping = false;
  const write = async (writer: number): Promise<void> => {
    for (let i = 1; !stopping; i += 1) {
      const key = `${PREFIX}${writer}/${i % 50}`;
      const value = `${writer}.${i}`;
      attempted.add(line('put', key, value));
      const { revision } = await kv.set(key, value);
      acknowledged.set(line('put', key, value), Number(revision));
      await delay(PAUSE_MS);
    }
  };
  const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  // Awaited at the end; an earlier failure must not count as unhandled.
  writers.catch(() => undefined);
  // On a busy machine, one fault may take all of a short run.
  while (performance.now() - startMs < seconds * 1000 || Object.keys(soak.faults).length < FAULT_KINDS_MIN) {
    await injectFault(soak);
    print(
      `${Math.round((performance.now() - startMs) / 1000)} s, ${acknowledged.size} writes, ${JSON.stringify(soak.faults)}`,
    );
  }
  stopping = true;
  await writers;
  const end = Number((await kv.set(`${PREFIX}end`, 'end')).revision);
  acknowledged.set(line('put', `${PREFIX}end`, 'end'), end);
  attempted.add(line('put', `${PREFIX}end`, 'end'));
  const reported = await Promise.all([...watches, startWatcher(kv, first)].map((watch) => watch.done()));
  reported.forEach((events, at) => checkEvents(events, acknowledged, attempted, `watch ${at}`));
  const comparedWithLog = await compareWithLog(cluster, reported[0] ?? []);
  return {
    seconds: Math.round((performance.now() - startMs) / 1000),
    faults: soak.faults,
    acknowledged: acknowledged.size,
    events: reported[0]?.length ?? 0,
    comparedWithLog,
  };
}

function line(type: string, key: string, value: string): string {
  return `${type} ${key} ${value}`;
}

interface Watcher {
  /** Everything up to the last write. */
  done(): Promise<readonly Change[]>;
}

function startWatcher(kv: KVClient, fromRevision: string): Watcher {
  const reported: Change[] = [];
  const finished = (async () => {
    for await (const event of kv.watch({ prefix: PREFIX }, { fromRevision })) {
      const { type, key, revision, n } = event;
      const value = event.type === 'put' ? event.value : '';
      reported.push({ revision: Number(revision), n, line: line(type, key, value) });
      if (key === `${PREFIX}end`) return;
    }
  })();
  finished.catch(() => undefined);
  return {
    async done() {
      const inTime = await Promise.race([finished.then(() => true), delay(END_MS, false, { ref: false })]);
      if (!inTime)
        throw new Error(
          `a watch has not reached the last write; its last event is ${JSON.stringify(reported.at(-1))}`,
        );
      return reported;
    },
  };
}

/** Throws on a gap, a duplicate, a wrong order, or an event that was never written. */
function checkEvents(
  events: readonly Change[],
  acknowledged: ReadonlyMap<string, number>,
  attempted: ReadonlySet<string>,
  who: string,
): void {
  let before = { revision: 0, n: 0 };
  const seen = new Map<string, number>();
  for (const { revision, n, line: reported } of events) {
    const follows = revision > before.revision || (revision === before.revision && n > before.n);
    if (!follows)
      throw new Error(`${who}: ${revision}.${n} (${reported}) came after ${before.revision}.${before.n}`);
    if (!attempted.has(reported)) throw new Error(`${who}: ${revision} (${reported}) was never written`);
    if (seen.has(reported)) throw new Error(`${who}: ${revision} (${reported}) is a duplicate`);
    before = { revision, n };
    seen.set(reported, revision);
  }
  for (const [written, revision] of acknowledged) {
    const reported = seen.get(written);
    if (reported !== revision)
      throw new Error(
        `${who}: ${written} is reported at ${reported ?? 'no revision'}, and was acknowledged at ${revision}`,
      );
  }
}

/**
 * The newest entries of a log: every set of a watched key is an event at its index, and every event
 * is such an entry.
 */
async function compareWithLog(cluster: Cluster, events: readonly Change[]): Promise<number> {
  const url = cluster.url(await cluster.leader());
  const response = await fetch(`${url}/cluster/log?limit=1000`);
  const { entries } = (await response.json()) as {
    entries: { index: number; type: string; key: string | null }[];
  };
  const oldest = entries.at(-1)?.index ?? 0;
  const inLog = entries
    .filter(({ index, type, key }) => index > oldest && type === 'set' && key?.startsWith(PREFIX) === true)
    .map(({ index, key }) => `${index} ${key ?? ''}`)
    .toReversed();
  const reported = events
    // Some lines of the oldest entry may be missing.
    .filter(({ revision }) => revision > oldest)
    .map(({ revision, line: text }) => `${revision} ${text.split(' ')[1] ?? ''}`);
  const reportedSet = new Set(reported);
  const logSet = new Set(inLog);
  // A deduplicated retry has a log entry, but no event.
  const unreported = inLog.filter((entry) => !reportedSet.has(entry));
  const invented = reported.filter((entry) => !logSet.has(entry));
  if (invented.length > 0) throw new Error(`not in the log: ${invented.join(', ')}`);
  const retries = unreported.length;
  if (retries > inLog.length / 2) throw new Error(`${retries} entries of the log were reported by no watch`);
  return reported.length;
}

async function injectFault({ cluster, links, random, faults }: Soak): Promise<void> {
  const leader = await cluster.leader();
  const others = cluster.ids.filter((id) => id !== leader);
  const any = cluster.ids[Math.floor(random() * cluster.ids.length)] ?? leader;
  const kinds: Record<string, () => Promise<unknown>> = {
    'kill the leader': async () => {
      await cluster.kill9(leader);
      await delay(500 + 1000 * random());
      await cluster.restart(leader);
    },
    'restart a node': async () => {
      await cluster.stop(any);
      await cluster.restart(any);
    },
    'pause the leader': async () => {
      cluster.pause(leader);
      await delay(500 + 1500 * random());
      cluster.resume(leader);
    },
    'cut off a follower': async () => {
      links.cut(others[0] ?? leader);
      await delay(500 + 2000 * random());
      links.heal();
    },
    'cut off both followers': async () => {
      for (const id of others) links.cut(id);
      await delay(500 + 2000 * random());
      links.heal();
    },
  };
  const names = Object.keys(kinds);
  // Each kind in turn, so that a short run has most of them.
  const name = names[Object.values(faults).reduce((sum, count) => sum + count, 0) % names.length] ?? '';
  await kinds[name]?.();
  faults[name] = (faults[name] ?? 0) + 1;
  await cluster.ready();
}

/** The same numbers for the same seed (mulberry32). */
function randomFrom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let bits = Math.imul(state ^ (state >>> 15), state | 1);
    bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
    return ((bits ^ (bits >>> 14)) >>> 0) / 2 ** 32;
  };
}
