/** The manual's recipe for copying an expiry, which these tests take from the page itself. */

import { readFileSync } from 'node:fs';
import { runInThisContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import type { KVClient, SetOptions, TxEntry } from 'quorumkv-client';
import { tableTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

const HOUR_MS = 3_600_000;
const HEADING = 'Copy an expiry';

function copyExpiry(entry: TxEntry): SetOptions {
  const [, section = ''] = readFileSync('client/RULES.md', 'utf8').split(`\n### ${HEADING}\n`);
  const [source] = /^function copyExpiry.*?^\}$/ms.exec(section) ?? [];
  if (source === undefined) throw new Error('the manual has no recipe');
  return (runInThisContext(`(${source.replace(': TxEntry<unknown>', '')})`) as typeof copyExpiry)(entry);
}

async function start(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const nowMs = await node.service.setDate();
  return { node, nowMs, kv: clientOf(t, address), other: clientOf(t, address) };
}

const COPIES: Record<string, (kv: KVClient, from: string, to: string) => Promise<unknown>> = {
  'outside a transaction': async (kv, from, to) =>
    kv.set(to, 'copy', copyExpiry((await kv.getEntry(from, { verbose: true }))!)),
  "with a transaction's first read": (kv, from, to) =>
    kv.transact(async (tx) => tx.set(to, 'copy', copyExpiry((await tx.getEntry(from))!)).delete(from)),
  "with a transaction's later read": (kv, from, to) =>
    kv.transact(async (tx) => {
      await tx.get(to);
      tx.set(to, 'copy', copyExpiry((await tx.getEntry(from))!)).delete(from);
    }),
};

for (const [where, copy] of Object.entries(COPIES))
  tableTest(`the recipe copies each kind of expiry ${where}`, async (t) => {
    const { kv, nowMs } = await start(t);
    const lease = await kv.leases.grant(HOUR_MS);
    const kinds: Record<string, SetOptions> = {
      permanent: {},
      timed: { ttlMs: HOUR_MS },
      dated: { expiresAt: nowMs() + 2 * HOUR_MS },
      paused: { ttlMs: HOUR_MS, pauseTtl: true },
      leased: { lease },
      'leased and timed': { lease, ttlMs: HOUR_MS },
    };
    const describe = async (key: string) => {
      const { ttlMs, pauseTtl, lease: id } = (await kv.getEntry(key, { verbose: true }))!;
      return { minutes: ttlMs && Math.round(ttlMs / 60_000), pauseTtl, id };
    };
    for (const [kind, options] of Object.entries(kinds)) {
      await kv.set(kind, 'original', options);
      const expected = await describe(kind);
      await copy(kv, kind, `${kind} copy`);
      t.deepEqual(await describe(`${kind} copy`), expected, kind);
    }
  });

test('the recipe copies an expiry that the transaction has set itself', async (t) => {
  const { kv, nowMs } = await start(t);
  const expiresAt = nowMs() + HOUR_MS;
  await kv.transact(async (tx) => {
    tx.set('dated', '', { expiresAt }).set('past', '', { expiresAt: new Date(0) });
    for (const key of ['dated', 'past']) tx.set(`${key} copy`, '', copyExpiry((await tx.getEntry(key))!));
  });
  t.like(await kv.getEntry('dated copy'), { expiresAt });
  t.false(await kv.has('past copy'));
});

for (const pauseTtl of [false, true])
  tableTest(
    `the recipe's copy of a key that is just expiring ends too, with pauseTtl: ${pauseTtl}`,
    async (t) => {
      const { node, kv, other } = await start(t);
      const expiry = { ttlMs: 1000, pauseTtl };
      await kv.set('outside', '', expiry);
      const entry = (await kv.getEntry('outside', { verbose: true }))!;
      await node.pass(1000);
      await kv.set('copies/late', '', copyExpiry(entry));
      await kv.set('copies/zero', '', copyExpiry({ key: 'zero', value: '', ttlMs: 0 }));

      await kv.set('inside', '', expiry);
      let runs = 0;
      await kv.transact(async (tx) => {
        // Once a listed range has changed, the run stays at its revision, and sees the key.
        await tx.count({ prefix: 'listed/' });
        runs += 1;
        if (runs === 1) await other.set('listed/a', '').then(() => node.pass(1500));
        const found = await tx.getEntry('inside');
        if (found !== undefined) tx.set('copies/inside', '', copyExpiry(found));
      });
      await node.pass(2000);
      t.is(await kv.count({ prefix: 'copies/' }), 0);
    },
  );

test('the refusal of ttlMs with expiresAt leads to the recipe', async (t) => {
  const both = clientOf(t, 'localhost:1').set('a', '', { ttlMs: 5, expiresAt: 2e12 });
  await t.throwsAsync(both, { message: /RULES\.md#copy-an-expiry/ });
  t.regex(readFileSync('CHANGELOG.md', 'utf8'), /\(client\/RULES\.md#copy-an-expiry\)/);
});
