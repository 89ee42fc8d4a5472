/** Two users set, delete and revert one key under a rule. Its kept changes must match the log. */

import type { KVClient } from '../../../../../client/client.js';
import type { ChangeOrigin } from '../../../../../client/types.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const KEY = 'db';

interface Editor {
  readonly context: ActorContext;
  readonly kv: KVClient;
  readonly changesMax: number;
  readonly isTenant: boolean;
  /** For the revision of each acknowledged write: whether it was the tenant's. */
  readonly writers: Map<string, boolean>;
}

export const editors: Actor = {
  name: 'editors',
  cases: ['a change was reverted'],
  async run(context) {
    const { random, prefix, swarm } = context;
    const admin = swarm.tenants.admin.namespace(prefix);
    const changesMax = random.choose('changesMax', [2, 20]);
    if (!(await context.administer('keepHistory', () => admin.keepHistory('', { changesMax })))) return;
    const writers = new Map<string, boolean>();
    const all = [context.kv, admin].map((kv) => ({
      context,
      kv,
      changesMax,
      isTenant: kv !== admin,
      writers,
    }));
    await context.repeat(8, async () => {
      await Promise.all(all.map((editor) => random.pick([set, set, revert, revert, remove])(editor)));
      await random.pick([checkVersions, checkChanges])(random.pick(all));
    });
  },
};

async function set({ context, kv, isTenant, writers }: Editor): Promise<void> {
  const text = context.nextValue().padEnd(context.random.pick([0, 0, 0, 2100]));
  const { value } = await context.call('set', (options) => kv.set(KEY, text, options));
  if (value !== undefined) writers.set(value.revision, isTenant);
}

async function remove({ context, kv }: Editor): Promise<void> {
  await context.call('delete', (options) => kv.delete(KEY, options));
}

async function revert({ context, kv, isTenant, writers }: Editor): Promise<void> {
  const {
    random,
    prefix,
    swarm: { ledger },
  } = context;
  const known = ledger.versions(prefix + KEY);
  if (known.length === 0) return;
  const to = random.chance(0.3) ? String(random.pick(known).revision) : undefined;
  // The rule always has the version before the last change.
  const rules = { expected: ['revision-mismatch'], readsHistory: to !== undefined } as const;
  const { value } = await context.call('revert', (options) => kv.revert(KEY, { ...options, to }), rules);
  if (value?.type !== 'put') return;
  writers.set(value.revision, isTenant);
  const upToOwn = ledger.versions(prefix + KEY).filter(({ revision }) => revision <= Number(value.revision));
  const [own, undone, before] = upToOwn.toReversed();
  // A missing key has no revision, so it may have come and gone again unnoticed.
  const expected = to ?? (undone?.value === undefined ? value.restored : String(before?.revision));
  invariant(
    value.restored === expected && own?.value === ledger.get(prefix + KEY, Number(expected)),
    `a revert has put back the wrong version: ${value.restored} at ${value.revision}`,
  );
  invariant(
    (value.isUnchanged === true) === (own?.value === undone?.value),
    `a revert is wrong about whether it has changed the value: at ${value.revision}`,
  );
  context.reached('a change was reverted');
}

function checkVersions(editor: Editor): Promise<void> {
  return check(editor, editor.changesMax, async function* (options) {
    const { prefix, swarm } = editor.context;
    for await (const version of editor.kv.history(KEY, { ...options, limit: editor.changesMax })) {
      const value = version.type === 'put' ? version.value : undefined;
      invariant(
        value === swarm.ledger.get(prefix + KEY, Number(version.revision)),
        `a kept version has the wrong value: at ${version.revision}`,
      );
      yield version;
    }
  });
}

function checkChanges(editor: Editor): Promise<void> {
  const limit = editor.context.random.pick([1, 3, 1000]);
  return check(editor, Math.min(limit, editor.changesMax), (options) =>
    editor.kv.keptChanges('', { ...options, limit }),
  );
}

type Listed = ChangeOrigin & { readonly revision: string };

/** The listing must have the `count` latest changes, with their authors. */
async function check(
  { context, writers }: Editor,
  count: number,
  list: (options: { readonly consistency: 'linearizable' }) => AsyncIterable<Listed>,
): Promise<void> {
  const { prefix, tenant, swarm } = context;
  const listRevisions = () => swarm.ledger.versions(prefix + KEY).map(({ revision }) => revision);
  const before = listRevisions();
  const found: Listed[] = [];
  const { outcome } = await context.call('history', async (options) => {
    for await (const change of list({ ...options, consistency: 'linearizable' })) found.push(change);
  });
  // A write that was given up may take effect during the listing, and push a change out.
  if (outcome !== 'applied' || listRevisions().length > before.length) return;
  const [actual, expected] = [
    found.map(({ revision }) => revision).join(),
    before.slice(-count).reverse().join(),
  ];
  invariant(actual === expected, `the kept changes are not the latest: ${actual} in place of ${expected}`);
  for (const { revision, user, address } of found) {
    const isRight = swarm.plan.has('users')
      ? user !== undefined && writers.get(revision) !== (user !== tenant.name)
      : user === undefined;
    invariant(isRight && address !== undefined, `a kept change has the wrong author: ${user} at ${revision}`);
  }
}
