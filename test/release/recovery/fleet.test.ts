/**
 * A fleet of devices on the examples of the guide "React to changes". At full size, 10,000 devices
 * report every 30 s with a TTL of 90 s, 500 of them stop, and the outage lasts five minutes.
 */

import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { importExamples, openBrowser, recordPresence } from '../../docs/changes-guide.js';
import { startCluster, type Cluster } from '../../support/cluster.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';

const SCALE = Number(process.env['REAL_SCALE'] ?? 1);
const DEVICES = Math.round(10_000 * SCALE);
const STOPPING = Math.round(DEVICES / 20);
/** A shorter TTL would not leave a busy machine the time to reconnect. */
const INTERVAL_MS = Math.max(8000, 30_000 * SCALE);
const TTL_MS = 3 * INTERVAL_MS;
const OUTAGE_MS = Math.max(TTL_MS + INTERVAL_MS, 300_000 * SCALE);
const GATEWAYS = 10;

function connect(t: ExecutionContext, cluster: Cluster, timeoutMs = WAIT_MS): KVClient {
  const kv = new KVClient(cluster.urls, { timeoutMs });
  t.teardown(() => kv.close());
  return kv;
}

/** Spreads the reports evenly over the interval. Devices in `stopped` no longer report. */
async function startDevices(t: ExecutionContext, cluster: Cluster) {
  const { report } = await importExamples();
  const gateways = Array.from({ length: GATEWAYS }, () => connect(t, cluster, Math.min(10_000, INTERVAL_MS)));
  const fleet = { stopped: new Set<string>(), acknowledged: new Set<string>() };
  const startMs = performance.now();
  let sent = 0;
  const timer = setInterval(() => {
    for (; sent < ((performance.now() - startMs) / INTERVAL_MS) * DEVICES; sent += 1) {
      const id = `d${sent % DEVICES}`;
      if (fleet.stopped.has(id)) continue;
      report(gateways[sent % GATEWAYS]!, id, TTL_MS).then(
        () => fleet.acknowledged.add(id),
        () => undefined,
      );
    }
  }, 20);
  t.teardown(() => clearInterval(timer));
  return fleet;
}

function startCounters(t: ExecutionContext, cluster: Cluster, names: readonly string[]) {
  const env = { ...process.env, KV_ENDPOINTS: cluster.urls.join(',') };
  return new Map(
    names.map((name) => {
      const counter = new Subprocess([process.execPath, 'examples/outage-counter.mjs', name], { env });
      t.teardown(() => counter.kill());
      return [name, counter];
    }),
  );
}

test('no reporting device goes offline, and each that stops is counted once', async (t) => {
  t.timeout(OUTAGE_MS + 10 * TTL_MS + 5 * WAIT_MS);
  const cluster = await startCluster(t);
  const kv = connect(t, cluster);
  const until = <T>(what: string, probe: () => T | Promise<T>) =>
    cluster.waitFor(what, probe, WAIT_MS + 2 * TTL_MS);
  const presence = await recordPresence(t, connect(t, cluster));
  const browser = await openBrowser(t, connect(t, cluster));
  void browser.connect();
  const counters = startCounters(t, cluster, ['a', 'b', 'c']);
  const leadingCounter = async () => (await kv.election('counter').leader())?.value;
  const fleet = await startDevices(t, cluster);
  await until('all are online', () => {
    if (presence.length < DEVICES) throw new Error(`event ${presence.length} is ${presence.at(-1)}`);
    return true;
  });

  // The devices stop one by one, so that some expire during each fault.
  const stopping = Array.from({ length: STOPPING }, (_, at) => `d${(at * 7919) % DEVICES}`);
  const stopper = setInterval(
    () => {
      const id = stopping[fleet.stopped.size];
      if (id !== undefined) fleet.stopped.add(id);
    },
    (2 * TTL_MS) / STOPPING,
  );
  t.teardown(() => clearInterval(stopper));
  const counted = (share: number) =>
    until(`${share} are counted`, () => browser.outages.size >= share * STOPPING);

  await counted(0.05);
  const leader = await cluster.leader();
  await cluster.kill9(leader);
  await cluster.leader();
  await cluster.restart(leader);

  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    await counted(signal === 'SIGKILL' ? 0.15 : 0.3);
    const name = await until('a counter leads', leadingCounter);
    counters.get(name)!.signal(signal);
    await until('another counter leads', async () => ((await leadingCounter()) ?? name) !== name);
    counters.get(name)!.signal('SIGCONT');
  }

  await counted(0.6);
  await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
  t.log(`${browser.outages.size} of ${STOPPING} were counted before the outage`);
  await delay(OUTAGE_MS);
  fleet.acknowledged.clear();
  cluster.startAll();
  await cluster.ready();

  await counted(1);
  await until('the others have reported again', () => fleet.acknowledged.size >= DEVICES - STOPPING);
  const { revision } = await kv.set('end', '');
  const saved = await until('the counter has passed the end', async () => {
    const state = JSON.parse((await kv.get('fleet')) ?? '') as { cursor: string; online: number };
    return Number(/(\d+)\.\d+$/.exec(state.cursor)?.[1]) > Number(revision) && state;
  });
  await waitFor('presence has caught up', () => presence.length >= DEVICES + STOPPING);
  const once = stopping.toSorted().map((id) => `${id},1`);
  const stored: string[] = [];
  for await (const { key, value } of kv.namespace('outages/').list()) stored.push(`${key},${value}`);
  t.deepEqual(stored, once);
  t.deepEqual([...browser.outages].map(String).sort(), once.toSorted());
  t.deepEqual(
    presence.filter((event) => !event.startsWith('+')).sort(),
    stopping.map((id) => `-${id}`).sort(),
  );
  t.deepEqual(
    [saved.online, await kv.count({ prefix: 'online/' })],
    [DEVICES - STOPPING, DEVICES - STOPPING],
  );
  t.is([...counters.values()].filter(({ isRunning }) => isRunning).length, 2);
});
