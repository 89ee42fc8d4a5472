/**
 * A stream that begins "now" sees what happens after it. The generator draws the kind of stream,
 * the node, the moment of the write, and the delays of the network. `START_SEEDS=100` searches for
 * longer.
 */

import { simulateCluster } from 'quorumkv/testing';
import { createNamespace } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { originOf } from '../../../apps/testing/http/transport.js';
import { Random } from '../../../apps/testing/random.js';
import { KVClient } from '../../../client/client.js';
import { bySize, longTest } from '../../support/size.js';

const TIMEOUT_MS = 60_000;
/** An event that takes longer after its write was acknowledged counts as missed. */
const EVENT_MS_MAX = 20_000;
const WRITERS = bySize<readonly ('own' | 'other')[]>({
  short: ['own', 'other'],
  long: ['own', 'own', 'own', 'own', 'other'],
});

interface Stream {
  readonly ready: () => Promise<unknown>;
  /** Resolves with the first event. */
  readonly seen: () => Promise<unknown>;
}

interface Kind {
  /** Its result is passed to `write`. */
  prepare?(kv: KVClient, name: string): Promise<string>;
  open(kv: KVClient, name: string, signal: AbortSignal): Stream;
  write(kv: KVClient, name: string, prepared: string): Promise<unknown>;
}

function follow(events: AsyncIterator<unknown> & { ready(): Promise<void> }): Stream {
  return { ready: () => events.ready(), seen: () => events.next() };
}

/** It leaves nothing behind, so only a stream that began before it can see it. */
const setAndDelete = (kv: KVClient, key: string) => kv.atomic().set(key, 'v').delete(key).commit();

const KINDS: Readonly<Record<string, Kind>> = {
  key: {
    open: (kv, key, signal) => follow(kv.watch({ key }, { signal })),
    write: (kv, key) => kv.set(key, 'v'),
  },
  prefix: { open: (kv, prefix, signal) => follow(kv.watch({ prefix }, { signal })), write: setAndDelete },
  initial: {
    open(kv, prefix, signal) {
      const events = kv.watch({ prefix }, { initial: true, signal });
      const first = events.next();
      return { ready: () => events.ready(), seen: () => first };
    },
    write: setAndDelete,
  },
  lease: {
    async prepare(kv, key) {
      const id = await kv.leases.grant('1h');
      await kv.set(key, 'v', { lease: id });
      return id;
    },
    open: (kv, key, signal) => follow(kv.watch({ key }, { signal })),
    write: (kv, _, id) => kv.leases.revoke(id),
  },
  subscribe: {
    open(kv, channel, signal) {
      const opened = kv.subscribe(channel, { signal });
      return { ready: () => opened, seen: async () => (await opened).next() };
    },
    write: (kv, channel) => kv.publish(channel, 'v'),
  },
  events: {
    prepare: async (kv, name) => (await kv.queue(name).enqueue('v')).id,
    open: (kv, name, signal) => follow(kv.queue(name).events({ signal })),
    write: (kv, name, id) => kv.queue(name).cancel(id),
  },
  mirror: {
    open(kv, prefix, signal) {
      const opened = kv.mirror(prefix, { signal });
      const seen = async (): Promise<void> => {
        const mirror = await opened;
        if (mirror.size === 0) await new Promise((resolve) => void mirror.onChange(resolve));
      };
      return { ready: () => opened, seen };
    },
    write: (kv, key) => kv.set(key, 'v'),
  },
};

