/**
 * Writes waves of keys that expire faster than a write commits, and reads them meanwhile in every
 * way. Each reader must see one revision of the log, with the keys that the log hasn't deleted yet.
 */

import type { KVClient } from '../../../../../../client/client.js';
import type { Actor, ActorContext } from '../../actor.js';
import { CheckedMirror } from '../../checks/checked-mirror.js';
import { States } from '../../checks/states.js';
import { type CutWatches, makeWatchesCuttable } from '../../watch-cuts.js';
import { Deadlines } from './deadlines.js';
import { count, followWatch, listFirstPage } from './readers.js';
import { Transactions } from './transactions.js';

/** The first key of a wave lives this long, so that some readers start before it expires. */
const FIRST_TTL_MS = 5;
/** The sweeper deletes due keys this often. */
const SWEEP_MS = 100;

/** What the writers and readers of this actor share. */
export interface Scene {
  readonly context: ActorContext;
  readonly states: States;
  readonly deadlines: Deadlines;
  /** The keys of a wave. They begin with `devices/`. */
  readonly devices: readonly string[];
  /** Writes a key in `holds/` through another client, and waits until it has expired. */
  readonly addHold: () => Promise<void>;
}

export const expiries: Actor = {
  name: 'expiries',
  cases: [
    'keys expired during a run of a transaction',
    'a transaction committed after a key had come and gone',
    'an initial entry expired',
    'a lagging mirror was synced while keys expired',
  ],
  async run(context) {
    const { random, prefix, swarm, tenant } = context;
    const length = random.choose('keys', swarm.plan.has('bulk') ? [300] : [12, 40]);
    const other = tenant.connect('expiries');
    const kv = other.kv.namespace(prefix);
    const deadlines = new Deadlines(context);
    const scene: Scene = {
      context,
      deadlines,
      states: new States(swarm.ledger, prefix),
      devices: Array.from({ length }, (_, at) => `devices/${String(at).padStart(3, '0')}`),
      async addHold() {
        const [key, ttlMs] = [`holds/${random.integer(1, 2)}`, random.integer(1, 4)];
        await context.call('set', (options) =>
          kv.set(key, deadlines.nextValue(ttlMs), { ...options, ttlMs }),
        );
        await context.sleep(ttlMs);
      },
    };
    const transactions = new Transactions(scene);
    const cutWatches = makeWatchesCuttable(other.namespace.context);
    await context.repeat(3, async () => {
      const spanMs = await writeWave(scene);
      const ended = context.sleep(spanMs + SWEEP_MS);
      const tasks = [
        () => transactions.read(),
        () => transactions.read(),
        () => transactions.read(),
        () => transactions.write(),
        () => listFirstPage(scene),
        () => count(scene),
        () => followWatch(scene, ended),
        () => followMirror(scene, kv, cutWatches),
        () => context.call('set', (options) => kv.set('devices/permanent', context.nextValue(), options)),
        scene.addHold,
      ];
      await Promise.all(tasks.map((task) => context.sleep(random.between(0, spanMs)).then<unknown>(task)));
    });
  },
};

/** Resolves with the time until the wave's last key has expired. */
async function writeWave({ context, deadlines, devices }: Scene): Promise<number> {
  const { kv, random } = context;
  // If many keys expire in each millisecond, they fill whole pages.
  const spanMs = Math.min(40, Math.ceil(devices.length / random.pick([1, 1, 4])));
  const pauseTtl = random.chance(0.3);
  const wave = kv.atomic();
  for (const [at, key] of (random.chance(0.5) ? devices : random.shuffled(devices)).entries()) {
    const ttlMs = FIRST_TTL_MS + Math.floor((at * spanMs) / devices.length);
    wave.set(key, deadlines.nextValue(ttlMs), { ttlMs, pauseTtl });
  }
  await context.call('commit', (options) => wave.commit(options));
  return FIRST_TTL_MS + spanMs;
}

/** Without its watch, `sync` asks the cluster whether the mirror's keys are unchanged. */
async function followMirror(scene: Scene, kv: KVClient, cutWatches: CutWatches): Promise<void> {
  const { context, states } = scene;
  const mirror = await CheckedMirror.open(context, kv, states);
  if (mirror === undefined) return;
  await context.sleep(context.random.between(0, 50));
  await mirror.sync();
  let isSynced = Promise.resolve(false);
  await cutWatches(async () => {
    await scene.addHold();
    // The cut may outlast a short time limit.
    isSynced = mirror.sync({ expected: ['timeout'] });
    await Promise.race([isSynced, context.sleep(20)]);
  });
  if (await isSynced) context.reached('a lagging mirror was synced while keys expired');
  await mirror.close();
}
