/** Transactions and listings over ranges whose keys keep expiring, checked against the history. */

import assert from 'node:assert/strict';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { rest, WAIT_MS, waitFor } from './wait-for.js';

const DEVICES = { prefix: 'expiring/devices/' };
const HOLDS = { prefix: 'expiring/holds/' };
const DOOR = 'expiring/door';
/** The keys of one write expire at this interval, so some do during most calls. */
const EXPIRY_INTERVAL_MS = 3;
const KEYS_PER_WRITE = 30;
/** How often each check must pass between two faults. */
const CHECKS_PER_STEP = 2;

/** Resolves with two results that must be equal. */
type Check = (kv: KVClient, other: KVClient) => Promise<readonly [unknown, unknown]>;

const CHECKS: Record<string, Check> = {
  'a run counts the same keys twice': (kv) =>
    kv.transact(async (tx) => [await tx.count(DEVICES), await tx.count(DEVICES)] as const),

  'a first page has the keys of its revision': async (kv) => {
    const page = await kv.listPage({ ...DEVICES, keysOnly: true });
    const past = await kv.listPage({ ...DEVICES, keysOnly: true, revision: page.revision });
    const length = page.cursor === null ? Infinity : page.entries.length;
    return [page.entries.map(({ key }) => key), past.entries.slice(0, length).map(({ key }) => key)];
  },

  'a commit has counted the keys of its revision': async (kv, other) => {
    let runs = 0;
    await kv.transact(async (tx) => {
      tx.set(DOOR, String(await tx.count(HOLDS)));
      runs += 1;
      // This key has usually expired at the commit, but the leader hasn't deleted it yet.
      if (runs === 1) await other.set(`${HOLDS.prefix}1`, '', { ttlMs: 1 });
    });
    const door = await kv.getEntry(DOOR);
    assert(door !== undefined);
    return [Number(door.value), await kv.count({ ...HOLDS, revision: door.revision })];
  },
};

/**
 * Starts one client for each check, and one that writes expiring keys.
 *
 * @param isChecked false while the cluster's state format is too old for the guarantees
 */
export function startExpiringRanges(t: ExecutionContext, urls: readonly string[], isChecked = true) {
  const passed = new Map<string, number>();
  const errors: unknown[] = [];
  const loops: Promise<void>[] = [];
  const state = { isStopping: false };

  function connect(): KVClient {
    const kv = new KVClient([...urls], { timeoutMs: WAIT_MS });
    t.teardown(() => kv.close());
    return kv;
  }

  function repeat(call: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!state.isStopping) await call().then(rest).then(rest).then(rest);
    };
    loops.push(loop().catch((error: unknown) => void errors.push(error)));
  }

  const writer = connect();
  // The keys are reused, since a past read takes longer with each key that the range has ever had.
  repeat(async () => {
    const atomic = writer.atomic();
    for (let at = 1; at <= KEYS_PER_WRITE; at += 1)
      atomic.set(`${DEVICES.prefix}${at}`, '', { ttlMs: at * EXPIRY_INTERVAL_MS });
    await atomic.commit();
  });
  for (const [name, check] of Object.entries(CHECKS)) {
    const kv = connect();
    repeat(async () => {
      const mustHold = isChecked;
      const [actual, expected] = await check(kv, writer);
      if (!mustHold) return;
      assert.deepEqual(actual, expected, `${name}: ${JSON.stringify({ actual, expected })}`);
      passed.set(name, (passed.get(name) ?? 0) + 1);
    });
  }

  return {
    startChecking: (): void => void (isChecked = true),
    async waitForProgress(): Promise<void> {
      const before = new Map(passed);
      for (const name of Object.keys(CHECKS)) {
        const wanted = (before.get(name) ?? 0) + CHECKS_PER_STEP;
        await waitFor(name, () => errors.length > 0 || (passed.get(name) ?? 0) >= wanted);
      }
      if (errors.length > 0) throw errors[0];
    },
    async stop(): Promise<void> {
      state.isStopping = true;
      await Promise.all(loops);
      t.deepEqual(errors, []);
      t.log(`checks of expiring ranges: ${[...passed.values()].join(', ')}`);
    },
  };
}
