/** The guide "React to changes". `test/release/recovery/fleet.test.ts` runs it under faults. */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv';
import { PATHS } from '../../api/paths.js';
import { startProxiedNode } from '../client/proxied-node.js';
import { problem } from '../client/scripted-server.js';
import { waitFor } from '../support/wait-for.js';
import { longTest } from '../support/size.js';
import { blocksOf, readPage } from './blocks.js';
import { EXAMPLE_FILES, GUIDE, importExamples, openBrowser, recordPresence } from './changes-guide.js';

async function setUp(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const faults = { refusesWatches: false, losesCommit: false };
  const server = await node.serve((response, seen, socket) => {
    if (faults.refusesWatches && seen.path === PATHS.watch) problem('no-leader')(response, seen, socket);
    else if (faults.losesCommit && seen.bytes.includes('outages/')) node.loseResponse(response, seen, socket);
    else node.step(response, seen, socket);
  });
  const kv = new KVClient(server.address, { timeoutMs: 60_000 });
  t.teardown(() => kv.close());
  /** Makes the changes while no watch is connected, and then drops them from the history. */
  const miss = async (change: () => Promise<unknown>): Promise<void> => {
    faults.refusesWatches = true;
    node.breakWatches();
    await change();
    await kv.set('other', '');
    await node.compact();
    faults.refusesWatches = false;
  };
  return { node, server, kv, faults, miss, ...(await importExamples()) };
}

test('the guide to changes is short, and shows the logic of its examples as it is', (t) => {
  const shown = blocksOf(readPage(GUIDE)).map(({ text }) => text.trim());
  for (const file of EXAMPLE_FILES) {
    const [logic = ''] = /^export [^]*?(?=\n\nif \(process)/m.exec(readPage(file)) ?? [];
    t.true(shown.includes(logic) && logic.split('\n').length <= 30, file);
  }
  t.true(
    readPage(GUIDE)
      .split(/\s+/)
      .filter((word) => /\w/.test(word)).length <= 900,
  );
});

longTest('the presence example reports a late device, and the differences after a reload', async (t) => {
  const { node, kv, miss, report } = await setUp(t);
  await report(kv, 'a');
  const events = await recordPresence(t, kv);
  await waitFor('the watch', () => node.watches.length > 0);
  await report(kv, 'a');
  await report(kv, 'b', 1000);
  await node.pass(1500);
  await report(kv, 'b');
  await waitFor('b is back', () => events.length >= 4);
  await miss(() => kv.atomic().delete('online/a').set('online/c', '').commit());
  await waitFor('the reload', () => events.length >= 6);
  t.deepEqual(events, ['+a', '+b', '-b', '+b', '-a', '+c']);
});

test('the consumer example counts once despite an unknown outcome, and reloads', async (t) => {
  const { node, server, kv, faults, miss, report, countOutages } = await setUp(t);
  const counter = new KVClient(server.address, { retry: { attemptsMax: 1 }, timeoutMs: 60_000 });
  const [errors, stop] = [[] as unknown[], new AbortController()];
  const options = { ttlMs: 600_000, signal: stop.signal, onError: (error: unknown) => errors.push(error) };
  const running = counter.election('counter').lead('a', (term) => countOutages(counter, term), options);
  const hasOnline = (count: number) =>
    waitFor(`${count} online`, async () => (await kv.get('fleet'))?.includes(`"online":${count},`));
  await Promise.all([report(kv, 'a', 1000), report(kv, 'b')]);
  await hasOnline(2);
  faults.losesCommit = true;
  await node.pass(1500);
  await waitFor('the end of the term', () => errors.length > 0);
  faults.losesCommit = false;
  t.like(errors, [{ outcome: 'unknown' }]);
  await Promise.all(['b', 'c', 'd'].map((id) => report(kv, id)));
  await hasOnline(3);
  await miss(() => report(kv, 'e'));
  await hasOnline(4);
  t.is(await kv.get('outages/a'), '1');
  stop.abort();
  await running;
  await counter.close();
});

longTest('the feed example sends whole transactions, resumes, and resets a lost browser', async (t) => {
  const { kv, miss } = await setUp(t);
  await kv.set('outages/a', '1');
  const browser = await openBrowser(t, kv);
  const shows = (expected: string) => waitFor(expected, () => [...browser.outages].join(' ') === expected);
  /** Resolves with the messages of one connection. */
  const visit = async (expected: string): Promise<unknown[]> => {
    const ended = browser.connect();
    await shows(expected);
    browser.disconnect();
    await ended;
    return browser.messages.splice(0);
  };
  await visit('a,1');
  await kv.atomic().delete('outages/a').set('outages/b', '1').set('other', '').commit();
  t.deepEqual((await visit('b,1')).at(-1), {
    reset: false,
    changes: [{ key: 'a' }, { key: 'b', value: '1' }],
  });
  await miss(() => kv.atomic().delete('outages/b').set('outages/c', '1').commit());
  t.like(await visit('c,1'), [{ reset: true }]);
  browser.lastEventId = 'nonsense';
  await kv.set('outages/c', '2');
  t.like(await visit('c,2'), [{ reset: true }]);
});
