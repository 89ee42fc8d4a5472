/** The backups of a real node whose wall clock jumps. */

import test, { type ExecutionContext } from 'ava';
import { listFullBackups } from '../../../../backup/catalog.js';
import { temporaryTarget } from '../../../backup/archive.js';
import { waitFor } from '../../../support/wait-for.js';
import { testNodes } from '../../../server/startup/nodes.js';
import { restoreKeys, set, shipEvery, takeClock, whenArchived } from '../../../server/backups/steps.js';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

async function startNode(t: ExecutionContext, backups: object = {}) {
  shipEvery(t, 50);
  const clock = takeClock(t);
  const target = temporaryTarget(t);
  const node = (await testNodes(t, 1))[0]!;
  node.settings = { backups: { to: target.location, ...backups } };
  node.start();
  const write = async (key: string): Promise<number> => {
    const revision = await set(node, key);
    await whenArchived(node, revision);
    return revision;
  };
  /** Resolves once the times of writes follow the clock. */
  const setClock = async (offsetMs: number): Promise<void> => {
    clock.offsetMs = offsetMs;
    const isFollowed = async (): Promise<boolean> => {
      const { archive } = await whenArchived(node, await set(node, 'a'));
      return Math.abs(Date.parse(archive!.spans.at(-1)!.to.time) - Date.now()) < MINUTE_MS;
    };
    await waitFor('the leader to follow its clock', isFollowed);
  };
  /** A time between the writes before and after the call, whatever the leader's corrections. */
  const passTime = async (): Promise<number> => {
    const timeMs = Date.now() + 200;
    await waitFor('the time to pass', () => Date.now() > timeMs + 200);
    return timeMs;
  };
  await write('a');
  return { target, write, setClock, passTime };
}

for (const [direction, offsetMs] of [
  ['ahead', 10 * MINUTE_MS],
  ['behind', -10 * MINUTE_MS],
] as const)
  test.serial(`a clock that is ${direction} for a moment changes no restore to a time`, async (t) => {
    const { target, write, setClock, passTime } = await startNode(t);
    const beforeMs = await passTime();
    await write('b');
    await setClock(offsetMs);
    await write('c');
    await setClock(0);
    await write('d');
    const afterMs = await passTime();
    await write('e');
    const restore = async (timeMs: number) => (await restoreKeys(t, target, { timeMs })).keys.join('');
    t.is(await restore(beforeMs), 'a');
    t.is(await restore(afterMs), 'abcd');
    t.is(await restore(afterMs + 5 * MINUTE_MS), 'abcde');
    await t.throwsAsync(restore(beforeMs - 5 * MINUTE_MS), { message: /the oldest point/ });
  });

test.serial('a time that has come twice is refused, with both revisions', async (t) => {
  const { target, write, setClock, passTime } = await startNode(t);
  await setClock(10 * MINUTE_MS);
  const first = await write('b');
  const timeMs = await passTime();
  await write('c');
  await setClock(0);
  const second = await write('d');
  const { message } = await t.throwsAsync(restoreKeys(t, target, { timeMs }), {
    message: /is ambiguous because the clock was changed: .* choose one with --revision/,
  });
  const offered = [...message.matchAll(/revision (\d+)/g)].map(([, index]) => Number(index));
  t.true(offered.length === 2 && offered[0]! >= first && offered[1]! >= second, message);
  const restored = await Promise.all(offered.map((index) => restoreKeys(t, target, { index })));
  t.deepEqual(
    restored.map(({ keys }) => keys.join('')),
    ['ab', 'abcd'],
  );
});

test.serial('a clock that is 30 days ahead for a moment deletes no full backup', async (t) => {
  const { target, write, setClock } = await startNode(t, { every: '1s', maxInterval: '1s', keep: '7d' });
  const backUp = async (): Promise<void> => {
    const revision = await write('b');
    const isDone = async (): Promise<boolean> => (await listFullBackups(target)).at(-1)!.index >= revision;
    await waitFor('a full backup', isDone);
  };
  await backUp();
  const before = await listFullBackups(target);
  for (const offsetMs of [30 * DAY_MS, 0]) {
    await setClock(offsetMs);
    await backUp();
  }
  t.deepEqual((await listFullBackups(target)).slice(0, before.length), before);
});
