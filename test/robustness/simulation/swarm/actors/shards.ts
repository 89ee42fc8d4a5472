/**
 * Two candidates take turns as the leader, which writes down the members that it has listed, in
 * fenced transactions. Members come, change and expire meanwhile, and an operator deposes leaders.
 */

import type { KVClient } from '../../../../../client/client.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import type { Change } from '../checks/ledger.js';

const TTL_MS = 2000;

/** The value of the key `plan`. */
interface Plan {
  readonly token: number;
  readonly reverse: boolean;
  readonly limit: number | undefined;
  readonly members: readonly string[];
}

export const shards: Actor = {
  name: 'shards',
  cases: ['a listing transaction ran again', 'a deposed leader was refused'],
  async run(context) {
    const { swarm, prefix, tenant } = context;
    const plans: Change[] = [];
    swarm.ledger.follow((_, changes) => plans.push(...changes.filter(({ key }) => key === `${prefix}plan`)));
    let onChange = (): void => undefined;
    swarm.ledger.follow((_, changes) => changes.some(({ key }) => key.startsWith(prefix)) && onChange());
    context.process.ttlsMs.add(TTL_MS);
    await Promise.all([
      ...[context.kv, tenant.client(2).namespace(prefix)].map((kv) =>
        context.repeat(4, () => lead(context, kv)),
      ),
      context.repeat(10, () => changeMember(context)),
      context.repeat(10, async () => {
        // Right after a commit, a node is most likely to be behind.
        await Promise.race([new Promise<void>((resolve) => (onChange = resolve)), context.sleepUpTo(0.1)]);
        await Promise.all([audit(context), audit(context), audit(context)]);
      }),
    ]);
    for (const plan of plans) checkPlan(context, plan);
  },
};

function listMembers({ swarm, prefix }: ActorContext, revision: number): string[] {
  return swarm.ledger.list(`${prefix}members/`, revision).map(([name, value]) => `members/${name}=${value}`);
}

function checkPlan(context: ActorContext, { value = '', revision }: Change): void {
  const { ledger } = context.swarm;
  const { token, reverse, limit, members } = JSON.parse(value) as Plan;
  const end = ledger
    .versions(`${context.prefix}leader`)
    .find((one) => one.revision > token && one.value === undefined);
  invariant(revision < (end?.revision ?? Infinity), `a deposed leader has written: at ${revision}`);
  const stored = listMembers(context, revision);
  const expected = (reverse ? stored.toReversed() : stored).slice(0, limit);
  invariant(
    members.join() === expected.join(),
    () =>
      `a transaction has missed a change in its range: at ${revision} it lists [${members.join()}], not [${expected.join()}]`,
  );
}

async function changeMember(context: ActorContext): Promise<void> {
  const { kv, random } = context;
  const key = `members/${random.pick(['a', 'b', 'c', 'd'])}`;
  const change = random.pick<Parameters<typeof context.call<unknown>>[1]>([
    (options) => kv.set(key, context.nextValue(), options),
    (options) => kv.set(key, context.nextValue(), options),
    (options) => kv.set(key, context.nextValue(), { ...options, ttlMs: 100 }),
    (options) => kv.delete(key, options),
    (options) => kv.deletePrefix(key, { ...options, allowOverlap: true }),
  ]);
  await context.call('change a member', change);
}

async function lead(context: ActorContext, kv: KVClient): Promise<void> {
  const { random } = context;
  const rules = { isPatient: true, expected: ['lease-not-found', 'revision-mismatch'] } as const;
  const options = { ttlMs: TTL_MS, waitMs: TTL_MS };
  const isLock = random.choose('hold', [true, false]);
  const acquire = async () =>
    isLock ? kv.lock('leader', options) : kv.election('leader').campaign('me', options);
  const { value: held } = await context.call('acquire', acquire, { ...rules, waitMs: TTL_MS });
  if (held === undefined) return;
  for (let round = 0; round < 3 && context.isActive && !held.signal.aborted; round += 1) {
    const order = { reverse: random.chance(0.3), limit: random.chance(0.3) ? 2 : undefined };
    // The disturbance takes its own time, which the limit of the transaction doesn't cover.
    const disturb = random.chance(0.8) ? random.pick([changeMember, changeMember, depose]) : undefined;
    let startDisturbance = (): void => undefined;
    // The callback can't write through its own client, so the disturbance is set up outside it.
    const disturbed = new Promise<void>((resolve) => (startDisturbance = resolve)).then(() =>
      disturb?.(context),
    );
    let runs = 0;
    const result = await context.call(
      'transact',
      () =>
        kv.transact(async (tx) => {
          runs += 1;
          const members: string[] = [];
          for await (const { key, value } of tx.check(held).list({ prefix: 'members/', ...order }))
            members.push(`${key}=${value}`);
          startDisturbance();
          await disturbed;
          tx.set('plan', JSON.stringify({ token: held.token, ...order, members } satisfies Plan));
        }),
      { isPatient: true, expected: ['check-failed', 'timeout'] },
    );
    if (runs > 1) context.reached('a listing transaction ran again');
    if (!('error' in result) || result.error.code !== 'check-failed' || result.error.retryable) continue;
    invariant(held.signal.aborted, 'a transaction is refused although its hold lasts');
    context.reached('a deposed leader was refused');
  }
  await context.call('release', () => held[Symbol.asyncDispose](), rules);
}

function depose(context: ActorContext): Promise<unknown> {
  return context.call('depose', (options) => context.kv.delete('leader', options));
}

/** A transaction that only reads sees one revision, which is at least as new as its start. */
async function audit(context: ActorContext): Promise<void> {
  const { kv, random, swarm, prefix } = context;
  const since = swarm.ledger.revision;
  const getsFirst = random.chance(0.5);
  const { value: seen } = await context.call(
    'audit',
    (options) =>
      kv.transact(async (tx) => {
        const first = getsFirst ? await tx.get('plan') : undefined;
        const members: string[] = [];
        for await (const { key, value } of tx.list({ prefix: 'members/' })) members.push(`${key}=${value}`);
        return { members: members.join(), plan: getsFirst ? first : await tx.get('plan') };
      }, options),
    { isContended: true },
  );
  if (seen === undefined) return;
  const later = swarm.ledger.changes.filter(
    ({ key, revision }) => revision > since && key.startsWith(prefix),
  );
  invariant(
    [since, ...later.map(({ revision }) => revision)].some(
      (revision) =>
        listMembers(context, revision).join() === seen.members &&
        swarm.ledger.get(`${prefix}plan`, revision) === seen.plan,
    ),
    () => `a transaction is not isolated: no revision from ${since} on has ${JSON.stringify(seen)}`,
  );
}
