import { PassThrough } from 'node:stream';
import test from 'ava';
import fc from 'fast-check';
import {
  CONNECTION_BYTES,
  Charge,
  MemoryBudget,
  SHARE_BYTES_MIN,
} from '../../server/common/memory-budget.js';
import { longTest } from '../support/size.js';

const MIB = 1024 * 1024;

/** Anonymous callers share 4 MiB of it. */
function createBudget() {
  const budget = new MemoryBudget({ poolBytes: 64 * MIB });
  const open = (isClient: boolean, remoteAddress = 'here') => {
    const socket = Object.assign(new PassThrough(), { remoteAddress });
    const account = budget.open(socket, () => isClient);
    return { socket, account, charge: () => new Charge(account) };
  };
  return { pools: budget.pools, open };
}

test('memory budget: a connection that fills three quarters leaves the others their share', (t) => {
  const { open } = createBudget();
  const [greedy, other] = [open(true), open(true)];
  let count = 0;
  while (greedy.charge().trySet(MIB)) count += 1;
  t.is(count, 47);
  t.true(other.charge().trySet(7 * MIB));
  t.false(other.charge().trySet(MIB));
  t.false(greedy.socket.destroyed);
});

test('memory budget: bytes that overflow a pool close the largest connection of the largest address', (t) => {
  const { open, pools } = createBudget();
  const [single, ...many] = [open(true, 'one'), open(true), open(true), open(true), open(true), open(true)];
  for (const [at, mib] of [15, 10, 12, 10, 10, 10].entries()) [single, ...many][at]!.charge().set(mib * MIB);
  t.deepEqual(
    [single, ...many].map(({ socket }) => socket.destroyed),
    [false, false, true, false, false, false],
  );
  t.is(pools.client.heldBytes, 55 * MIB + 5 * CONNECTION_BYTES);
});

test('memory budget: strangers displace the oldest stranger, but no client, login or other address', (t) => {
  const { open } = createBudget();
  const [client, elsewhere, login, oldest] = [open(true), open(false, 'there'), open(false), open(false)];
  login.account.isLoggingIn = true;
  const [newest] = Array.from({ length: 1000 }, () => open(false)).slice(-1);
  t.deepEqual(
    [client, elsewhere, login, oldest, newest!].map(({ socket }) => socket.destroyed),
    [false, false, false, true, false],
  );
  t.true(newest!.charge().trySet(SHARE_BYTES_MIN - CONNECTION_BYTES));
  t.false(
    open(false)
      .charge()
      .trySet(2 * MIB),
    'a stranger is never beyond the budget',
  );
});

longTest('memory budget: the counts are exact and within their bounds, whatever happens', (t) => {
  const step = fc.tuple(
    fc.constantFrom('set', 'trySet', 'release', 'client', 'peer', 'close'),
    fc.nat(11),
    fc.oneof(fc.nat(MIB), fc.nat(40 * MIB)),
  );
  const isExact = fc.property(fc.array(step, { size: 'medium' }), (steps) => {
    const { open, pools } = createBudget();
    const connections = [open(true), open(true), open(false), open(false)];
    const charges = Array.from({ length: 12 }, (_, at) => connections[at % 4]!.charge());
    for (const [action, at, bytes] of steps) {
      const charge = charges[at]!;
      if (action === 'client' || action === 'peer') charge.account.identifyAs(action);
      else if (action === 'close') charge.account.disconnect();
      else charge[action](bytes);
      for (const { accounts, heldBytes, bytesMax } of Object.values(pools)) {
        const sum = [...accounts].reduce((bytes, account) => bytes + account.heldBytes, 0);
        t.true(heldBytes === sum && heldBytes <= bytesMax);
      }
    }
    for (const charge of charges) charge.release();
    for (const { accounts, heldBytes, oversized } of Object.values(pools))
      t.deepEqual([heldBytes, oversized], [accounts.size * CONNECTION_BYTES, undefined]);
  });
  fc.assert(isExact, { seed: 52, numRuns: 200 });
});
