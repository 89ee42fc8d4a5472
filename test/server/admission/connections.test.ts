/** Users have shares of a node's connections, and of the memory that these hold. */

import { PassThrough } from 'node:stream';
import test from 'ava';
import { ConnectionLimit } from '../../../server/common/connection-limit.js';
import { type Account, Charge, MemoryBudget } from '../../../server/common/memory-budget.js';

const MIB = 1024 * 1024;

/** All users come from one address. */
function open(memory: MemoryBudget, user?: string): Account {
  const account = memory.open(new PassThrough(), ({ headers }) => headers.authorization ?? false);
  if (user !== undefined) account.identify({ headers: { authorization: user }, socket: {} });
  return account;
}

const countOpen = (accounts: readonly Account[]): number =>
  accounts.filter(({ isClosed }) => !isClosed).length;

/** The function opens so many connections, of one user or of the one that it names for each. */
function limitTo(max: number) {
  const [memory, limit] = [new MemoryBudget(), new ConnectionLimit(max)];
  return (count: number, user?: string | ((at: number) => string)): Account[] =>
    Array.from({ length: count }, (_, at) => {
      const account = open(memory, typeof user === 'function' ? user(at) : user);
      limit.add(account);
      return account;
    });
}

test('a lone user gets all connections, and gives them up to other users and nodes', (t) => {
  const connect = limitTo(100);
  const greedy = connect(300, 'greedy');
  t.is(countOpen(greedy), 100);
  const [peers, quiet] = [connect(4), connect(10, 'quiet')];
  for (const peer of peers) peer.identifyAs('peer');
  const probe = connect(1);
  greedy.push(...connect(20, 'greedy'));
  t.is(countOpen(probe), 1);
  greedy.push(...connect(300, 'greedy'));
  t.deepEqual([peers, quiet, greedy, greedy.slice(0, 50)].map(countOpen), [4, 10, 86, 50]);
});

test('under a high limit too, only the user that has the most loses connections', (t) => {
  const connect = limitTo(1000);
  const users = [600, 400, 300].map((count, at) => connect(count, `user${at}`));
  t.deepEqual(users.map(countOpen), [350, 350, 300]);
});

test('the newest connections are safe, but count for their user', (t) => {
  const connect = limitTo(1000);
  const users = [450, 600].map((count, at) => connect(count, `user${at}`));
  t.deepEqual(users.map(countOpen), [450, 550]);
});

for (const [who, newcomer] of [
  ['a user', 'greedy'],
  ['a stranger', undefined],
])
  test(`${who} that comes to a nearly full node pays for its own connections`, (t) => {
    const connect = limitTo(1000);
    const quiet = connect(900, (at) => `user${at % 180}`);
    const flood = connect(250, newcomer);
    t.deepEqual([quiet, flood].map(countOpen), [900, 100]);
  });

test('a probe outlasts the older connections of a flood from its own address', (t) => {
  const connect = limitTo(1000);
  const quiet = connect(800, (at) => `user${at % 160}`);
  connect(200);
  const probe = connect(1);
  connect(150);
  t.deepEqual([quiet, probe].map(countOpen), [800, 1]);
});

test('a connection that was chosen to make room stays if it turns out to be a node', (t) => {
  const [memory, limit] = [new MemoryBudget(), new ConnectionLimit(1000)];
  // No client needs credentials here.
  const connect = (): Account => {
    const account = memory.open(new PassThrough(), () => true);
    limit.add(account);
    return account;
  };
  const accounts = Array.from({ length: 1001 }, connect);
  const next = accounts[accounts.findIndex(({ isClosed }) => isClosed) - 1]!;
  next.identifyAs('peer');
  accounts.push(connect());
  t.deepEqual([next.isClosed, countOpen(accounts)], [false, 1000]);
});

test('a user that once had the most connections loses none when another has more', (t) => {
  const connect = limitTo(1000);
  const ann = connect(1001, 'ann');
  for (const account of ann.filter(({ isClosed }) => !isClosed).slice(0, 900)) account.disconnect();
  const bob = connect(950, 'bob');
  t.deepEqual([ann, bob].map(countOpen), [100, 900]);
});

test('a user with many connections leaves the others their share of the memory', (t) => {
  const memory = new MemoryBudget({ poolBytes: 64 * MIB });
  const greedy = Array.from({ length: 100 }, () => new Charge(open(memory, 'greedy')));
  for (const charge of greedy) while (charge.trySet(charge.bytes + MIB / 8) && charge.bytes < MIB);
  const quiet = new Charge(open(memory, 'quiet'));
  t.true(quiet.trySet(4 * MIB));
  // What can't be refused closes connections of the user that holds the most, not the largest one.
  for (const charge of greedy) charge.set(MIB);
  t.false(quiet.account.isClosed);
  t.true(countOpen(greedy.map(({ account }) => account)) < 64);
});