/** Returns the rounds in which a stream has missed its event. */
async function findMisses(seed: number, isFaultPlanted: boolean): Promise<string[]> {
  const random = new Random(seed);
  const cluster = new SimulatedCluster(3, random.fork());
  const { world, network } = cluster;
  const sleep = (ms: number) => new Promise<void>((resolve) => void world.after(ms, resolve));
  const connect = (name: string, options: object = {}): KVClient => {
    const settings = { timeoutMs: TIMEOUT_MS, autoPipeline: random.chance(0.7), ...options };
    const namespace = createNamespace<string>(name, cluster, random.fork(), settings);
    if (isFaultPlanted) namespace.context.starts.add = () => undefined;
    return new KVClient(namespace);
  };
  const other = connect('other');

  async function play(name: string, kind: Kind, route: 'leader' | 'follower', writer: 'own' | 'other') {
    await other.set('warm-up', name);
    const leader = cluster.leader()!;
    const follower = random.pick(cluster.hostList.filter((host) => host !== leader && host.isUp));
    const kv = connect(name, route === 'leader' ? {} : { endpoints: originOf(follower), discovery: false });
    // With an open session, a write is as quick as a read.
    await kv.set('warm-up', name);
    const prepared = (await kind.prepare?.(kv, name)) ?? '';
    network.stalls = { share: random.pick([0, 0.5, 0.5]), delayMs: [0, random.pick([5, 50])] };
    const stop = new AbortController();
    const stream = kind.open(kv, name, stop.signal);
    const early = random.chance(0.5) ? stream.seen() : undefined;
    if (random.chance(0.1)) cluster.crash(leader);
    if (writer === 'other') await stream.ready();
    else if (random.chance(0.3)) await (random.chance(0.5) ? Promise.resolve() : sleep(random.between(0, 2)));
    await kind.write(writer === 'own' ? kv : other, name, prepared);
    const isSeen = await Promise.race([
      (early ?? stream.seen()).then(() => true),
      sleep(isFaultPlanted ? 1000 : EVENT_MS_MAX),
    ]);
    stop.abort();
    cluster.heal();
    await kv.close();
    return isSeen === true;
  }

  const misses: string[] = [];
  let isDone = false;
  const rounds = (async () => {
    for (const [name, kind] of Object.entries(KINDS).filter(([one]) => !isFaultPlanted || one === 'events'))
      for (const route of ['leader', 'follower'] as const)
        for (const [at, writer] of WRITERS.entries())
          if (!(await play(`${name}-${route}-${at}.`, kind, route, writer))) misses.push(`${name} ${route}`);
  })().finally(() => (isDone = true));
  await cluster.run(Infinity, () => isDone);
  await rounds;
  return misses;
}

const SEEDS = Array.from({ length: Number(process.env['START_SEEDS'] ?? 1) }, (_, at) => at + 1);

longTest.serial(
  'a stream sees the later writes of its client, and those of others once it is ready',
  async (t) => {
    for (const seed of SEEDS) t.deepEqual(await findMisses(seed, false), [], `seed ${seed}`);
  },
);

longTest.serial(
  'the generator of starts finds writes that do not wait, on the leader and on a follower',
  async (t) => {
    const misses = new Set<string>();
    for (let seed = 1; seed <= 20 && misses.size < 2; seed += 1)
      for (const miss of await findMisses(seed, true)) misses.add(miss);
    t.deepEqual([...misses].sort(), ['events follower', 'events leader']);
  },
);

for (const target of [{ key: 'k' }, { prefix: 'k' }])
  longTest(`a watch that loads ${JSON.stringify(target)} during an update holds up no write`, async (t) => {
    const cluster = simulateCluster({ seed: 1, nodes: 1 });
    const kv = cluster.client();
    await cluster.until(() => kv.set('k', 'old'));
    const lock = await cluster.until(() => kv.lock('lock', { ttlMs: 2000 }));
    const values = await cluster.until(async () => {
      const updated = kv.update('k', () => cluster.sleep(3000).then(() => 'new'));
      const seen: string[] = [];
      for await (const event of kv.watch(target, { initial: true }))
        if (event.type === 'put' && seen.push(event.value) === 2) break;
      await updated;
      return seen;
    });
    t.deepEqual([values, lock.isHeld()], [['old', 'new'], true]);
  });
