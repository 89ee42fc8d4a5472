/**
 * Two tellers move money between accounts, in every form of transaction, and count with `update`.
 * Each transfer writes a receipt, so it must take effect once, and no revision may lack money.
 */

import { z } from 'zod';
import { TXN_OPS_MAX } from '../../../../../api/limits.js';
import type { KVClient } from '../../../../../client/client.js';
import { codecs } from '../../../../../client/codec.js';
import type { CallOptions } from '../../../../../client/options.js';
import { structured } from '../../../../../client/structured.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const ACCOUNTS = ['accounts/a', 'accounts/b', 'accounts/c'];

const Profile = z.object({ name: z.string() });

interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly receipt: string;
}

interface List {
  readonly items: readonly string[];
  readonly length: bigint;
}

const LIST_CODEC = structured<List>();

const add = (balance: string | undefined, amount: number): string => String(Number(balance ?? 0) + amount);

/** Each resolves with false if it has lost a race, and so changed nothing. */
const FORMS: Record<string, (kv: KVClient, transfer: Transfer, options: CallOptions) => Promise<boolean>> = {
  async atomic(kv, { from, to, receipt }, options) {
    return (await kv.atomic().increment(from, -1).increment(to).set('receipt', receipt).commit(options)).ok;
  },
  transact: (kv, { from, to, receipt }, options) =>
    kv.transact(async (tx) => {
      const [source, target] = await tx.getMany([from, to]);
      const exists = await tx.has(from);
      invariant(exists === (source !== undefined), `a transaction is not isolated: has differs for ${from}`);
      tx.set(from, add(source, -1)).set(to, add(target, 1)).set('receipt', receipt);
      return true;
    }, options),
  /** Must fail: either its call outside `tx` or its commit alone would change the sum. */
  refused: (kv, { from, to }, options) =>
    kv.transact(async (tx) => {
      await tx.get(from);
      await kv.increment(from, -1).catch(() => undefined);
      tx.increment(to);
      return true;
    }, options),
  async transaction(kv, { from, to, receipt }, options) {
    const { succeeded } = await kv.transaction(
      {
        compares: [{ prefix: 'accounts/', version: 25, operator: '<' }],
        then: [
          { op: 'increment', key: from, by: -1 },
          { op: 'increment', key: to },
          { op: 'set', key: 'receipt', value: receipt },
        ],
        else: [{ op: 'get', prefix: 'accounts/' }],
      },
      options,
    );
    return succeeded;
  },
};

export const transfers: Actor = {
  name: 'transfers',
  async run(context) {
    const { swarm, prefix, tenant } = context;
    swarm.ledger.follow(({ index }) => {
      const sum = ACCOUNTS.reduce((total, key) => total + Number(swarm.ledger.get(prefix + key) ?? 0), 0);
      invariant(sum === 0, () => `a transaction is not atomic: the accounts have ${sum} at ${index}`);
    });
    const tellers = [context.kv, tenant.client(2).namespace(prefix).namespace('', { codec: codecs.string })];
    await Promise.all(
      tellers.flatMap((kv) => [
        context.repeat(10, () => transfer(context, kv)),
        context.repeat(5, () => count(context, kv)),
        context.repeat(3, () => audit(context, kv)),
        context.repeat(3, () => editProfile(context, kv)),
      ]),
    );
    for (const { value } of swarm.ledger.versions(`${prefix}profile`))
      invariant(value?.includes('"phone"') ?? true, `a transaction has dropped a field: ${value}`);
  },
};

async function transfer(context: ActorContext, kv: KVClient): Promise<void> {
  const [from = '', to = ''] = context.random.shuffled(ACCOUNTS);
  const [name, form] = context.random.pick(Object.entries(FORMS));
  const write = context.expectWrite('receipt');
  const { outcome, value } = await context.call(
    name,
    (options) => form(kv, { from, to, receipt: write.value }, options),
    { isContended: true, expected: name === 'refused' ? ['invalid-argument'] : [] },
  );
  context.swarm.ledger.settle(write, value === false ? 'not-applied' : outcome);
}

/** Sometimes the accounts are so far apart that they take several requests. */
async function audit(context: ActorContext, kv: KVClient): Promise<void> {
  const { random } = context;
  const consistency = random.pick(['linearizable', 'lease', 'stale'] as const);
  const missing = Array.from({ length: random.chance(0.05) ? TXN_OPS_MAX - 1 : 0 }, () => 'none');
  const { value: balances = [] } = await context.call(
    'getMany',
    (options) => kv.getMany([...missing, ...ACCOUNTS], { ...options, consistency }),
    { readsHistory: missing.length > 0 },
  );
  const sum = balances.reduce((total, balance) => total + Number(balance ?? 0), 0);
  invariant(sum === 0, `a transaction is not isolated: getMany finds ${sum} in the accounts`);
}

/** Edits an expiring record with a schema that doesn't know all of its fields. */
async function editProfile(context: ActorContext, kv: KVClient): Promise<void> {
  const name = context.nextValue();
  const isLoose = context.random.chance(0.5);
  const profiles = kv.namespace('', { codec: codecs.schema(isLoose ? Profile.loose() : Profile) });
  await context.call(
    'edit a profile',
    (options) =>
      profiles.transact(async (tx) => {
        const entry = await tx.getEntry('profile');
        if (entry !== undefined) tx.set('profile', { ...entry.value, name }, { keepTtl: true });
        else tx.in(kv).set('profile', JSON.stringify({ name, phone: '555' }), { ttlMs: 3000 });
      }, options),
    { isContended: true, expected: isLoose ? [] : ['invalid-argument'] },
  );
}

/** Appends a value to a structured list, which must then have it once, and keep its types. */
async function count(context: ActorContext, kv: KVClient): Promise<void> {
  const { ledger } = context.swarm;
  const item = context.nextValue();
  const lists = kv.namespace('', { codec: LIST_CODEC });
  const append = ({ items, length }: List = { items: [], length: 0n }) => ({
    items: [...items, item],
    length: length + 1n,
  });
  const { outcome } = await context.call('update', (options) => lists.update('list', append, options), {
    isContended: true,
  });
  const stored = ledger.get(`${context.prefix}list`);
  const { items = [], length = 0n } = stored === undefined ? {} : LIST_CODEC.decode(Buffer.from(stored));
  invariant(length === BigInt(items.length), () => `a structured value has changed: ${stored}`);
  const found = items.filter((one) => one === item).length;
  invariant(
    found <= Number(outcome !== 'not-applied') && found >= Number(outcome === 'applied'),
    `an update is not applied once: it is ${outcome}, and the list has it ${found} times`,
  );
}
