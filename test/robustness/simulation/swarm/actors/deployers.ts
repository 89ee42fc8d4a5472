/** Applies and reverts plans, while single keys are set. Each commit must match the log. */

import { isDeepStrictEqual } from 'node:util';
import { readWholePrefix, type Caller } from '../../../../../apps/cli/config/listing.js';
import { PlanError, commitPlan, createPlan, type Plan } from '../../../../../apps/cli/config/plan.js';
import { planReturn, planUndo } from '../../../../../apps/cli/config/revert-prefix.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const NAMES = ['a', 'b', 'c', 'd'];

interface Intent {
  readonly what: string;
  readonly plan: () => Promise<Plan>;
  /** The value that a key must have after the commit, given the one that it had just before. */
  readonly expect: (key: string, previous: string | undefined) => string | undefined;
}

export const deployers: Actor = {
  name: 'deployers',
  cases: ['a file was applied', 'a deploy was undone', 'a prefix was put back', 'a plan was refused'],
  async run(context) {
    const { random, prefix, swarm } = context;
    if (!(await context.administer('keepHistory', () => swarm.tenants.admin.keepHistory(prefix)))) return;
    // `kv` is typed by the bundle of the SDK, whereas the swarm runs its source.
    const caller = { client: context.client, signal: new AbortController().signal } as unknown as Caller;
    const revisions: number[] = [];
    await context.repeat(8, async () => {
      const intent =
        revisions.length === 0 || random.chance(0.4)
          ? drawApply(context, caller)
          : random.pick([describeUndo, describeReturn])(context, caller, random.pick(revisions.slice(-2)));
      const plan = await attempt(context, 'plan', intent.plan);
      if (plan === undefined || plan.changes.length === 0) return;
      const [, revision] = await Promise.all([
        random.chance(0.4) ? setOneKey(context) : undefined,
        attempt(context, 'commit', () => commitPlan(caller, plan)),
      ]);
      if (revision === undefined) return;
      checkCommit(context, intent, plan, Number(revision));
      revisions.push(Number(revision));
      context.reached(intent.what);
    });
  },
};

/** It is not announced to the ledger, since a revert may write its value again. */
async function setOneKey(context: ActorContext): Promise<void> {
  const [name, value] = [context.random.pick(NAMES), context.nextValue()];
  await context.call('set', (options) => context.kv.set(name, value, options));
}

/** Undefined after a refusal, or a failure that an outage explains. */
async function attempt<T>(
  context: ActorContext,
  what: string,
  work: () => Promise<T>,
): Promise<T | undefined> {
  const send = () =>
    work().catch((error: unknown) => {
      if (!(error instanceof PlanError)) throw error;
      context.reached('a plan was refused');
      return undefined;
    });
  return (await context.call(what, send, { isPatient: true, readsHistory: true })).value;
}

function drawApply(context: ActorContext, caller: Caller): Intent {
  const { random, prefix } = context;
  const file = new Map(
    NAMES.filter(() => random.chance(0.5)).map((name) => [prefix + name, { value: context.nextValue() }]),
  );
  const isWhole = random.chance(0.5);
  return {
    what: 'a file was applied',
    async plan() {
      const present = await readWholePrefix(caller, prefix);
      const keys = [...file.keys(), ...(isWhole ? present.keys.keys() : [])];
      return createPlan(present, new Map(keys.map((key) => [key, file.get(key)])), { isWhole });
    },
    expect: (key, previous) => file.get(key)?.value ?? (isWhole ? undefined : previous),
  };
}

function describeUndo({ prefix, swarm: { ledger } }: ActorContext, caller: Caller, revision: number): Intent {
  return {
    what: 'a deploy was undone',
    plan: () => planUndo(caller, prefix, revision),
    expect(key, previous) {
      const [before, after] = [ledger.get(key, revision - 1), ledger.get(key, revision)];
      if (before === after) return previous;
      invariant([before, after].includes(previous), `an undo has passed over a later change: of ${key}`);
      return before;
    },
  };
}

function describeReturn(
  { prefix, swarm: { ledger } }: ActorContext,
  caller: Caller,
  revision: number,
): Intent {
  return {
    what: 'a prefix was put back',
    plan: () => planReturn(caller, prefix, revision),
    expect: (key) => ledger.get(key, revision),
  };
}

function checkCommit(
  { prefix, swarm: { ledger } }: ActorContext,
  intent: Intent,
  plan: Plan,
  revision: number,
): void {
  const shown = plan.changes.map(({ key, from, to }) => [key, from?.value, to?.value]);
  const made = ledger.changes
    .filter((change) => change.revision === revision)
    .map(({ key, value }) => [key, ledger.get(key, revision - 1), value]);
  invariant(isDeepStrictEqual(made, shown), `a revision is not what its plan has shown: ${revision}`);
  for (const key of NAMES.map((name) => prefix + name))
    invariant(
      ledger.get(key, revision) === intent.expect(key, ledger.get(key, revision - 1)),
      `a plan has left a wrong value: of ${key} at ${revision}, where ${intent.what}`,
    );
}
