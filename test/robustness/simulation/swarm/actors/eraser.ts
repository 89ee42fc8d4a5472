/**
 * Replaces a leaked secret, and erases it. No later read or watch may return it, and a mirror that
 * has missed the secret must still show only whole revisions.
 */

import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { CheckedMirror } from '../checks/checked-mirror.js';
import { States } from '../checks/states.js';
import { makeWatchesCuttable } from '../watch-cuts.js';

/** Outside the tenants' prefixes, since their watchers expect an event for every write. */
const PREFIX = 'eraser/';
const KEY = 'password';

export const eraser: Actor = {
  name: 'eraser',
  cases: [
    'an erased value was refused',
    'a watch passed an erased value',
    'a mirror was synced past an erased value',
  ],
  async run(context) {
    const kv = context.swarm.tenants.admin.namespace(PREFIX);
    const hasRule = context.random.choose('rule', [false, true]);
    if (hasRule && !(await context.administer('keepHistory', () => kv.keepHistory('')))) return;
    await Promise.all([readErased(context), mirrorErased(context)]);
  },
};

async function readErased(context: ActorContext): Promise<void> {
  const { random, swarm } = context;
  const kv = swarm.tenants.admin.namespace(PREFIX);
  const rules = { isPatient: true, expected: ['revision-compacted'] } as const;
  await context.repeat(4, async () => {
    const secret = `<${context.nextValue()}>`;
    const padded = secret.padEnd(random.pick([0, 2100]));
    const { value: leaked } = await context.call('set', () => kv.set(KEY, padded), rules);
    const { value: replaced } = await context.call('set', () => kv.set(KEY, 'harmless'), rules);
    if (leaked === undefined || replaced === undefined) return;
    if (!(await context.administer('eraseHistory', () => kv.eraseHistory(KEY)))) return;
    const { revision } = leaked;
    const check = (what: string, found: unknown): void =>
      invariant(!JSON.stringify([found]).includes(secret), `${what} returns an erased value`);
    const reads = {
      get: async () => check('a read', await kv.get(KEY, { revision })),
      async list() {
        for await (const entry of kv.list({ revision })) check('a listing', entry);
      },
      async history() {
        for await (const version of kv.history(KEY)) check('the history', version);
      },
      async watch() {
        // A node replays its history without asking the leader, so the erasure must have arrived.
        const erasedAt = swarm.ledger.revision;
        await context.sleep(100);
        if (swarm.cluster.hostList.some(({ node }) => node && node.appliedIndex < erasedAt)) return;
        const startMs = context.nowMs;
        for await (const event of kv.watch({ key: KEY }, { fromRevision: revision, previous: true })) {
          if (!swarm.outages.hadFault(context.nowMs - startMs)) check('a watch', event);
          if (Number(event.revision) >= Number(replaced.revision)) break;
        }
        context.reached('a watch passed an erased value');
      },
    };
    const calls = Object.entries(reads).map(([what, read]) => context.call(what, read, rules));
    for (const result of await Promise.all(calls))
      if ('error' in result && result.error.message.includes('erased'))
        context.reached('an erased value was refused');
  });
}

/** A mirror lags while a secret is written, replaced and erased, so its watch skips that write. */
async function mirrorErased(context: ActorContext): Promise<void> {
  const { random, swarm } = context;
  const prefix = `${PREFIX}config/`;
  const kv = swarm.tenants.admin.namespace(prefix);
  const process = swarm.tenants.operator.connect('eraser');
  const cutWatches = makeWatchesCuttable(process.namespace.context);
  const states = new States(swarm.ledger, prefix);
  const mirror = await CheckedMirror.open(context, process.kv.namespace(prefix), states);
  if (mirror === undefined) return;
  const rules = { isPatient: true };
  const leak = (): Promise<unknown> => {
    const commit = kv.atomic();
    for (const key of random.pick([['db'], ['db', 'version'], ['version', 'db']]))
      commit.set(key, context.nextValue());
    return commit.commit();
  };
  const replace = (): Promise<unknown> =>
    random.chance(0.7) ? kv.set('db', context.nextValue()) : kv.delete('db');
  await context.repeat(2, async () => {
    let isSynced = Promise.resolve(false);
    const leakAndErase = async (): Promise<void> => {
      await context.call('commit', leak, rules);
      isSynced = mirror.sync();
      if (random.chance(0.3)) await context.call('set', () => kv.set('other', context.nextValue()), rules);
      await context.call('replace', replace, rules);
      await context.administer('eraseHistory', () => kv.eraseHistory('db'));
    };
    const isLagging = random.chance(0.8);
    await (isLagging ? cutWatches(leakAndErase) : leakAndErase());
    if ((await isSynced) && isLagging) context.reached('a mirror was synced past an erased value');
  });
  await mirror.close();
}
