import test from 'ava';
import { StoppedMembers } from '../../../../server/backups/stopped-members.js';
import type { Node } from '../../../../server/node/node.js';
import { firstOf } from '../../../server/network.js';

/** Three voters. Only those in `reachable` answer. */
function setUp() {
  const configuration = firstOf(['a', 'b', 'c']);
  const reachable = new Map<string, StoppedMembers>();
  const start = (id: string): StoppedMembers => {
    const members = new StoppedMembers({ configuration, state: { id } as Node['state'] }, (to, own) => {
      const answer = reachable.get(to)?.receive(id, own);
      return answer === undefined ? Promise.reject(new Error('no answer')) : Promise.resolve(answer);
    });
    reachable.set(id, members);
    return members;
  };
  return { a: start('a'), b: start('b'), c: start('c'), start, reachable };
}

test('only the last voter to stop learns the revision at which to close', async (t) => {
  const { a, b, c, reachable } = setUp();
  t.is(await a.announce(7), null);
  t.is(await b.announce(9), null);
  reachable.clear();
  await c.refresh();
  t.is(await c.announce(8), 9);
});

test('a voter that is cut off does not take restarted members for stopped ones', async (t) => {
  const { a, b, c, start, reachable } = setUp();
  await Promise.all([a.announce(7), b.announce(7)]);
  for (const id of ['a', 'b']) start(id);
  await c.refresh();
  reachable.clear();
  t.is(await c.announce(7), null);
});

test('a term is settled while its leader answers, or after its stop, but not after its kill', async (t) => {
  const { a, b, c, reachable } = setUp();
  a.noteLeadership(4);
  b.noteLeadership(5);
  const findTerms = async () => (await c.findSettledTerms()).filter((term) => term > 0);
  t.deepEqual(await findTerms(), [4, 5]);
  await a.announce(7);
  reachable.clear();
  t.deepEqual(await findTerms(), [4]);
});
